// Has entries that cannot leave the WAL, because they are not committed, written again into its newest file,
// so that the oldest one can go. Decides when that pays. Asked by segment-writer.ts when nothing can move.
import type { ShardLogState } from '../log/shard-log.ts'
import type { WalFile } from '../wal/wal-file.ts'
import type { SegmentWriterOptions } from './segment-writer.ts'

export class CopyForward {
  readonly #options: SegmentWriterOptions
  /** Number of the file whose entries were copied last: once is enough. */
  #copiedFile = 0

  constructor(options: SegmentWriterOptions) {
    this.#options = options
  }

  /** Gives the number of entries that were copied. */
  look(): number {
    const { walFiles, settings, logs } = this.#options
    const { oldest, current } = walFiles
    if (walFiles.count - 1 < settings.copyForwardFiles || oldest.number <= this.#copiedFile)
      return 0
    if (oldest === current || oldest.liveEntries === 0) return 0
    // Copying pays only while most of the full files is not needed; else it would never end.
    const { size, live } = walFiles.fullBytes
    if (live * 2 > size) return 0
    this.#copiedFile = oldest.number
    return logs().reduce((sum, log) => sum + this.#copyOutOf(oldest, log), 0)
  }

  /** Runs of entries: some of a log's may have been copied into this file before others. */
  #copyOutOf(oldest: WalFile, log: ShardLogState): number {
    const { lastIndex } = log
    let copied = 0
    let begin = log.settled.index + 1
    for (;;) {
      const from = log.findRecord(begin, lastIndex, ({ file }) => file === oldest)
      if (from === undefined) return copied
      begin = log.findRecord(from, lastIndex, ({ file }) => file !== oldest) ?? lastIndex + 1
      copied += begin - from
      this.#options.copyForward(log, from, begin - 1)
    }
  }
}
