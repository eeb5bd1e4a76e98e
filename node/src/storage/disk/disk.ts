// The file system interface of storage. It is implemented by disk.io.ts and by
// simulator/devices/simulated-disk.ts, which models the page cache and can lose, tear or delay unsynced
// writes. The blocking `…Sync` methods are meant for start-up and formatting, and a running node
// uses the ones with callbacks. A callback is always called asynchronously.
import { type ErrorCode, QuorateError } from '@quorate/protocol'

export type DiskErrorCode =
  | 'ENOSPC'
  /** The process or the machine has reached its limit of open files, which includes sockets. */
  | 'EMFILE'
  | 'EIO'
  | 'ENOENT'
  | 'EEXIST'
  | 'EACCES'
  | 'OTHER'

export class DiskError extends Error {
  readonly code: DiskErrorCode
  readonly path: string
  constructor(code: DiskErrorCode, path: string, message: string, cause?: unknown) {
    super(`${code}: ${message} (${path})`, cause === undefined ? undefined : { cause })
    this.name = 'DiskError'
    this.code = code
    this.path = path
  }
}

/** Returns true for a transient error that is worth a retry: the disk is full, or no file descriptor is free. */
export function mayPass({ code }: DiskError): boolean {
  return code === 'ENOSPC' || code === 'EMFILE'
}

/**
 * Returns true if the creation of a WAL file or manifest should be retried after this error. A running node also waits
 * for a directory that is gone, because its open files may be the only copies of the newest records.
 */
export function mayRetryCreation(error: DiskError, isStopping: boolean): boolean {
  return mayPass(error) || (error.code === 'ENOENT' && !isStopping)
}

export type Done = (error: DiskError | undefined) => void

export interface DiskFile {
  readonly path: string
  /** Reads up to `into.byteLength` bytes, and returns the number of bytes read. */
  readSync(into: Uint8Array, position: number): number
  read(
    into: Uint8Array,
    position: number,
    done: (error: DiskError | undefined, bytesRead: number) => void,
  ): void
  writeSync(bytes: Uint8Array, position: number): void
  /**
   * Says that what is written from now on is unlikely to be read soon. Asynchronous writes of whole 4 KiB blocks, up
   * to `writeBytesMax` each, may then bypass the page cache. This changes neither what reads return nor what is
   * durable, so only the real disk has it.
   */
  bypassCache?(writeBytesMax?: number): void
  /** Writes without a sync. The data is not durable until the file is synced. */
  write(pieces: readonly Uint8Array[], position: number, done: Done): void
  /** Writes durably, with one O_DSYNC writev on Linux, and with writev and fdatasync elsewhere. */
  writeDurable(pieces: readonly Uint8Array[], position: number, done: Done): void
  syncSync(): void
  /** Makes the file's data and size durable. A new file's directory entry also needs `Disk.syncFolder`. */
  sync(done: Done): void
  sizeSync(): number
  /** Closes the file. A second call does nothing. */
  close(): void
}

export type OpenMode =
  /** Opens an existing file for reading. */
  | 'read'
  /** Opens an existing file for reading and writing. */
  | 'write'
  /** Creates a file for reading and writing, and fails if it exists. */
  | 'create'

export interface Disk {
  openSync(path: string, mode: OpenMode): DiskFile
  open(
    path: string,
    mode: OpenMode,
    done: (error: DiskError | undefined, file: DiskFile) => void,
  ): void
  /** Returns the sorted names in a directory, or an empty list if it does not exist. */
  listSync(folder: string): string[]
  /** Returns true if the path exists. Throws EACCES if permissions prevent the check. */
  existsSync(path: string): boolean
  makeFolderSync(path: string): void
  makeFolder(path: string, done: Done): void
  renameSync(from: string, to: string): void
  rename(from: string, to: string, done: Done): void
  removeSync(path: string): void
  remove(path: string, done: Done): void
  syncFolderSync(folder: string): void
  syncFolder(folder: string, done: Done): void
  /**
   * Reports how many bytes an unprivileged process can still allocate on the volume of `path`. The real disk also
   * reports the size of the volume.
   */
  freeBytes(
    path: string,
    done: (error: DiskError | undefined, bytes: number, totalBytes?: number) => void,
  ): void
  /** Only the real disk has this, because no other program changes the files of a simulated one. */
  readonly guard?: FileGuard
}

/** Detects and undoes what other programs do to the files of a running node. Each `file` must come from the same disk. */
export interface FileGuard {
  /** Fails with ENOENT if the path does not exist, and with another error if it cannot be read and written. */
  checkAccess(path: string, done: Done): void
  /** Fails with ENOENT if the path of an open file or directory no longer leads to it. */
  checkPlace(file: DiskFile, done: Done): void
  /**
   * Opens a directory, and prevents writes to any other directory that later appears at its path. Until the result is
   * closed, each asynchronous operation that would change something below the path fails with ENOENT while the path
   * does not lead to this directory.
   * A directory must be pinned before the directories in it.
   */
  pinFolder(path: string): DiskFile
  /**
   * Copies an open file durably back to its path, and continues with the copy. Reads and writes wait
   * meanwhile. If the file is closed before the copy is complete, its path is left alone.
   */
  restore(file: DiskFile, done: Done): void
}

export function folderOf(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash <= 0 ? path.slice(0, slash + 1) : path.slice(0, slash)
}

/** Converts a DiskError during a command or start-up to a QuorateError. Other errors pass through. */
export function quorateErrorOf(error: unknown): unknown {
  if (!(error instanceof DiskError)) return error
  // A disk that is not a file system, such as a backup's bucket, supplies its own error.
  if (error.cause instanceof QuorateError) return error.cause
  if (error.code !== 'EMFILE') return ofDisk(error)
  return new QuorateError('QUORATE_TOO_MANY_FILES', error.message, { cause: error })
}

/** Converts a DiskError in a running node to a QuorateError, for a caller that may retry. */
export function ofDisk(error: DiskError): QuorateError {
  return new QuorateError(codeOf(error), error.message, { cause: error })
}

function codeOf({ code }: DiskError): ErrorCode {
  if (code === 'ENOSPC') return 'QUORATE_DISK_FULL'
  return code === 'EMFILE' ? 'QUORATE_OVERLOADED' : 'QUORATE_STORAGE_FAILED'
}
