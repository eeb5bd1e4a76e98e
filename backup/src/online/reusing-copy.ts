// Copies one log into a backup. It reuses the stored files that the cluster's hash chain confirms, and reads only the
// entries after them.
import type { CallResult } from '@quorate/node/api/request'
import type { BackupPiece } from '@quorate/node/replication/backup-piece'
import type { Task } from '@quorate/node/scheduling/task'
import { chainText, sameChain } from '@quorate/node/storage/log/chain'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { type LogMark, logBeginMark } from '@quorate/node/storage/log/log-view'
import type { BackupReadRequest } from '@quorate/protocol/private'
import { type BackupShard, filesOf, isAhead } from '../files/manifest.ts'
import type { ShardWriter } from '../files/shard-writer.ts'
import type { ListedReplica } from './listing.ts'
import { type CopyDependencies, LogCopy, lacking, type Setback, setbackOf } from './log-copy.ts'

export interface ReusingDependencies extends CopyDependencies {
  /** Runs before each request, and waits while the uploads are behind. */
  awaitUploads(): Task
}

export class ReusingCopy extends LogCopy<ShardWriter> {
  /** The stored positions whose chain hash differs from the cluster's, such as the tail of a salvaged backup. */
  readonly #refuted = new Set<string>()
  readonly #awaitUploads: () => Task
  /** The index at which a read must end, so that stored files can continue the log. It is outdated once it is reached. */
  #joinIndex = 0

  constructor(shard: ShardId, writer: ShardWriter, dependencies: ReusingDependencies) {
    super(shard, writer, dependencies, false)
    this.#awaitUploads = dependencies.awaitUploads
  }

  /** Estimates the size of the log's entries that no stored file has. It is 0 if no replica answers. */
  *newBytes(): Task<number> {
    const excluded = new Set<string>()
    for (;;) {
      const replica = this.dependencies.sources.choose(this.shard, 0, excluded)
      if (replica === undefined) return 0
      const read = yield* this.read(replica, { part: 'position', index: 0 })
      if ('value' in read)
        return Math.max(0, replica.sizeBytes - this.writer.storedBytesAfter(read.value.start.index))
      excluded.add(replica.node)
    }
  }

  /**
   * Chooses the most up-to-date log among what was copied and what the stored files contain, without asking the cluster.
   * It is for a log that cannot be read up to the cut. The replica that was copied may be behind an earlier backup.
   * The empty log is among the choices, and must be restorable.
   */
  keepBestPrefix(isRestorable: (log: BackupShard) => boolean): void {
    const { writer } = this
    const copied = this.hasStart ? { start: writer.start, end: writer.last } : undefined
    const stored = [...writer.storedStarts(), logBeginMark].flatMap((start) => {
      writer.begin(start)
      return [start, ...this.#storedMarks()].map((end) => ({ start, end }))
    })
    let choices = [...(copied ? [copied] : []), ...stored]
    for (;;) {
      const best = choices.reduce((one, other) => (isAhead(other.end, one.end) ? other : one))
      if (best === copied) {
        writer.begin(best.start)
        writer.skipTo(best.end)
      } else {
        this.begin(best.start)
        this.#reuse(best.end)
      }
      if (isRestorable(writer.finish())) return
      // A shorter log with the same start would lack the same entries.
      choices = choices.filter(({ start }) => start.index !== best.start.index)
    }
  }

  protected override begin(start: LogMark): boolean {
    this.#joinIndex = 0
    if (super.begin(start)) this.dependencies.progressed(filesOf(this.writer.finish()))
    return this.hasStart
  }

  protected override advance(replica: ListedReplica, lastIndex: number): Task<Setback | undefined> {
    const stored = this.#storedMarks().find(({ index }) => index <= lastIndex)
    if (stored !== undefined) return this.#compare(replica, stored)
    if (this.#joinIndex <= this.writer.last.index) this.#joinIndex = this.writer.nextStoredIndex()
    return super.advance(replica, Math.min(lastIndex, this.#joinIndex))
  }

  protected override *read(
    replica: ListedReplica,
    wanted: Omit<BackupReadRequest, keyof ShardId>,
  ): Task<CallResult<BackupPiece>> {
    yield* this.#awaitUploads()
    return yield* super.read(replica, wanted)
  }

  /** Reuses the stored files up to `mark` if the cluster's log has the same chain hash there. */
  *#compare(replica: ListedReplica, mark: LogMark): Task<Setback | undefined> {
    const read = yield* this.read(replica, { part: 'position', index: mark.index })
    if ('error' in read) return setbackOf(read.error)
    const { point } = read.value
    if (point === undefined) return lacking(read.value, mark.index)
    if (sameChain(point.chain, mark.chain)) this.#reuse(mark)
    else this.#refuted.add(keyOf(mark))
    return undefined
  }

  #reuse(mark: LogMark): void {
    const before = this.writer.finish().files.length
    this.writer.skipTo(mark)
    this.dependencies.progressed(this.writer.finish().files.slice(before))
  }

  #storedMarks(): LogMark[] {
    return this.writer.storedMarks().filter((mark) => !this.#refuted.has(keyOf(mark)))
  }
}

function keyOf({ index, chain }: LogMark): string {
  return `${index}/${chainText(chain)}`
}
