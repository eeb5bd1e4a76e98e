// Finds what a data directory still holds undamaged, without running recovery: the entries whose
// bytes are intact, the entries that metadata still refers to, and the readable copies of each file
// that is stored twice. Tests that damage files compare two scans to learn what was lost. The scan
// shares the decoders and checksums of the storage layer, but not its recovery code.

import { CheckpointCheck } from '@quorate/node/storage/checkpoints/checkpoint'
import { decodeCheckedText } from '@quorate/node/storage/folder/checked-text'
import { identityPaths } from '@quorate/node/storage/folder/identity'
import {
  checkpointPath,
  replicaFolder,
  replicaName,
  segmentPath,
} from '@quorate/node/storage/folder/layout'
import {
  decodeManifest,
  logStartOf,
  type Manifest,
  type ManifestSegment,
  manifestPaths,
} from '@quorate/node/storage/folder/manifest'
import {
  checkHardStateHeader,
  type decodeSlot,
  type HardStateRecord,
  hardStatePaths,
  pairBytes,
  type Slot,
  slotAt,
} from '@quorate/node/storage/hard-state/hard-state-format'
import { chainText } from '@quorate/node/storage/log/chain'
import {
  decodeEntryHeader,
  type EntryHeader,
  entryHeaderBytes,
  entryOf,
  verifyPayload,
} from '@quorate/node/storage/log/entry-format'
import {
  type LogEntry,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import type { SegmentOwner } from '@quorate/node/storage/log-files/segment'
import {
  decodeIndexBlock,
  decodeSegmentHeader,
  indexBlockType,
} from '@quorate/node/storage/log-files/segment-format'
import { type WalIdentity, walPath } from '@quorate/node/storage/log-files/wal-file'
import {
  announcedBlocks,
  type BatchDirectory,
  blockBytes,
  type DirectoryRecord,
  decodeDirectory,
  decodeWalFileHeader,
  RecordKind,
} from '@quorate/node/storage/log-files/wal-format'
import { chunksOf, viewOf } from '@quorate/protocol'
import type { Configuration } from '@quorate/raft'
import type { SimulatedDisk } from './simulated-disk.ts'

/** Gives access to the files of one disk. `bytes` returns undefined if a file does not exist. */
export interface DiskImage {
  bytes(path: string): Uint8Array | undefined
}

/**
 * Describes the readable copies of something that is stored twice, such as the manifest. `newest`
 * is the highest sequence number among them.
 */
export interface Copies {
  readonly newest: number
  /** The lowest sequence number among the readable copies, which is what a restart can rely on. */
  readonly settled: number
  /** The number of readable copies. */
  readonly readable: number
}

export interface IntactReplica {
  readonly group: ShardId
  readonly key: ShardKey
  readonly replicaId: number
  /** The newest Raft configuration on this disk. `configurationIndex` is the log index that set it. */
  readonly configuration: Configuration
  readonly configurationIndex: number
  /** The copies of the term and vote. */
  readonly hardState: Copies
  /** The last index that retention has removed, or 0 if it has removed nothing. */
  readonly start: number
  /** True if the checkpoint at `start` is readable, or if `start` is 0. */
  readonly startState: boolean
  /** The listed size of each segment in the manifest, by its first index. The manifest omits a new segment at first. */
  readonly segments: ReadonlyMap<number, number>
  /** The chain hash of each intact entry, by index. */
  readonly entries: ReadonlyMap<number, string>
  /** The indexes of all entries that the disk still refers to, whether or not they are intact. */
  readonly known: ReadonlySet<number>
}

export interface IntactCopies {
  /** The incarnation of the directory's node, or an empty string if no identity file is readable. */
  readonly incarnation: string
  readonly identities: number
  readonly hasSecret: boolean
  readonly manifest: Copies | undefined
  /** The numbers of the WAL files in the manifest. Any others are being recreated or are left over. */
  readonly walFiles: ReadonlySet<number>
  /** The readable copies of the node-wide state in the hard state files, which belongs to no replica. */
  readonly node: Copies | undefined
  readonly wal: Pick<IntactWal, 'batches' | 'whole'>
  /** The replicas, by the name of their directory. */
  readonly replicas: ReadonlyMap<string, IntactReplica>
}

export function syncedImage(disk: SimulatedDisk): DiskImage {
  const synced = disk.syncedView()
  return {
    bytes: (path) => {
      if (!synced.existsSync(path)) return undefined
      const file = synced.openSync(path, 'read')
      const bytes = new Uint8Array(file.sizeSync())
      file.readSync(bytes, 0)
      return bytes
    },
  }
}

export function intactCopies(image: DiskImage, folder: string): IntactCopies {
  const { identity, identities } = countIdentities(image, folder)
  const incarnation = identity?.incarnation ?? ''
  const hasSecret = image.bytes(`${folder}/secret`) !== undefined
  const { manifest, copies } = newestManifest(image, folder)
  const empty = { batches: new Set<number>(), whole: false, replicas: new Map() }
  if (identity === undefined || manifest === undefined) {
    const none = { walFiles: new Set<number>(), node: undefined, wal: empty, replicas: new Map() }
    return { incarnation, identities, hasSecret, manifest: copies, ...none }
  }
  const wal = readIntactWal(image, folder, manifest.walFiles)
  const { node, replicas: pairs } = readPairs(image, folder, identity)
  const replicas = new Map<string, IntactReplica>()
  for (const pair of pairs) {
    const name = replicaName(pair.record)
    replicas.set(name, replicaOf(image, folder, identity, manifest, pair, wal))
  }
  const walFiles = new Set(manifest.walFiles)
  return { incarnation, identities, hasSecret, manifest: copies, walFiles, node, wal, replicas }
}

/** Returns the term of each entry that the WAL lists, intact or not, by the replica's directory name and then by index. */
export function termsInWal(
  image: DiskImage,
  folder: string,
): ReadonlyMap<string, ReadonlyMap<number, number>> {
  const { manifest } = newestManifest(image, folder)
  const { replicas } = readIntactWal(image, folder, manifest?.walFiles ?? [])
  return new Map([...replicas].map(([name, { known }]) => [name, known]))
}

function newestManifest(
  image: DiskImage,
  folder: string,
): { manifest: Manifest | undefined; copies: Copies | undefined } {
  const found = manifestPaths(folder)
    .map((path) => decodeManifest(image.bytes(path) ?? new Uint8Array(0), path))
    .filter((manifest) => manifest !== undefined)
    .sort((one, other) => other.sequence - one.sequence)
  const [manifest] = found
  if (manifest === undefined) return { manifest, copies: undefined }
  const settled = found.at(-1)!.sequence
  return { manifest, copies: { newest: manifest.sequence, settled, readable: found.length } }
}

function replicaOf(
  image: DiskImage,
  folder: string,
  identity: FolderIdentity,
  manifest: Manifest,
  { record, copies }: IntactPair,
  wal: IntactWal,
): IntactReplica {
  const { shard, replicaId } = record
  const key = shardKey(shard)
  const owner = { identity, shard, replicaId }
  const path = replicaFolder(folder, key, replicaId)
  const listed = manifest.shards.find((each) => replicaName(each) === replicaName(record))
  const start = logStartOf(listed)
  const entries = new Map<number, string>()
  /** The entries that change the Raft configuration. */
  const configurations: LogEntry[] = []
  const known = new Set<number>()
  for (const segment of listed?.segments ?? []) {
    for (let index = segment.firstIndex; index <= segment.last.index; index += 1) known.add(index)
    for (const entry of readSegment(image, path, owner, segment)) {
      entries.set(entry.index, chainText(entry.chain))
      if (entry.configuration !== undefined) configurations.push(entry)
    }
  }
  const written = wal.replicas.get(replicaName(record))
  // Ignore the WAL copy of an entry that is in a segment, because that copy may be deleted at any
  // time.
  const settled = listed?.segments.at(-1)?.last.index ?? 0
  for (const [index, chain] of written?.entries ?? []) {
    if (index > settled) entries.set(index, chain)
  }
  for (const index of written?.known.keys() ?? []) known.add(index)
  const from = start.index
  return {
    group: shard,
    key,
    replicaId,
    ...configurationOf(record, configurations, written),
    hardState: copies,
    start: from,
    startState: from === 0 || isCheckpointWhole(image, checkpointPath(path, from), owner),
    segments: new Map(listed?.segments.map(({ firstIndex, sizeBytes }) => [firstIndex, sizeBytes])),
    entries: new Map([...entries].filter(([index]) => index > from)),
    known: new Set([...known].filter((index) => index > from)),
  }
}

/** Returns the newest configuration found in the hard state, the segments or the WAL. */
function configurationOf(
  record: HardStateRecord,
  inSegments: readonly LogEntry[],
  inWal: WrittenReplica | undefined,
): Pick<IntactReplica, 'configuration' | 'configurationIndex'> {
  const { configuration, configurationIndex } = record
  const entries = [...inSegments, ...(inWal?.configurations.values() ?? [])]
  return entries.reduce(
    (newest, entry) =>
      entry.index > newest.configurationIndex && entry.configuration !== undefined
        ? { configuration: entry.configuration, configurationIndex: entry.index }
        : newest,
    { configuration, configurationIndex },
  )
}

export interface IntactWal {
  /**
   * The numbers of the WAL batches whose directory (the list of their contents) is still readable,
   * either in the batch itself or as the copy in the next batch.
   */
  readonly batches: ReadonlySet<number>
  /** True if every WAL file exists and has its header and its full length. */
  readonly whole: boolean
  /** The replicas, by the name of their directory. */
  readonly replicas: ReadonlyMap<string, WrittenReplica>
}

export interface WrittenReplica {
  readonly entries: ReadonlyMap<number, string>
  /** The entries that change the Raft configuration, by index. */
  readonly configurations: ReadonlyMap<number, LogEntry>
  /** The term of each entry that the WAL lists, by index, whether or not the entry is intact. */
  readonly known: ReadonlyMap<number, number>
}

interface Batch {
  readonly records: readonly DirectoryRecord[]
  /** The bytes of the batch's entries. They are absent if only the next batch's copy of `records` is left. */
  readonly payload?: Uint8Array
}

/**
 * Reads the intact entries from the WAL files. A batch is found if its directory (the list of its
 * contents) is readable, in the batch itself or as the copy in the next one. The scan continues
 * after damaged blocks.
 */
function readIntactWal(image: DiskImage, folder: string, numbers: readonly number[]): IntactWal {
  let whole = true
  const batches = new Map<number, Batch>()
  for (const number of numbers) {
    const found = readFile(image.bytes(walPath(folder, number)), number)
    if (found === undefined) {
      whole = false
      continue
    }
    if (!found.whole) whole = false
    const first = found.directories[0]?.batchNumber ?? Number.POSITIVE_INFINITY
    // A file's first batch supersedes all batches with the same or a higher number in older files.
    for (const older of batches.keys()) if (older >= first) batches.delete(older)
    for (const { batchNumber, records, payload, previous } of found.directories) {
      batches.set(batchNumber, { records, payload })
      if (previous.fileNumber > 0 && !batches.has(batchNumber - 1)) {
        batches.set(batchNumber - 1, { records: previous.records })
      }
    }
  }
  const replicas = new Map<string, Played>()
  const inOrder = [...batches].sort(([one], [other]) => one - other)
  const segments = new Map<string, Uint8Array | undefined>()
  const segmentOf = ({ shard, replicaId, segmentIndex }: DirectoryRecord) => {
    const path = segmentPath(replicaFolder(folder, shardKey(shard), replicaId), segmentIndex)
    if (!segments.has(path)) segments.set(path, image.bytes(path))
    return segments.get(path)
  }
  for (const [, { records, payload }] of inOrder) {
    for (const record of records)
      play(replicas, record, record.kind === RecordKind.reference ? segmentOf(record) : payload)
  }
  return { batches: new Set(batches.keys()), whole, replicas }
}

interface FoundFile {
  readonly whole: boolean
  readonly directories: readonly (BatchDirectory & { readonly payload: Uint8Array })[]
}

function readFile(bytes: Uint8Array | undefined, number: number): FoundFile | undefined {
  const header =
    bytes === undefined ? undefined : decodeWalFileHeader(bytes.subarray(0, blockBytes))
  if (bytes === undefined || typeof header !== 'object') return undefined
  if (header.fileNumber !== number) return undefined
  const directories: (BatchDirectory & { payload: Uint8Array })[] = []
  let position = blockBytes
  while (position + blockBytes <= bytes.byteLength) {
    const blocks = announcedBlocks(bytes.subarray(position, position + blockBytes), number)
    const end = position + (blocks ?? 0) * blockBytes
    const directory =
      blocks === undefined || end > bytes.byteLength
        ? undefined
        : decodeDirectory(bytes.subarray(position, end), number, header.salt)
    if (directory === undefined) {
      position += blockBytes
      continue
    }
    const payload = bytes.subarray(end, end + directory.payloadBytes)
    directories.push({ ...directory, payload })
    position += directory.sizeBytes
  }
  return { whole: bytes.byteLength >= header.sizeBytes, directories }
}

interface Played {
  readonly entries: Map<number, string>
  readonly configurations: Map<number, LogEntry>
  readonly known: Map<number, number>
}

/** `payload` holds the record's entries. For a reference, it is the whole segment file. */
function play(
  replicas: Map<string, Played>,
  record: DirectoryRecord,
  payload: Uint8Array | undefined,
): void {
  const name = replicaName(record)
  let played = replicas.get(name)
  if (played === undefined) {
    played = { entries: new Map(), configurations: new Map(), known: new Map() }
    replicas.set(name, played)
  }
  if (record.kind === RecordKind.dropReplica || record.kind === RecordKind.resetToSnapshot) {
    cutFrom(played, 0)
    return
  }
  if (record.kind === RecordKind.truncateAfter) {
    cutFrom(played, record.index + 1)
    return
  }
  if (!record.copied) cutFrom(played, record.index)
  for (let count = 0; count < record.count; count += 1)
    played.known.set(record.index + count, record.term)
  if (payload !== undefined) playEntries(played, record, payload)
}

function playEntries(played: Played, record: DirectoryRecord, payload: Uint8Array): void {
  const view = viewOf(payload)
  let position = record.position
  for (let count = 0; count < record.count; count += 1) {
    if (position + entryHeaderBytes > payload.byteLength) return
    const header = decodeEntryHeader(view, position)
    // A reference may have outlived its file, whose place another file has taken.
    if (header?.index !== record.index + count || header.term !== record.term) return
    const from = position + entryHeaderBytes
    const bytes = payload.subarray(from, from + header.payloadBytes)
    const entry = entryOf(header, chunksOf(bytes))
    if (verifyPayload(entry) === undefined) {
      played.entries.set(header.index, chainText(header.chain))
      if (entry.configuration !== undefined) played.configurations.set(header.index, entry)
    }
    position += header.sizeBytes
  }
}

function cutFrom({ entries, configurations, known }: Played, index: number): void {
  for (const each of configurations.keys()) if (each >= index) configurations.delete(each)
  for (const each of entries.keys()) if (each >= index) entries.delete(each)
  for (const each of known.keys()) if (each >= index) known.delete(each)
}

export type FolderIdentity = WalIdentity

function countIdentities(
  image: DiskImage,
  folder: string,
): { identity: FolderIdentity | undefined; identities: number } {
  const found = identityPaths(folder).flatMap((path) => {
    const text = decodeCheckedText(image.bytes(path) ?? new Uint8Array(0))
    return text === undefined ? [] : [text as FolderIdentity]
  })
  return { identity: found[0], identities: found.length }
}

export interface IntactPair {
  readonly record: HardStateRecord
  readonly copies: Copies
}

/**
 * Returns the newest readable hard state of the node and of each replica. Each state has a pair of
 * slots in both hard state files. It is omitted if a written slot is unreadable in both files,
 * because that slot may have held a newer state.
 */
function readPairs(
  image: DiskImage,
  folder: string,
  identity: FolderIdentity,
): { node: Copies | undefined; replicas: readonly IntactPair[] } {
  const files = hardStatePaths(folder).flatMap((path, position) => {
    const bytes = image.bytes(path)
    if (bytes === undefined || bytes.byteLength < blockBytes) return []
    const letter = position === 0 ? 'A' : 'B'
    const fault = checkHardStateHeader(bytes.subarray(0, blockBytes), letter, identity)
    return fault === undefined ? [bytes] : []
  })
  const sizeBytes = Math.max(0, ...files.map((bytes) => bytes.byteLength))
  let node: Copies | undefined
  const replicas: IntactPair[] = []
  for (let pair = 0; blockBytes + (pair + 1) * pairBytes <= sizeBytes; pair += 1) {
    const slots = files
      .map((bytes) => newestOf([slotAt(bytes, pair, 0), slotAt(bytes, pair, 1)]))
      .filter((slot) => slot !== undefined)
      .sort((one, other) => other.sequence - one.sequence)
    const [newest] = slots
    if (newest === undefined || isSlotLost(files, pair, newest)) continue
    const settled = slots.at(-1)!.sequence
    const copies = { newest: newest.sequence, settled, readable: slots.length }
    if (newest.content.kind === 'node') node = copies
    if (newest.content.kind === 'replica') replicas.push({ record: newest.content.record, copies })
  }
  return { node, replicas }
}

type FoundSlot = ReturnType<typeof decodeSlot>

/**
 * Returns true if a slot of the pair has been written but is unreadable in every file. A sequence
 * number above 1 shows that both slots have been written.
 */
function isSlotLost(files: readonly Uint8Array[], pair: number, newest: Slot): boolean {
  return [0, 1].some((parity) => {
    const found = files.map((bytes) => slotAt(bytes, pair, parity))
    const isUnreadable = found.every((slot) => typeof slot === 'string')
    return isUnreadable && (newest.sequence > 1 || found.every((slot) => slot === 'bad'))
  })
}

function newestOf(slots: readonly FoundSlot[]): Slot | undefined {
  return slots
    .filter((slot) => typeof slot !== 'string')
    .reduce<Slot | undefined>(
      (newest, slot) => (newest === undefined || slot.sequence > newest.sequence ? slot : newest),
      undefined,
    )
}

function isCheckpointWhole(image: DiskImage, path: string, owner: SegmentOwner): boolean {
  const bytes = image.bytes(path)
  if (bytes === undefined) return false
  const check = new CheckpointCheck(owner, bytes.byteLength)
  check.feed(bytes)
  return typeof check.finish() === 'object'
}

/**
 * Returns a segment's intact entries, or none if its header or an index block is damaged, because
 * every read needs those.
 */
function readSegment(
  image: DiskImage,
  replicaFolder: string,
  owner: SegmentOwner,
  state: ManifestSegment,
): readonly LogEntry[] {
  const bytes = image.bytes(segmentPath(replicaFolder, state.firstIndex))
  if (bytes === undefined || bytes.byteLength < state.sizeBytes) return []
  const header = decodeSegmentHeader(bytes.subarray(0, blockBytes))
  if (typeof header !== 'object') return []
  const { shard, replicaId, previous } = header
  const isOwn =
    shard.topicId === owner.shard.topicId &&
    shard.partition === owner.shard.partition &&
    replicaId === owner.replicaId &&
    previous.index === state.firstIndex - 1
  const view = viewOf(bytes)
  if (!isOwn || !isIndexWhole(bytes, view, state.indexPosition)) return []
  const entries: LogEntry[] = []
  let position = blockBytes
  while (position + entryHeaderBytes <= state.sizeBytes) {
    const entry = decodeEntryHeader(view, position)
    if (entry === undefined) {
      position += 1
      continue
    }
    const whole = entry.type === indexBlockType ? undefined : wholeEntry(bytes, position, entry)
    if (whole !== undefined) entries.push(whole)
    position += entry.sizeBytes
  }
  return entries
}

function isIndexWhole(bytes: Uint8Array, view: DataView, newestPosition: number): boolean {
  let position = newestPosition
  while (position > 0) {
    if (position + entryHeaderBytes > bytes.byteLength) return false
    const header = decodeEntryHeader(view, position)
    if (header === undefined) return false
    const from = position + entryHeaderBytes
    const block = decodeIndexBlock(header, bytes.subarray(from, from + header.payloadBytes))
    if (block === undefined || block.previousPosition >= position) return false
    position = block.previousPosition
  }
  return true
}

function wholeEntry(
  bytes: Uint8Array,
  position: number,
  header: EntryHeader,
): LogEntry | undefined {
  const from = position + entryHeaderBytes
  const entry = entryOf(header, chunksOf(bytes.subarray(from, from + header.payloadBytes)))
  return verifyPayload(entry) === undefined ? entry : undefined
}
