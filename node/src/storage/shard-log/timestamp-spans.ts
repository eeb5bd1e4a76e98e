// Tells a search by record timestamp which entries of a log it must read. Segments have the highest timestamp of each
// span in their index. The tail has none at first, and neither have segments that an earlier release wrote. Whatever a
// search finds out about such entries is kept in memory, so that they are read only once.

import type { SpanQuery, SpanResult, TimestampSpan } from '../log/log-view.ts'
import { noTimestamp, unknownTimestamp } from '../log/record-timestamps.ts'
import type { Segment } from '../log-files/segment.ts'
import type { ShardLogState } from './shard-log.ts'

/** The size from which a span of the tail takes no further entry. */
const tailSpanBytes = 128 * 1024

export function findSpan(log: ShardLogState, query: SpanQuery): SpanResult {
  let passedMs = noTimestamp
  for (const segment of log.segmentList) {
    if (segment.last.index < query.fromIndex || segment.last.endOffset <= query.fromOffset) continue
    const result = inSegment(log, segment, query)
    passedMs = Math.max(passedMs, result.passedMs)
    if (result.span !== undefined) return { span: result.span, passedMs }
  }
  const result = inTail(log, query)
  return { span: result.span, passedMs: Math.max(passedMs, result.passedMs) }
}

function inSegment(log: ShardLogState, segment: Segment, query: SpanQuery): SpanResult {
  const { index: rows, firstIndex, last } = segment
  const { fromIndex, fromOffset, timestampMs } = query
  // The entries before the first row are unreadable, so the search must fail there.
  const firstRow = rows.length === 0 ? last.index + 1 : rows.cell(0, 'index')
  if (Math.max(fromIndex, firstIndex) < firstRow)
    return { span: { firstIndex, lastIndex: firstRow - 1 }, passedMs: noTimestamp }
  const isWhole = fromIndex <= firstIndex && fromOffset <= segment.previous.endOffset
  if (isWhole && rows.maxTimestampMs < timestampMs)
    return { span: undefined, passedMs: rows.maxTimestampMs }
  const hasExactOffsets = !rows.isPatched && log.holes().length === 0
  const afterOffset = hasExactOffsets ? rows.countBelow('offsetBefore', fromOffset + 1) : 0
  const first = Math.max(1, afterOffset, rows.countBelow('index', fromIndex + 1)) - 1
  let passedMs = noTimestamp
  for (let at = first; at < rows.length; at += 1) {
    const highestMs = rows.cell(at, 'maxTimestampMs')
    if (highestMs >= timestampMs) return { span: spanAt(segment, at), passedMs }
    passedMs = Math.max(passedMs, highestMs)
  }
  return { span: undefined, passedMs }
}

function spanAt({ index: rows, last }: Segment, at: number): TimestampSpan {
  const lastIndex = at + 1 < rows.length ? rows.cell(at + 1, 'index') - 1 : last.index
  return { firstIndex: rows.cell(at, 'index'), lastIndex }
}

function inTail(log: ShardLogState, { fromIndex, fromOffset, timestampMs }: SpanQuery): SpanResult {
  const { tail, lastIndex } = log
  // An unreadable entry has only a lower bound for its offsets.
  const atOffset = log.holes().length > 0 ? 0 : (tail.indexOfOffset(fromOffset) ?? lastIndex + 1)
  let firstIndex = Math.max(fromIndex, atOffset, log.settled.index + 1)
  let passedMs = noTimestamp
  for (; firstIndex <= lastIndex; firstIndex += 1) {
    const highestMs = tail.at(firstIndex).maxTimestampMs ?? unknownTimestamp
    if (highestMs >= timestampMs) break
    passedMs = Math.max(passedMs, highestMs)
  }
  if (firstIndex > lastIndex) return { span: undefined, passedMs }
  const { maxTimestampMs } = tail.at(firstIndex)
  let [nextIndex, bytes] = [firstIndex, 0]
  for (; nextIndex <= lastIndex && bytes < tailSpanBytes; nextIndex += 1) {
    const record = tail.at(nextIndex)
    if (record.maxTimestampMs !== maxTimestampMs) break
    bytes += record.sizeBytes
  }
  return { span: { firstIndex, lastIndex: nextIndex - 1 }, passedMs }
}

/** The log may have changed since the span was found, so only the rows whose entries all lie inside it are updated. */
export function noteSpan(log: ShardLogState, span: TimestampSpan, highestMs: number): void {
  const { firstIndex, lastIndex } = span
  for (let index = Math.max(firstIndex, log.settled.index + 1); index <= lastIndex; index += 1) {
    const record = log.tail.get(index)
    if (record !== undefined) record.maxTimestampMs = highestMs
  }
  const segment = log.segmentList.find(({ last }) => last.index >= firstIndex)
  if (segment === undefined) return
  const rows = segment.index
  for (let at = rows.countBelow('index', firstIndex); at < rows.length; at += 1) {
    if (spanAt(segment, at).lastIndex > lastIndex) return
    if (highestMs < rows.cell(at, 'maxTimestampMs')) rows.setMaxTimestamp(at, highestMs)
  }
}
