// Copies one log of a running cluster into the backup directory. It takes the state at a replica's log start, reuses
// the stored files that the cluster's hash chain confirms, and reads only the entries after them. Committed entries are
// the same on every replica, so each piece may come from another one.

import type { BackupPiece } from '@quorate/node/replication/backup-piece'
import { decodeEntries } from '@quorate/node/replication/repair-codec'
import { chainText, sameChain } from '@quorate/node/storage/log/chain'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { type LogMark, logBeginMark } from '@quorate/node/storage/log/log-view'
import { QuorateError } from '@quorate/protocol'
import type { BackupReadRequest } from '@quorate/protocol/private'
import { type BackupShard, type DataFile, filesOf, isAhead } from '../files/manifest.ts'
import type { ShardWriter } from '../files/shard-writer.ts'
import type { ListedReplica } from './listing.ts'
import { obstacleOf } from './run.ts'
import type { Sources } from './sources.ts'

/** How often retention may overtake the copy of a log, or a cut, before the backup fails. */
export const retentionTriesMax = 3

/** How an attempt to copy a log has ended. An `obstacle` says why no replica could supply the next piece. */
export type CopyOutcome = 'copied' | 'overtaken' | { readonly obstacle: string }

export interface CopyDependencies {
  readonly sources: Sources
  /** Called when the copy has got further, with the stored files that it has reused for that. */
  progressed(reused: readonly DataFile[]): void
}

/** One call of `copyTo`. */
interface Attempt {
  readonly lastIndex: number
  readonly done: (outcome: CopyOutcome) => void
  /** The nodes whose replicas have failed or are behind. */
  readonly excluded: Set<string>
  obstacle: string | undefined
  overtakes: number
}

export class LogCopy {
  readonly shard: ShardId
  readonly writer: ShardWriter
  readonly #dependencies: CopyDependencies
  /** True once the writer has a log start together with its state. */
  #hasStart = false
  /** The stored positions whose chain hash differs from the cluster's, such as the tail of a salvaged backup. */
  readonly #refuted = new Set<string>()

  constructor(shard: ShardId, writer: ShardWriter, dependencies: CopyDependencies) {
    this.shard = shard
    this.writer = writer
    this.#dependencies = dependencies
  }

  /**
   * Copies the log up to `lastIndex`, which must be committed. Each replica gets one chance. If retention deletes what
   * is needed next, the copy begins again at the new log start. `done` may be called synchronously.
   */
  copyTo(lastIndex: number, done: (outcome: CopyOutcome) => void): void {
    this.#next({ lastIndex, done, excluded: new Set(), obstacle: undefined, overtakes: 0 })
  }

