// Entries of one shard that lie near each other in a WAL file, taken with one read. Each was written with
// a batch of its own, so reading them one by one is no faster than they come, and a replica that needs them
// would never catch up. What is wrong with an entry is not found out here. Used by log-reader.ts.

import type { LogPoint } from '@quorate/raft'
import type { DiskFile } from '../disk/disk.ts'
import type { IoGate } from '../disk/io-gate.ts'
import { entryOf, verifyEntry } from './entry-format.ts'
import { EntryScanner } from './entry-scanner.ts'
import type { LogEntry } from './log-entry.ts'
import type { ReadLimit } from './log-view.ts'
import type { ShardLogState } from './shard-log.ts'
import type { TailRecord } from './tail.ts'

/** In the file. */
export interface EntryRange {
  readonly from: number
  readonly to: number
}

/** With what lies between them; adjacent entries may take more. */
const spanBytesMax = 256 * 1024

/** Of `first` and those that follow it in the log. */
export function spanFrom(log: ShardLogState, first: TailRecord, limit: ReadLimit): EntryRange[] {
  const ranges = [{ from: first.position, to: first.position + first.sizeBytes }]
  let bytes = first.sizeBytes
  for (let index = first.index + 1; index <= Math.min(limit.index, log.lastIndex); index += 1) {
    const { file, position, sizeBytes, isMissing } = log.tail.get(index)!
    const to = position + sizeBytes
    bytes += sizeBytes
    if (file !== first.file || position < ranges.at(-1)!.to || isMissing) break
    if (bytes > limit.bytes || to - first.position > Math.max(bytes, spanBytesMax)) break
    ranges.push({ from: position, to })
  }
  return ranges
}

/** Gives those before the first that is not intact. */
export function readSpan(
  gate: IoGate,
  file: DiskFile,
  ranges: readonly EntryRange[],
  previous: LogPoint,
  done: (entries: readonly LogEntry[]) => void,
): void {
  const { from } = ranges[0]!
  gate.run((release) => {
    const span = new Uint8Array(ranges.at(-1)!.to - from)
    file.read(span, from, (error) => {
      release()
      done(error === undefined ? intactIn(span, ranges, previous) : [])
    })
  })
}

/** Copies, which do not keep what lies between them. */
function intactIn(span: Uint8Array, ranges: readonly EntryRange[], previous: LogPoint): LogEntry[] {
  const entries: LogEntry[] = []
  const start = ranges[0]!.from
  for (const { from, to } of ranges) {
    const scanner = new EntryScanner(from)
    scanner.feed(span.slice(from - start, to - start))
    const scanned = scanner.next()
    if (typeof scanned !== 'object') break
    const entry = entryOf(scanned.header, scanned.payload)
    if (verifyEntry(entries.at(-1) ?? previous, entry) !== undefined) break
    entries.push(entry)
  }
  return entries
}
