// The request and the reply of the consumer protocol, and the pure functions that turn a request into a member's record.

import type { KafkaMemberName } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type {
  ConsumerMember,
  HeldPartitions,
  KafkaSubscription,
  PartitionKey,
  SubscribedTopics,
} from '../parts/consumer-change.ts'
import { assignors } from './assignors.ts'

/** The epochs with which a member joins, leaves, or stops as a static member that will return. */
export const specialEpochs = { join: 0, leave: -1, away: -2 } as const

/** A heartbeat, in which a field that is null or -1 has not changed. */
export interface ConsumerHeartbeat extends KafkaMemberName {
  readonly memberEpoch: number
  readonly clientId: string
  readonly clientHost: string
  readonly rackId: string | null
  readonly rebalanceTimeoutMs: number
  readonly assignor: string | null
  /** The partitions that the member reads. */
  readonly owned: ReadonlySet<PartitionKey> | null
  /** The whole subscription, if the member has sent a part of it. */
  readonly subscription: KafkaSubscription | null
  /** The topics of the member's subscription. The caller looks them up for every heartbeat, with the sender's rights. */
  readonly topics: SubscribedTopics
}

export interface ConsumerReply {
  readonly errorCode: number
  readonly errorMessage?: string
  readonly memberId?: string
  readonly memberEpoch?: number
  readonly heartbeatIntervalMs?: number
  /** The partitions that the member may read. It is absent if the member knows them already. */
  readonly assigned?: readonly PartitionKey[]
}

export const noPartitions: HeldPartitions = new Map()
export const noSubscription: KafkaSubscription = { names: [], pattern: null }
export const noTopics: SubscribedTopics = { metadataIndex: 0, partitionCounts: new Map() }

const nameLengthMax = 255

export function refused(name: keyof typeof kafkaErrors, errorMessage: string): ConsumerReply {
  return { errorCode: kafkaErrors[name], errorMessage }
}

/** Returns the refusal of a heartbeat that no group would accept. */
export function malformed(request: ConsumerHeartbeat): ConsumerReply | undefined {
  const { memberId, groupInstanceId, rackId, memberEpoch, assignor } = request
  const invalid = (reason: string): ConsumerReply => refused('INVALID_REQUEST', reason)
  if (memberId === '' || groupInstanceId === '')
    return invalid('the member id and the instance id must not be empty')
  if ([memberId, groupInstanceId, rackId].some((name) => (name?.length ?? 0) > nameLengthMax))
    return invalid(`a member id, instance id or rack may have at most ${nameLengthMax} characters`)
  if (memberEpoch < specialEpochs.away) return invalid(`${memberEpoch} is not a member epoch`)
  if (assignor !== null && !assignors.has(assignor)) {
    const known = [...assignors.keys()].join(' or ')
    const given = JSON.stringify(assignor.slice(0, nameLengthMax))
    return refused('UNSUPPORTED_ASSIGNOR', `there is no assignor ${given}; choose ${known}`)
  }
  if (memberEpoch !== specialEpochs.join) return undefined
  if (request.rebalanceTimeoutMs < 0 || request.subscription === null)
    return invalid('a member must join with a rebalance timeout and a subscription')
  return request.owned?.size ? invalid('a member must join without partitions') : undefined
}

/** Returns true if the heartbeat only says that the member is alive. */
export function isBare(request: ConsumerHeartbeat): boolean {
  const { rebalanceTimeoutMs, rackId, assignor, subscription, owned } = request
  return rebalanceTimeoutMs < 0 && (rackId ?? assignor ?? subscription ?? owned) === null
}

/** Returns the record of a member that joins, before it has an epoch. */
export function newRecord(request: ConsumerHeartbeat): ConsumerMember {
  return {
    memberId: request.memberId,
    groupInstanceId: request.groupInstanceId,
    rackId: request.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    assignor: request.assignor,
    subscription: request.subscription ?? noSubscription,
    topics: request.topics,
    epoch: specialEpochs.join,
    previousEpoch: specialEpochs.join,
    isAway: false,
    assigned: noPartitions,
    revoking: noPartitions,
    target: new Set(),
  }
}

/** Returns a member's record with the settings and topics of a heartbeat, or the same record if nothing has changed. */
export function updatedRecord(record: ConsumerMember, request: ConsumerHeartbeat): ConsumerMember {
  const { rebalanceTimeoutMs: timeoutMs, subscription: asked } = request
  const isResubscribed = asked !== null && !isSameSubscription(asked, record.subscription)
  // After a failover, the coordinator's metadata may be older than its predecessor's, and must not take topics away.
  const isCurrent = isResubscribed || request.topics.metadataIndex >= record.topics.metadataIndex
  const fields = {
    rackId: request.rackId ?? record.rackId,
    assignor: request.assignor ?? record.assignor,
    rebalanceTimeoutMs: timeoutMs < 0 ? record.rebalanceTimeoutMs : timeoutMs,
    subscription: isResubscribed ? asked : record.subscription,
    topics:
      isCurrent && !areSameTopics(request.topics, record.topics) ? request.topics : record.topics,
  }
  const names = Object.keys(fields) as (keyof typeof fields)[]
  return names.every((name) => fields[name] === record[name]) ? record : { ...record, ...fields }
}

export function isSameSubscription(one: KafkaSubscription, other: KafkaSubscription): boolean {
  if (one.pattern !== other.pattern || one.names.length !== other.names.length) return false
  return one.names === other.names || one.names.every((name, at) => name === other.names[at])
}

export function areSameTopics(
  { partitionCounts: one }: SubscribedTopics,
  { partitionCounts: other }: SubscribedTopics,
): boolean {
  if (one === other) return true
  return one.size === other.size && [...one].every(([id, count]) => other.get(id) === count)
}
