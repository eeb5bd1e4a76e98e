// Encodes and decodes Raft messages as items of a frame. A log entry is sent as its on-disk header
// followed by its payload, which is passed by reference. Payloads are not verified here, but by the
// replica that is about to store them.
//
//   common         = topic uint64 | partition uint32 | from uint64 | to uint64 | term uint64
//   vote-request   = common | flags uint8 (1 pre, 2 transfer) | last index uint64 | last term uint64
//   vote-reply     = common | flags uint8 (1 pre, 2 granted) | boot id uint32
//   append         = common | previous (index uint64 | term uint64 | chain 2 × uint32)
//                    | commit uint64 | count uint32 | { entry header | payload }*
//   append-reply   = common | flags uint8 (1 success, 2 recovering, 4 replaying) | match uint64
//                    | hint term uint64 | rejected uint64 | extent (index uint64 | term uint64)
//                    | boot id uint32 | reached uint64
//   heartbeat      = common | commit uint64 | read uint64
//   heartbeat-reply= common | read uint64 | extent (index uint64 | term uint64) | boot id uint32
//                    | flags uint8 (2 recovering, 4 replaying)
//   timeout-now    = common
//   snapshot       = common | point (index uint64 | term uint64 | chain 2 × uint32)
//                    | offset uint64 | total bytes uint64 | data crc uint32 | data length uint32
//                    | voters uint16 | outgoing uint16 | learners uint16 | { replica id uint64 }*
//                    | data
//   snapshot-reply = common | index uint64 | received uint64 | boot id uint32
//   hole-request   = common | flags uint8 (1 pre) | index uint64 | entry term uint64
//   hole-reply     = common | flags uint8 (1 pre) | holding uint8 | index uint64 | entry term uint64
//   fence-passed   = common | boot id uint32
//   quarantine     = common | boot id uint32 | index uint64
//
// Snapshot data is passed by reference and has its own checksum, so damage in transit closes the
// link immediately, rather than being found only once the snapshot is complete. The last four messages let a
// damaged replica recover; raft/src/round.ts and raft/src/fence.ts explain them.

import { chunksOf, crc32c, joinChunks } from '@quorate/protocol'
import { shortList } from '@quorate/protocol/private'
import type {
  AppendReply,
  AppendRequest,
  Configuration,
  FencePassed,
  HeartbeatReply,
  Holding,
  HoleReply,
  HoleRequest,
  LogPoint,
  Quarantine,
  RaftMessage,
  ReplicaId,
  SnapshotChunk,
  SnapshotReply,
} from '@quorate/raft'
import { configurationOf } from '../storage/log/configuration-entry.ts'
import {
  decodeEntryHeader,
  entryHeaderBytes,
  entryOf,
  writeEntryHeader,
} from '../storage/log/entry-format.ts'
import { EntryType, type LogEntry, type ShardId } from '../storage/log/log-entry.ts'
import { damaged, type FrameReader } from './frame-reader.ts'
import type { FrameWriter } from './frame-writer.ts'
import { ItemKind } from './item-kind.ts'

type Message = RaftMessage<LogEntry>

export interface RaftItem {
  readonly type: 'raft'
  readonly group: ShardId
  readonly from: ReplicaId
  readonly to: ReplicaId
  readonly message: Message
}

const commonBytes = 36

const layouts: Readonly<
  Record<Message['type'], { readonly kind: ItemKind; readonly own: number }>
