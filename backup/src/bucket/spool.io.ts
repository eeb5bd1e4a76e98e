// The local files that hold objects until they are uploaded. Each loses its name as soon as it has been created, so the
// operating system frees its space when the process ends in any way.
import { createHash, type Hash, randomUUID } from 'node:crypto'
import { closeSync, openSync, statfsSync, unlinkSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BucketError } from '../files/bucket-access.ts'
import type { SpoolFile } from './object-store.ts'

export class LocalSpoolFile implements SpoolFile {
  readonly fd: number
  sizeBytes = 0
  readonly #md5: Hash = createHash('md5')

  constructor() {
    const path = join(tmpdir(), `quorate-upload-${randomUUID()}`)
    this.fd = spooling(() => openSync(path, 'wx+', 0o600))
    spooling(() => unlinkSync(path))
  }

  /** The value of the header Content-MD5. It is computed during the writes, so that an upload can start at once. */
  get md5(): string {
    return this.#md5.copy().digest('base64')
  }

  write(bytes: Uint8Array, position: number): void {
    if (position !== this.sizeBytes)
      throw new Error('a file for an upload must be written in order')
    for (let done = 0; done < bytes.byteLength;)
      done += spooling(() =>
        writeSync(this.fd, bytes, done, bytes.byteLength - done, position + done),
      )
    this.#md5.update(bytes)
    this.sizeBytes += bytes.byteLength
  }

  close(): void {
    closeSync(this.fd)
  }
}

/** The space that a backup with small files needs. */
const neededBytes = 3 * 1024 ** 3
/** This share of the file system stays free for other programs. Kubernetes evicts pods when less than 15% is left. */
const reservedShare = 0.2
/** The types of tmpfs and ramfs on Linux, whose files count as memory. */
const memoryTypes: ReadonlySet<number> = new Set([0x0102_1994, 0x8584_58f6])

/** Implements `ObjectStore.spareSpoolBytes`. There is no space for large files if the free space is unknown. */
export function spareSpoolBytes(): number {
  try {
    const { type, bsize, blocks, bavail } = statfsSync(tmpdir())
    if (memoryTypes.has(type)) return Number.NEGATIVE_INFINITY
    return bsize * (bavail - reservedShare * blocks) - neededBytes
  } catch {
    return Number.NEGATIVE_INFINITY
  }
}

function spooling<Result>(run: () => Result): Result {
  try {
    return run()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new BucketError(
      `cannot write a temporary file for an upload in ${tmpdir()} (${code})`,
      code === 'EMFILE'
        ? 'raise the limit of open files'
        : 'set TMPDIR to a writable directory with 3 GiB of free space',
    )
  }
}
