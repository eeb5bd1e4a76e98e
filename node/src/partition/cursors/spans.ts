// Spans are the immutable parts of which an offset set (offset-set.ts) consists. Offsets are divided into pages
// of 4,096. A page that lacks many offsets is a span with a bitmap. Consecutive pages that each lack only a few
// share one span, which lists the missing offsets. A missing offset therefore takes about 8 bytes at most,
// however far it is from the next one.

import { outOfBounds } from '../../observe/invariants.ts'
import { firstThat } from '../tables/first-that.ts'

export const pageOffsets = 4096
export const pageWords: number = pageOffsets / 32
/** A page that lacks more offsets than this has a bitmap, which is then smaller than a list. Checkpoints depend on it. */
export const pageHolesMax = 64
/** The maximum length of a span's list, which is copied whenever the span changes. */
const spanHolesMax = 256

/** One page with a bitmap, or any number of consecutive pages without one. It has at least one offset. */
export interface Span {
  readonly from: number
  readonly to: number
  readonly bits: Uint32Array | undefined
  /** The missing offsets of a span without a bitmap, in rising order. Invariant: no page has more than `pageHolesMax`. */
  readonly holes: readonly number[]
  /** The number of the span's offsets that are in the set, including those below the floor. */
  readonly count: number
  /** The number of partly filled pages. */
  readonly pages: number
  /** The number of spans that `plainSpansOf` returns for this one. */
  readonly plainCount: number
}

const noHoles: readonly number[] = []

export function pageOf(offset: number): number {
  return offset - (offset % pageOffsets)
}

export function fullSpan(from: number, to: number): Span {
  return listSpan(from, to, noHoles)
}

function listSpan(from: number, to: number, holes: readonly number[]): Span {
  let [pages, fullRuns, end] = [0, 0, from]
  for (const hole of holes) {
    if (hole < end) continue
    if (hole >= end + pageOffsets) fullRuns += 1
    pages += 1
    end = pageOf(hole) + pageOffsets
  }
  const plainCount = pages + fullRuns + (end < to ? 1 : 0)
  return { from, to, bits: undefined, holes, count: to - from - holes.length, pages, plainCount }
}

/** Returns the span of the page that has these bits. It takes ownership of them. */
export function pageSpan(from: number, bits: Uint32Array): Span {
  let count = 0
  for (let at = 0; at < pageWords; at += 1) count += bitCount(bits[at] ?? outOfBounds())
  const to = from + pageOffsets
  if (pageOffsets - count > pageHolesMax)
    return { from, to, bits, holes: noHoles, count, pages: 1, plainCount: 1 }
  const holes: number[] = []
  for (let at = 0; at < pageWords; at += 1) {
    for (let missing = ~(bits[at] ?? outOfBounds()); missing !== 0; missing &= missing - 1)
      holes.push(from + 32 * at + 31 - Math.clz32(missing & -missing))
  }
  return listSpan(from, to, holes)
}

function bitCount(word: number): number {
  const pairs = word - ((word >>> 1) & 0x5555_5555)
  const nibbles = (pairs & 0x3333_3333) + ((pairs >>> 2) & 0x3333_3333)
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24
}

/** Returns a new bitmap of a span that has exactly one page. */
export function bitsOf({ from, bits, holes }: Span): Uint32Array {
  if (bits !== undefined) return bits.slice()
  const filled = new Uint32Array(pageWords).fill(0xffff_ffff)
  for (const hole of holes) {
    const at = (hole - from) >>> 5
    filled[at] = (filled[at] ?? outOfBounds()) & ~(1 << (hole - from))
  }
  return filled
}

/** Returns the number of entries in a sorted list that are below `offset`. */
export function countBefore(holes: readonly number[], offset: number): number {
  return holes.length === 0 ? 0 : firstThat(holes, (hole) => hole >= offset)
}

/** Counts the offsets that the span has below `offset`, which must lie within the span. */
export function countBelowIn({ from, bits, holes }: Span, offset: number): number {
  const width = offset - from
  if (bits === undefined) return width - countBefore(holes, offset)
  let count = bitCount((bits[width >>> 5] ?? outOfBounds()) & ~(-1 << width))
  for (let at = 0; at < width >>> 5; at += 1) count += bitCount(bits[at] ?? outOfBounds())
  return count
}

/** Returns the pages from `from` up to `to` of a span without a bitmap. */
function partOf({ holes }: Pick<Span, 'holes'>, from: number, to: number): Span {
  return listSpan(from, to, holes.slice(countBefore(holes, from), countBefore(holes, to)))
}

/** Splits spans into plain ones. A plain span is either one partly filled page or a run of full pages. */
export function* plainSpansOf(spans: readonly Span[]): Generator<Span> {
  for (const span of spans) {
    let end = span.from
    for (const hole of span.holes) {
      if (hole < end) continue
      const page = pageOf(hole)
      if (page > end) yield fullSpan(end, page)
      end = page + pageOffsets
      yield partOf(span, page, end)
    }
    if (end === span.from) yield span
    else if (end < span.to) yield fullSpan(end, span.to)
  }
}

/**
 * Collects spans in rising order, and joins those that touch. A run of full pages never continues in the next
 * span, so the plain spans of the result depend only on its offsets.
 */
export class SpanList {
  readonly spans: Span[] = []

  push(span: Span): void {
    if (span.count === 0) return
    const { spans } = this
    const last = spans.at(-1)
    const firstHole = span.holes[0]
    if (last === undefined || last.bits || span.bits || last.to < span.from) spans.push(span)
    else if (firstHole === undefined || last.holes.length + span.holes.length <= spanHolesMax)
      spans[spans.length - 1] = listSpan(last.from, span.to, last.holes.concat(span.holes))
    else {
      const page = pageOf(firstHole)
      if (page > span.from) spans[spans.length - 1] = listSpan(last.from, page, last.holes)
      spans.push(page > span.from ? listSpan(page, span.to, span.holes) : span)
    }
  }

  /** Adds the pages from `from` up to `to`, without those of the sorted `holes` that lie in them. */
  pushPages(from: number, to: number, holes: readonly number[]): void {
    for (let start = from; start < to;) {
      const excess = holes[countBefore(holes, start) + spanHolesMax] ?? to
      const end = Math.min(to, Math.max(start + pageOffsets, pageOf(excess)))
      this.push(partOf({ holes }, start, end))
      start = end
    }
  }
}

/** Reads a list of spans in rising order, and splits a span where the caller stops within it. */
export class SpanSource {
  readonly #spans: readonly Span[]
  #at = 0
  /** What is left of the span at `#at`. */
  #rest: Span | undefined

  constructor(spans: readonly Span[]) {
    this.#spans = spans
    this.#rest = spans[0]
  }

  /** Removes and returns the next span that lies below the page `end`, if there is one. */
  nextBelow(end: number): Span | undefined {
    const span = this.#rest
    if (span === undefined || span.from >= end) return undefined
    if (span.to > end) {
      this.#rest = partOf(span, end, span.to)
      return partOf(span, span.from, end)
    }
    this.#at += 1
    this.#rest = this.#spans[this.#at]
    return span
  }

  /** Moves all that lies below the page `end` into the list, or discards it if no list is given. */
  moveBelow(end: number, into?: SpanList): void {
    for (let span = this.nextBelow(end); span; span = this.nextBelow(end)) into?.push(span)
  }
}