> = {
  'vote-request': { kind: ItemKind.voteRequest, own: 17 },
  'vote-reply': { kind: ItemKind.voteReply, own: 5 },
  append: { kind: ItemKind.append, own: 36 },
  'append-reply': { kind: ItemKind.appendReply, own: 53 },
  heartbeat: { kind: ItemKind.heartbeat, own: 16 },
  'heartbeat-reply': { kind: ItemKind.heartbeatReply, own: 29 },
  'timeout-now': { kind: ItemKind.timeoutNow, own: 0 },
  // `own` is 0 for the two snapshot messages, because `writeSnapshot` and `writeSnapshotReply`
  // reserve the space for their fields.
  snapshot: { kind: ItemKind.snapshot, own: 0 },
  'snapshot-reply': { kind: ItemKind.snapshotReply, own: 0 },
  'hole-request': { kind: ItemKind.holeRequest, own: 17 },
  'hole-reply': { kind: ItemKind.holeReply, own: 18 },
  'fence-passed': { kind: ItemKind.fencePassed, own: 4 },
  quarantine: { kind: ItemKind.quarantine, own: 12 },
}

const knownTypes: ReadonlySet<number> = new Set(Object.values(EntryType))

/** Returns the size of the item's body in bytes. */
export function raftBodyBytes(message: Message): number {
  let byteLength = commonBytes + layouts[message.type].own
  if (message.type === 'append') {
    for (const entry of message.entries) byteLength += entryHeaderBytes + entry.payload.byteLength
  } else if (message.type === 'snapshot') byteLength += snapshotBytes(message)
  else if (message.type === 'snapshot-reply') byteLength += snapshotReplyBytes
  return byteLength
}

export function writeRaft(
  writer: FrameWriter,
  shard: ShardId,
  from: ReplicaId,
  to: ReplicaId,
  message: Message,
): void {
  const { kind, own } = layouts[message.type]
  writer.begin(kind, raftBodyBytes(message))
  const at = writer.head(commonBytes + own)
  writer.uint64(at, shard.topicId)
  writer.view.setUint32(at + 8, shard.partition)
  writer.uint64(at + 12, from)
  writer.uint64(at + 20, to)
  writer.uint64(at + 28, message.term)
  writeOwn(writer, at + commonBytes, message)
  if (message.type === 'append') writeEntries(writer, message.entries)
}

function writeOwn(writer: FrameWriter, at: number, message: Message): void {
  const { view } = writer
  switch (message.type) {
    case 'vote-request':
      view.setUint8(at, (message.pre ? 1 : 0) + (message.transfer ? 2 : 0))
      writer.uint64(at + 1, message.lastIndex)
      writer.uint64(at + 9, message.lastTerm)
      return
    case 'vote-reply':
      view.setUint8(at, (message.pre ? 1 : 0) + (message.granted ? 2 : 0))
      view.setUint32(at + 1, message.session)
      return
    case 'append':
      writer.uint64(at, message.previous.index)
      writer.uint64(at + 8, message.previous.term)
      view.setUint32(at + 16, message.previous.chain.high)
      view.setUint32(at + 20, message.previous.chain.low)
      writer.uint64(at + 24, message.commit)
      view.setUint32(at + 32, message.entries.length)
      return
    case 'append-reply':
      view.setUint8(at, (message.success ? 1 : 0) + senderFlags(message))
      writer.uint64(at + 1, message.match)
      writer.uint64(at + 9, message.hintTerm)
      writer.uint64(at + 17, message.rejected)
      writer.uint64(at + 25, message.extent.index)
      writer.uint64(at + 33, message.extent.term)
      view.setUint32(at + 41, message.session)
      writer.uint64(at + 45, message.reached)
      return
    case 'heartbeat':
      writer.uint64(at, message.commit)
      writer.uint64(at + 8, message.read)
      return
    case 'heartbeat-reply':
      writer.uint64(at, message.read)
      writer.uint64(at + 8, message.extent.index)
      writer.uint64(at + 16, message.extent.term)
      view.setUint32(at + 24, message.session)
      view.setUint8(at + 28, senderFlags(message))
      return
    case 'timeout-now':
      return
    case 'snapshot':
      writeSnapshot(writer, message)
      return
    case 'snapshot-reply':
      writeSnapshotReply(writer, message)
      return
    default:
      writeRecovery(writer, at, message)
  }
}

