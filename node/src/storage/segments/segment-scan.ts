// Scans a damaged segment at start-up. It builds a new index over the readable entries and finds
// the exact unreadable ranges. After a damaged header, it searches byte by byte for the next one.
// The result is used only if the file is proven to belong to this log: its header names the log,
// its first entry continues the log's chain hash, or its last entry matches the manifest. Otherwise
// the whole segment counts as lost.

import { chunksOf, viewOf } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import type { DiskFile } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import type { ManifestSegment } from '../folder/manifest.ts'
import { nextChain, sameChain } from '../log/chain.ts'
import { type LogHole, segmentHole } from '../log/damage.ts'
import {
  decodeEntryHeader,
  type EntryHeader,
  entryHeaderBytes,
  entryOf,
  verifyPayload,
} from '../log/entry-format.ts'
import type { LogMark } from '../log/log-view.ts'
import { type IndexRow, indexBlockType } from '../log-files/segment-format.ts'
import { blockBytes } from '../log-files/wal-format.ts'

export interface ScannedSegment {
  readonly rows: readonly IndexRow[]
  readonly holes: readonly LogHole[]
}

/** The number of bytes between two index rows. */
const rowIntervalBytes = 128 * 1024
const windowBytes = 1024 * 1024

/** Returns a hole that covers a whole segment, for a file that is unreadable or untrusted. */
export function lostSegment(
  path: string,
  previous: LogPoint,
  { firstIndex, last, sizeBytes }: ManifestSegment,
): LogHole {
  return {
    firstIndex,
    lastIndex: last.index,
    term: last.term,
    before: previous,
    last,
    evidence: 'synced',
    where: 'segment',
    file: path,
    from: 0,
    to: sizeBytes,
  }
}

export function scanSegmentSync(
  file: DiskFile,
  previous: LogMark,
  state: ManifestSegment,
  isOurs: boolean | undefined,
): ScannedSegment {
  const scan = new SegmentScan(file, previous, state)
  scan.run()
  if (isOurs === true || scan.isProven) return { rows: scan.rows, holes: scan.holes }
  return { rows: [], holes: [lostSegment(file.path, previous, state)] }
}

class SegmentScan {
  readonly rows: IndexRow[] = []
  readonly holes: LogHole[] = []
  readonly #file: DiskFile
  readonly #state: ManifestSegment
  readonly #end: number
  /**
   * The last entry that the scan has identified. The next two fields are the log's end offset and
   * append time at that entry.
   */
  #at: LogPoint
  #endOffset: number
  #appendTimeMs: number
  #position = blockBytes
  #sinceRow = Number.POSITIVE_INFINITY
  /** The start of the hole that the scan is in, or undefined if it is not in one. */
  #hole: { readonly before: LogPoint; readonly from: number } | undefined
  #firstEntryRead = false
  readonly #window = new Uint8Array(windowBytes)
  #windowFrom = 0
  #windowTo = 0

  constructor(file: DiskFile, previous: LogMark, state: ManifestSegment) {
    this.#file = file
    this.#state = state
    this.#end = Math.min(state.sizeBytes, file.sizeSync())
    this.#at = previous
    this.#endOffset = previous.endOffset
    this.#appendTimeMs = previous.appendTimeMs
  }

  /** True if the entries prove that the file belongs to this log. */
  get isProven(): boolean {
    const { last } = this.#state
    const endsRight = this.#at.index === last.index && sameChain(this.#at.chain, last.chain)
    return this.#firstEntryRead || endsRight
  }

