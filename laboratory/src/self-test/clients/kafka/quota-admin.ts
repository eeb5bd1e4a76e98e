// Changes a rate through Kafka's AlterClientQuotas, as kafka-configs.sh does.

import type { Task } from '@quorate/node/scheduling/task'
import type { RateName } from '../../../simulator/checkers/quota-ledger.ts'
import type { KafkaStatus, SimulatedKafkaClient } from './client.ts'

const keys = { produceRate: 'producer_byte_rate', consumeRate: 'consumer_byte_rate' } as const
/** The errors after which Kafka's admin client tries again. */
const retried: readonly KafkaStatus[] = ['REQUEST_TIMED_OUT']

/** Tries once to set a user's rate at any node. Without `user` it sets the default, and without `value` it removes the rate. */
export function* alterRate(
  client: SimulatedKafkaClient,
  user: string | undefined,
  rate: RateName,
  value: number | undefined,
): Task {
  const connection = yield* client.connect(client.anyNode())
  const entity = [{ entityType: 'user', entityName: user ?? null }]
  const ops = [{ key: keys[rate], value: value ?? 0, remove: value === undefined }]
  const response = yield* client.request(connection, 'AlterClientQuotas', {
    entries: [{ entity, ops }],
    validateOnly: false,
  })
  client.status('AlterClientQuotas', response?.entries[0]?.errorCode, retried)
}
