// A temporary file that is hashed as it is written. Small pieces are gathered, to save system calls.
import { createHash, type Hash } from 'node:crypto'
import { type Disk, DiskError, type DiskFile } from '@quorate/node/storage/disk/disk'

/** Pieces of at least this size are written directly. */
const directBytesMin = 64 * 1024

export class HashedFile {
  readonly file: DiskFile
  readonly #disk: Disk
  readonly #hash: Hash = createHash('sha256')
  /** The buffer for small pieces. Several files may share it, so it is empty between calls. */
  readonly #gathered: Uint8Array
  #sizeBytes = 0

  constructor(disk: Disk, temporaryPath: string, gathered: Uint8Array) {
    this.#disk = disk
    this.#gathered = gathered
    this.file = disk.openSync(temporaryPath, 'create')
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** The SHA-256 of what has been written so far. */
  get sha256(): string {
    return this.#hash.copy().digest('hex')
  }

  /** Returns the SHA-256 that the file would have after these bytes were added. */
  sha256With(bytes: Uint8Array): string {
    return this.#hash.copy().update(bytes).digest('hex')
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

  /** Deletes the unfinished file. If the disk refuses that, the next run deletes it. */
  discard(): void {
    this.file.close()
    try {
      this.#disk.removeSync(this.file.path)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
  }

  #put(bytes: Uint8Array): void {
    if (bytes.byteLength === 0) return
    this.file.writeSync(bytes, this.#sizeBytes)
    this.#hash.update(bytes)
    this.#sizeBytes += bytes.byteLength
  }
}
