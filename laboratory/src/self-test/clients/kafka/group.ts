// Sends the heartbeats and offset requests of one Kafka group, both for its members and for the checks. The
// group's ledger checks each response.

import type { Task } from '@quorate/node/scheduling/task'
import type { KafkaMembership } from '@quorate/protocol/private'
import { topicName } from '../../../simulator/plan/plan.ts'
import type { DescribedConsumers } from '../../checkers/consumer-ledger.ts'
import {
  KafkaGroupLedger,
  membershipErrors,
  type SimulatedMembership,
} from '../../checkers/kafka-ledger.ts'
import type { KafkaStage, KafkaStatus, SimulatedKafkaClient } from './client.ts'
import type { FetchPosition } from './reader.ts'

export const groupStyles = ['eager', 'cooperative', 'static'] as const
type GroupStyle = (typeof groupStyles)[number]

export type PartitionOffsets = readonly (readonly [partition: number, offset: number])[]

/** The first version of OffsetCommit and OffsetFetch that members of the consumer protocol may use. */
const memberEpochVersion = 9
const epochErrors: readonly KafkaStatus[] = [
  'UNKNOWN_MEMBER_ID',
  'STALE_MEMBER_EPOCH',
  'FENCED_INSTANCE_ID',
]

/** The membership fields of a client that has not joined the group. */
export const noMembership: KafkaMembership = {
  memberId: '',
  groupInstanceId: null,
  generationId: -1,
}

export class SimulatedKafkaGroup {
  readonly name: string
  /** The style of the members that use the classic protocol. */
  readonly style: GroupStyle
  ledger: KafkaGroupLedger
  /** Members commit their position minus this many records. Raising it makes the committed offsets decrease. */
  commitLag = 0
  #commits = 0
  #memberIds = 0

  constructor(stage: KafkaStage, style: GroupStyle, label: string = style) {
    // The space tests a name that is valid only for Kafka groups.
    this.name = `kafka ${label}`
    this.style = style
    this.ledger = this.#newLedger(stage, [])
  }

  /** Continues at a restored cluster, which must refuse all earlier memberships. */
  resume(stage: KafkaStage): void {
    this.commitLag = 0
    this.ledger = this.#newLedger(stage, [...this.ledger.lost, ...this.ledger.memberships])
  }

  /** Returns an id for a new member of the consumer protocol. */
  newMemberId(): string {
    return `consumer-${++this.#memberIds}`
  }

  /** Sends a heartbeat of the classic protocol. */
  *heartbeat(client: SimulatedKafkaClient, membership: KafkaMembership): Task<KafkaStatus> {
    const connection = yield* client.coordinator(this.name)
    const body = { groupId: this.name, ...membership }
    const sentMs = client.stage.cluster.simulation.nowMs
    const response = yield* client.request(connection, 'Heartbeat', body)
    const status = client.groupStatus('Heartbeat', response?.errorCode, ...membershipErrors)
    this.ledger.heartbeat(membership, status)
    if (status === 'NONE') this.ledger.owners.heard(membership.memberId, connection.address, sentMs)
    return status
  }

  /** Sends a heartbeat and a commit as a member from before a restore. The ledger checks that they fail. */
  *tryLost(client: SimulatedKafkaClient, membership: SimulatedMembership): Task {
    if (membership.protocol === 'consumer') {
      const { memberId, groupInstanceId: instanceId, generationId: memberEpoch } = membership
      const connection = yield* client.coordinator(this.name)
      const body = { groupId: this.name, memberId, instanceId, memberEpoch }
      const response = yield* client.request(connection, 'ConsumerGroupHeartbeat', body)
      const code = response?.errorCode
      const status = client.groupStatus('ConsumerGroupHeartbeat', code, 'UNKNOWN_MEMBER_ID')
      this.ledger.heartbeatAfterRestore(membership, status)
    } else yield* this.heartbeat(client, membership)
    yield* this.commit(client, membership, [[0, 0]])
  }

  offsetsToCommit(positions: ReadonlyMap<number, FetchPosition>): PartitionOffsets {
    return [...positions]
      .filter(([, { offset }]) => offset >= 0)
      .map(([partition, { offset }]) => [partition, Math.max(0, offset - this.commitLag)] as const)
  }

