// Defines and encodes the changes to Kafka groups, which occur only in the log of `$kafka`. They are stored in compound
// entries, so that several changes can take effect atomically. The format is big-endian:
//
//   change     = 1 group:string generation | 2 group:string           ; generation, forget
//              | 3 group:string count:uint16 *offset                  ; offsets
//              | 4 group:string count:uint16 *partition               ; delete-offsets
//              | 5 group:string head | 6 group:string consumer        ; consumer-head, consumer (consumer-change.ts)
//              | 7 group:string key:string                            ; consumer-left
//   generation = id:uint32 protocol-type:string protocol:string leader:string count:uint16 *member
//   member     = id:string static:uint8 instance:string client:string host:string
//                session-timeout:uint32 rebalance-timeout:uint32 count:uint16 *(protocol:string bytes) bytes
//   offset     = partition offset:int64 leader-epoch:int32 metadata:string
//   bytes      = length:uint32 *uint8

import {
  type FieldReader,
  type FieldWriter,
  type PartitionName,
  QuorateError,
  readPartitionName,
  writePartitionName,
} from '@quorate/protocol'
import { type KafkaMember, utf8ByteLength } from '@quorate/protocol/private'
import {
  type ConsumerHead,
  type ConsumerMember,
  consumerBytes,
  headBytes as consumerHeadBytes,
  readConsumer,
  readHead,
  writeConsumer,
  writeHead,
} from './consumer-change.ts'

export interface AssignedMember extends KafkaMember {
  readonly assignment: Uint8Array
}

/** The result of a rebalance. A generation without members says that the group is empty. */
export interface Generation {
  readonly generationId: number
  readonly protocolType: string
  readonly protocolName: string
  /** The id of the member that computes the assignments. */
  readonly leader: string
  readonly members: readonly AssignedMember[]
}

/** A group's committed offset in one partition. It names the topic by id, so a recreated topic does not inherit it. */
export interface CommittedOffset extends PartitionName {
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
}

/** A change to a group under the consumer protocol. It needs `sizeLevel`. */
export type ConsumerChange =
  | { readonly kind: 'consumer-head'; readonly head: ConsumerHead }
  /** Stores a member, and replaces the one with the same `consumerKey`. The group must have a head. */
  | { readonly kind: 'consumer'; readonly member: ConsumerMember }
  /** Removes the member with this `consumerKey`. */
  | { readonly kind: 'consumer-left'; readonly key: string }

export type KafkaChange = { readonly group: string } & (
  | ConsumerChange
  | { readonly kind: 'generation'; readonly generation: Generation }
  /** Removes an empty group, whose offsets must have been deleted before. */
  | { readonly kind: 'forget' }
  /** Stores offsets, and creates the group if it does not exist. */
  | { readonly kind: 'offsets'; readonly offsets: readonly CommittedOffset[] }
  | { readonly kind: 'delete-offsets'; readonly partitions: readonly PartitionName[] }
)

/** The state of a group that has never had a member. */
export const noGeneration: Generation = {
  generationId: 0,
  protocolType: '',
  protocolName: '',
  leader: '',
  members: [],
}

const kinds = [
  undefined,
  'generation',
  'forget',
  'offsets',
  'delete-offsets',
  'consumer-head',
  'consumer',
  'consumer-left',
] as const

export function writeKafkaChange(fields: FieldWriter, change: KafkaChange): void {
  fields.uint8(kinds.indexOf(change.kind))
  fields.string(change.group)
  if (change.kind === 'generation') writeGeneration(fields, change.generation)
  else if (change.kind === 'offsets') fields.list(change.offsets, writeOffset)
  else if (change.kind === 'delete-offsets') fields.list(change.partitions, writePartitionName)
  else if (change.kind === 'consumer-head') writeHead(fields, change.head)
  else if (change.kind === 'consumer') writeConsumer(fields, change.member)
  else if (change.kind === 'consumer-left') fields.string(change.key)
}

export function readKafkaChange(fields: FieldReader): KafkaChange {
  const [kind, group] = [kinds[fields.uint8()], fields.string()]
  if (kind === 'generation') return { kind, group, generation: readGeneration(fields) }
  if (kind === 'offsets') return { kind, group, offsets: fields.list(readOffset) }
  if (kind === 'delete-offsets') return { kind, group, partitions: fields.list(readPartitionName) }
  if (kind === 'forget') return { kind, group }
  if (kind === 'consumer-head') return { kind, group, head: readHead(fields) }
  if (kind === 'consumer') return { kind, group, member: readConsumer(fields) }
  if (kind === 'consumer-left') return { kind, group, key: fields.string() }
  throw new QuorateError(
    'QUORATE_STORAGE_DAMAGED',
    'compound entry: unknown change to a Kafka group',
  )
}

