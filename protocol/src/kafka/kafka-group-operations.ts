// The operations behind the group APIs of the Kafka protocol. They are part of the table in operations.ts. The types are
// what the coordinator takes and returns. They have the field names of Kafka's messages, so an adapter passes them on
// unchanged. An `errorCode` is a Kafka error code.
import { nothing, theGroup } from '../operations/changes.ts'
import { kafkaLevel } from '../operations/feature-levels.ts'
import { encoded, type Operation } from '../operations/operation.ts'
import { type GroupUse, type Invocation, login, onGroup } from '../operations/rights.ts'

export interface KafkaOutcome {
  readonly errorCode: number
}

export interface KafkaMemberName {
  /** The id that the coordinator has given the member. It is empty in a member's first join. */
  readonly memberId: string
  /** The name that a static member keeps across its restarts. It is null for other members. */
  readonly groupInstanceId: string | null
}

/** Identifies the sender of a request: a member, and the last generation that it has joined. */
export interface KafkaMembership extends KafkaMemberName {
  readonly generationId: number
}

/** The details that a member sends when it joins. */
export interface KafkaMember extends KafkaMemberName {
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** The protocols that the member supports, best first. For consumers, these are assignors with subscriptions. */
  readonly protocols: readonly { readonly name: string; readonly metadata: Uint8Array }[]
}

export interface KafkaJoin extends KafkaMember {
  readonly protocolType: string
  /** The version of JoinGroup, which says what answers the client understands. */
  readonly version: number
}

export interface KafkaJoinReply extends KafkaOutcome {
  readonly generationId: number
  readonly protocolType: string | null
  readonly protocolName: string
  readonly leader: string
  readonly skipAssignment: boolean
  readonly memberId: string
  /** All members with their protocol metadata. Only the group leader gets them, and the others get an empty list. */
  readonly members: readonly (KafkaMemberName & { readonly metadata: Uint8Array })[]
}

export interface KafkaSync extends KafkaMembership {
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[]
}

export interface KafkaSyncReply extends KafkaOutcome {
  readonly protocolType?: string
  readonly protocolName?: string
  readonly assignment: Uint8Array
}

export interface KafkaLeaveReply extends KafkaOutcome {
  readonly members: readonly (KafkaMemberName & KafkaOutcome)[]
}

export type KafkaGroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable'

export interface KafkaGroupDescription {
  readonly groupState: KafkaGroupState
  readonly protocolType: string
  /** The name of the chosen protocol. Like the members' metadata and assignments, it is empty unless the group is stable. */
  readonly protocolData: string
  readonly members: readonly (Pick<
    KafkaMember,
    keyof KafkaMemberName | 'clientId' | 'clientHost'
  > & {
    readonly memberMetadata: Uint8Array
    readonly memberAssignment: Uint8Array
  })[]
}

/** Lists partitions by topic, with further fields for each partition. */
export type KafkaPartitions<Fields = unknown> = readonly {
  readonly name: string
  readonly partitions: readonly (Fields & { readonly partitionIndex: number })[]
}[]

export interface KafkaPosition {
  readonly committedOffset: number
  readonly committedLeaderEpoch: number
}

export interface KafkaCommit extends KafkaMembership {
  readonly topics: KafkaPartitions<KafkaPosition & { readonly committedMetadata: string | null }>
}

/** Defines an operation on one group. Only the coordinator serves it, and other nodes fail it with QUORATE_NOT_LEADER. */
function ofGroup<Request>(use: GroupUse, meaning: string): Operation<Request, unknown> {
  return {
    ...ofCluster(meaning),
    names: ['group'],
    needs: ({ group }) => [onGroup(use, group)],
    changes: use === 'manage' ? theGroup : nothing,
    retry: use === 'describe' ? 'safe' : 'unsafe',
    servedBy: 'leader',
  }
}

function ofCluster<Request>(meaning: string): Operation<Request, unknown> {
  return {
    meaning,
    request: encoded('internal'),
    reply: encoded('internal'),
    needs: login,
    changes: nothing,
    level: kafkaLevel,
    retry: 'safe',
    servedBy: 'any',
  }
}

type Leaving = { readonly members: readonly KafkaMemberName[] }

/** Names the static members that an admin tool removes. A consumer that leaves sends its member id, and is not audited. */
function removedInstances(request: Invocation<Leaving>): string | undefined {
  const removed = request.body.members
    .filter(({ memberId, groupInstanceId }) => memberId === '' && groupInstanceId !== null)
    .map(({ groupInstanceId }) => `remove member ${JSON.stringify(groupInstanceId)}`)
  return removed.length === 0 ? undefined : [theGroup(request), ...removed].join(', ')
}

export const kafkaGroupOperations = {
  'kafka-find-coordinator': ofCluster('Names the broker that coordinates all Kafka groups.'),
  'kafka-list-groups': ofCluster(
    'Lists all groups at the coordinator, and none at other nodes, because clients ask every broker.',
  ),
  'kafka-join-group': ofGroup('consume', 'Joins a group, and waits for its other members.'),
  'kafka-sync-group': ofGroup(
    'consume',
    "Waits for a member's assignment, which the group leader sends with the same operation.",
  ),
  'kafka-heartbeat': ofGroup(
    'consume',
    "Extends a member's session. Under the consumer protocol, members also join and leave with it.",
  ),
  'kafka-leave-group': {
    ...ofGroup<Leaving>('consume', 'Removes members from a group.'),
    changes: removedInstances,
  },
  'kafka-commit-offsets': ofGroup(
    'consume',
    'Stores offsets. Each topic also needs the right to consume it.',
  ),
  'kafka-fetch-offsets': ofGroup(
    'describe',
    'Returns the committed offsets of the given partitions, or all of them.',
  ),
  'kafka-describe-group': ofGroup('describe', 'Describes a group and its members, if it exists.'),
  'kafka-delete-group': ofGroup('manage', 'Deletes an empty group with its offsets.'),
  'kafka-delete-offsets': ofGroup(
    'manage',
    'Deletes offsets in topics to which no member subscribes.',
  ),
}