function senderFlags({ recovering, replaying }: AppendReply | HeartbeatReply): number {
  return (recovering ? 2 : 0) + (replaying ? 4 : 0)
}

function withReplaying(reply: AppendReply | HeartbeatReply, flags: number): Message {
  return (flags & 4) === 0 ? reply : { ...reply, replaying: true }
}

function writeEntries(writer: FrameWriter, entries: readonly LogEntry[]): void {
  for (const entry of entries) {
    const at = writer.head(entryHeaderBytes)
    writeEntryHeader(writer.bytes, entry, at)
    writer.payload(entry.payload)
  }
}

/** Decodes a Raft message. Returns undefined for any other kind of item, and throws if the item is malformed. */
export function readRaft(reader: FrameReader, kind: number): RaftItem | undefined {
  if (kind < ItemKind.voteRequest || kind > ItemKind.quarantine) return undefined
  const at = reader.head(commonBytes)
  const topicId = reader.uint64(at)
  const partition = reader.view.getUint32(at + 8)
  const from = reader.uint64(at + 12)
  const to = reader.uint64(at + 20)
  const term = reader.uint64(at + 28)
  if (from === 0 || to === 0) throw damaged('replica id 0')
  const message = readMessage(reader, kind, term)
  return { type: 'raft', group: { topicId, partition }, from, to, message }
}

function readMessage(reader: FrameReader, kind: number, term: number): Message {
  switch (kind) {
    case ItemKind.voteRequest: {
      const at = reader.head(layouts['vote-request'].own)
      const flags = flagsOf(reader, at, 3)
      const lastIndex = reader.uint64(at + 1)
      const lastTerm = reader.uint64(at + 9)
      const pre = (flags & 1) !== 0
      return { type: 'vote-request', pre, term, lastIndex, lastTerm, transfer: (flags & 2) !== 0 }
    }
    case ItemKind.voteReply: {
      const at = reader.head(layouts['vote-reply'].own)
      const flags = flagsOf(reader, at, 3)
      const bootId = reader.view.getUint32(at + 1)
      const pre = (flags & 1) !== 0
      return { type: 'vote-reply', pre, term, granted: (flags & 2) !== 0, session: bootId }
    }
    case ItemKind.append:
      return readAppend(reader, term)
    case ItemKind.appendReply:
      return readAppendReply(reader, term)
    case ItemKind.heartbeat: {
      const at = reader.head(layouts.heartbeat.own)
      return { type: 'heartbeat', term, commit: reader.uint64(at), read: reader.uint64(at + 8) }
    }
    case ItemKind.heartbeatReply:
      return readHeartbeatReply(reader, term)
    case ItemKind.snapshot:
      return readSnapshot(reader, term)
    case ItemKind.snapshotReply:
      return readSnapshotReply(reader, term)
    default:
      return readRecovery(reader, kind, term) ?? { type: 'timeout-now', term }
  }
}

function readAppendReply(reader: FrameReader, term: number): Message {
  const at = reader.head(layouts['append-reply'].own)
  const flags = flagsOf(reader, at, 7)
  const reply: AppendReply = {
    type: 'append-reply',
    term,
    success: (flags & 1) !== 0,
    match: reader.uint64(at + 1),
    hintTerm: reader.uint64(at + 9),
    rejected: reader.uint64(at + 17),
    extent: extentAt(reader, at + 25),
    session: reader.view.getUint32(at + 41),
    reached: reader.uint64(at + 45),
    recovering: (flags & 2) !== 0,
  }
  return withReplaying(reply, flags)
}

function readHeartbeatReply(reader: FrameReader, term: number): Message {
  const at = reader.head(layouts['heartbeat-reply'].own)
  const flags = flagsOf(reader, at + 28, 6)
  const reply: HeartbeatReply = {
    type: 'heartbeat-reply',
    term,
    read: reader.uint64(at),
    extent: extentAt(reader, at + 8),
    session: reader.view.getUint32(at + 24),
    recovering: (flags & 2) !== 0,
  }
  return withReplaying(reply, flags)
}

