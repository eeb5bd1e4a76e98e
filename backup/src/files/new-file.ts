// A data file that is being written. It is hashed as it is written, and gets its name only after its fsync, so a file
// in `data/` is always complete.
import { HashedFile } from './hashed-file.ts'
import { type BackupFolder, dataPath } from './layout.ts'
import type { DataFile } from './manifest.ts'
import { encodeTrailer, type Trailer } from './trailer.ts'

/**
 * A file is synced whenever it has grown by this much. The disk then gets a steady flow of writes, instead of bursts
 * that would block this process, and delay the fsyncs of a node that uses the same disk.
 */
const unsyncedBytesMax = 4 * 1024 * 1024

export class NewFile extends HashedFile {
  readonly #to: BackupFolder
  #syncedBytes = 0

  constructor(to: BackupFolder, temporaryPath: string, gathered: Uint8Array) {
    super(to.disk, temporaryPath, gathered)
    this.#to = to
  }

  override write(pieces: Iterable<Uint8Array>): void {
    super.write(pieces)
    if (this.sizeBytes - this.#syncedBytes < unsyncedBytesMax) return
    this.file.syncSync()
    this.#syncedBytes = this.sizeBytes
  }

  /**
   * Completes the file and moves it to `data/`. The caller must sync that directory. An existing file with the same
   * name is replaced, which repairs it if it was damaged.
   */
  seal(trailer: Trailer): DataFile {
    this.write([encodeTrailer(trailer)])
    const { file, sha256, sizeBytes } = this
    file.syncSync()
    file.close()
    this.#to.disk.renameSync(file.path, dataPath(this.#to, sha256))
    return { sha256, sizeBytes }
  }
}
