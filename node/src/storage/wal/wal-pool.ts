// Manages the life cycle of WAL files, as part of the WAL actor. An empty spare file is prepared in
// the background, and takes over when the current file is full. A file that no entry needs any more
// is released, which means removed from the manifest, and is recycled as the next spare. A file is
// used only after both manifests name it, and recycled only after neither does. An entry stops
// needing its file once it is in a segment that both manifests name, or was truncated, dropped or
// copied forward. At start-up, recovery/open.ts prepares the first file to write to.
import type { ActorRef } from '@quorate/actors'
import { required } from '../../observe/invariants.ts'
import { type Disk, type DiskError, type DiskFile, mayRetryCreation } from '../disk/disk.ts'
import type { Remover } from '../disk/remover.ts'
import { create } from '../disk/replace-file.ts'
import type { ManifestMessage } from '../folder/manifest-store.ts'
import type { StorageSettings } from '../folder/options.ts'
import {
  fillPieceBytes,
  WalFile,
  type WalIdentity,
  walFolder,
  walPath,
} from '../log-files/wal-file.ts'
import { blockBytes, encodeWalFileHeader } from '../log-files/wal-format.ts'

export interface WalPoolOptions {
  readonly disk: Disk
  readonly folder: string
  readonly identity: WalIdentity
  readonly settings: StorageSettings
  readonly manifest: ActorRef<ManifestMessage>
  readonly remover: Remover
  /** Schedules a function to run asynchronously inside the WAL actor. */
  readonly continueWith: (run: () => void) => void
  /** Runs a function inside the WAL actor after a delay. */
  readonly continueAfter: (delayMs: number, run: () => void) => void
  readonly retryLater: (delayMs: number) => void
  /** Called when a spare file is ready. */
  readonly ready: () => void
  readonly diskFull: (full: boolean) => void
  /**
   * Returns true while a full disk holds up the moves to segments. Only those moves can empty the WAL, so the pool
   * then leaves the free space to them, unless a write is waiting for a spare.
   */
  readonly movesNeedSpace: () => boolean
  readonly isStopping: () => boolean
  readonly failed: (error: DiskError) => void
  /** Reports a transient error, other than a full disk, while preparing a spare. It is retried. */
  readonly workFailed: (error: DiskError) => void
}

/** The spare that is being prepared. */
type Planned = Pick<WalFile, 'number' | 'sizeBytes'>

const zeros = new Uint8Array(fillPieceBytes)
/**
 * The number of bytes after which a file that is being filled is synced. One fsync of the whole file would delay the
 * WAL's writes until the disk had stored all of it.
 */
const fillSyncBytes = 2 * fillPieceBytes
/** The pause after each of those fsyncs while the WAL is written slowly. */
const fillPauseMs = 30
const hurriedFillBytes = 32 * fillPieceBytes
const hurriedFill = new Array<Uint8Array>(hurriedFillBytes / fillPieceBytes).fill(zeros)
/** The maximum number of unneeded WAL files that are kept for reuse. Any others are deleted. */
const recycledMax = 2

/** The memory that start-up needs for each entry in the WAL, in addition to the entry's own bytes. */
const replayedEntryBytes = 800

export class WalPool {
  readonly #options: WalPoolOptions
  /** The files in use, oldest first. The last one receives the writes. */
  readonly #used: WalFile[]
  readonly #released: WalFile[] = []
  #spare: WalFile | undefined
  #preparing = false
  /** True while a write is waiting for a spare. */
  #isAwaited = false
  #nextNumber: number
  /** The size that the next spare needs for a waiting write, which may exceed the configured size. */
  #neededBytes = 0
  /** The filling of the spare, while it pauses. */
  #paused: { readonly filledBytes: number; readonly resume: () => void } | undefined
  /** The position in the current file at the last call of `#pausesAt`. */
  #seenPosition = blockBytes

  constructor(used: WalFile[], nextNumber: number, options: WalPoolOptions) {
    this.#used = used
    this.#nextNumber = nextNumber
    this.#options = options
  }

