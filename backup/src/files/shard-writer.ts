// Collects one log for a backup: the state at its start, the stored files that can be reused, and new entries. It
// checks that everything forms one hash chain. Whether that chain is the cluster's log is for the caller to check.

import { encodeEntryHeader, verifyChain } from '@quorate/node/storage/log/entry-format'
import type { LogEntry, ShardId } from '@quorate/node/storage/log/log-entry'
import { type LogMark, logBeginMark } from '@quorate/node/storage/log/log-view'
import { type Chunks, sliceChunks } from '@quorate/protocol'
import { checkContinuation, markAfter, readEntryFile } from './data-file.ts'
import type { BackupFolder } from './layout.ts'
import { type BackupShard, type DataFile, type EntryFile, filesOf } from './manifest.ts'
import type { NewFile } from './new-file.ts'
import type { StoredFiles } from './stored-files.ts'
import { type Trailer, trailerBytes } from './trailer.ts'

/** What a shard needs from the writer of its directory. */
export interface ShardTarget extends BackupFolder {
  /** A small entry file ends with the entry that brings it to this size. */
  readonly fileBytesMax: number
  /** Returns the size up to which there is space for a large file now. */
  spaceForFile(): number
  /** Runs a change of the directory. After one has failed, all later ones fail. */
  change<Result>(run: () => Result): Result
  /** Creates a file. If too many are open, `flush` is called later to close this one, unless it is large. */
  create(flush: () => void, isLarge: boolean): NewFile
  seal(file: NewFile, trailer: Omit<Trailer, 'clusterId'>): DataFile
  discard(file: NewFile): void
  /** Throws QUORATE_BACKUP_DAMAGED unless the file is stored and has the right size. */
  checkPresent(file: DataFile): void
}

/** Where the open file of entries will end. */
interface FileEnd {
  /** The file ends with the entry that brings it to this size. */
  readonly sizeBytes: number
  readonly spansSegments: boolean
  /** The last index of the stored file that this one recreates, if it does. */
  readonly index?: number
}

/** Entries that are copied from a file are written in runs of about this size. */
const runBytes = 1024 * 1024

export class ShardWriter {
  /** If it is set, new files end at this size, and span segments. See file-sizes.ts. */
  largeFileBytes: number | undefined
  readonly #shard: ShardId
  readonly #target: ShardTarget
  readonly #stored: StoredFiles
  #start: LogMark = logBeginMark
  #state: DataFile | undefined
  #files: EntryFile[] = []
  #last: LogMark = logBeginMark
  /** The unfinished file. It holds the state until `endState` is called, and otherwise the entries after `#files`. */
  #open: NewFile | undefined
  #end: FileEnd | undefined

  constructor(shard: ShardId, target: ShardTarget, stored: StoredFiles) {
    this.#shard = shard
    this.#target = target
    this.#stored = stored
  }

  /** The position just before the first entry. */
  get start(): LogMark {
    return this.#start
  }

  /** The position of the last entry, which the next appended entry must follow. */
  get last(): LogMark {
    return this.#last
  }

  /** Returns the log starts whose state is stored, highest first. */
  storedStarts(): LogMark[] {
    return this.#stored.starts()
  }

  /**
   * Starts the log at `start`, or starts it again. Files that were written before stay reusable. Returns false if the
   * caller must now supply the state at `start`, with `writeState` and `endState`.
   */
  begin(start: LogMark): boolean {
    this.#closeFile()
    this.#start = start
    this.#last = start
    this.#files = []
    this.#state = this.#stored.stateAt(start)
    return !this.#needsState
  }

  /** Adds the next piece of the state. */
  writeState(bytes: Uint8Array): void {
    this.#expectState(true)
    this.#target.change(() => this.#openFile().write([bytes]))
  }

