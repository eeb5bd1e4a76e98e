// Commits the offsets of a group's member in Kafka transactions, as `sendOffsetsToTransaction` does. The coordinator must
// check the member's epoch for these commits too. After any failure, the next transaction begins with a new producer
// epoch, which aborts what is left of the previous one.

import type { Task } from '@quorate/node/scheduling/task'
import type { KafkaProducer } from '@quorate/protocol/private'
import type { SimulatedMembership } from '../../checkers/kafka-ledger.ts'
import type { SimulatedKafkaClient } from './client.ts'
import type { PartitionOffsets, SimulatedKafkaGroup } from './group.ts'
import { fencingErrorsOf } from './transactional-producer.ts'

/** The first version of TxnOffsetCommit that names the member. */
const memberVersion = 3
/** One transaction in this many is aborted. */
const abortsEvery = 5

export class OffsetTransactions {
  readonly #transactionalId: string
  /** The producer's identity, unless it must ask for a new epoch. */
  #producer: KafkaProducer | undefined

  constructor(transactionalId: string) {
    this.#transactionalId = transactionalId
  }

  *commit(
    client: SimulatedKafkaClient,
    group: SimulatedKafkaGroup,
    membership: SimulatedMembership,
    offsets: PartitionOffsets,
  ): Task {
    const producer = this.#producer ?? (yield* this.#initialize(client))
    this.#producer = undefined
    if (producer === undefined) return
    const fenced = fencingErrorsOf(client)
    const connection = yield* client.coordinator(group.name)
    const named = { ...producer, groupId: group.name }
    const added = yield* client.request(connection, 'AddOffsetsToTxn', named)
    if (client.groupStatus('AddOffsetsToTxn', added?.errorCode, ...fenced) !== 'NONE') return
    const { topics, judges } = group.beginCommit(membership, offsets)
    const body = { ...named, ...membership, topics }
    const staged = yield* client.request(connection, 'TxnOffsetCommit', body, 0, memberVersion)
    const code = staged?.topics[0]?.partitions[0]?.errorCode
    const handled = [
      ...fenced,
      'UNKNOWN_MEMBER_ID',
      'ILLEGAL_GENERATION',
      'FENCED_INSTANCE_ID',
    ] as const
    const isStaged = client.groupStatus('TxnOffsetCommit', code, ...handled) === 'NONE'
    if (isStaged) group.ledger.owners.confirmed(membership.memberId, connection.address)
    const committed = isStaged && client.draw('abort', abortsEvery) > 0
    for (const judge of committed ? [] : judges.values()) judge('an abort')
    const ended = yield* client.request(connection, 'EndTxn', { ...producer, committed })
    if (client.groupStatus('EndTxn', ended?.errorCode, ...fenced) !== 'NONE') return
    if (isStaged) this.#producer = producer
    if (!committed) return
    for (const judge of judges.values()) judge('NONE')
    client.stage.count('transactions of consumers')
  }

  *#initialize(client: SimulatedKafkaClient): Task<KafkaProducer | undefined> {
    const transactionalId = this.#transactionalId
    const connection = yield* client.coordinator(transactionalId)
    const body = { transactionalId, transactionTimeoutMs: client.stage.plan.sessionMs }
    const given = yield* client.request(connection, 'InitProducerId', body)
    const status = client.groupStatus(
      'InitProducerId',
      given?.errorCode,
      ...fencingErrorsOf(client),
    )
    if (given === undefined || status !== 'NONE') return undefined
    return { transactionalId, producerId: given.producerId, producerEpoch: given.producerEpoch }
  }
}
