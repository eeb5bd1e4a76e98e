// The local files that hold objects until they are uploaded. Each loses its name as soon as it has been created, so the
// operating system frees its space when the process ends in any way.
import { randomUUID } from 'node:crypto'
import { closeSync, openSync, unlinkSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BucketError } from '../files/bucket-access.ts'
import type { SpoolFile } from './object-store.ts'

export class LocalSpoolFile implements SpoolFile {
  readonly fd: number
  sizeBytes = 0

  constructor() {
    const path = join(tmpdir(), `quorate-upload-${randomUUID()}`)
    this.fd = spooling(() => openSync(path, 'wx+', 0o600))
    spooling(() => unlinkSync(path))
  }

  write(bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.byteLength; )
      done += spooling(() =>
        writeSync(this.fd, bytes, done, bytes.byteLength - done, position + done),
      )
    this.sizeBytes = Math.max(this.sizeBytes, position + bytes.byteLength)
  }

  close(): void {
    closeSync(this.fd)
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
