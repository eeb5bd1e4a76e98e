// Encodes and verifies checkpoints. A checkpoint is a file with the state of a shard's state
// machine at an index, so that a restart applies only later entries. It is processed in slices, so
// it need not fit into memory. The layout is in docs/reference/storage-format.md, and
// checkpoint-file.ts does the IO.
import { crc32c, readUint64, viewOf, writeUint64 } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { limits } from '../../limits/limits.ts'
import { formatVersion } from '../folder/layout.ts'
import type { SegmentOwner } from '../log-files/segment.ts'
import { readHex, writeHex } from '../log-files/wal-format.ts'

/** The serialised state of a state machine at one moment. */
export interface FrozenState {
  readonly byteLength: number
  /** The pieces may be encoded lazily, and can be iterated more than once. */
  readonly pieces: Iterable<Uint8Array>
}

export interface Checkpoint extends LogPoint {
  readonly state: FrozenState
}

/** Describes a checkpoint whose state is on disk. */
export interface StoredCheckpoint extends LogPoint {
  readonly stateBytes: number
}

export interface CheckpointWrite {
  readonly pieces: readonly Uint8Array[]
  readonly position: number
}

export interface CheckpointHeader {
  readonly checkpoint: StoredCheckpoint
  readonly headerBytes: number
  crcOf(chunk: number): number
}

const magic = 0x5143_4b50
const preludeBytes = 96
const smallStateBytes = 16 * 1024
/**
 * The size of the chunks into which a checkpoint's state is divided. Each chunk has its own CRC, so
 * that it can be read and verified separately.
 */
export const chunkBytes = 256 * 1024

function headerBytesFor(stateBytes: number): number {
  return preludeBytes + 4 * Math.ceil(stateBytes / chunkBytes)
}

/**
 * Returns how many bytes to read from the start of a checkpoint file to get its header and, if the
 * state is small, the whole state.
 */
export function frontBytesOf(fileBytes: number): number {
  return Math.min(fileBytes, headerBytesFor(fileBytes) + smallStateBytes)
}

/** Yields the writes that create the file. The header comes last, because it holds the CRCs. */
export function* encodeCheckpoint(
  owner: SegmentOwner,
  checkpoint: Checkpoint,
): Generator<CheckpointWrite, void> {
  const { state } = checkpoint
  const crcs = new BlockCrcs(chunkBytes)
  const headerBytes = headerBytesFor(state.byteLength)
  let pieces: Uint8Array[] = []
  let written = 0
  for (const slice of slicesOf(state)) {
    if (crcs.byteLength - written + slice.byteLength > limits.stateSliceBytes) {
      yield { pieces, position: headerBytes + written }
      pieces = []
      written = crcs.byteLength
    }
    pieces.push(slice)
    crcs.add(slice)
  }
  if (crcs.byteLength !== state.byteLength) {
    throw new Error(`a state of ${state.byteLength} bytes has given ${crcs.byteLength}`)
  }
  if (written > 0) yield { pieces: pieces.splice(0), position: headerBytes + written }
  yield { pieces: [encodeHeader(owner, checkpoint, crcs.values), ...pieces], position: 0 }
}

function* slicesOf({ pieces }: FrozenState): Generator<Uint8Array> {
  for (const piece of pieces) {
    for (let at = 0; at < piece.byteLength; at += limits.stateSliceBytes) {
      yield piece.subarray(at, at + limits.stateSliceBytes)
    }
  }
}

function encodeHeader(
  owner: SegmentOwner,
  checkpoint: Checkpoint,
  crcs: readonly number[],
): Uint8Array {
  const { state } = checkpoint
  const headerBytes = headerBytesFor(state.byteLength)
  const bytes = new Uint8Array(headerBytes)
  const view = viewOf(bytes)
  view.setUint32(0, magic)
  view.setUint32(8, formatVersion)
  view.setUint32(12, headerBytes)
  writeReplica(view, owner)
  writeUint64(view, 32, owner.shard.topicId)
  view.setUint32(40, owner.shard.partition)
  view.setUint32(44, chunkBytes)
  writeUint64(view, 56, checkpoint.index)
  writeUint64(view, 64, checkpoint.term)
  view.setUint32(72, checkpoint.chain.high)
  view.setUint32(76, checkpoint.chain.low)
  writeUint64(view, 80, state.byteLength)
  view.setUint32(88, crcs.length)
  for (const [chunk, crc] of crcs.entries()) view.setUint32(preludeBytes + 4 * chunk, crc)
  view.setUint32(4, crc32c(bytes.subarray(8)))
  return bytes
}

function writeReplica(view: DataView, { identity, replicaId }: SegmentOwner): void {
  writeHex(view, 16, identity.clusterId)
  writeHex(view, 24, identity.incarnation)
  writeUint64(view, 48, replicaId)
}

/**
 * Returns a copy of the header at the start of `bytes` with the cluster, node and replica of `owner`. The shard
 * stays. Returns undefined if the header is damaged.
 */
