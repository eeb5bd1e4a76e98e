// Decides which entries an appender can write to a segment. All others go to the WAL, and move from there.

import { readBatchHeader } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import { batchesOf } from '../log/compound-entry.ts'
import { EntryType, type LogEntry } from '../log/log-entry.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import type { WalRequest } from '../wal/wal.ts'

/** The most that a write may include of earlier entries that went to the WAL alone. The new entries wait for them. */
const catchUpBytesMax = 8 * 1024 * 1024

/** Returns true if the request only adds entries that the log still has, and none after `lastIndex`. */
export function isAppendable(request: WalRequest, lastIndex: number): boolean {
  const { log, entries, copied, truncateAfter } = request
  const last = entries.at(-1)
  if (last === undefined || copied || truncateAfter !== undefined || log.dropped) return false
  return last.index <= lastIndex && log.recordOf(last) !== undefined && entries.every(isOrdinary)
}

/**
 * Returns false for the entries that only a move can put into a segment. A Raft configuration must reach the hard state
 * first. A compressed batch must be decompressed for the segment's index, and no send should wait for that.
 */
function isOrdinary(entry: LogEntry): boolean {
  if (entry.type === EntryType.configuration || entry.missing === true) return false
  const batches = entry.type === EntryType.records ? [entry] : batchesOf(entry)
  return batches.every(({ payload }) => readBatchHeader(payload).compression === 'none')
}

/** Returns the entries after `after` up to `through`, or undefined if they are too large, not all in memory or not ordinary. */
export function catchUpEntries(
  log: ShardLogState,
  after: number,
  through: number,
): readonly LogEntry[] | undefined {
  if (log.holes().length > 0 || through < after) return undefined
  if (through === after) return []
  if (!log.isInMemory(after + 1)) return undefined
  let bytes = 0
  for (let index = after + 1; index <= through; index += 1) {
    bytes += log.tail.at(index).sizeBytes
    if (bytes > catchUpBytesMax) return undefined
  }
  let found: readonly LogEntry[] | undefined
  log.read({ index: after + 1 }, { index: through, bytes }, (error, _previous, entries) => {
    found = error === undefined ? entries : []
  })
  const entries = required(found, 'a read from memory is synchronous')
  return entries.length === through - after && entries.every(isOrdinary) ? entries : undefined
}