export function kafkaChangeBytes(change: KafkaChange): number {
  const headBytes = 1 + stringBytes(change.group)
  if (change.kind === 'forget') return headBytes
  if (change.kind === 'generation') return headBytes + generationBytes(change.generation)
  if (change.kind === 'delete-offsets') return headBytes + 2 + 12 * change.partitions.length
  if (change.kind === 'consumer-head') return headBytes + consumerHeadBytes
  if (change.kind === 'consumer') return headBytes + consumerBytes(change.member)
  if (change.kind === 'consumer-left') return headBytes + stringBytes(change.key)
  return change.offsets.reduce((sum, offset) => sum + offsetBytes(offset), headBytes + 2)
}

export function generationBytes({
  protocolType,
  protocolName,
  leader,
  members,
}: Generation): number {
  const headBytes = 6 + stringBytes(protocolType, protocolName, leader)
  return members.reduce((sum, member) => sum + memberBytes(member), headBytes)
}

export function writeGeneration(fields: FieldWriter, generation: Generation): void {
  fields.uint32(generation.generationId)
  fields.string(generation.protocolType)
  fields.string(generation.protocolName)
  fields.string(generation.leader)
  fields.list(generation.members, writeMember)
}

export function readGeneration(fields: FieldReader): Generation {
  return {
    generationId: fields.uint32(),
    protocolType: fields.string(),
    protocolName: fields.string(),
    leader: fields.string(),
    members: fields.list(readMember),
  }
}

export function memberBytes(member: AssignedMember): number {
  const { memberId, groupInstanceId, clientId, clientHost, assignment } = member
  return member.protocols.reduce(
    (sum, { name, metadata }) => sum + stringBytes(name) + 4 + metadata.byteLength,
    15 + stringBytes(memberId, groupInstanceId ?? '', clientId, clientHost) + assignment.byteLength,
  )
}

function writeMember(fields: FieldWriter, member: AssignedMember): void {
  fields.string(member.memberId)
  fields.uint8(member.groupInstanceId === null ? 0 : 1)
  fields.string(member.groupInstanceId ?? '')
  fields.string(member.clientId)
  fields.string(member.clientHost)
  fields.uint32(member.sessionTimeoutMs)
  fields.uint32(member.rebalanceTimeoutMs)
  fields.list(member.protocols, (into, { name, metadata }) => {
    into.string(name)
    writeBytes(into, metadata)
  })
  writeBytes(fields, member.assignment)
}

function readMember(fields: FieldReader): AssignedMember {
  const [memberId, isStatic, instance] = [fields.string(), fields.uint8() !== 0, fields.string()]
  return {
    memberId,
    groupInstanceId: isStatic ? instance : null,
    clientId: fields.string(),
    clientHost: fields.string(),
    sessionTimeoutMs: fields.uint32(),
    rebalanceTimeoutMs: fields.uint32(),
    protocols: fields.list((from) => ({ name: from.string(), metadata: readBytes(from) })),
    assignment: readBytes(fields),
  }
}

export function offsetBytes({ metadata }: CommittedOffset): number {
  return 24 + stringBytes(metadata)
}

export function writeOffset(fields: FieldWriter, offset: CommittedOffset): void {
  writePartitionName(fields, offset)
  fields.int64(offset.offset)
  fields.uint32(offset.leaderEpoch >>> 0)
  fields.string(offset.metadata)
}

export function readOffset(fields: FieldReader): CommittedOffset {
  const { topicId, partition } = readPartitionName(fields)
  return {
    topicId,
    partition,
    offset: fields.int64(),
    leaderEpoch: fields.uint32() | 0,
    metadata: fields.string(),
  }
}

export function stringBytes(...texts: string[]): number {
  return texts.reduce((sum, text) => sum + 2 + utf8ByteLength(text), 0)
}

function writeBytes(fields: FieldWriter, bytes: Uint8Array): void {
  fields.uint32(bytes.byteLength)
  fields.bytes(bytes)
}

/** Returns a copy, so that a member does not keep a whole log entry in memory. */
function readBytes(fields: FieldReader): Uint8Array {
  return new Uint8Array(fields.bytes(fields.uint32()))
}
