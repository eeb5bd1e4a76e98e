// Copies one log into a backup. It reuses the stored files that the cluster's hash chain confirms, and reads only the
// entries after them.
import type { Task } from '@quorate/node/scheduling/task'
import { chainText, sameChain } from '@quorate/node/storage/log/chain'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { type LogMark, logBeginMark } from '@quorate/node/storage/log/log-view'
import { type BackupShard, filesOf, isAhead } from '../files/manifest.ts'
import type { ShardWriter } from '../files/shard-writer.ts'
import type { ListedReplica } from './listing.ts'
import { type CopyDependencies, LogCopy, lacking, type Setback, setbackOf } from './log-copy.ts'

export class ReusingCopy extends LogCopy<ShardWriter> {
  /** The stored positions whose chain hash differs from the cluster's, such as the tail of a salvaged backup. */
  readonly #refuted = new Set<string>()

  constructor(shard: ShardId, writer: ShardWriter, dependencies: CopyDependencies) {
    super(shard, writer, dependencies, false)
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
    if (super.begin(start)) this.dependencies.progressed(filesOf(this.writer.finish()))
    return this.hasStart
  }

  protected override advance(replica: ListedReplica, lastIndex: number): Task<Setback | undefined> {
    const stored = this.#storedMarks().find(({ index }) => index <= lastIndex)
    return stored ? this.#compare(replica, stored) : super.advance(replica, lastIndex)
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
