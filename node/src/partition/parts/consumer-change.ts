// Defines and encodes what `$kafka` stores about the groups that use the consumer protocol of KIP-848. kafka-change.ts
// wraps it into changes. The format is big-endian:
//
//   head     = epoch:uint32 active:uint8 assigned:uint8
//   consumer = id:string instance:optional rack:optional client:string host:string rebalance-timeout:uint32
//              assignor:optional count:uint16 *name:string pattern:optional metadata-index:uint64
//              count:uint16 *(topic-id:uint64 partitions:uint16)
//              epoch:uint32 previous-epoch:uint32 away:uint8 held held target     ; assigned, revoking, target
//   held     = count:uint16 *(topic-id:uint64 count:uint16 *(partition:uint16 since-epoch:uint32))
//   target   = count:uint16 *(topic-id:uint64 count:uint16 *partition:uint16)
//   optional = 0 | 1 string

import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { groupBy, utf8ByteLength } from '@quorate/protocol/private'

/** A topic id and a partition in one number, so that assignments are plain sets. Keys sort by topic, then by partition. */
export type PartitionKey = number

/** The number of keys of each topic. Topic ids are far below 2^37, so every key is a safe integer. */
export const keysPerTopic = 0x10000

export function partitionKey(topicId: number, partition: number): PartitionKey {
  return topicId * keysPerTopic + partition
}

export function topicOfKey(key: PartitionKey): number {
  return Math.floor(key / keysPerTopic)
}

/** Returns the partitions by topic id, both in ascending order. */
export function partitionsByTopic(keys: Iterable<PartitionKey>): [number, number[]][] {
  const sorted = [...keys].sort((one, other) => one - other)
  return Array.from(groupBy(sorted, topicOfKey), ([topicId, ofTopic]) => [
    topicId,
    ofTopic.map((key) => key % keysPerTopic),
  ])
}

/** The state of a group, apart from its members. */
export interface ConsumerHead {
  /** The last epoch that was used for the group or for one of its members. */
  readonly epoch: number
  /** True if the group's partitions belong to members of the consumer protocol, and false if to classic members. */
  readonly isActive: boolean
  /** False if members or their topics have changed since the targets were computed. */
  readonly isAssigned: boolean
}

/** What a member asks to read. */
export interface KafkaSubscription {
  /** The names of topics, sorted and without repetitions. */
  readonly names: readonly string[]
  readonly pattern: string | null
}

/** The existing topics that a subscription stands for. */
export interface SubscribedTopics {
  /** The index of the metadata log at which the topics were looked up. */
  readonly metadataIndex: number
  /** The number of partitions, by topic id. */
  readonly partitionCounts: ReadonlyMap<number, number>
}

/** Partitions of a member, each with the member epoch in which the member got it. */
export type HeldPartitions = ReadonlyMap<PartitionKey, number>

export interface ConsumerMember {
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  /** The name of the assignor that the member prefers. */
  readonly assignor: string | null
  readonly subscription: KafkaSubscription
  readonly topics: SubscribedTopics
  /** Identifies the member's assignment: it changes whenever `assigned` or `revoking` changes. */
  readonly epoch: number
  /** The epoch before `epoch`, which the member still uses if it has missed a response. */
  readonly previousEpoch: number
  /** True for a static member that has stopped and may return. It keeps its target, but holds no partition. */
  readonly isAway: boolean
  /** The partitions that the member may read. */
  readonly assigned: HeldPartitions
  /** The partitions that the member was told to give up, and may still be reading. */
  readonly revoking: HeldPartitions
  /** The partitions that the assignor has chosen for the member. */
  readonly target: ReadonlySet<PartitionKey>
}

/**
 * Returns the key under which a member is stored in its group. A static member is stored under its instance id, so that
 * one change replaces it with its successor.
 */
export function consumerKey({ memberId, groupInstanceId }: ConsumerMember): string {
  return groupInstanceId === null ? `m${memberId}` : `i${groupInstanceId}`
}

/** The head of a group that has never had a member of the consumer protocol. */
export const noHead: ConsumerHead = { epoch: 0, isActive: false, isAssigned: true }
export const headBytes = 6

export function writeHead(fields: FieldWriter, head: ConsumerHead): void {
  fields.uint32(head.epoch)
  fields.uint8(Number(head.isActive))
  fields.uint8(Number(head.isAssigned))
}

