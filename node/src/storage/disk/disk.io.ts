// The real Disk, over node:fs. On Linux, a durable write is one writev on a second descriptor that
// is opened with O_DSYNC, which needs only one trip through the thread pool. Elsewhere it is writev
// followed by fdatasync. After a durable write or an fsync has failed, the file is never written or
// synced again: the kernel has marked the lost pages clean, so a second fsync would falsely
// succeed. On Linux, a file can also be written with O_DIRECT, from the buffers of staging.ts.
import * as fs from 'node:fs'
import {
  type Disk,
  DiskError,
  type DiskErrorCode,
  type DiskFile,
  type Done,
  type FileGuard,
  folderOf,
  type OpenMode,
} from './disk.ts'
import { fewEnough, sizeOfPieces } from './gather.ts'
import { copyOpenFile, isSameFile } from './open-file-copy.io.ts'
import { StagingPool } from './staging.ts'

const openFlags: Record<OpenMode, number> = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
}
/**
 * The permissions of new files and directories. Only the owner has access, because they hold users'
 * records and the cluster secret.
 */
const fileMode = 0o600
const folderMode = 0o700

const { O_WRONLY, O_DSYNC, O_DIRECT } = fs.constants
/**
 * The number of writes that use the page cache once one was too large to bypass it. A direct write evicts the cached
 * pages around it, so a file must not alternate between the two ways.
 */
const cachedWritesInRow = 16

const codes: Readonly<Record<string, DiskErrorCode>> = {
  ENOSPC: 'ENOSPC',
  EDQUOT: 'ENOSPC',
  EMFILE: 'EMFILE',
  ENFILE: 'EMFILE',
  EIO: 'EIO',
  EROFS: 'EIO',
  ENOENT: 'ENOENT',
  ENOTDIR: 'ENOENT',
  EEXIST: 'EEXIST',
  ENOTEMPTY: 'EEXIST',
  EACCES: 'EACCES',
  EPERM: 'EACCES',
}

export function createNodeDisk(options: { readonly synchronousWrites?: boolean } = {}): Disk {
  return new NodeDisk(options.synchronousWrites ?? process.platform === 'linux')
}

class NodeDisk implements Disk {
  readonly guard: FileGuard = {
    checkAccess: (path, done) =>
      fs.access(path, fs.constants.R_OK | fs.constants.W_OK, settle(path, done)),
    checkPlace: (file, done) => (file as NodeFile).checkPlace(done),
    pinFolder: (path) => {
      const folder = this.openSync(path, 'read') as NodeFile
      this.#pinned = [...this.#pinned.filter(({ isClosed }) => !isClosed), folder]
      return folder
    },
    restore: (file, done) => (file as NodeFile).restore(done),
  }
  #pinned: readonly NodeFile[] = []
  readonly #synchronousWrites: boolean
  readonly #staging = new StagingPool()

  constructor(synchronousWrites: boolean) {
    this.#synchronousWrites = synchronousWrites
  }

  openSync(path: string, mode: OpenMode): DiskFile {
    return attempt(path, () => this.#wrap(path, fs.openSync(path, openFlags[mode], fileMode)))
  }

  open(
    path: string,
    mode: OpenMode,
    done: (error: DiskError | undefined, file: DiskFile) => void,
  ): void {
    const failed: Done = (error) => done(error, undefined as never)
    const open = (): void =>
      fs.open(path, openFlags[mode], fileMode, (error, descriptor) => {
        if (error !== null) failed(wrap(path, error))
        else done(undefined, this.#wrap(path, descriptor))
      })
    if (mode === 'read') open()
    else this.#ifInPlace(path, failed, open)
  }

  listSync(folder: string): string[] {
    try {
      return fs.readdirSync(folder).sort()
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
      throw wrap(folder, error)
    }
  }

  existsSync(path: string): boolean {
    try {
      fs.accessSync(path)
      return true
    } catch (error) {
      // An inaccessible file must not look missing, or recovery would treat it as lost data.
      const failure = wrap(path, error)
      if (failure.code === 'EACCES') throw failure
      return false
    }
  }

  makeFolderSync(path: string): void {
    attempt(path, () => fs.mkdirSync(path, { mode: folderMode }))
  }

  makeFolder(path: string, done: Done): void {
    this.#ifInPlace(path, done, () => fs.mkdir(path, { mode: folderMode }, settle(path, done)))
  }

  renameSync(from: string, to: string): void {
    attempt(from, () => fs.renameSync(from, to))
  }

  rename(from: string, to: string, done: Done): void {
    this.#ifInPlace(from, done, () => fs.rename(from, to, settle(from, done)))
  }

  removeSync(path: string): void {
    attempt(path, () => {
      if (fs.lstatSync(path).isDirectory()) fs.rmdirSync(path)
      else fs.unlinkSync(path)
    })
  }

  remove(path: string, done: Done): void {
    this.#ifInPlace(path, done, () => {
      fs.lstat(path, (error, found) => {
        if (error !== null) done(wrap(path, error))
        else if (found.isDirectory()) fs.rmdir(path, settle(path, done))
        else fs.unlink(path, settle(path, done))
      })
    })
  }