  run(): void {
    const { last } = this.#state
    while (this.#at.index < last.index) {
      const header = this.#headerAt(this.#position)
      if (header?.type === indexBlockType) this.#position += header.sizeBytes
      else if (header !== undefined && this.#follows(header)) this.#take(header)
      else if (!this.#search()) break
    }
    if (this.#at.index < last.index || !sameChain(this.#at.chain, last.chain)) this.#loseRest()
    else this.#closeHole(this.#end)
  }

  #follows({ index, term, chain, ...header }: EntryHeader): boolean {
    if (index !== this.#at.index + 1 || index > this.#state.last.index) return false
    return sameChain(nextChain(this.#at.chain, { index, term, ...header }), chain)
  }

  #take(header: EntryHeader): void {
    const { index, term, chain, sizeBytes } = header
    const payload = this.#bytesAt(this.#position + entryHeaderBytes, header.payloadBytes)
    const entry = entryOf(header, chunksOf(payload))
    if (payload.byteLength < header.payloadBytes || verifyPayload(entry) !== undefined) {
      this.#openHole()
    } else {
      this.#closeHole(this.#position)
      this.#firstEntryRead ||= index === this.#state.firstIndex
      if (this.#sinceRow >= rowIntervalBytes) this.#addRow(header)
    }
    this.#advance(header)
    this.#at = { index, term, chain }
    this.#sinceRow += sizeBytes
    this.#position += sizeBytes
  }

  #addRow({ index, appendTimeMs }: EntryHeader): void {
    const offsetBefore = this.#endOffset
    this.rows.push({
      index,
      position: this.#position,
      appendTimeMs,
      previous: this.#at,
      offsetBefore,
    })
    this.#sinceRow = 0
  }

  #advance({ nextOffset, appendTimeMs }: EntryHeader): void {
    if (nextOffset >= 0) this.#endOffset = nextOffset
    this.#appendTimeMs = appendTimeMs
  }

  /** Begins a hole unless the scan is already inside one, and returns the entry before that hole. */
  #openHole(): LogPoint {
    this.#hole ??= { before: this.#at, from: this.#position }
    this.#sinceRow = Number.POSITIVE_INFINITY
    return this.#hole.before
  }

  #closeHole(to: number, last: LogPoint = this.#at): void {
    if (this.#hole === undefined) return
    const { before, from } = this.#hole
    this.#hole = undefined
    this.holes.push(segmentHole(before, last, this.#file.path, from, to))
  }

  /** Makes the rest of the segment a hole, because the scan did not reach the last entry that the manifest records. */
  #loseRest(): void {
    const before = this.#openHole()
    while ((this.rows.at(-1)?.index ?? 0) > before.index) this.rows.pop()
    this.#closeHole(this.#state.sizeBytes, this.#state.last)
  }

  /**
   * Searches for the next header that may belong to this log, and returns false if there is none.
   * If entries before that header are lost, the entry that was found also becomes part of the hole,
   * because a repair is verified against the chain hash of the hole's last entry.
   */
  #search(): boolean {
    const before = this.#openHole()
    const { firstIndex, last } = this.#state
    for (let at = this.#position + 1; at + entryHeaderBytes <= this.#end; at += 1) {
      if (!this.#mayBeHeader(at)) continue
      const header = this.#headerAt(at)
      if (header === undefined || header.type === indexBlockType) continue
      if (this.#follows(header)) {
        // No entry was lost if the damage was confined to the bytes between two entries.
        if (before.index === this.#at.index) this.#hole = undefined
        this.#position = at
        return true
      }
      const { index, term } = header
      const inRange = index > this.#at.index && index >= firstIndex && index <= last.index
      if (!inRange || term < this.#at.term || term > last.term) continue
      this.#advance(header)
      this.#at = { index, term, chain: header.chain }
      this.#position = at + header.sizeBytes
      return true
    }
    return false
  }

  /** A cheap test before computing the CRC: every header ends with a type and seven zero bytes. */
  #mayBeHeader(at: number): boolean {
    this.#load(at)
    const from = at - this.#windowFrom
    for (let byte = from + 57; byte < from + entryHeaderBytes; byte += 1) {
      if (this.#window[byte] !== 0) return false
    }
    return this.#window[from + 56] !== 0
  }

  #headerAt(position: number): EntryHeader | undefined {
    if (position + entryHeaderBytes > this.#end) return undefined
    this.#load(position)
    const header = decodeEntryHeader(viewOf(this.#window), position - this.#windowFrom)
    return header === undefined || position + header.sizeBytes > this.#end ? undefined : header
  }

  /** Moves the read window, if necessary, so that it contains a header at this position. */
  #load(position: number): void {
    if (position >= this.#windowFrom && position + entryHeaderBytes <= this.#windowTo) return
    this.#windowFrom = position
    const read = readBytesSync(this.#file, this.#window, position)
    this.#window.fill(0, read)
    this.#windowTo = position + windowBytes
  }

  #bytesAt(position: number, length: number): Uint8Array {
    const within = position - this.#windowFrom
    if (within >= 0 && within + length <= windowBytes) {
      return this.#window.subarray(within, within + length)
    }
    const bytes = new Uint8Array(length)
    return bytes.subarray(0, readBytesSync(this.#file, bytes, position))
  }
}
