// Serves the requests of the consumer protocol of KIP-848. No group uses that protocol yet, so they are refused by name.

import { groupErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import { attempt, oneOperation, ready, serveEach } from './operations.ts'
import type { KafkaAdapters } from './session.ts'

export const consumerGroupAdapters = {
  ConsumerGroupHeartbeat: oneOperation({
    verb: 'kafka-heartbeat',
    serve: () =>
      ready({
        errorCode: kafkaErrors.UNSUPPORTED_VERSION,
        errorMessage: 'the consumer protocol is not served; set group.protocol=classic',
      }),
    failed: (error) => ({ errorCode: groupErrorOf(error) }),
  }),

  *ConsumerGroupDescribe(exchange, body) {
    const groups = yield* serveEach(exchange, new Set(body.groupIds), function* (group) {
      const outcome = yield* attempt(exchange, 'kafka-describe-group', { group, body }, () =>
        ready(kafkaErrors.GROUP_ID_NOT_FOUND),
      )
      const errorCode = 'value' in outcome ? outcome.value : groupErrorOf(outcome.error)
      return { groupId: group, errorCode, members: [] }
    })
    return { groups }
  },
} satisfies Partial<KafkaAdapters>
