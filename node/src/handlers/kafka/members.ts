// Describes the members of a Kafka group in the format of native members, for `group describe` and `doctor`. Only the
// node of the coordinator knows them. It answers from memory, so a report writes nothing to `$kafka`.

import type { GroupMember } from '@quorate/protocol'
import { assignedPartitions } from '../../partition/kafka/consumer-protocol.ts'
import { keysPerTopic, topicOfKey } from '../../partition/parts/consumer-change.ts'
import type { Needs } from '../common/context.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { cutText } from '../common/page.ts'
import { kafkaNameOf } from './topic-names.ts'

interface KafkaMembers {
  /** The state of the group as Kafka names it, such as `Stable`, or `Standalone` if it has never had a member. */
  readonly state: string
  /** All members of the group, whichever topics they consume. */
  readonly members: readonly GroupMember[]
  /** The members that get no partitions until those of the other protocol have left, if there are any. */
  readonly waiting: { readonly count: number; readonly protocol: string } | undefined
  /** Returns for each partition of the topic the index of the member that it is assigned to, or -1. */
  owners(): number[]
}

/** The length to which reported ids are truncated. A member id keeps its end, which makes it unique. */
const nameLengthMax = 100

/**
 * Returns the state and members of a Kafka group, or undefined for another group or if this node is not
 * the coordinator.
 */
export function kafkaMembersHere(
  context: Needs<'metadata' | 'kafka'>,
  groupId: number,
): KafkaMembers | undefined {
  const record = context.metadata().groupById(groupId)
  const groups = record?.protocol === 'kafka' ? context.kafka.coordinator?.groups : undefined
  if (record === undefined || groups === undefined) return undefined
  const group = groups.describe(record.name)
  const members = group?.members ?? []
  const count = members.filter(({ isWaiting }) => isWaiting).length
  const protocol = group?.groupType === 'classic' ? 'consumer' : 'classic'
  const waitNote = `, waiting for the members with group.protocol=${group?.groupType} to leave`
  return {
    waiting: count === 0 ? undefined : { count, protocol },
    state: group?.protocolType ? group.groupState : 'Standalone',
    members: members.map(({ memberId, groupInstanceId, clientId, clientHost, isWaiting }) => ({
      member: memberId.slice(-nameLengthMax),
      process: `${cutText(groupInstanceId ?? clientId, nameLengthMax)} at ${clientHost.replace(/^\//, '')}${isWaiting ? waitNote : ''}`,
      working: 0,
      concurrency: 1,
    })),
    owners: () => {
      const { topic } = groupAtTopic(context, record)
      const owners = topic.partitions.map(() => -1)
      if (group?.protocolType !== 'consumer') return owners
      for (const [index, { memberId, memberAssignment }] of members.entries()) {
        const keys = groups.consumersOf(record.name)?.record(memberId)?.assigned.keys()
        const partitions = keys
          ? [...keys].filter((key) => topicOfKey(key) === topic.id).map((key) => key % keysPerTopic)
          : assignedPartitions(memberAssignment).get(kafkaNameOf(topic))
        for (const partition of partitions ?? [])
          if (partition < owners.length) owners[partition] = index
      }
      return owners
    },
  }
}