  get current(): WalFile {
    return required(this.#used.at(-1), 'the current WAL file is never released')
  }

  get oldest(): WalFile {
    return required(this.#used[0], 'the current WAL file is never released')
  }

  /** The number of files in use, including the current one. */
  get count(): number {
    return this.#used.length
  }

  /** The total size of the full files, and how many of those bytes are still needed. */
  get fullBytes(): { readonly size: number; readonly live: number } {
    let size = 0
    let live = 0
    for (const file of this.#used) {
      if (file === this.current) continue
      size += file.sizeBytes
      live += file.liveBytes
    }
    return { size, live }
  }

  /**
   * Returns true if the moves to segments have fallen behind, and the next start would need at least `limitBytes` of memory
   * for the entries in the full files. One full file is normal, however many entries it has.
   */
  hasBacklog(limitBytes: number): boolean {
    if (this.count <= 2) return false
    let bytes = 0
    for (const file of this.#used) {
      if (file !== this.current) bytes += file.liveBytes + file.liveEntries * replayedEntryBytes
    }
    return bytes >= limitBytes
  }

  /** The files that the next start would read: those in use, and the spare. */
  get listed(): readonly WalFile[] {
    return this.#spare === undefined ? this.#used : [...this.#used, this.#spare]
  }

  get hasSpare(): boolean {
    return this.#spare !== undefined
  }

  /** True while a spare file is being prepared. */
  get preparing(): boolean {
    return this.#preparing
  }

  /**
   * Switches writing to the spare WAL file. Returns false if no spare is ready yet. If this spare is smaller than
   * `neededBytes`, the next one will be large enough.
   */
  takeSpare(neededBytes = 0): boolean {
    const spare = this.#spare
    this.#neededBytes = (spare?.sizeBytes ?? 0) < neededBytes ? neededBytes : 0
    this.#isAwaited = spare === undefined
    if (spare === undefined) {
      this.prepare()
      return false
    }
    this.#spare = undefined
    this.#used.push(spare)
    this.prepare()
    return true
  }

  /** Must be called after each write, so that a burst of records ends a pause in the filling of the spare. */
  wrote(): void {
    if (this.#paused !== undefined && !this.#isAhead(this.#paused.filledBytes)) this.#resume()
  }

  /** Prepares a spare, unless one is ready or already being prepared. */
  prepare(): void {
    if (this.#preparing || this.#spare !== undefined) return
    if (!this.#isAwaited && this.#options.movesNeedSpace()) {
      this.#options.retryLater(this.#options.settings.diskRetryMs)
      return
    }
    this.#preparing = true
    const number = this.#nextNumber
    this.#nextNumber += 1
    const sizeBytes = Math.max(this.#options.settings.walFileBytes, this.#neededBytes)
    const recycled = this.#released.shift()
    if (recycled !== undefined) this.#recycle(recycled, { number, sizeBytes })
    else this.#create({ number, sizeBytes })
  }

  /**
   * Takes the WAL files that no entry or read needs any more, removes them from the manifest, and
   * then recycles or deletes them. It starts with the oldest, and stops at the first file that is
   * still needed.
   */
  release(): void {
    this.#removeSurplus()
    const given: WalFile[] = []
    while (this.#used.length > 1 && this.oldest.liveEntries === 0 && this.oldest.readers === 0) {
      given.push(...this.#used.splice(0, 1))
    }
    if (given.length === 0) return
    const numbers = new Set(given.map((file) => file.number))
    this.#options.manifest.reply({
      type: 'change',
      change: (manifest) => ({
        ...manifest,
        walFiles: manifest.walFiles.filter((number) => !numbers.has(number)),
      }),
      done: () => {
        this.#options.continueWith(() => {
          this.#released.push(...given)
          this.#removeSurplus()
        })
      },
    })
  }

  close(): void {
    for (const file of [...this.#used, ...this.#released]) file.file.close()
    this.#spare?.file.close()
  }

  /** Deletes the released files that are not kept for reuse. */
  #removeSurplus(): void {
    const keptWhenShort = this.#isAwaited ? 1 : 0
    const kept = this.#options.movesNeedSpace() ? keptWhenShort : recycledMax
    for (const file of this.#released.splice(kept)) {
      file.file.close()
      this.#options.remover.remove(file.path)
    }
  }

  #recycle(old: WalFile, spare: Planned): void {
    const { disk, folder } = this.#options
    if (old.sizeBytes !== spare.sizeBytes) {
      // The old file does not have the wanted size, so replace it instead of reusing it.
      old.file.close()
      disk.remove(old.path, () => this.#options.continueWith(() => this.#create(spare)))
      return
    }
    const path = walPath(folder, spare.number)
    old.file.close()
    disk.rename(old.path, path, (error) => {
      // Another program may have deleted the old file, which held nothing that is needed.
      if (error?.code === 'ENOENT') this.#create(spare)
      else if (error !== undefined) this.#preparationFailed(error, path)
      else {
        disk.open(path, 'write', (openError, file) => {
          if (openError !== undefined) this.#preparationFailed(openError, path)
          else this.#finish(spare, path, file)
        })
      }
    })
  }

  #create(spare: Planned): void {
    const { disk, folder } = this.#options
    const path = walPath(folder, spare.number)
    create(disk, path, (error, file) => {
      if (error !== undefined) this.#preparationFailed(error, path)
      else this.#fill(spare, path, file, blockBytes)
    })
  }

  /**
   * Fills a new WAL file with zeros. Its blocks are then allocated, so later writes need not change
   * the file system's metadata.
   */
  #fill(spare: Planned, path: string, file: DiskFile, position: number): void {
    const left = spare.sizeBytes - position
    if (left === 0) {
      this.#finish(spare, path, file)
      return
    }
    // Each write takes a turn of the event loop. On a busy node, small ones would let the current file fill up first.
    const isHurried = !this.#hasTime && left >= hurriedFillBytes
    const pieces = isHurried ? hurriedFill : [zeros.subarray(0, Math.min(left, fillPieceBytes))]
    const end = position + (isHurried ? hurriedFillBytes : Math.min(left, fillPieceBytes))
    const next = (error: DiskError | undefined): void => {
      if (error === undefined) this.#fill(spare, path, file, end)
      else this.#preparationFailed(error, path, file)
    }
    const afterSync = (error: DiskError | undefined): void => {
      if (error !== undefined || !this.#pausesAt(end)) next(error)
      else {
        this.#paused = { filledBytes: end, resume: () => next(undefined) }
        this.#options.continueAfter(fillPauseMs, () => this.#resume())
      }
    }
    file.write(pieces, position, (error) => {
      const endsStep = (end - blockBytes) % fillSyncBytes === 0
      if (error === undefined && this.#hasTime && endsStep) file.sync(afterSync)
      else next(error)
    })
  }

  /**
   * Returns true if the filling should pause at this position, so that it does not delay new records. It pauses only if
   * some have just been written.
   */
  #pausesAt(filledBytes: number): boolean {
    const { position } = this.current
    const isInUse = position !== this.#seenPosition
    this.#seenPosition = position
    return isInUse && this.#isAhead(filledBytes) && !this.#options.isStopping()
  }

  /** Returns true if the filling is on course to finish before a quarter of the current file is used. */
  #isAhead(filledBytes: number): boolean {
    return filledBytes > 4 * this.current.position - fillSyncBytes
  }

  #resume(): void {
    const paused = this.#paused
    this.#paused = undefined
    paused?.resume()
  }