function readAppend(reader: FrameReader, term: number): AppendRequest<LogEntry> {
  const at = reader.head(layouts.append.own)
  const { view } = reader
  const previous: LogPoint = {
    index: reader.uint64(at),
    term: reader.uint64(at + 8),
    chain: { high: view.getUint32(at + 16), low: view.getUint32(at + 20) },
  }
  const commit = reader.uint64(at + 24)
  const count = view.getUint32(at + 32)
  // Each entry needs at least a header, so a corrupt count is detected before it uses memory.
  if (count * entryHeaderBytes > reader.itemRemaining) throw damaged('count of entries')
  const entries = shortList<LogEntry>()
  for (let index = 1; index <= count; index++) {
    const entry = readEntry(reader)
    if (entry.index !== previous.index + index) throw damaged('entries are not consecutive')
    entries.push(entry)
  }
  return { type: 'append', term, previous, entries, commit }
}

function readEntry(reader: FrameReader): LogEntry {
  const at = reader.head(entryHeaderBytes)
  const header = decodeEntryHeader(reader.view, at)
  if (header === undefined || !knownTypes.has(header.type)) throw damaged('entry header')
  return entryOf(header, reader.payload(header.payloadBytes))
}

function flagsOf(reader: FrameReader, at: number, known: number): number {
  const flags = reader.view.getUint8(at)
  if ((flags & ~known) !== 0) throw damaged('unknown flags')
  return flags
}

function extentAt(reader: FrameReader, at: number): { index: number; term: number } {
  return { index: reader.uint64(at), term: reader.uint64(at + 8) }
}

const fixedBytes = 54
const snapshotReplyBytes = 20

/** Returns the size of a snapshot message in bytes, without the fields that all Raft messages share. */
function snapshotBytes({ snapshot, data }: SnapshotChunk): number {
  const { voters, outgoing = [], learners = [] } = snapshot.configuration
  const members = voters.length + outgoing.length + learners.length
  return fixedBytes + 8 * members + data.byteLength
}

function writeSnapshot(writer: FrameWriter, message: SnapshotChunk): void {
  const { snapshot, offset, totalBytes, data } = message
  const { voters, outgoing = [], learners = [] } = snapshot.configuration
  const members = [...voters, ...outgoing, ...learners]
  const at = writer.head(fixedBytes + 8 * members.length)
  const { view } = writer
  writer.uint64(at, snapshot.index)
  writer.uint64(at + 8, snapshot.term)
  view.setUint32(at + 16, snapshot.chain.high)
  view.setUint32(at + 20, snapshot.chain.low)
  writer.uint64(at + 24, offset)
  writer.uint64(at + 32, totalBytes)
  view.setUint32(at + 40, crc32c(data))
  view.setUint32(at + 44, data.byteLength)
  view.setUint16(at + 48, voters.length)
  view.setUint16(at + 50, outgoing.length)
  view.setUint16(at + 52, learners.length)
  members.forEach((member, position) => {
    writer.uint64(at + fixedBytes + 8 * position, member)
  })
  writer.payload(chunksOf(data))
}

function readSnapshot(reader: FrameReader, term: number): SnapshotChunk {
  const at = reader.head(fixedBytes)
  const { view } = reader
  const point = {
    index: reader.uint64(at),
    term: reader.uint64(at + 8),
    chain: { high: view.getUint32(at + 16), low: view.getUint32(at + 20) },
  }
  const offset = reader.uint64(at + 24)
  const totalBytes = reader.uint64(at + 32)
  const crc = view.getUint32(at + 40)
  const dataBytes = view.getUint32(at + 44)
  const counts = [view.getUint16(at + 48), view.getUint16(at + 50), view.getUint16(at + 52)]
  const configuration = readConfiguration(reader, counts)
  const data = joinChunks(reader.payload(dataBytes))
  if (crc32c(data) !== crc) throw damaged('snapshot data')
  const snapshot = { ...point, configuration }
  return { type: 'snapshot', term, snapshot, offset, totalBytes, data }
}

