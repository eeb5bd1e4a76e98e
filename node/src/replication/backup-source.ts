// Reads pieces of this node's logs for an online backup: committed entries, and the state at the log start. Like
// repair-methods.ts it reads storage directly, so any replica can answer and no actor is involved. It keeps nothing
// between two requests, so a backup cannot delay retention.

import { type Chunks, chunksOf, QuorateError } from '@quorate/protocol'
import type { BackupReadRequest, BackupRecentRequest } from '@quorate/protocol/private'
import type { LogPoint } from '@quorate/raft'
import type { Respond } from '../api/request.ts'
import { limits } from '../limits/limits.ts'
import { encodeEntries } from '../storage/log/entry-format.ts'
import { type ShardId, shardKey } from '../storage/log/log-entry.ts'
import type { EncodedEntries, MemoryLoan, ReadLimit } from '../storage/log/log-view.ts'
import type { ShardLog, Storage } from '../storage/storage.ts'
import {
  encodeBackupPiece,
  encodeRecentPieces,
  type PieceHead,
  type RecentPiece,
} from './backup-piece.ts'
import type { SnapshotPacer } from './snapshot-pacer.ts'

type SourceStorage = Pick<Storage, 'logOf' | 'readCheckpoint'>
type SourcePacer = Pick<SnapshotPacer, 'admitsBackup' | 'backupSent'>

/** Each entry counts as at least this size against the limit of `backup-recent`. That bounds the work for tiny entries. */
const entryBytesMin = 1024

export class BackupSource {
  readonly #storage: SourceStorage
  readonly #pacer: SourcePacer

  constructor(storage: SourceStorage, pacer: SourcePacer) {
    this.#storage = storage
    this.#pacer = pacer
  }

  logOf(shard: ShardId): ShardLog | undefined {
    return this.#storage.logOf(shardKey(shard))
  }

  /**
   * Answers with an encoded `BackupPiece`. Fails with QUORATE_OVERLOADED while repairs go first. `allocate` provides the
   * memory for entries that are read from a segment.
   */
  read(wanted: BackupReadRequest, done: Respond<Chunks>, allocate?: ReadLimit['allocate']): void {
    const { part, index } = wanted
    const log = this.logOf(wanted)
    if (log === undefined) {
      const detail = `this node has no replica of the log ${shardKey(wanted)}`
      done({ error: new QuorateError('QUORATE_UNKNOWN_TOPIC', detail) })
      return
    }
    const first = part === 'entries' ? log.firstIndex : log.start.index
    const last = part === 'state' ? log.start.index : log.commitIndex
    if (index < first || index > last) done(pieceOf(log, {}))
    else if (part === 'position') readPoint(log, index, done)
    else if (!this.#pacer.admitsBackup()) done({ error: repairsGoFirst() })
    else if (part === 'state') this.#readState(log, wanted, this.#counted(done))
    else readEntries(log, wanted, this.#counted(done), allocate)
  }

  /** Returns encoded `RecentPiece`s, without reading from disk. Throws QUORATE_OVERLOADED while repairs go first. */
  readRecent({ logs, sizeBytes }: BackupRecentRequest, loan: MemoryLoan | undefined): Chunks {
    if (!this.#pacer.admitsBackup()) throw repairsGoFirst()
    let leftBytes = sizeBytes
    const pieces: (RecentPiece | undefined)[] = []
    // V8 would compile a callback again after each full collection, which costs more than the loop itself.
    for (const [topicId, partition, index, lastIndex] of logs) {
      const log = this.logOf({ topicId, partition })
      if (log === undefined) {
        pieces.push(undefined)
        continue
      }
      const { last, segmentEnd } = readableEnd(log, index, lastIndex ?? undefined)
      const { bytes, count } = log.readRecent(index, { index: last, bytes: leftBytes }, loan)
      leftBytes -= Math.max(bytes.byteLength, count * entryBytesMin)
      const endsSegment = count > 0 && index + count - 1 === segmentEnd
      pieces.push({ commitIndex: log.commitIndex, endsSegment, data: bytes })
    }
    const reply = encodeRecentPieces(pieces)
    this.#pacer.backupSent(reply.byteLength)
    return reply
  }

  #counted(done: Respond<Chunks>): Respond<Chunks> {
    return (outcome) => {
      if ('value' in outcome) this.#pacer.backupSent(outcome.value.byteLength)
      done(outcome)
    }
  }

  #readState(log: ShardLog, { index, offset = 0 }: BackupReadRequest, done: Respond<Chunks>): void {
    const key = shardKey(log.shard)
    this.#storage.readCheckpoint(key, index, offset, (slice) => {
      if (slice !== undefined) {
        done(pieceOf(log, { stateBytes: slice.checkpoint.stateBytes }, chunksOf(slice.data)))
      } else if (log.start.index > index) done(pieceOf(log, {}))
      else done({ error: unreadable(`the state at the start of the log ${key}`) })
    })
  }
}