  syncFolderSync(folder: string): void {
    attempt(folder, () => {
      const descriptor = fs.openSync(folder, fs.constants.O_RDONLY)
      try {
        fs.fsyncSync(descriptor)
      } finally {
        fs.closeSync(descriptor)
      }
    })
  }

  syncFolder(folder: string, done: Done): void {
    this.#ifInPlace(folder, done, () => {
      fs.open(folder, fs.constants.O_RDONLY, (openError, descriptor) => {
        if (openError !== null) {
          done(wrap(folder, openError))
          return
        }
        fs.fsync(descriptor, (error) => {
          fs.close(descriptor, ignore)
          done(error === null ? undefined : wrap(folder, error))
        })
      })
    })
  }

  freeBytes(path: string, done: Parameters<Disk['freeBytes']>[1]): void {
    fs.statfs(path, (error, found) => {
      if (error !== null) done(wrap(path, error), 0)
      else {
        // Both counts are in units of `frsize`. `bsize` may differ, and is used only as a fallback.
        const unitBytes = found.frsize || found.bsize
        done(undefined, found.bavail * unitBytes, found.blocks * unitBytes)
      }
    })
  }

  /** Starts an operation on `path`, unless the innermost pinned directory that contains it is gone or replaced. */
  #ifInPlace(path: string, failed: Done, start: () => void): void {
    const folder = this.#pinned.findLast(
      (each) => !each.isClosed && `${path}/`.startsWith(`${each.path}/`),
    )
    if (folder === undefined) start()
    else folder.checkPlaceShared((error) => (error?.code === 'ENOENT' ? failed(error) : start()))
  }

  #wrap(path: string, descriptor: number): DiskFile {
    return new NodeFile(path, descriptor, this.#synchronousWrites, this.#staging)
  }
}

class NodeFile implements DiskFile {
  readonly path: string
  #descriptor: number
  readonly #synchronousWrites: boolean
  readonly #staging: StagingPool
  /** The descriptors with O_DSYNC, O_DIRECT or both, by their flags. The first write that needs one opens it. */
  readonly #writers = new Map<number, number>()
  /** The size of the largest write that bypasses the page cache, or 0 if none does. */
  #directBytesMax = 0
  /** The number of writes that still go through the page cache because of a larger one. */
  #cachedWritesLeft = 0
  /** The device and inode of `#descriptor`, once `checkPlace` has read them. */
  #identity: fs.BigIntStats | undefined
  /** The error of the first failed fsync or durable write. Every later write and fsync fails with the same error. */
  #failed: DiskError | undefined
  #closed = false
  /** The callers of `checkPlaceShared` that wait for the next check. It is undefined while no check is running. */
  #nextCheck: Done[] | undefined
  /** The number of asynchronous operations in progress. */
  #running = 0
  /** The operations that wait for `restore`. It is undefined unless the file is being restored. */
  #held: (() => void)[] | undefined
  /** Starts the restore that waits for the operations in progress. */
  #whenIdle: (() => void) | undefined

  constructor(path: string, descriptor: number, synchronousWrites: boolean, staging: StagingPool) {
    this.path = path
    this.#staging = staging
    this.#descriptor = descriptor
    this.#synchronousWrites = synchronousWrites
  }

