// A data file that is being written. It is hashed as it is written, and gets its name only after its fsync, so a file
// in `data/` is always complete.
import { createHash, type Hash } from 'node:crypto'
import { DiskError, type DiskFile } from '@quorate/node/storage/disk/disk'
import { type BackupFolder, dataPath } from './layout.ts'
import type { DataFile } from './manifest.ts'
import { encodeTrailer, type Trailer } from './trailer.ts'

/** Pieces of at least this size are written directly. Smaller ones are gathered, to save system calls. */
const directBytesMin = 64 * 1024

export class NewFile {
  readonly #to: BackupFolder
  readonly #file: DiskFile
  readonly #hash: Hash = createHash('sha256')
  /** The buffer for small pieces. All files share it, so it is empty between calls. */
  readonly #gathered: Uint8Array
  #sizeBytes = 0

  constructor(to: BackupFolder, temporaryPath: string, gathered: Uint8Array) {
    this.#to = to
    this.#gathered = gathered
    this.#file = to.disk.openSync(temporaryPath, 'create')
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  write(pieces: Iterable<Uint8Array>): void {
    const gathered = this.#gathered
    let filled = 0
    for (const piece of pieces) {
      const isDirect = piece.byteLength >= Math.min(directBytesMin, gathered.byteLength)
      if (isDirect || filled + piece.byteLength > gathered.byteLength) {
        this.#put(gathered.subarray(0, filled))
        filled = 0
      }
      if (isDirect) {
        this.#put(piece)
        continue
      }
      gathered.set(piece, filled)
      filled += piece.byteLength
    }
    this.#put(gathered.subarray(0, filled))
  }

  /**
   * Completes the file and moves it to `data/`. The caller must sync that directory. An existing file with the same
   * name is replaced, which repairs it if it was damaged.
   */
  seal(trailer: Trailer): DataFile {
    this.#put(encodeTrailer(trailer))
    this.#file.syncSync()
    this.#file.close()
    const sha256 = this.#hash.digest('hex')
    this.#to.disk.renameSync(this.#file.path, dataPath(this.#to, sha256))
    return { sha256, sizeBytes: this.#sizeBytes }
  }

  /** Deletes the unfinished file. If the disk refuses that, the next run deletes it. */
  discard(): void {
    this.#file.close()
    try {
      this.#to.disk.removeSync(this.#file.path)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
  }

  #put(bytes: Uint8Array): void {
    if (bytes.byteLength === 0) return
    this.#file.writeSync(bytes, this.#sizeBytes)
    this.#hash.update(bytes)
    this.#sizeBytes += bytes.byteLength
  }
}
