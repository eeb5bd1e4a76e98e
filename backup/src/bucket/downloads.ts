// Reads objects in pieces, and requests pieces before they are needed, because each request has a high latency. The
// first piece of each announced object is requested ahead, and so are the next pieces of an object that is open and is
// read in order. The two kinds have separate budgets, so later objects never take the memory of the current one.
import { DiskError } from '@quorate/node/storage/disk/disk'
import { BucketError } from '../files/bucket-access.ts'
import type { ObjectPart, ObjectRange } from './object-store.ts'
import type { BucketCall, BucketRequests } from './requests.ts'

export interface PlannedDownload {
  readonly key: string
  readonly tailBytes?: number | undefined
  readonly sizeBytes?: number | undefined
}

interface Piece {
  readonly range: ObjectRange
  readonly call: BucketCall<ObjectPart | undefined>
}

interface Announced extends Piece {
  readonly key: string
}

const pieceBytesMax = 2 * 1024 * 1024
const pieceBytesMin = 256 * 1024
/** An object that was not announced is opened by reading this much of its end, which is all of a small one. */
const openingBytes = 64 * 1024
const announcedMax = 256
const announcedBytesMax = 16 * 1024 * 1024
const streamedBytesMax = 16 * 1024 * 1024
/** Nothing is requested ahead while this many requests run, including those that are no longer needed. */
const runningMax = 32

export class BucketDownloads {
  readonly requests: BucketRequests
  /** The size of the pieces that open objects hold or have requested, apart from their first ones. */
  streamedBytes = 0
  #running = 0
  #plan: readonly PlannedDownload[] = []
  /** The last position of each key in `#plan`. */
  #lastIndex = new Map<string, number>()
  /** The position in `#plan` of the first object that has not been requested. */
  #nextIndex = 0
  /** The first pieces that have been requested and not opened, in the order of `#plan`. */
  #announced: Announced[] = []

  constructor(requests: BucketRequests) {
    this.requests = requests
  }

  get mayRequestAhead(): boolean {
    return this.#running < runningMax
  }