export function headerForOwner(owner: SegmentOwner, bytes: Uint8Array): Uint8Array | undefined {
  const headerBytes = intactHeaderBytes(bytes)
  if (headerBytes === undefined) return undefined
  const copy = Uint8Array.from(bytes.subarray(0, headerBytes))
  writeReplica(viewOf(copy), owner)
  viewOf(copy).setUint32(4, crc32c(copy.subarray(8)))
  return copy
}

/**
 * Decodes the header from the first bytes of a file. Returns undefined if it is damaged or belongs
 * to another replica, and `version` if it has another format version.
 */
export function decodeHeader(
  owner: SegmentOwner,
  bytes: Uint8Array,
  fileBytes: number,
): CheckpointHeader | 'version' | undefined {
  const headerBytes = intactHeaderBytes(bytes)
  if (headerBytes === undefined) return undefined
  const view = viewOf(bytes)
  if (view.getUint32(8) !== formatVersion) return 'version'
  if (!isOf(owner, view)) return undefined
  const stateBytes = readUint64(view, 80)
  if (headerBytes !== headerBytesFor(stateBytes)) return undefined
  if (headerBytes + stateBytes !== fileBytes) return undefined
  const checkpoint = {
    index: readUint64(view, 56),
    term: readUint64(view, 64),
    chain: { high: view.getUint32(72), low: view.getUint32(76) },
    stateBytes,
  }
  return { checkpoint, headerBytes, crcOf: (chunk) => view.getUint32(preludeBytes + 4 * chunk) }
}

/** Returns the size of the header at the start of `bytes`, or undefined unless it matches its CRC. */
function intactHeaderBytes(bytes: Uint8Array): number | undefined {
  if (bytes.byteLength < preludeBytes) return undefined
  const view = viewOf(bytes)
  const headerBytes = view.getUint32(12)
  if (view.getUint32(0) !== magic || headerBytes < preludeBytes) return undefined
  if (headerBytes > bytes.byteLength) return undefined
  return view.getUint32(4) === crc32c(bytes.subarray(8, headerBytes)) ? headerBytes : undefined
}

function isOf(owner: SegmentOwner, view: DataView): boolean {
  return (
    readHex(view, 16) === owner.identity.clusterId &&
    readHex(view, 24) === owner.identity.incarnation &&
    readUint64(view, 32) === owner.shard.topicId &&
    view.getUint32(40) === owner.shard.partition &&
    readUint64(view, 48) === owner.replicaId
  )
}

/** Verifies a whole checkpoint file, which is fed to it in order in pieces of any size. */
export class CheckpointCheck {
  readonly #owner: SegmentOwner
  readonly #fileBytes: number
  /** The first bytes of the file, which include the header. */
  readonly #front: Uint8Array
  readonly #crcs = new BlockCrcs(chunkBytes)
  #frontFilled = 0
  #header: ReturnType<typeof decodeHeader>

  constructor(owner: SegmentOwner, fileBytes: number) {
    this.#owner = owner
    this.#fileBytes = fileBytes
    this.#front = new Uint8Array(frontBytesOf(fileBytes))
  }

  feed(bytes: Uint8Array): void {
    const front = this.#front
    const taken = bytes.subarray(0, front.byteLength - this.#frontFilled)
    front.set(taken, this.#frontFilled)
    this.#frontFilled += taken.byteLength
    if (taken.byteLength > 0 && this.#frontFilled === front.byteLength) {
      this.#header = decodeHeader(this.#owner, front, this.#fileBytes)
      if (typeof this.#header === 'object') this.#crcs.add(front.subarray(this.#header.headerBytes))
    }
    this.#crcs.add(bytes.subarray(taken.byteLength))
  }

  /** Returns the checkpoint if the whole file is intact. Failures are as for `decodeHeader`. */
  finish(): StoredCheckpoint | 'version' | undefined {
    const header = this.#header
    if (typeof header !== 'object') return header
    const { checkpoint, crcOf } = header
    return this.#crcs.match(checkpoint.stateBytes, crcOf) ? checkpoint : undefined
  }
}

/**
 * Computes the CRC of each block of a byte stream that arrives in pieces of any size. Checkpoints
 * and snapshots keep such a list in their headers.
 */
export class BlockCrcs {
  readonly #blockBytes: number
  /** The CRC of each block so far. The last block may be incomplete. */
  readonly values: number[] = []
  byteLength = 0

  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes
  }

  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.byteLength;) {
      const filled = this.byteLength % this.#blockBytes
      const piece = bytes.subarray(at, at + this.#blockBytes - filled)
      this.values.push(crc32c(piece, filled === 0 ? 0 : this.values.pop()))
      this.byteLength += piece.byteLength
      at += piece.byteLength
    }
  }

  /** Returns true if the bytes seen so far have the length and CRCs that are stored in a file's header. */
  match(byteLength: number, crcOf: (block: number) => number): boolean {
    return this.byteLength === byteLength && this.values.every((crc, at) => crc === crcOf(at))
  }
}
