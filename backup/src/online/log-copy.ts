// Copies one log of a running cluster into the backup directory. It takes the state at a replica's log start, reuses
// the stored files that the cluster's hash chain confirms, and reads only the entries after them. Committed entries are
// the same on every replica, so each piece may come from another one.

import type { CallResult } from '@quorate/node/api/request'
import type { BackupPiece } from '@quorate/node/replication/backup-piece'
import { decodeEntries } from '@quorate/node/replication/repair-codec'
import type { Task } from '@quorate/node/scheduling/task'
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

/**
 * Why a step has not advanced the copy: retention has deleted what it needs, the replica's node is overloaded, or the
 * replica cannot supply the piece, for the reason in `fault`.
 */
type Setback = 'overtaken' | 'overloaded' | { readonly fault: string }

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
   * is needed next, the copy begins again at the new log start.
   */
  *copyTo(lastIndex: number): Task<CopyOutcome> {
    const { sources } = this.#dependencies
    /** The nodes whose replicas have failed or are behind. */
    const excluded = new Set<string>()
    let obstacle: string | undefined
    let overtakes = 0
    while (!this.#hasStart || this.writer.last.index < lastIndex) {
      const replica = sources.choose(this.shard, excluded)
      if (replica === undefined) {
        const ofNode = sources.failure && obstacleOf(sources.failure)
        return { obstacle: obstacle ?? ofNode ?? 'no node that is up has a replica' }
      }
      const setback = yield* this.#nextStep(replica, lastIndex)
      if (setback === 'overtaken') {
        this.#hasStart = false
        overtakes += 1
        if (overtakes === retentionTriesMax) return 'overtaken'
      } else if (typeof setback === 'object') {
        excluded.add(replica.node)
        obstacle = `the replica on ${replica.node} cannot be read: ${setback.fault}`
      }
    }
    return 'copied'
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

  #nextStep(replica: ListedReplica, lastIndex: number): Task<Setback | undefined> {
    if (!this.#hasStart) return this.#findStart(replica)
    const stored = this.#storedMarks().find(({ index }) => index <= lastIndex)
    return stored ? this.#compare(replica, stored) : this.#readEntries(replica, lastIndex)
  }

  *#findStart(replica: ListedReplica): Task<Setback | undefined> {
    const read = yield* this.#read(replica, { part: 'position', index: 0 })
    if ('error' in read) return setbackOf(read.error)
    return this.#begin(read.value.start) ? undefined : yield* this.#readState(replica)
  }

  /** Returns false if the state at `start` must be read. */
  #begin(start: LogMark): boolean {
    this.#hasStart = this.writer.begin(start)
    if (this.#hasStart) this.#dependencies.progressed(filesOf(this.writer.finish()))
    return this.#hasStart
  }

  /** Reads all pieces of a state from one replica, because replicas may encode the same state differently. */
  *#readState(replica: ListedReplica): Task<Setback | undefined> {
    const { writer } = this
    const { index } = writer.start
    let totalBytes: number | undefined
    for (let offset = 0; totalBytes === undefined || offset < totalBytes; ) {
      const read = yield* this.#read(replica, { part: 'state', index, offset })
      if ('error' in read) {
        if (read.error.code === 'QUORATE_OVERLOADED') continue
        return setbackOf(read.error)
      }
      const { start, data, stateBytes } = read.value
      if (start.index > index && stateBytes === undefined) return 'overtaken'
      totalBytes ??= stateBytes
      if (stateBytes === undefined || stateBytes !== totalBytes)
        return { fault: 'its state was replaced during the copy' }
      for (const bytes of data.pieces) writer.writeState(bytes)
      offset += data.byteLength
      this.#dependencies.progressed([])
    }
    writer.endState()
    this.#hasStart = true
    return undefined
  }

  /** Reuses the stored files up to `mark` if the cluster's log has the same chain hash there. */
  *#compare(replica: ListedReplica, mark: LogMark): Task<Setback | undefined> {
    const read = yield* this.#read(replica, { part: 'position', index: mark.index })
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
    this.#dependencies.progressed(this.writer.finish().files.slice(before))
  }

  #storedMarks(): LogMark[] {
    return this.writer.storedMarks().filter((mark) => !this.#refuted.has(keyOf(mark)))
  }

  *#readEntries(replica: ListedReplica, lastIndex: number): Task<Setback | undefined> {
    const index = this.writer.last.index + 1
    const read = yield* this.#read(replica, { part: 'entries', index, lastIndex })
    if ('error' in read) return setbackOf(read.error)
    const { data, endsSegment } = read.value
    if (data.byteLength === 0) return lacking(read.value, index)
    const entries = decodeEntries(data)
    if (entries === undefined) return { fault: 'its entries cannot be decoded' }
    try {
      this.writer.append(entries, endsSegment ? [entries.at(-1)!.index] : [])
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_STORAGE_DAMAGED') throw error
      return { fault: error.message }
    }
    this.#dependencies.progressed([])
    return undefined
  }

  #read(
    replica: ListedReplica,
    wanted: Omit<BackupReadRequest, keyof ShardId>,
  ): Task<CallResult<BackupPiece>> {
    return this.#dependencies.sources.read(replica, { ...this.shard, ...wanted })
  }
}

function setbackOf(error: QuorateError): Setback {
  return error.code === 'QUORATE_OVERLOADED' ? 'overloaded' : { fault: obstacleOf(error) }
}

/** Explains a replica's answer that its committed entries do not include `index`. */
function lacking({ start, commitIndex }: BackupPiece, index: number): Setback {
  if (start.index >= index) return 'overtaken'
  return { fault: `it has applied only ${commitIndex} entries` }
}

function keyOf({ index, chain }: LogMark): string {
  return `${index}/${chainText(chain)}`
}