/** Reads the three member lists. `outgoing` and `learners` are omitted if they are empty. */
function readConfiguration(reader: FrameReader, counts: readonly number[]): Configuration {
  const [voters = [], outgoing = [], learners = []] = counts.map((count) => {
    const at = reader.head(8 * count)
    return Array.from({ length: count }, (_, position) => reader.uint64(at + 8 * position))
  })
  return configurationOf(voters, outgoing, learners)
}

function writeSnapshotReply(writer: FrameWriter, message: SnapshotReply): void {
  const at = writer.head(snapshotReplyBytes)
  writer.uint64(at, message.index)
  writer.uint64(at + 8, message.received)
  writer.view.setUint32(at + 16, message.session)
}

function readSnapshotReply(reader: FrameReader, term: number): SnapshotReply {
  const at = reader.head(snapshotReplyBytes)
  return {
    type: 'snapshot-reply',
    term,
    index: reader.uint64(at),
    received: reader.uint64(at + 8),
    session: reader.view.getUint32(at + 16),
  }
}

export type RecoveryMessage = HoleRequest | HoleReply | FencePassed | Quarantine

/**
 * The answers that a replica can give when asked whether it has a log entry. Each is sent as its
 * index in this list, so never reorder the list.
 */
const holdings: readonly Holding[] = ['have', 'lack', 'undecided', 'faulty', 'unknown', 'refused']

function writeRecovery(writer: FrameWriter, at: number, message: RecoveryMessage): void {
  const { view } = writer
  switch (message.type) {
    case 'hole-request':
      view.setUint8(at, message.pre ? 1 : 0)
      writer.uint64(at + 1, message.index)
      writer.uint64(at + 9, message.entryTerm)
      return
    case 'hole-reply':
      view.setUint8(at, message.pre ? 1 : 0)
      view.setUint8(at + 1, holdings.indexOf(message.holding))
      writer.uint64(at + 2, message.index)
      writer.uint64(at + 10, message.entryTerm)
      return
    case 'fence-passed':
      view.setUint32(at, message.session)
      return
    case 'quarantine':
      view.setUint32(at, message.session)
      writer.uint64(at + 4, message.index)
      return
  }
}

/** Reads one of the four recovery messages. Returns undefined for any other kind. */
function readRecovery(
  reader: FrameReader,
  kind: number,
  term: number,
): RecoveryMessage | undefined {
  switch (kind) {
    case ItemKind.holeRequest: {
      const at = reader.head(layouts['hole-request'].own)
      const index = reader.uint64(at + 1)
      const entryTerm = reader.uint64(at + 9)
      return { type: 'hole-request', pre: preAt(reader, at), term, index, entryTerm }
    }
    case ItemKind.holeReply: {
      const at = reader.head(layouts['hole-reply'].own)
      const holding = holdings[reader.view.getUint8(at + 1)]
      if (holding === undefined) throw damaged('unknown holding')
      const index = reader.uint64(at + 2)
      const entryTerm = reader.uint64(at + 10)
      return { type: 'hole-reply', pre: preAt(reader, at), term, index, entryTerm, holding }
    }
    case ItemKind.fencePassed: {
      const at = reader.head(layouts['fence-passed'].own)
      return { type: 'fence-passed', term, session: reader.view.getUint32(at) }
    }
    case ItemKind.quarantine: {
      const at = reader.head(layouts.quarantine.own)
      const bootId = reader.view.getUint32(at)
      return { type: 'quarantine', term, session: bootId, index: reader.uint64(at + 4) }
    }
    default:
      return undefined
  }
}

function preAt(reader: FrameReader, at: number): boolean {
  const flags = reader.view.getUint8(at)
  if (flags > 1) throw damaged('unknown flags')
  return flags === 1
}