export function readHead(fields: FieldReader): ConsumerHead {
  return { epoch: fields.uint32(), isActive: fields.uint8() > 0, isAssigned: fields.uint8() > 0 }
}

/** Returns the encoded size of a member without its partitions. The client and its subscription decide this part. */
export function subscriberBytes(member: ConsumerMember): number {
  const { memberId, clientId, clientHost, subscription, topics } = member
  const optionals = [member.groupInstanceId, member.rackId, member.assignor, subscription.pattern]
  return [memberId, clientId, clientHost, ...subscription.names, ...optionals].reduce(
    (sum, text) => sum + (text === null ? 0 : 2 + utf8ByteLength(text)),
    optionals.length + 25 + 10 * topics.partitionCounts.size,
  )
}

export function consumerBytes(member: ConsumerMember): number {
  const { assigned, revoking, target } = member
  const listBytes = (keys: Iterable<PartitionKey>): number =>
    2 + 10 * new Set(Array.from(keys, topicOfKey)).size
  const listsBytes = listBytes(assigned.keys()) + listBytes(revoking.keys()) + listBytes(target)
  const partitionBytes = 6 * (assigned.size + revoking.size) + 2 * target.size
  return subscriberBytes(member) + listsBytes + partitionBytes
}

export function writeConsumer(fields: FieldWriter, member: ConsumerMember): void {
  fields.string(member.memberId)
  writeOptional(fields, member.groupInstanceId)
  writeOptional(fields, member.rackId)
  fields.string(member.clientId)
  fields.string(member.clientHost)
  fields.uint32(member.rebalanceTimeoutMs)
  writeOptional(fields, member.assignor)
  fields.list(member.subscription.names, (into, name) => into.string(name))
  writeOptional(fields, member.subscription.pattern)
  fields.uint64(member.topics.metadataIndex)
  fields.list([...member.topics.partitionCounts], (into, [topicId, count]) => {
    into.uint64(topicId)
    into.uint16(count)
  })
  fields.uint32(member.epoch)
  fields.uint32(member.previousEpoch)
  fields.uint8(Number(member.isAway))
  for (const held of [member.assigned, member.revoking])
    writePartitions(fields, held.keys(), (key) => fields.uint32(held.get(key) ?? 0))
  writePartitions(fields, member.target, () => {})
}

export function readConsumer(fields: FieldReader): ConsumerMember {
  const readHeld = (): HeldPartitions =>
    new Map(readPartitions(fields, (key) => [key, fields.uint32()] as const))
  return {
    memberId: fields.string(),
    groupInstanceId: readOptional(fields),
    rackId: readOptional(fields),
    clientId: fields.string(),
    clientHost: fields.string(),
    rebalanceTimeoutMs: fields.uint32(),
    assignor: readOptional(fields),
    subscription: { names: fields.list((from) => from.string()), pattern: readOptional(fields) },
    topics: {
      metadataIndex: fields.uint64(),
      partitionCounts: new Map(fields.list((from) => [from.uint64(), from.uint16()] as const)),
    },
    epoch: fields.uint32(),
    previousEpoch: fields.uint32(),
    isAway: fields.uint8() > 0,
    assigned: readHeld(),
    revoking: readHeld(),
    target: new Set(readPartitions(fields, (key) => key)),
  }
}

/** Writes partitions by topic, and calls `writeRest` after each. */
function writePartitions(
  fields: FieldWriter,
  keys: Iterable<PartitionKey>,
  writeRest: (key: PartitionKey) => void,
): void {
  fields.list(partitionsByTopic(keys), (into, [topicId, partitions]) => {
    into.uint64(topicId)
    into.list(partitions, (_, partition) => {
      into.uint16(partition)
      writeRest(partitionKey(topicId, partition))
    })
  })
}

function readPartitions<Item>(fields: FieldReader, readRest: (key: PartitionKey) => Item): Item[] {
  return fields
    .list((from) => {
      const topicId = from.uint64()
      return from.list(() => readRest(partitionKey(topicId, from.uint16())))
    })
    .flat()
}

function writeOptional(fields: FieldWriter, text: string | null): void {
  fields.uint8(Number(text !== null))
  if (text !== null) fields.string(text)
}

function readOptional(fields: FieldReader): string | null {
  return fields.uint8() > 0 ? fields.string() : null
}