  get isClosed(): boolean {
    return this.#closed
  }

  readSync(into: Uint8Array, position: number): number {
    return attempt(this.path, () => {
      let read = 0
      while (read < into.byteLength) {
        const count = fs.readSync(
          this.#descriptor,
          into,
          read,
          into.byteLength - read,
          position + read,
        )
        if (count === 0) break
        read += count
      }
      return read
    })
  }

  read(
    into: Uint8Array,
    position: number,
    done: (error: DiskError | undefined, bytesRead: number) => void,
  ): void {
    this.#run(done, (ended) => this.#read(into, position, ended))
  }

  #read(
    into: Uint8Array,
    position: number,
    done: (error: DiskError | undefined, bytesRead: number) => void,
  ): void {
    let read = 0
    const next = (): void => {
      const wanted = into.byteLength - read
      fs.read(this.#descriptor, into, read, wanted, position + read, (error, count) => {
        if (error !== null) {
          done(wrap(this.path, error), read)
          return
        }
        read += count
        if (count === 0 || read === into.byteLength) done(undefined, read)
        else next()
      })
    }
    next()
  }

  writeSync(bytes: Uint8Array, position: number): void {
    this.#refuseAfterFailure()
    attempt(this.path, () => {
      let written = 0
      while (written < bytes.byteLength) {
        const rest = bytes.byteLength - written
        written += fs.writeSync(this.#descriptor, bytes, written, rest, position + written)
      }
    })
  }

  bypassCache(writeBytesMax: number = Number.POSITIVE_INFINITY): void {
    if (this.#synchronousWrites && O_DIRECT !== undefined) this.#directBytesMax = writeBytesMax
    this.#cachedWritesLeft = 0
  }

  write(pieces: readonly Uint8Array[], position: number, done: Done): void {
    this.#write(pieces, position, false, done)
  }

  writeDurable(pieces: readonly Uint8Array[], position: number, done: Done): void {
    this.#write(pieces, position, true, done)
  }

  #write(pieces: readonly Uint8Array[], position: number, isDurable: boolean, done: Done): void {
    if (this.#held !== undefined) {
      this.#held.push(() => this.#write(pieces, position, isDurable, done))
      return
    }
    this.#running += 1
    const ended: Done = (error) => {
      if (isDurable) this.#remember(error)
      this.#ended()
      done(error)
    }
    if (sizeOfPieces(pieces) > this.#directBytesMax) this.#cachedWritesLeft = cachedWritesInRow
    else if (this.#cachedWritesLeft > 0) this.#cachedWritesLeft -= 1
    if (this.#failed !== undefined) this.#failLater(ended)
    else if (this.#cachedWritesLeft === 0) this.#writeDirect(pieces, position, isDurable, ended)
    else this.#writeCached(pieces, position, isDurable, ended)
  }

  /** Writes with O_DIRECT. Whatever cannot be written that way goes through the page cache. */
  #writeDirect(
    pieces: readonly Uint8Array[],
    position: number,
    isDurable: boolean,
    done: Done,
  ): void {
    const staged = this.#staging.stage(pieces, position)
    const writer = staged && this.#writer(isDurable ? O_DIRECT | O_DSYNC : O_DIRECT)
    if (staged === undefined || writer === undefined) {
      staged?.release()
      this.#writeCached(pieces, position, isDurable, done)
      return
    }
    const { bytes, usedBytes } = staged
    fs.write(writer, bytes, 0, usedBytes, position, (error, written) => {
      staged.release()
      if (error === null) {
        if (written === usedBytes) done(undefined)
        else this.#writeCached(dropBytes(pieces, written), position + written, isDurable, done)
      } else if (error.code === 'EINVAL') {
        // The file system needs another alignment, and has refused the write before starting it.
        this.#staging.disable()
        this.#writeCached(pieces, position, isDurable, done)
      } else done(wrap(this.path, error))
    })
  }

  #writeCached(
    pieces: readonly Uint8Array[],
    position: number,
    isDurable: boolean,
    done: Done,
  ): void {
    const writer = isDurable ? this.#writer(O_DSYNC) : this.#descriptor
    if (writer !== undefined) {
      writeAll(this.path, writer, pieces, position, done)
      return
    }
    writeAll(this.path, this.#descriptor, pieces, position, (error) => {
      if (error === undefined) this.#sync(done)
      else done(error)
    })
  }

  syncSync(): void {
    this.#refuseAfterFailure()
    try {
      fs.fdatasyncSync(this.#descriptor)
    } catch (error) {
      throw this.#remember(wrap(this.path, error))
    }
  }

  sync(done: Done): void {
    this.#run(done, (ended) => this.#sync(ended))
  }

  #sync(done: Done): void {
    if (this.#failed !== undefined) {
      this.#failLater(done)
      return
    }
    fs.fdatasync(this.#descriptor, (error) => {
      done(this.#remember(error === null ? undefined : wrap(this.path, error)))
    })
  }

  sizeSync(): number {
    return attempt(this.path, () => fs.fstatSync(this.#descriptor).size)
  }

  close(): void {
    // Never close twice, because the descriptor's number may by then belong to another file or socket.
    if (this.#closed) return
    this.#closed = true
    // A restore still uses the descriptors, and closes them when it ends.
    if (this.#held === undefined) this.#closeDescriptors()
  }

  /** Works like `checkPlace`, but all callers that arrive during one check share the next, which saves system calls. */
  checkPlaceShared(done: Done): void {
    if (this.#nextCheck === undefined) this.#checkPlaceFor([done])
    else this.#nextCheck.push(done)
  }

  #checkPlaceFor(callers: readonly Done[]): void {
    const next: Done[] = []
    this.#nextCheck = next
    this.checkPlace((error) => {
      this.#nextCheck = undefined
      if (next.length > 0) this.#checkPlaceFor(next)
      for (const done of callers) done(error)
    })
  }

  checkPlace(done: Done): void {
    const compare = (found: fs.BigIntStats, own: fs.BigIntStats): void =>
      done(
        isSameFile(found, own)
          ? undefined
          : new DiskError('ENOENT', this.path, 'it has been replaced'),
      )
    fs.stat(this.path, { bigint: true }, (error, found) => {
      if (this.#closed) done(undefined)
      else if (error !== null) done(wrap(this.path, error))
      else if (this.#identity !== undefined) compare(found, this.#identity)
      else {
        const descriptor = this.#descriptor
        fs.fstat(descriptor, { bigint: true }, (ownError, own) => {
          if (this.#closed || ownError !== null) done(undefined)
          else {
            if (descriptor === this.#descriptor) this.#identity = own
            compare(found, own)
          }
        })
      }
    })
  }

  /** Implements `FileGuard.restore`. The previous restore of this file must have ended. */
  restore(done: Done): void {
    if (this.#held !== undefined) throw new Error(`${this.path} is already being restored`)
    if (this.#closed) {
      setImmediate(() => done(undefined))
      return
    }
    const held: (() => void)[] = []
    this.#held = held
    const finish: Done = (error) => {
      this.#held = undefined
      for (const start of held) start()
      if (this.#closed) this.#closeDescriptors()
      done(error)
    }
    const start = (): void => {
      this.#whenIdle = undefined
      this.#restore().then(finish, (error) => finish(wrap(this.path, error)))
    }
    if (this.#running === 0) start()
    else this.#whenIdle = start
  }

  async #restore(): Promise<DiskError | undefined> {
    const temporary = `${this.path}.tmp`
    const folder = await fs.promises.open(folderOf(this.path), 'r')
    try {
      await copyOpenFile(this.#descriptor, temporary, fileMode)
      if (this.#closed) return undefined
      this.#continueWith(temporary)
      // Until the directory is synced, a power cut could undo the rename, so no write may succeed without it.
      return await folder.sync().then(
        () => undefined,
        (error) => this.#remember(wrap(this.path, error)),
      )
    } finally {
      await fs.promises.unlink(temporary).catch(ignore)
      await folder.close()
    }
  }

  /** Renames the copy to this file's path. It is synchronous, so that the owner cannot recycle the file in between. */
  #continueWith(copy: string): void {
    const descriptor = fs.openSync(copy, openFlags.write)
    try {
      fs.renameSync(copy, this.path)
    } catch (error) {
      fs.close(descriptor, ignore)
      throw error
    }
    this.#closeDescriptors()
    this.#descriptor = descriptor
    this.#identity = undefined
  }

  /** Starts an asynchronous operation, or holds it back while the file is being restored. */
  #run<Result extends unknown[]>(
    done: (...result: Result) => void,
    start: (ended: (...result: Result) => void) => void,
  ): void {
    if (this.#held !== undefined) {
      this.#held.push(() => this.#run(done, start))
      return
    }
    this.#running += 1
    start((...result) => {
      this.#ended()
      done(...result)
    })
  }

  #ended(): void {
    this.#running -= 1
    if (this.#running === 0) this.#whenIdle?.()
  }

  #closeDescriptors(): void {
    fs.close(this.#descriptor, ignore)
    for (const writer of this.#writers.values()) fs.close(writer, ignore)
    this.#writers.clear()
  }

  /** Returns a descriptor that writes to this file with these flags, or undefined if none can be opened. */
  #writer(flags: number): number | undefined {
    const known = this.#writers.get(flags)
    if (known !== undefined || !this.#synchronousWrites) return known
    try {
      const writer = fs.openSync(this.path, O_WRONLY | flags)
      const statOf = (descriptor: number) => fs.fstatSync(descriptor, { bigint: true })
      // If another file has taken this path, the writes must not go there.
      if (isSameFile(statOf(writer), statOf(this.#descriptor))) this.#writers.set(flags, writer)
      else fs.close(writer, ignore)
    } catch (error) {
      // Either no file descriptor is free, or the file system has no direct IO (EINVAL). Nothing has
      // been written yet, so it is safe to fall back to the page cache and fdatasync.
      if ((error as NodeJS.ErrnoException).code === 'EINVAL') this.#staging.disable()
    }
    return this.#writers.get(flags)
  }

  #remember(error: DiskError | undefined): DiskError | undefined {
    if (error !== undefined) this.#failed ??= error
    return error
  }

  #refuseAfterFailure(): void {
    if (this.#failed !== undefined) throw this.#failed
  }

  #failLater(done: Done): void {
    const failed = this.#failed
    setImmediate(() => done(failed))
  }
}

/** Writes all pieces, and continues after a short write. */
function writeAll(
  path: string,
  descriptor: number,
  pieces: readonly Uint8Array[],
  position: number,
  done: Done,
): void {
  const list = fewEnough(pieces)
  fs.writev(descriptor, list as Uint8Array[], position, (error, written) => {
    if (error !== null) {
      done(wrap(path, error))
      return
    }
    const rest = dropBytes(list, written)
    if (rest.length === 0) done(undefined)
    else writeAll(path, descriptor, rest, position + written, done)
  })
}

function dropBytes(pieces: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let left = bytes
  const rest: Uint8Array[] = []
  for (const piece of pieces) {
    if (left >= piece.byteLength) {
      left -= piece.byteLength
      continue
    }
    rest.push(left === 0 ? piece : piece.subarray(left))
    left = 0
  }
  return rest
}

function settle(path: string, done: Done): (error: NodeJS.ErrnoException | null) => void {
  return (error) => done(error === null ? undefined : wrap(path, error))
}

function attempt<Result>(path: string, run: () => Result): Result {
  try {
    return run()
  } catch (error) {
    throw wrap(path, error)
  }
}

function wrap(path: string, error: unknown): DiskError {
  if (error instanceof DiskError) return error
  const { code, message } = error as NodeJS.ErrnoException
  const known = codes[code ?? ''] ?? 'OTHER'
  const help = known === 'EMFILE' ? '; raise the limit that `ulimit -n` shows' : ''
  // Node's message has the code and the path too, which DiskError adds.
  const start = message.startsWith(`${known}: `) ? known.length + 2 : 0
  const end = message.endsWith(` '${path}'`) ? -(path.length + 3) : undefined
  return new DiskError(known, path, message.slice(start, end) + help, error)
}

function ignore(): void {}