  /**
   * Chooses the most up-to-date log among what was copied and what the stored files contain, without asking the cluster.
   * It is for a log that cannot be read up to the cut. The replica that was copied may be behind an earlier backup.
   * The empty log is among the choices, and must be restorable.
   */
  keepBestPrefix(isRestorable: (log: BackupShard) => boolean): void {
    const { writer } = this
    const copied = this.#hasStart ? { start: writer.start, end: writer.last } : undefined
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
        this.#begin(best.start)
        this.#reuse(best.end)
      }
      if (isRestorable(writer.finish())) return
      // A shorter log with the same start would lack the same entries.
      choices = choices.filter(({ start }) => start.index !== best.start.index)
    }
  }

  #next(attempt: Attempt): void {
    const { lastIndex, done, excluded } = attempt
    const { sources } = this.#dependencies
    if (this.#hasStart && this.writer.last.index >= lastIndex) {
      done('copied')
      return
    }
    const replica = sources.choose(this.shard, excluded)
    if (replica === undefined) {
      const ofNode = sources.failure && obstacleOf(sources.failure)
      done({ obstacle: attempt.obstacle ?? ofNode ?? 'no node that is up has a replica' })
    } else if (!this.#hasStart) this.#findStart(attempt, replica)
    else {
      const stored = this.#storedMarks().find(({ index }) => index <= lastIndex)
      if (stored === undefined) this.#readEntries(attempt, replica)
      else this.#compare(attempt, replica, stored)
    }
  }

  #findStart(attempt: Attempt, replica: ListedReplica): void {
    this.#read(attempt, replica, { part: 'position', index: 0 }, ({ start }) => {
      if (this.#begin(start)) this.#next(attempt)
      else this.#readState(attempt, replica, 0)
    })
  }

  /** Returns false if the state at `start` must be read. */
  #begin(start: LogMark): boolean {
    this.#hasStart = this.writer.begin(start)
    if (this.#hasStart) this.#dependencies.progressed(filesOf(this.writer.finish()))
    return this.#hasStart
  }

  /** Reads all pieces of a state from one replica, because replicas may encode the same state differently. */
  #readState(attempt: Attempt, replica: ListedReplica, offset: number, totalBytes?: number): void {
    const { writer } = this
    const { index } = writer.start
    this.#read(attempt, replica, { part: 'state', index, offset }, (piece) => {
      const { start, data, stateBytes } = piece
      if (start.index > index && stateBytes === undefined) this.#overtaken(attempt)
      else if (stateBytes === undefined || stateBytes !== (totalBytes ?? stateBytes)) {
        this.#exclude(attempt, replica, 'its state was replaced during the copy')
      } else {
        for (const bytes of data.pieces) writer.writeState(bytes)
        const end = offset + data.byteLength
        this.#dependencies.progressed([])
        if (end < stateBytes) this.#readState(attempt, replica, end, stateBytes)
        else {
          writer.endState()
          this.#hasStart = true
          this.#next(attempt)
        }
      }
    })
  }

  /** Reuses the stored files up to `mark` if the cluster's log has the same chain hash there. */
  #compare(attempt: Attempt, replica: ListedReplica, mark: LogMark): void {
    this.#read(attempt, replica, { part: 'position', index: mark.index }, (piece) => {
      const { point } = piece
      if (point === undefined) {
        this.#lacks(attempt, replica, piece, mark.index)
        return
      }
      if (sameChain(point.chain, mark.chain)) this.#reuse(mark)
      else this.#refuted.add(keyOf(mark))
      this.#next(attempt)
    })
  }

  #reuse(mark: LogMark): void {
    const before = this.writer.finish().files.length
    this.writer.skipTo(mark)
    this.#dependencies.progressed(this.writer.finish().files.slice(before))
  }

  #storedMarks(): LogMark[] {
    return this.writer.storedMarks().filter((mark) => !this.#refuted.has(keyOf(mark)))
  }

  #readEntries(attempt: Attempt, replica: ListedReplica): void {
    const index = this.writer.last.index + 1
    const { lastIndex } = attempt
    this.#read(attempt, replica, { part: 'entries', index, lastIndex }, (piece) => {
      const fault = piece.data.byteLength === 0 ? undefined : this.#append(piece)
      if (piece.data.byteLength === 0) this.#lacks(attempt, replica, piece, index)
      else if (fault !== undefined) this.#exclude(attempt, replica, fault)
      else {
        this.#dependencies.progressed([])
        this.#next(attempt)
      }
    })
  }

  /** Appends the entries of a piece, or returns what is wrong with them. */
  #append({ data, endsSegment }: BackupPiece): string | undefined {
    const entries = decodeEntries(data)
    if (entries === undefined) return 'its entries cannot be decoded'
    try {
      this.writer.append(entries, endsSegment ? [entries.at(-1)!.index] : [])
      return undefined
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_STORAGE_DAMAGED') throw error
      return error.message
    }
  }

  /** Continues after a replica has answered that its committed entries do not include `index`. */
  #lacks(attempt: Attempt, replica: ListedReplica, piece: BackupPiece, index: number): void {
    if (piece.start.index >= index) this.#overtaken(attempt)
    else this.#exclude(attempt, replica, `it has applied only ${piece.commitIndex} entries`)
  }

  #overtaken(attempt: Attempt): void {
    this.#hasStart = false
    attempt.overtakes += 1
    if (attempt.overtakes < retentionTriesMax) this.#next(attempt)
    else attempt.done('overtaken')
  }

  #exclude(attempt: Attempt, { node }: ListedReplica, why: string): void {
    attempt.excluded.add(node)
    attempt.obstacle = `the replica on ${node} cannot be read: ${why}`
    this.#next(attempt)
  }

  #read(
    attempt: Attempt,
    replica: ListedReplica,
    wanted: Omit<BackupReadRequest, keyof ShardId>,
    then: (piece: BackupPiece) => void,
  ): void {
    this.#dependencies.sources.read(replica, { ...this.shard, ...wanted }, (outcome) => {
      if ('value' in outcome) then(outcome.value)
      else if (outcome.error.code !== 'QUORATE_OVERLOADED') {
        this.#exclude(attempt, replica, obstacleOf(outcome.error))
      } else if (wanted.part === 'state') this.#read(attempt, replica, wanted, then)
      else this.#next(attempt)
    })
  }
}

function keyOf({ index, chain }: LogMark): string {
  return `${index}/${chainText(chain)}`
}