  /** False once the current file is half full. The spare is then needed soon, and waiting for fsyncs could stall the WAL. */
  get #hasTime(): boolean {
    return this.current.remainingBytes * 2 > this.current.sizeBytes
  }

  /**
   * Writes a spare file's header, and syncs the file and its directory. Only then is it added to
   * the manifest, which must list only complete files.
   */
  #finish({ number, sizeBytes }: Planned, path: string, file: DiskFile): void {
    const { disk, folder, settings, identity } = this.#options
    const salt = settings.random.integer('wal-salt', 0x1_0000_0000)
    const header = encodeWalFileHeader({
      fileNumber: number,
      sizeBytes,
      salt,
      ...identity,
    })
    file.write([header], 0, (writeError) => {
      if (writeError !== undefined) {
        this.#preparationFailed(writeError, path, file)
        return
      }
      file.sync((syncError) => {
        if (syncError !== undefined) {
          this.#preparationFailed(syncError, path, file)
          return
        }
        disk.syncFolder(walFolder(folder), (folderError) => {
          if (folderError !== undefined) this.#preparationFailed(folderError, path, file)
          else this.#enlist(new WalFile(number, path, file, sizeBytes, salt))
        })
      })
    })
  }

  #enlist(file: WalFile): void {
    this.#options.manifest.reply({
      type: 'change',
      change: (manifest) => ({
        ...manifest,
        walFiles: [...manifest.walFiles, file.number],
        nextWalFile: file.number + 1,
      }),
      done: () => {
        this.#options.continueWith(() => {
          this.#spare = file
          this.#preparing = false
          this.#options.diskFull(false)
          this.#options.ready()
        })
      },
    })
  }

  /**
   * Handles an error while preparing a spare file. If the disk is full, no file descriptor is free
   * or the directory is gone, it retries later with a new file. Any other error stops the node's storage.
   */
  #preparationFailed(error: DiskError, path: string, file?: DiskFile): void {
    file?.close()
    if (!mayRetryCreation(error, this.#options.isStopping())) {
      this.#options.failed(error)
      return
    }
    if (error.code !== 'ENOSPC') this.#options.workFailed(error)
    this.#options.disk.remove(path, () => {
      this.#options.continueWith(() => {
        this.#preparing = false
        if (error.code === 'ENOSPC') this.#options.diskFull(true)
        this.#options.retryLater(this.#options.settings.diskRetryMs)
      })
    })
  }
}