  /** Tells the ledger of a commit. Returns the request's `topics`, and the function that judges each partition's result. */
  beginCommit(membership: SimulatedMembership, offsets: PartitionOffsets) {
    const metadata = `commit ${++this.#commits}`
    const judges = new Map<number, (status: string) => void>()
    const partitions = offsets.map(([partition, offset]) => {
      judges.set(partition, this.ledger.committing(membership, partition, { offset, metadata }))
      return { partitionIndex: partition, committedOffset: offset, committedMetadata: metadata }
    })
    return { topics: [{ name: topicName, partitions }], judges }
  }

  *commit(
    client: SimulatedKafkaClient,
    membership: SimulatedMembership,
    offsets: PartitionOffsets,
  ): Task {
    const connection = yield* client.coordinator(this.name)
    const { topics, judges } = this.beginCommit(membership, offsets)
    const body = { ...membership, groupId: this.name, topics }
    const isConsumer = membership.protocol === 'consumer'
    const versionMin = isConsumer ? memberEpochVersion : undefined
    const response = yield* client.request(connection, 'OffsetCommit', body, 0, versionMin)
    const results = response?.topics[0]?.partitions
    const handled: KafkaStatus[] = [...(isConsumer ? epochErrors : membershipErrors)]
    // A backup may be older than the group, and a commit to an unknown group gets this error in both protocols.
    if (this.ledger.lost.includes(membership)) handled.push('ILLEGAL_GENERATION')
    for (const [partition, judge] of judges) {
      const result = results?.find(({ partitionIndex }) => partitionIndex === partition)
      const status = client.groupStatus('OffsetCommit', result?.errorCode, ...handled)
      judge(status)
      if (status === 'NONE') this.ledger.owners.confirmed(membership.memberId, connection.address)
    }
  }

  /**
   * Returns the committed offsets by partition, with -1 for none. The result is empty if the request has failed. A
   * `member` of the consumer protocol names itself, and gets no offset that an open transaction may change.
   */
  *fetchOffsets(
    client: SimulatedKafkaClient,
    member?: SimulatedMembership,
  ): Task<ReadonlyMap<number, number>> {
    const connection = yield* client.coordinator(this.name)
    const judge = this.ledger.fetching()
    const topics = [{ name: topicName, partitionIndexes: client.partitions }]
    const asked = { groupId: this.name, topics }
    const named = member && { memberId: member.memberId, memberEpoch: member.generationId }
    const body = { ...asked, groups: [{ ...asked, ...named }], requireStable: member !== undefined }
    const versionMin = member && memberEpochVersion
    const response = yield* client.request(connection, 'OffsetFetch', body, 0, versionMin)
    const result = response?.groups[0] ?? response
    const offsets = new Map<number, number>()
    const handled = member ? epochErrors : []
    if (client.groupStatus('OffsetFetch', result?.errorCode, ...handled) !== 'NONE') return offsets
    if (member) this.ledger.owners.confirmed(member.memberId, connection.address)
    for (const each of result?.topics[0]?.partitions ?? []) {
      const status = client.status(
        'OffsetFetch',
        each.errorCode,
        member ? ['UNSTABLE_OFFSET_COMMIT'] : [],
      )
      if (status !== 'NONE') continue
      judge(each.partitionIndex, { offset: each.committedOffset, metadata: each.metadata ?? '' })
      offsets.set(each.partitionIndex, each.committedOffset)
    }
    return offsets
  }

  /** Returns the group's description, or undefined if the request has failed or the group is a classic one. */
  *describeConsumers(client: SimulatedKafkaClient): Task<DescribedConsumers | undefined> {
    const connection = yield* client.coordinator(this.name)
    const judge = this.ledger.consumers.describing(connection.address)
    const response = yield* client.request(connection, 'ConsumerGroupDescribe', {
      groupIds: [this.name],
    })
    const group = response?.groups[0]
    const status = client.groupStatus(
      'ConsumerGroupDescribe',
      group?.errorCode,
      'GROUP_ID_NOT_FOUND',
    )
    if (group === undefined || status !== 'NONE') return undefined
    if (judge(group)) client.stage.count('failovers without a rebalance')
    return group
  }

  #newLedger(
    { cluster, plan }: KafkaStage,
    lost: readonly SimulatedMembership[],
  ): KafkaGroupLedger {
    const report = (violation: string) => cluster.alarms.push(`group ${this.name}: ${violation}`)
    return new KafkaGroupLedger(plan.sessionMs, () => cluster.simulation.nowMs, report, lost)
  }
}