  announce(plan: readonly PlannedDownload[]): void {
    abandon(this.#announced.splice(0))
    this.#plan = plan
    this.#lastIndex = new Map(plan.map(({ key }, index) => [key, index]))
    this.#nextIndex = 0
    this.#requestAnnounced()
  }

  /** Drops what has been read ahead of an object, and reads it ahead no more. Call it before the object is changed. */
  forget(key: string): void {
    if (!this.#lastIndex.delete(key)) return
    abandon(this.#announced.filter((piece) => piece.key === key))
    this.#announced = this.#announced.filter((piece) => piece.key !== key)
  }

  /** Opens an object with one request. Returns undefined if it does not exist. */
  open(key: string): OpenObject | undefined {
    const piece = this.#takeAnnounced(key) ?? this.request(key, { length: openingBytes })
    this.#requestAnnounced()
    const part = this.requests.finish(piece.call)
    return part && new OpenObject(this, key, part, piece.range.start !== undefined)
  }

  request(key: string, range: ObjectRange): Piece {
    this.#running += 1
    const call = this.requests.start({ kind: 'get', key, range }, () => {
      this.#running -= 1
      this.#requestAnnounced()
    })
    return { range, call }
  }

  /** Returns the first piece of an announced object, and drops the objects that the reader has skipped. */
  #takeAnnounced(key: string): Piece | undefined {
    const position = this.#announced.findIndex((piece) => piece.key === key)
    if (position >= 0) {
      abandon(this.#announced.splice(0, position))
      return this.#announced.shift()
    }
    if ((this.#lastIndex.get(key) ?? -1) < this.#nextIndex) return undefined
    abandon(this.#announced.splice(0))
    for (;;) {
      const planned = this.#plan[this.#nextIndex++]
      if (planned?.key === key) return this.request(key, firstRangeOf(planned))
    }
  }

  #requestAnnounced(): void {
    let heldBytes = this.#announced.reduce((sum, piece) => sum + heldBytesOf(piece), 0)
    while (this.mayRequestAhead && this.#announced.length < announcedMax) {
      const planned = this.#plan[this.#nextIndex]
      if (planned === undefined) return
      const { key } = planned
      const range = firstRangeOf(planned)
      if (heldBytes + range.length > announcedBytesMax) return
      this.#nextIndex += 1
      if (!this.#lastIndex.has(key)) continue
      heldBytes += range.length
      this.#announced.push({ ...this.request(key, range), key })
    }
  }
}

interface StreamedPiece extends Piece {
  readonly start: number
  readonly end: number
}

export class OpenObject {
  readonly sizeBytes: number
  readonly #downloads: BucketDownloads
  readonly #key: string
  /** The bytes with which the object was opened. They are its beginning or its end. */
  readonly #first: { readonly start: number; readonly bytes: Uint8Array }
  /** True if the reader has announced that it reads the whole object. */
  readonly #isWhole: boolean
  /** The further pieces. They are contiguous, and the last one ends at `#streamEnd`. */
  readonly #stream: StreamedPiece[] = []
  #streamEnd: number
  /** The end of the last read. */
  #readEnd = -1
  /** The bytes of the current run of sequential reads, without its first read. They decide how far to read ahead. */
  #sequentialBytes = 0

  constructor(downloads: BucketDownloads, key: string, part: ObjectPart, isWhole: boolean) {
    const { bytes, sizeBytes } = part
    this.sizeBytes = sizeBytes
    this.#downloads = downloads
    this.#key = key
    this.#isWhole = isWhole
    this.#first = { start: isWhole ? 0 : sizeBytes - bytes.byteLength, bytes }
    this.#streamEnd = this.#first.start + bytes.byteLength
  }

  /** Fills `into`, or as much of it as the object has from `position` on. Returns the number of bytes. */
  read(into: Uint8Array, position: number): number {
    const end = Math.max(position, Math.min(position + into.byteLength, this.sizeBytes))
    this.#sequentialBytes = position === this.#readEnd ? this.#sequentialBytes + end - position : 0
    this.#readEnd = end
    for (let at = position; at < end;) {
      const bytes = this.#bytesFrom(at, end).subarray(0, end - at)
      into.set(bytes, at - position)
      at += bytes.byteLength
    }
    return end - position
  }

  close(): void {
    this.#drop(this.#stream.length)
    release(this.#first.bytes)
  }

  /** Returns at least one byte from `position` on. `end` is the end of the read. */
  #bytesFrom(position: number, end: number): Uint8Array {
    const index = this.#stream.findIndex((piece) => piece.start <= position && position < piece.end)
    const { start, bytes } = this.#first
    if (index < 0 && start <= position && position < start + bytes.byteLength) {
      this.#requestAhead()
      return bytes.subarray(position - start)
    }
    this.#drop(index < 0 ? this.#stream.length : index)
    if (index < 0) this.#streamEnd = position
    const piece = this.#stream[0] ?? this.#extend(end - position)
    this.#requestAhead()
    return this.#bytesOf(piece).subarray(position - piece.start)
  }

  #bytesOf(piece: StreamedPiece): Uint8Array {
    const { requests } = this.#downloads
    const path = `${requests.root}/${this.#key}`
    let part: ObjectPart | undefined
    try {
      part = requests.finish(piece.call)
    } catch (error) {
      // Another read makes a new request.
      this.#drop(this.#stream.length)
      throw error
    }
    if (part === undefined) throw new DiskError('ENOENT', path, 'no such object')
    if (part.sizeBytes === this.sizeBytes && part.bytes.byteLength === piece.range.length)
      return part.bytes
    throw new BucketError(`${path} was replaced while it was being read`, 'run the command again')
  }

  #requestAhead(): void {
    const downloads = this.#downloads
    const aheadBytes = this.#isWhole ? streamedBytesMax : 2 * this.#sequentialBytes
    const wantedEnd = Math.min(this.sizeBytes, this.#readEnd + aheadBytes)
    while (this.#streamEnd < wantedEnd && downloads.mayRequestAhead) {
      if (downloads.streamedBytes + pieceBytesMax > streamedBytesMax) return
      this.#extend(Math.max(aheadBytes, this.#readEnd - this.#streamEnd))
    }
  }

  #extend(wantedBytes: number): StreamedPiece {
    const start = this.#streamEnd
    const pieceBytes = Math.min(Math.max(wantedBytes, pieceBytesMin), pieceBytesMax)
    const end = Math.min(start + pieceBytes, this.sizeBytes)
    const piece = {
      ...this.#downloads.request(this.#key, { start, length: end - start }),
      start,
      end,
    }
    this.#stream.push(piece)
    this.#streamEnd = end
    this.#downloads.streamedBytes += end - start
    return piece
  }

  #drop(count: number): void {
    const dropped = this.#stream.splice(0, count)
    abandon(dropped)
    for (const { range } of dropped) this.#downloads.streamedBytes -= range.length
  }
}

function firstRangeOf({ tailBytes, sizeBytes = pieceBytesMax }: PlannedDownload): ObjectRange {
  if (tailBytes !== undefined) return { length: Math.max(1, tailBytes) }
  return { start: 0, length: Math.max(1, Math.min(sizeBytes, pieceBytesMax)) }
}

function heldBytesOf({ range, call: { outcome } }: Piece): number {
  if (outcome === undefined) return range.length
  return 'value' in outcome ? (outcome.value?.bytes.byteLength ?? 0) : 0
}

function abandon(pieces: readonly Piece[]): void {
  for (const { call } of pieces) {
    call.isAbandoned = true
    if (call.outcome !== undefined && 'value' in call.outcome) release(call.outcome.value?.bytes)
  }
}

/** Frees the memory of a piece at once. The garbage collector would let many times the budget pile up first. */
function release(bytes: Uint8Array | undefined): void {
  if (bytes !== undefined && bytes.byteLength > 0) (bytes.buffer as ArrayBuffer).transfer(0)
}