function readPoint(log: ShardLog, index: number, done: Respond<Chunks>): void {
  const found = ({ term, chain }: LogPoint): void =>
    done(pieceOf(log, { point: { index, term, chain } }))
  const known = log.pointAt(index)
  if (known !== undefined) found(known)
  else {
    log.read({ index }, { index, bytes: 1 }, (error, _previous, [entry]) => {
      if (error === undefined && entry !== undefined) found(entry)
      else done(failedRead(log, index, error))
    })
  }
}

/**
 * Returns the last index that a read from `index` may include. It is committed, and it is not beyond the end of the
 * segment, so that a backup can end a file there.
 */
function readableEnd(
  log: ShardLog,
  index: number,
  lastIndex: number = log.commitIndex,
): { readonly last: number; readonly segmentEnd: number | undefined } {
  const segmentEnd = log.segmentEndFrom(index)
  return { last: Math.min(lastIndex, log.commitIndex, segmentEnd ?? lastIndex), segmentEnd }
}

/** Reads at least one entry. The caller must ensure that the log has the first one, and that it is committed. */
function readEntries(
  log: ShardLog,
  wanted: BackupReadRequest,
  done: Respond<Chunks>,
  allocate: ReadLimit['allocate'],
): void {
  const { index } = wanted
  const { last, segmentEnd } = readableEnd(log, index, wanted.lastIndex)
  const limit = { index: Math.max(index, last), bytes: limits.backupPieceBytes }
  const reply = ({ bytes, count }: EncodedEntries): void =>
    done(pieceOf(log, { endsSegment: count > 0 && index + count - 1 === segmentEnd }, bytes))
  const recent = log.readRecent(index, limit)
  if (recent.count > 0) {
    reply(recent)
    return
  }
  let stored: Chunks | undefined
  const verified = (bytes: Chunks): void => {
    stored = bytes
  }
  log.read({ index }, { ...limit, allocate, verified }, (error, _previous, entries) => {
    if (error !== undefined || entries.length === 0) done(failedRead(log, index, error))
    else reply({ bytes: stored ?? encodeEntries(entries), count: entries.length })
  })
}

/** Answers for a read that has failed. It is no error if retention has deleted the entry meanwhile. */
function failedRead(
  log: ShardLog,
  index: number,
  error: QuorateError | undefined,
): { readonly value: Chunks } | { readonly error: QuorateError } {
  if (index < log.firstIndex) return pieceOf(log, {})
  return { error: error ?? unreadable(`entry ${index} of the log ${shardKey(log.shard)}`) }
}

function pieceOf(
  { start, commitIndex }: ShardLog,
  fields: Omit<PieceHead, 'start' | 'commitIndex'>,
  data?: Chunks,
): { readonly value: Chunks } {
  const { index, term, chain, endOffset, appendTimeMs } = start
  const head = { start: { index, term, chain, endOffset, appendTimeMs }, commitIndex, ...fields }
  return { value: encodeBackupPiece(head, data) }
}

function repairsGoFirst(): QuorateError {
  return new QuorateError('QUORATE_OVERLOADED', 'repairs go before backups')
}

function unreadable(what: string): QuorateError {
  return new QuorateError('QUORATE_STORAGE_DAMAGED', `${what} cannot be read`)
}
