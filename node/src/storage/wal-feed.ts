// Queues a log's entries for the WAL actor, both new entries and existing ones that are copied out
// of an old WAL file. It splits requests that are larger than a batch, so that each part fits into
// a file. On the write path, it comes after storage.ts and before segments/appenders.ts and wal.ts.

import { type LogEntry, sizeOfEntries } from './log/log-entry.ts'
import { splitMissing } from './log/missing-entry.ts'
import type { ShardLogState } from './shard-log/shard-log.ts'
import type { TailRecord } from './shard-log/tail.ts'
import type { StorageParts } from './storage-parts.ts'
import { splitEntries, type WalRequest } from './wal/wal.ts'

export interface WalEntries {
  readonly truncateAfter: number | undefined
  /** The tail records of the entries that `truncateAfter` removed from the log. */
  readonly cut: readonly TailRecord[]
  readonly entries: readonly LogEntry[]
  /** True if the entries replace missing ones that are already in the log. */
  readonly copied: boolean
}

/**
 * Queues a truncation and entries for the WAL, and calls `written` once they are on disk. The
 * caller must have added the entries' size to the WAL's `pendingBytes`.
 */
export function feedWal(
  parts: StorageParts,
  log: ShardLogState,
  work: WalEntries,
  written: () => void,
): void {
  const runs = splitEntries(work.entries, partBytes(parts))
  if (runs.length === 0) runs.push([])
  let number = 0
  for (const entries of runs) {
    number += 1
    const isFirst = number === 1
    const part = {
      truncateAfter: isFirst ? work.truncateAfter : undefined,
      cut: isFirst ? work.cut : [],
      entries,
      copied: work.copied,
    }
    queueForWal(parts, log, part, number === runs.length ? written : ignore)
  }
}

/** Queues one request, which must fit into a batch, and calls `written` once it is on disk. */
export function queueForWal(
  parts: StorageParts,
  log: ShardLogState,
  change: Partial<WalEntries & Pick<WalRequest, 'drop' | 'reset'>>,
  written: () => void,
): void {
  const { drop = false, reset, copied = false, truncateAfter, cut = [], entries = [] } = change
  const { shard, replicaId } = log
  parts.appenders.submit({
    shard,
    replicaId,
    log,
    drop,
    reset,
    copied,
    truncateAfter,
    cut,
    entries,
    stored: undefined,
    written,
  })
}

/**
 * Writes entries from an old WAL file again into the newest, so that the old one can be released.
 * `written` is called once the copies are on disk, unless one of the entries has left memory.
 */
export function copyForward(
  parts: StorageParts,
  log: ShardLogState,
  from: number,
  to: number,
  written: () => void = ignore,
): void {
  const entries: LogEntry[] = []
  for (let index = from; index <= to; index += 1) {
    const entry = log.tail.get(index)?.entry
    // An entry that was evicted from memory is committed, so it will move to a segment and needs no copy.
    if (entry === undefined) return
    entries.push(entry)
  }
  parts.settings.probe.reached('storage.copied-forward')
  parts.walActor.metrics.pendingBytes += sizeOfEntries(entries)
  const runs = splitMissing(entries).flatMap((run) => splitEntries(run, partBytes(parts)))
  for (const run of runs) {
    queueForWal(parts, log, { entries: run, copied: true }, () => {
      // Once the copies are on disk, the old WAL file may no longer be needed, and the entries in
      // the next oldest file may be due for copying.
      parts.wal.reply({ type: 'release' })
      parts.segments.reply({ type: 'work' })
      if (run === runs.at(-1)) written()
    })
  }
}

/**
 * Returns the maximum size of the entries in one WAL request. It is at most half a WAL file, which
 * leaves room for the batch's directory.
 */
function partBytes({ settings }: StorageParts): number {
  return Math.min(settings.walBatchBytesMax, settings.walFileBytes / 2)
}

function ignore(): void {}
