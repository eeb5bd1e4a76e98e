// One log of a restore point, while the journal is unpacked. It checks that the journal's entries continue what the
// reader has already, and writes them into data files in a scratch directory. No file stays open between two calls,
// because there may be thousands of logs. Nothing is synced, because no later process reads these files.
import { createHash, type Hash } from 'node:crypto'
import { decodeEntries } from '@quorate/node/replication/repair-codec'
import { verifyEntry } from '@quorate/node/storage/log/entry-format'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { chunksOf } from '@quorate/protocol'
import { markAfter } from '../files/data-file.ts'
import { type BackupFolder, DamagedFileError, dataPath, writing } from '../files/layout.ts'
import { type BackupShard, type DataFile, isSameMark, shardName } from '../files/manifest.ts'
import { encodeTrailer } from '../files/trailer.ts'
import type { LogRange, PointLog } from './header.ts'

/** What the reader has of a log before it reads the journal. */
export type LogPrefix = Pick<BackupShard, 'start' | 'state' | 'files' | 'end'>

export class UnpackedLog {
  readonly #wanted: PointLog
  readonly #scratch: BackupFolder
  readonly #clusterId: string
  #prefix: LogPrefix
  #last: LogMark
  #file: { readonly hash: Hash; sizeBytes: number } | undefined
  /** The number of bytes of the current range's state that are still to come. */
  #stateBytesLeft = 0

  constructor(wanted: PointLog, prefix: LogPrefix, scratch: BackupFolder, clusterId: string) {
    this.#wanted = wanted
    this.#prefix = prefix
    this.#last = prefix.end
    this.#scratch = scratch
    this.#clusterId = clusterId
  }

  get name(): string {
    return shardName(this.#wanted)
  }

  get isComplete(): boolean {
    return this.#last.index >= this.#wanted.end.index
  }

  /** Returns true if the range continues or restarts this log, so that no earlier object is needed for it. */
  canBeginWith({ before, state }: LogRange): boolean {
    return state !== undefined || before.index <= this.#last.index
  }

  /** Announces the range to which the next sections belong. */
  beginRange({ state }: LogRange): void {
    this.#stateBytesLeft = state?.sizeBytes ?? 0
  }

  /** Adds the next section of a range. `path` names the object in errors. */
  add(range: LogRange, bytes: Uint8Array, path: string): void {
    if (this.#stateBytesLeft === 0) {
      this.#addEntries(bytes, path)
      return
    }
    this.#stateBytesLeft -= bytes.byteLength
    // The restart is not needed if the backup has the entries that retention deleted before the journal could read them.
    if (range.before.index <= this.#last.index) return
    this.#write(bytes)
    if (this.#stateBytesLeft > 0) return
    if (this.#file?.hash.copy().digest('hex') !== range.state?.sha256)
      throw new DamagedFileError(path, `has a damaged state of ${this.name}`)
    const start = range.before
    this.#prefix = { start, state: this.#seal(start, start), files: [], end: start }
    this.#last = start
  }

  /** Returns the log up to the point. `path` names the point's object in the error if the log ends elsewhere. */
  finish(path: string): BackupShard {
    const { start, state, files, end: before } = this.#prefix
    const last = this.#last
    if (!isSameMark(last, this.#wanted.end)) {
      const problem = `needs ${this.name} up to entry ${this.#wanted.end.index}, but the stored entries do not lead there`
      throw new DamagedFileError(path, problem)
    }
    const added = this.#file === undefined ? [] : [{ ...this.#seal(before, last), last }]
    return { ...this.#wanted, start, ...(state && { state }), files: [...files, ...added] }
  }

  #addEntries(bytes: Uint8Array, path: string): void {
    const entries = decodeEntries(chunksOf(bytes))
    if (entries === undefined)
      throw new DamagedFileError(path, `has damaged entries of ${this.name}`)
    const hadIndex = this.#last.index
    let skippedBytes = 0
    for (const entry of entries) {
      if (entry.index <= hadIndex) {
        skippedBytes += entry.sizeBytes
        continue
      }
      const fault = verifyEntry(this.#last, entry)
      if (fault !== undefined)
        throw new DamagedFileError(path, `has an invalid entry of ${this.name} (${fault})`)
      this.#last = markAfter(this.#last, entry)
    }
    if (skippedBytes < bytes.byteLength) this.#write(bytes.subarray(skippedBytes))
  }

  get #temporaryPath(): string {
    return dataPath(this.#scratch, `${shardKey(this.#wanted.shard)}.tmp`)
  }

  #write(bytes: Uint8Array): { readonly hash: Hash; readonly sizeBytes: number } {
    const mode = this.#file === undefined ? 'create' : 'write'
    const written = this.#file ?? { hash: createHash('sha256'), sizeBytes: 0 }
    writing(() => {
      const file = this.#scratch.disk.openSync(this.#temporaryPath, mode)
      try {
        file.writeSync(bytes, written.sizeBytes)
      } finally {
        file.close()
      }
    })
    written.hash.update(bytes)
    written.sizeBytes += bytes.byteLength
    this.#file = written
    return written
  }

  #seal(before: LogMark, last: LogMark): DataFile {
    const location = this.#scratch
    const trailer = { clusterId: this.#clusterId, shard: this.#wanted.shard, before, last }
    const { hash, sizeBytes } = this.#write(encodeTrailer(trailer))
    const sha256 = hash.digest('hex')
    writing(() => location.disk.renameSync(this.#temporaryPath, dataPath(location, sha256)))
    this.#file = undefined
    return { sha256, sizeBytes, location }
  }
}