  endState(): void {
    this.#expectState(true)
    this.#target.change(() => {
      const { sha256, sizeBytes } = this.#seal(this.#openFile())
      this.#state = { sha256, sizeBytes }
    })
  }

  /** Returns the positions after `last` that stored files reach without a gap, highest first. */
  storedMarks(): LogMark[] {
    return this.#stored.marksAfter(this.#last)
  }

  /** Returns the next index after `last` from which stored files may continue the log, or Infinity. */
  nextStoredIndex(): number {
    return this.#stored.nextEndAfter(this.#last.index)
  }

  /** Estimates the size of the stored entries after `index`. */
  storedBytesAfter(index: number): number {
    return this.#stored.bytesAfter(index)
  }

  /** Reuses the stored files up to `mark`, which must be `last` or one of `storedMarks`. */
  skipTo(mark: LogMark): void {
    this.#expectState(false)
    const path = this.#stored.path(this.#last, mark)
    if (path === undefined) throw new Error(`no stored files lead to index ${mark.index}`)
    if (path.length === 0) return
    this.#flush()
    this.#files = this.#files.concat(path)
    this.#last = this.#sealedThrough
  }

  /** Returns true if the entry continues the log at `last`. */
  follows(entry: LogEntry): boolean {
    return verifyChain(this.#last, entry) === undefined
  }

  /**
   * Appends entries. A small file ends at each index in `segmentEnds`, because the log may later start there. If an
   * entry is damaged or breaks the chain, it throws QUORATE_STORAGE_DAMAGED and appends nothing. A caller that has
   * decoded the entries passes their bytes as `encoded`, which are then written in a few large pieces.
   */
  append(entries: readonly LogEntry[], segmentEnds: Iterable<number> = [], encoded?: Chunks): void {
    this.#expectState(false)
    checkContinuation(this.#shard, this.#last, entries)
    const ends = new Set(segmentEnds)
    this.#target.change(() => this.#write(entries, ends, encoded))
  }

  /** Completes the open file if it is a large one. Call it before turning to another log, to bound the temporary space. */
  pause(): void {
    if (this.#isLarge) this.#flush()
  }

  /** Removes the entries after `index`, which must lie between `start` and `last`. */
  endAt(index: number): void {
    if (index < this.#start.index || index > this.#last.index)
      throw new Error(`index ${index} is outside ${this.#start.index}..${this.#last.index}`)
    if (index === this.#last.index) return
    this.#flush()
    const [divided] = this.#files.splice(this.#files.findIndex(({ last }) => last.index > index))
    this.#last = this.#sealedThrough
    if (divided === undefined || this.#last.index === index) return
    // Files are immutable, so the entries that remain of this one are copied into a new file.
    let run: LogEntry[] = []
    let bytes = 0
    for (const entry of readEntryFile(this.#target, this.#last, divided)) {
      if (entry.index > index) continue
      run.push(entry)
      bytes += entry.sizeBytes
      if (bytes < runBytes && entry.index < index) continue
      this.#target.change(() => this.#write(run, new Set()))
      run = []
      bytes = 0
    }
    this.pause()
  }

  /** Replaces the log with that of an earlier backup. Throws QUORATE_BACKUP_DAMAGED if one of its files is gone. */
  adopt(earlier: BackupShard): void {
    for (const file of filesOf(earlier)) this.#target.checkPresent(file)
    this.#closeFile()
    this.#start = earlier.start
    this.#state = earlier.state
    this.#files = [...earlier.files]
    this.#last = earlier.end
  }

  /** Completes the open file, and returns the log as it is now. More entries may be appended afterwards. */
  finish(topic?: string): BackupShard {
    this.#expectState(false)
    this.#flush()
    return {
      shard: this.#shard,
      ...(topic !== undefined && { topic }),
      start: this.#start,
      ...(this.#state !== undefined && { state: this.#state }),
      files: [...this.#files],
      end: this.#last,
    }
  }

  get #needsState(): boolean {
    return this.#start.index > 0 && this.#state === undefined
  }

  get #isLarge(): boolean {
    return this.#end !== undefined && this.#end.sizeBytes > this.#target.fileBytesMax
  }

  get #sealedThrough(): LogMark {
    return this.#files.at(-1)?.last ?? this.#start
  }

  #expectState(isNeeded: boolean): void {
    if (this.#needsState === isNeeded) return
    throw new Error(`the state at the log start is ${isNeeded ? 'not needed' : 'still missing'}`)
  }

  #write(
    entries: readonly LogEntry[],
    segmentEnds: ReadonlySet<number>,
    encoded: Chunks = encodedOf(entries),
  ): void {
    let [from, to] = [0, 0]
    let fileBytes = this.#open?.sizeBytes ?? 0
    for (const entry of entries) {
      this.#end ??= this.#chooseEnd()
      to += entry.sizeBytes
      fileBytes += entry.sizeBytes
      this.#last = markAfter(this.#last, entry)
      const { sizeBytes, spansSegments, index } = this.#end
      const joins = index === undefined ? this.#stored.endsAt(this.#last) : entry.index === index
      const endsSegment = !spansSegments && segmentEnds.has(entry.index)
      if (!joins && !endsSegment && fileBytes < sizeBytes) continue
      this.#openFile().write(sliceChunks(encoded, from, to).pieces)
      this.#flush()
      from = to
      fileBytes = 0
    }
    if (from < to) this.#openFile().write(sliceChunks(encoded, from, to).pieces)
  }

  /**
   * A file that begins where a stored one does also ends where that one does, and so recreates it. That repairs the
   * backups that list a lost file, and a directory does not store the same entries twice.
   */
  #chooseEnd(): FileEnd {
    const { fileBytesMax } = this.#target
    const stored = this.#stored.shortestAfter(this.#last)
    const wantedBytes = stored ? stored.sizeBytes - trailerBytes : this.largeFileBytes
    if (wantedBytes === undefined) return { sizeBytes: fileBytesMax, spansSegments: false }
    const spaceBytes = wantedBytes > fileBytesMax ? this.#target.spaceForFile() : 0
    const sizeBytes = Math.max(fileBytesMax, Math.min(wantedBytes, spaceBytes))
    return { sizeBytes, spansSegments: true, ...(stored && { index: stored.last.index }) }
  }

  #openFile(): NewFile {
    this.#open ??= this.#target.create(() => this.#flush(), this.#isLarge)
    return this.#open
  }

  /** Completes the open file of entries, if there is one. */
  #flush(): void {
    const open = this.#open
    if (open === undefined || this.#needsState) return
    this.#target.change(() => this.#files.push(this.#seal(open)))
  }

  /** Like `#flush`, but also discards an unfinished state. */
  #closeFile(): void {
    this.#flush()
    if (this.#open !== undefined) this.#target.discard(this.#open)
    this.#open = undefined
  }

  #seal(open: NewFile): EntryFile {
    const [before, last] = [this.#sealedThrough, this.#last]
    const file = { ...this.#target.seal(open, { shard: this.#shard, before, last }), last }
    this.#open = undefined
    this.#end = undefined
    this.#stored.add(before, file)
    return file
  }
}

/** Encodes any number of entries, without copying their payloads. */
function encodedOf(entries: readonly LogEntry[]): Chunks {
  return {
    pieces: entries.flatMap((entry) => [encodeEntryHeader(entry), ...entry.payload.pieces]),
    byteLength: entries.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
  }
}
