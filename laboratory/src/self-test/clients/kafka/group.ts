// Sends the heartbeats and offset requests of one Kafka group, both for its members and for the checks. The
// group's ledger checks each response.

import type { Task } from '@quorate/node/scheduling/task'
import type { KafkaMembership } from '@quorate/protocol/private'
import { topicName } from '../../../simulator/plan/plan.ts'
import { KafkaGroupLedger, membershipErrors } from '../../checkers/kafka-ledger.ts'
import type { KafkaStage, KafkaStatus, SimulatedKafkaClient } from './client.ts'

export const groupStyles = ['eager', 'cooperative', 'static'] as const
type GroupStyle = (typeof groupStyles)[number]

/** The membership fields of a client that has not joined the group. */
export const noMembership: KafkaMembership = {
  memberId: '',
  groupInstanceId: null,
  generationId: -1,
}

export class SimulatedKafkaGroup {
  readonly name: string
  readonly style: GroupStyle
  ledger: KafkaGroupLedger
  /** Members commit their position minus this many records. Raising it makes the committed offsets decrease. */
  commitLag = 0
  #commits = 0

  constructor(stage: KafkaStage, style: GroupStyle) {
    // The space tests a name that is valid only for Kafka groups.
    this.name = `kafka ${style}`
    this.style = style
    this.ledger = this.#newLedger(stage, [])
  }

  /** Continues at a restored cluster, which must refuse all earlier memberships. */
  resume(stage: KafkaStage): void {
    this.commitLag = 0
    this.ledger = this.#newLedger(stage, [...this.ledger.lost, ...this.ledger.memberships])
  }

  *heartbeat(client: SimulatedKafkaClient, membership: KafkaMembership): Task<KafkaStatus> {
    const connection = yield* client.coordinator(this.name)
    const body = { groupId: this.name, ...membership }
    const response = yield* client.request(connection, 'Heartbeat', body)
    const status = client.groupStatus('Heartbeat', response?.errorCode, ...membershipErrors)
    this.ledger.heartbeat(membership, status)
    return status
  }

  *commit(
    client: SimulatedKafkaClient,
    membership: KafkaMembership,
    offsets: readonly (readonly [partition: number, offset: number])[],
  ): Task {
    const connection = yield* client.coordinator(this.name)
    const metadata = `commit ${++this.#commits}`
    const judges = new Map<number, (status: KafkaStatus) => void>()
    const partitions = offsets.map(([partition, offset]) => {
      judges.set(partition, this.ledger.committing(membership, partition, { offset, metadata }))
      return { partitionIndex: partition, committedOffset: offset, committedMetadata: metadata }
    })
    const response = yield* client.request(connection, 'OffsetCommit', {
      ...membership,
      groupId: this.name,
      topics: [{ name: topicName, partitions }],
    })
    const results = response?.topics[0]?.partitions
    for (const [partition, judge] of judges) {
      const result = results?.find(({ partitionIndex }) => partitionIndex === partition)
      judge(client.groupStatus('OffsetCommit', result?.errorCode, ...membershipErrors))
    }
  }

  /** Returns the committed offsets by partition, with -1 for none. The result is empty if the request has failed. */
  *fetchOffsets(client: SimulatedKafkaClient): Task<ReadonlyMap<number, number>> {
    const connection = yield* client.coordinator(this.name)
    const judge = this.ledger.fetching()
    const topics = [{ name: topicName, partitionIndexes: client.partitions }]
    const asked = { groupId: this.name, topics }
    const response = yield* client.request(connection, 'OffsetFetch', { ...asked, groups: [asked] })
    const result = response?.groups[0] ?? response
    const offsets = new Map<number, number>()
    if (client.groupStatus('OffsetFetch', result?.errorCode) !== 'NONE') return offsets
    for (const each of result?.topics[0]?.partitions ?? []) {
      client.status('OffsetFetch', each.errorCode, [])
      judge(each.partitionIndex, { offset: each.committedOffset, metadata: each.metadata ?? '' })
      offsets.set(each.partitionIndex, each.committedOffset)
    }
    return offsets
  }

  #newLedger({ cluster, plan }: KafkaStage, lost: readonly KafkaMembership[]): KafkaGroupLedger {
    const report = (violation: string) => cluster.alarms.push(`group ${this.name}: ${violation}`)
    return new KafkaGroupLedger(plan.sessionMs, () => cluster.simulation.nowMs, report, lost)
  }
}
