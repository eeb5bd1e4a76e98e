// Copies one log of a running cluster. It takes the state at a replica's log start if it needs one, and then reads the
// entries. Committed entries are the same on every replica, so each piece may come from another one.

import type { CallResult } from '@quorate/node/api/request'
import type { BackupPiece, RecentPiece } from '@quorate/node/replication/backup-piece'
import { decodeEntries } from '@quorate/node/replication/repair-codec'
import type { Task } from '@quorate/node/scheduling/task'
import type { LogEntry, ShardId } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { type Chunks, QuorateError } from '@quorate/protocol'
import type { BackupReadRequest } from '@quorate/protocol/private'
import type { DataFile } from '../files/manifest.ts'
import type { ListedReplica } from './listing.ts'
import { obstacleOf } from './run.ts'
import type { Sources } from './sources.ts'

/** A log, and the index up to which it must be copied. */
export interface CopyTarget {
  readonly shard: ShardId
  readonly index: number
}

/** The number of logs that are copied at a time. Each has at most one request in flight, which bounds the memory. */
export const copiesMax = 8
/** How often retention may overtake the copy of a log, or a cut, before the backup fails. */
export const retentionTriesMax = 3

/** How an attempt to copy a log has ended. An `obstacle` says why no replica could supply the next piece. */
export type CopyOutcome = 'copied' | 'paused' | 'overtaken' | { readonly obstacle: string }

export interface CopyDependencies {
  readonly sources: Sources
  /** Called when the copy has got further, with the stored files that it has reused for that. */
  progressed(reused: readonly DataFile[]): void
  /** Asked before each step. If it returns true, the copy ends early, and can be continued later. */
  mustPause?(): boolean
}

/**
 * Why a step has not advanced the copy: retention has deleted what it needs, the replica's node is overloaded, or the
 * replica cannot supply the piece, for the reason in `fault`.
 */
export type Setback = 'overtaken' | 'overloaded' | { readonly fault: string }

/** Where the copy of a log goes: into a backup or into the journal. */
export interface LogSink {
  /** The position that the next appended entry must follow. */
  readonly last: LogMark
  /** Receives a replica's log start. Returns false if the state there must follow, with `writeState` and `endState`. */
  begin(start: LogMark): boolean
  writeState(bytes: Uint8Array): void
  endState(): void
  /**
   * Throws QUORATE_STORAGE_DAMAGED, and appends nothing, if an entry is damaged or breaks the chain. `encoded` are the
   * bytes from which the entries were decoded.
   */
  append(entries: readonly LogEntry[], segmentEnds: Iterable<number>, encoded: Chunks): void
}

export class LogCopy<Sink extends LogSink = LogSink> {
  readonly shard: ShardId
  readonly writer: Sink
  protected readonly dependencies: CopyDependencies
  /** True while the writer has a log start together with its state. */
  protected hasStart: boolean

  constructor(shard: ShardId, writer: Sink, dependencies: CopyDependencies, hasStart: boolean) {
    this.shard = shard
    this.writer = writer
    this.dependencies = dependencies
    this.hasStart = hasStart
  }

  /**
   * Copies the log up to `lastIndex`, which must be committed. Each replica gets one chance. If retention deletes what
   * is needed next, the copy begins again at the new log start.
   */
  *copyTo(lastIndex: number): Task<CopyOutcome> {
    const { sources } = this.dependencies
    /** The nodes whose replicas have failed or are behind. */
    const excluded = new Set<string>()
    let obstacle: string | undefined
    let overtakes = 0
    while (!this.hasStart || this.writer.last.index < lastIndex) {
      if (this.dependencies.mustPause?.()) return 'paused'
      const replica = sources.choose(this.shard, lastIndex, excluded)
      if (replica === undefined) {
        const ofNode = sources.failure && obstacleOf(sources.failure)
        return { obstacle: obstacle ?? ofNode ?? 'no node that is up has a replica' }
      }
      const setback = yield* this.hasStart
        ? this.advance(replica, lastIndex)
        : this.#findStart(replica)
      if (setback === 'overtaken') {
        this.hasStart = false
        overtakes += 1
        if (overtakes === retentionTriesMax) return 'overtaken'
      } else if (typeof setback === 'object') {
        excluded.add(replica.node)
        obstacle = `the replica on ${replica.node} cannot be read: ${setback.fault}`
      }
    }
    return 'copied'
  }

  /** Returns false if the state at `start` must be read. */
  protected begin(start: LogMark): boolean {
    this.hasStart = this.writer.begin(start)
    return this.hasStart
  }

  /** Takes one step from the end of the writer's log towards `lastIndex`. */
  protected advance(replica: ListedReplica, lastIndex: number): Task<Setback | undefined> {
    return this.#readEntries(replica, lastIndex)
  }

  *#findStart(replica: ListedReplica): Task<Setback | undefined> {
    const read = yield* this.read(replica, { part: 'position', index: 0 })
    if ('error' in read) return setbackOf(read.error)
    return this.begin(read.value.start)
      ? undefined
      : yield* this.#readState(replica, read.value.start.index)
  }

  /** Reads all pieces of a state from one replica, because replicas may encode the same state differently. */
  *#readState(replica: ListedReplica, index: number): Task<Setback | undefined> {
    const { writer } = this
    let totalBytes: number | undefined
    for (let offset = 0; totalBytes === undefined || offset < totalBytes;) {
      const read = yield* this.read(replica, { part: 'state', index, offset })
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
      this.dependencies.progressed([])
    }
    writer.endState()
    this.hasStart = true
    return undefined
  }

  *#readEntries(replica: ListedReplica, lastIndex: number): Task<Setback | undefined> {
    const index = this.writer.last.index + 1
    const read = yield* this.read(replica, { part: 'entries', index, lastIndex })
    if ('error' in read) return setbackOf(read.error)
    if (read.value.data.byteLength === 0) return lacking(read.value, index)
    const setback = appendPiece(this.writer, read.value)
    if (setback === undefined) this.dependencies.progressed([])
    return setback
  }

  protected read(
    replica: ListedReplica,
    wanted: Omit<BackupReadRequest, keyof ShardId>,
  ): Task<CallResult<BackupPiece>> {
    return this.dependencies.sources.read(replica, { ...this.shard, ...wanted })
  }
}

/** Appends the entries of a piece, which must have data. If they are damaged, it appends nothing and returns the reason. */
export function appendPiece(
  sink: LogSink,
  { data, endsSegment }: RecentPiece,
): { readonly fault: string } | undefined {
  const entries = decodeEntries(data)
  if (entries === undefined) return { fault: 'its entries cannot be decoded' }
  try {
    sink.append(entries, endsSegment ? [entries.at(-1)!.index] : [], data)
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'QUORATE_STORAGE_DAMAGED') throw error
    return { fault: error.message }
  }
  return undefined
}

export function setbackOf(error: QuorateError): Setback {
  return error.code === 'QUORATE_OVERLOADED' ? 'overloaded' : { fault: obstacleOf(error) }
}

/** Explains a replica's answer that its committed entries do not include `index`. */
export function lacking({ start, commitIndex }: BackupPiece, index: number): Setback {
  if (start.index >= index) return 'overtaken'
  return { fault: `it has applied only ${commitIndex} entries` }
}
