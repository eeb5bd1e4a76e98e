// The rows of the table of operations (operations.ts) that only the HTTP door serves. They have no NATS subject.

import { connectionsReply, connectionsRequest } from '../bodies/activity-bodies.ts'
import { newProducer } from '../bodies/send-bodies.ts'
import type { PlainSettle, PlainSettleReply } from '../codecs/plain-types.ts'
import { nothing } from './changes.ts'
import { sizeLevel } from './feature-levels.ts'
import { empty, encoded, operation } from './operation.ts'
import { login, monitor, onTopic } from './rights.ts'

export const httpOperations = {
  'http-producer': operation({
    meaning:
      'Returns a new producer, with which a send can be repeated without an idempotency key.',
    names: ['topic'],
    request: empty,
    reply: newProducer,
    needs: ({ topic }) => [onTopic('produce', topic)],
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
  'http-settle': operation({
    meaning: 'Acknowledges or gives back several messages, and returns a result for each.',
    request: encoded<PlainSettle>('a list of leases'),
    reply: encoded<PlainSettleReply>('a list of results'),
    // The handler checks the right to the group of each lease.
    needs: login,
    changes: nothing,
    retry: 'unsafe',
    servedBy: 'forward',
  }),
  'http-connections': operation({
    meaning: 'Lists the connections of NATS and Kafka clients, with their users.',
    request: connectionsRequest,
    reply: connectionsReply,
    needs: monitor,
    changes: nothing,
    level: sizeLevel,
    retry: 'safe',
    servedBy: 'all',
    withoutQuorum: true,
  }),
}
