// Asks the coordinator for the open transaction of a Kafka producer, because a Produce request does not say which
// transaction it belongs to. The answer is linearizable and is never cached. A cached one could put the batches of the
// next transaction into one that has already ended.

import { type BatchHeader, type PartitionName, QuorateError } from '@quorate/protocol'
import { s, type ValueOf, validKafkaGroupName } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { PeerMethod } from '../../api/peers.ts'
import type { OpenKafkaTransaction } from '../../partition/held/kafka-rules.ts'
import { identityError } from '../../partition/kafka/transaction-directory.ts'
import type { Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { callPeer, servedBy } from '../common/peer-calls.ts'
import { coordinatorShard, localCoordinator, reachableCoordinator } from './coordinator.ts'
import { confirmedPosition } from './partitions.ts'

const lookupSchema = s.inline({ transactionalId: s.text, shards: s.list(s.text) })
const foundSchema = s.inline({
  /** The current producer id and epoch. They are absent if the transactional id is unknown. */
  producer: s.optionalOrUndefined(s.inline({ producerId: s.integer, producerEpoch: s.integer })),
  /** The id of the open transaction, if there is one. */
  id: s.optionalOrUndefined(s.text),
  /** True if that transaction may outlast the deadline in its id. It is absent below `sizeLevel`. */
  isProlonged: s.optionalOrUndefined(s.flag),
  /** The keys of the requested shards that have been added to the open transaction. */
  added: s.list(s.text),
})
type Lookup = ValueOf<typeof lookupSchema>
type Found = ValueOf<typeof foundSchema>
type CoordinatorContext = Needs<'host' | 'kafka' | 'metadata' | 'replicas'>

/** Returns the transaction under which a batch is to be held in a partition, or a Kafka error code. */
export type TransactionOf = (
  header: BatchHeader,
  shard: PartitionName,
) => OpenKafkaTransaction | number

export const transactionLookupMethod: PeerMethod<Lookup, Found, CoordinatorContext> = {
  name: 'kafka-open-transaction',
  request: lookupSchema,
  reply: foundSchema,
  serve: servedBy(lookUpHere),
}

/** Reads the transactional id's state with a Raft read, which costs a round trip to a quorum, but no fsync. */
function* lookUpHere(
  context: CoordinatorContext,
  { transactionalId, shards }: Lookup,
): Task<Found> {
  const home = coordinatorShard(context)
  const replica = home && context.replicas.get(home)
  if (replica === undefined || 'error' in (yield* confirmedPosition({ replica }, 'latest')))
    throw new QuorateError('QUORATE_NOT_LEADER')
  const coordinator = localCoordinator(context)
  const row = coordinator.appliedRow(transactionalId)
  if (row === undefined) return { added: [] }
  const { producerId, producerEpoch } = row.state
  const partitions = new Set<string>(row.open?.partitions.map(shardKey))
  const added = shards.filter((key) => partitions.has(key))
  const id = row.open?.id
  const isProlonged = id !== undefined && coordinator.isProlonged(id) ? true : undefined
  return { producer: { producerId, producerEpoch }, id, isProlonged, added }
}

/** Asks the coordinator once for all partitions of a request. If it does not answer, each gets a retriable error. */
export function* lookUpTransaction(
  context: Needs<'cluster' | 'host' | 'metadata' | 'peers'>,
  transactionalId: string,
  shards: readonly PartitionName[],
): Task<TransactionOf> {
  if (!validKafkaGroupName(transactionalId)) return () => kafkaErrors.INVALID_PRODUCER_ID_MAPPING
  const unanswered = (): number => kafkaErrors.NOT_ENOUGH_REPLICAS
  const [home, node] = [coordinatorShard(context), reachableCoordinator(context)]
  if (home === undefined || node === undefined) return unanswered
  const lookup = { transactionalId, shards: shards.map(shardKey) }
  const lookedUpMs = context.host.monotonicMs()
  const outcome = yield* callPeer(context, node, transactionLookupMethod, lookup)
  if ('error' in outcome) return unanswered
  const { producer, id, isProlonged } = outcome.value
  const added = new Set(outcome.value.added)
  return (header, shard) => {
    const refusal = identityError(producer, header)
    if (refusal !== kafkaErrors.NONE) return refusal
    return id !== undefined && added.has(shardKey(shard))
      ? { id, home, ...(isProlonged && { lookedUpMs }) }
      : kafkaErrors.INVALID_TXN_STATE
  }
}
