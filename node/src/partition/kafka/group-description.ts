// Describes the members of both group protocols in the terms of the classic one. DescribeGroups, `group describe`,
// `doctor` and the mirror of offsets use this one description, whichever protocol a group has.

import type { KafkaGroupDescription, KafkaGroupState } from '@quorate/protocol/private'
import { type ConsumerMember, partitionsByTopic } from '../parts/consumer-change.ts'
import type { ConsumerGroupState } from './consumer-group.ts'
import { assignedPartitions, assignmentBytes, subscriptionBytes } from './consumer-protocol.ts'
import type { KafkaGroup } from './kafka-group.ts'

/** Returns the name by which Kafka clients know a topic, or undefined to leave the topic out. */
export type TopicNamer = (topicId: number) => string | undefined

type DescribedMember = KafkaGroupDescription['members'][number]
export type MemberClient = Pick<DescribedMember, 'clientId' | 'clientHost'>

export interface MixedGroupDescription extends KafkaGroupDescription {
  /** The protocol whose members have the partitions. */
  readonly groupType: KafkaGroup['type']
  /** The members of both protocols. Those of the other protocol come last, and are waiting. */
  readonly members: readonly (DescribedMember & { readonly isWaiting: boolean })[]
}

const classicStates: Record<ConsumerGroupState, KafkaGroupState> = {
  Empty: 'Empty',
  Assigning: 'PreparingRebalance',
  Reconciling: 'CompletingRebalance',
  Stable: 'Stable',
}

const noBytes = new Uint8Array()

/** Without `nameOf`, it saves the work of encoding subscriptions and assignments for the consumer protocol. */
export function describeGroup(group: KafkaGroup, nameOf?: TopicNamer): MixedGroupDescription {
  const { type: groupType, protocolType, consumers } = group
  const classic = group.classic.describe()
  const others = consumers.records().map((record) => describeConsumer(record, nameOf))
  const [active, waiting] =
    groupType === 'classic' ? [classic.members, others] : [others, classic.members]
  return {
    groupType,
    protocolType,
    groupState: groupType === 'classic' ? classic.groupState : classicStates[consumers.state],
    protocolData: groupType === 'classic' ? classic.protocolData : consumers.assignor,
    members: [
      ...active.map((member) => ({ ...member, isWaiting: false })),
      ...waiting.map((member) => ({ ...member, isWaiting: true })),
    ],
  }
}

/**
 * Returns the member that each partition is assigned to, by the topic's name and the partition. During a classic
 * rebalance, it describes the previous generation.
 */
export function ownersOf(
  { classic, consumers }: KafkaGroup,
  nameOf: TopicNamer,
): Map<string, Map<number, MemberClient>> {
  const shares = consumers.head.isActive
    ? consumers.records().map((member) => ({ member, topics: assignedByName(member, nameOf) }))
    : classic.records().map((member) => ({ member, topics: assignedPartitions(member.assignment) }))
  const owners = new Map<string, Map<number, MemberClient>>()
  for (const { member, topics } of shares) {
    for (const [topic, partitions] of topics) {
      const ofTopic = owners.get(topic) ?? new Map<number, MemberClient>()
      for (const partition of partitions) ofTopic.set(partition, member)
      owners.set(topic, ofTopic)
    }
  }
  return owners
}

function describeConsumer(record: ConsumerMember, nameOf: TopicNamer | undefined): DescribedMember {
  const { memberId, groupInstanceId, clientId, clientHost, topics } = record
  const member = { memberId, groupInstanceId, clientId, clientHost }
  if (nameOf === undefined) return { ...member, memberMetadata: noBytes, memberAssignment: noBytes }
  const names = [...topics.partitionCounts.keys()].flatMap((topicId) => nameOf(topicId) ?? [])
  return {
    ...member,
    memberMetadata: subscriptionBytes(names),
    memberAssignment: assignmentBytes(assignedByName(record, nameOf)),
  }
}

function assignedByName({ assigned }: ConsumerMember, nameOf: TopicNamer): Map<string, number[]> {
  const byName = new Map<string, number[]>()
  for (const [topicId, partitions] of partitionsByTopic(assigned.keys())) {
    const name = nameOf(topicId)
    if (name !== undefined) byName.set(name, partitions)
  }
  return byName
}
