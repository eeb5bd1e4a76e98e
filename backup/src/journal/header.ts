// The header of a journal object, which says what the object holds and which object it follows. It is stored at the
// end, so that the writer can stream entries into the object before it knows how many there will be. The layout is in
// docs/reference/storage-format.md.
import { createHash } from 'node:crypto'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { latestLevel, levelIn } from '@quorate/node/limits/level'
import type { DiskFile } from '@quorate/node/storage/disk/disk'
import { type PublicPlan, parsePublicFields, publicPlanOf } from '@quorate/node/storage/folder/plan'
import { metadataKey, type ShardId, shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { QuorateError, viewOf } from '@quorate/protocol'
import { Mismatch, readValue, s, type ValueOf } from '@quorate/protocol/private'
import { type BackupFolder, DamagedFileError, newerFormat, reading } from '../files/layout.ts'
import { type BackupShard, type DataFile, markOf, markRow, markSchema } from '../files/manifest.ts'
import { isObjectName, isPointName, objectPath } from './names.ts'

/** The part of one log that an object holds. */
export interface LogRange {
  readonly shard: ShardId
  /** The position just before the first entry. */
  readonly before: LogMark
  /** The state at `before`. It is present if retention overtook the journal, so that the log restarts here. */
  readonly state?: DataFile
  /** The position of the last entry, or `before` if there is none. */
  readonly last: LogMark
}

/** A run of bytes in the body. It is a piece of a range's state, or whole entries. The state comes first. */
export interface BodySection {
  /** The range that the bytes belong to. It is undefined for unused bytes, such as a state whose copy was interrupted. */
  readonly range: LogRange | undefined
  readonly sizeBytes: number
}

/** A log, and where it ends at a restore point. */
export type PointLog = Pick<BackupShard, 'shard' | 'topic' | 'end'>

/** The cut that a restore point stands for. */
export interface PointCut {
  /** The cluster time of the cut. The time in the object's name is later if the cluster's clock has gone back. */
  readonly timeMs: number
  readonly level: number
  readonly plan: PublicPlan
  /** The metadata, and every partition. */
  readonly logs: readonly PointLog[]
}

export interface ObjectHeader {
  readonly name: string
  readonly clusterId: string
  /** The name of the previous object of the chain. The first object has none, and continues a backup. */
  readonly previous?: string | undefined
  /** The metadata index of the backup with which the chain began. A backup that ends earlier cannot be its base. */
  readonly firstMetadataIndex: number
  /** The parts of the logs that the object holds. Invariant: a log has at most one range. */
  readonly ranges: readonly LogRange[]
  /** The sections, which fill the body in this order. */
  readonly sections: readonly BodySection[]
  readonly bodySha256: string
  /** The cut that the object completes. Invariant: it is present exactly if the name is that of a restore point. */
  readonly cut?: PointCut | undefined
}

export interface HashedHeader extends ObjectHeader {
  /** The SHA-256 of the header. It identifies the whole object, because the header has the other hashes. */
  readonly sha256: string
}

/** A header without its cut. A cut lists every log, so a reader that only follows the chain leaves it unread. */
export interface ChainHeader extends Omit<HashedHeader, 'cut'> {
  /** The hash and the size of the encoded cut, which lies between the body and the header. */
  readonly storedCut: DataFile | undefined
}

/** Readers fetch this much of an object's end at first. It usually includes the header and the metadata's entries. */
export const tailBytes = 16 * 1024

const formatVersion = 1
/** The letters "QJNL". */
const magic = 0x514a_4e4c
const hashBytes = 32
/** The size of what follows the compressed header: its length, the format version, the magic and the SHA-256. */
const endBytes = 12 + hashBytes
/** The size of the largest header after decompression. Even the largest cluster stays far below it. */
const jsonBytesMax = 128 * 1024 * 1024

const nameSchema = s.satisfying(s.text, isObjectName, 'the name of a journal object')
const headerSchema = s.inline({
  name: nameSchema,
  clusterId: s.hex(16),
  previous: s.optional(nameSchema),
  firstMetadataIndex: s.count,
  ranges: s.list(
    s.inline({
      topicId: s.count,
      partition: s.count,
      before: markSchema,
      state: s.optional(s.tuple(s.hex(64), s.count)),
      last: markSchema,
    }),
  ),
  /** A row has the position of the section's range in `ranges`, or -1, and its size. */
  sections: s.list(s.tuple(s.integer, s.count)),
  bodySha256: s.hex(64),
  cut: s.optional(s.tuple(s.hex(64), s.count)),
})
const cutSchema = s.inline({
  timeMs: s.count,
  level: s.positive,
  plan: s.verbatim(s.inline({ clusterId: s.text, nodes: s.anything })),
  topics: s.list(
    s.inline({ topicId: s.count, topic: s.optional(s.text), ends: s.list(markSchema) }),
  ),
})

/** Returns the bytes that follow the body. The logs of the cut must list each topic's partitions in order. */
export function encodeHeader({ ranges, sections, cut, ...rest }: ObjectHeader): Uint8Array {
  const positions = new Map<LogRange | undefined, number>(ranges.map((range, at) => [range, at]))
  const cutBytes = cut === undefined ? new Uint8Array() : encodeCut(cut)
  const fields = {
    ...rest,
    ranges: ranges.map(({ shard, before, state, last }) => ({
      ...shard,
      before: markRow(before),
      state: state && [state.sha256, state.sizeBytes],
      last: markRow(last),
    })),
    sections: sections.map(({ range, sizeBytes }) => [positions.get(range) ?? -1, sizeBytes]),
    cut: cut && [sha256Of(cutBytes), cutBytes.byteLength],
  }
  const compressed = deflateRawSync(JSON.stringify(fields), { level: 1 })
  const all = new Uint8Array(cutBytes.byteLength + compressed.byteLength + endBytes)
  all.set(cutBytes)
  const bytes = all.subarray(cutBytes.byteLength)
  bytes.set(compressed)
  const end = viewOf(bytes.subarray(compressed.byteLength))
  end.setUint32(0, compressed.byteLength)
  end.setUint32(4, formatVersion)
  end.setUint32(8, magic)
  const hash = createHash('sha256').update(bytes.subarray(0, -hashBytes))
  bytes.set(hash.digest(), bytes.byteLength - hashBytes)
  return all
}

function encodeCut({ timeMs, level, plan, logs }: PointCut): Uint8Array {
  const topics: { topicId: number; topic: string | undefined; ends: unknown[] }[] = []
  for (const { shard, topic, end } of logs) {
    if (shard.partition === 0) topics.push({ topicId: shard.topicId, topic, ends: [] })
    topics.at(-1)?.ends.push(markRow(end))
  }
  const fields = { timeMs, level, plan: publicPlanOf(plan), topics }
  return deflateRawSync(JSON.stringify(fields), { level: 1 })
}

/** Reads the header and the cut of an object. Throws QUORATE_BACKUP_DAMAGED or QUORATE_FORMAT_VERSION, and names the object. */
export function readHeader(from: BackupFolder, name: string): HashedHeader {
  return withObject(from, name, (file, path) => {
    const stored = decodeHeader(headerBytesOf(file, path), path)
    const { storedCut: _, ...header } = stored
    const bytes = readCutBytes(file, stored, path)
    return { ...header, cut: bytes && parsing(path, () => cutOf(bytes, header.clusterId, path)) }
  })
}

/** Reads the header of an object without its cut, and does not verify it. */
export function readHeaderBytes(from: BackupFolder, name: string): Uint8Array {
  return withObject(from, name, headerBytesOf)
}

/** Reads and verifies the encoded cut of an object, if it has one. */
export function readCutBytes(
  file: DiskFile,
  { sections, storedCut }: ChainHeader,
  path: string,
): Uint8Array | undefined {
  if (storedCut === undefined) return undefined
  const bytes = new Uint8Array(storedCut.sizeBytes)
  const bodyBytes = sections.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  reading(path, () => file.readSync(bytes, bodyBytes))
  if (sha256Of(bytes) === storedCut.sha256) return bytes
  throw new DamagedFileError(path, 'has a cut that does not match its SHA-256')
}

function withObject<Result>(
  from: BackupFolder,
  name: string,
  read: (file: DiskFile, path: string) => Result,
): Result {
  const path = objectPath(from, name)
  return reading(path, () => {
    const file = from.disk.openSync(path, 'read')
    try {
      return read(file, path)
    } finally {
      file.close()
    }
  })
}

function headerBytesOf(file: DiskFile, path: string): Uint8Array {
  const sizeBytes = file.sizeSync()
  const tail = readEnd(file, sizeBytes, Math.min(sizeBytes, tailBytes))
  const end = viewOf(tail.subarray(-endBytes))
  const isObject = sizeBytes >= endBytes && end.getUint32(8) === magic
  const headerBytes = isObject ? end.getUint32(0) + endBytes : Number.POSITIVE_INFINITY
  if (headerBytes > sizeBytes)
    throw new DamagedFileError(path, 'is truncated, or is another kind of file')
  if (headerBytes > tail.byteLength) return readEnd(file, sizeBytes, headerBytes)
  return tail.subarray(-headerBytes)
}

function readEnd(file: DiskFile, sizeBytes: number, wantedBytes: number): Uint8Array {
  const bytes = new Uint8Array(wantedBytes)
  file.readSync(bytes, sizeBytes - wantedBytes)
  return bytes
}

/** Verifies and decodes the result of `readHeaderBytes`. */
export function decodeHeader(bytes: Uint8Array, path: string): ChainHeader {
  const hash = createHash('sha256').update(bytes.subarray(0, -hashBytes)).digest()
  if (!hash.equals(bytes.subarray(-hashBytes)))
    throw new DamagedFileError(path, 'has a header that does not match its SHA-256')
  const version = viewOf(bytes.subarray(-endBytes)).getUint32(4)
  if (version > formatVersion) throw newerFormat(path, `journal format ${version}`, formatVersion)
  return parsing(path, () => {
    const fields = readValue(headerSchema, inflated(bytes.subarray(0, -endBytes)))
    if (fields instanceof Mismatch) throw new Error(fields.describe())
    if (!path.endsWith(`/${fields.name}`)) throw new Error(`it belongs to ${fields.name}`)
    return headerOf(fields, hash.toString('hex'))
  })
}

function parsing<Result>(path: string, parse: () => Result): Result {
  try {
    return parse()
  } catch (cause) {
    if (cause instanceof QuorateError && cause.code === 'QUORATE_FORMAT_VERSION') throw cause
    throw new DamagedFileError(path, `has an invalid header: ${(cause as Error).message}`)
  }
}

function inflated(bytes: Uint8Array): { readonly level?: unknown } | null {
  return JSON.parse(inflateRawSync(bytes, { maxOutputLength: jsonBytesMax }).toString())
}

function sha256Of(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

function headerOf({ cut, ...fields }: ValueOf<typeof headerSchema>, sha256: string): ChainHeader {
  const { name, previous } = fields
  // Names that decrease along a chain guarantee that following it ends.
  if (previous !== undefined && previous >= name) throw new Error('it follows a later object')
  if ((cut !== undefined) !== isPointName(name)) throw new Error('its cut does not fit its name')
  const ranges = fields.ranges.map(({ topicId, partition, before, state, last }) => ({
    shard: { topicId, partition },
    before: markOf(before),
    ...(state !== undefined && { state: { sha256: state[0], sizeBytes: state[1] } }),
    last: markOf(last),
  }))
  const sections = fields.sections.map(([at, sizeBytes]) => ({ range: ranges[at], sizeBytes }))
  const storedCut = cut && { sha256: cut[0], sizeBytes: cut[1] }
  return { ...fields, ranges, sections, storedCut, sha256 }
}

function cutOf(bytes: Uint8Array, clusterId: string, path: string): PointCut {
  const parsed = inflated(bytes)
  const level = levelIn(parsed?.level)
  if (level !== undefined && level > latestLevel)
    throw newerFormat(path, `feature level ${level}`, latestLevel)
  const fields = readValue(cutSchema, parsed)
  if (fields instanceof Mismatch) throw new Error(fields.describe())
  const { topics, ...cut } = fields
  if (cut.plan.clusterId !== clusterId) throw new Error('its plan is that of another cluster')
  parsePublicFields({ nodes: cut.plan.nodes })
  const logs = topics.flatMap(({ topicId, topic, ends }) =>
    ends.map((end, partition) => ({
      shard: { topicId, partition },
      ...(topic !== undefined && { topic }),
      end: markOf(end),
    })),
  )
  if (!logs.some(({ shard }) => shardKey(shard) === metadataKey))
    throw new Error('it lacks the metadata')
  return { ...cut, plan: cut.plan as PublicPlan, logs }
}
