// The exclusive lock on a data directory, which is taken before the first read and held until exit.
// The lock is a listening Unix socket, so it is released when its process dies.
//
// On Linux it has two parts. An abstract socket, named after the directory's device and inode, needs
// no write access and is the one that earlier versions check, but it reaches only one network
// namespace. A socket in the directory (socket-lock.io.ts) also keeps other containers out. On other
// systems the lock is the socket file `lock`. If that file refuses connections, its process has died,
// and another process may replace it.
import * as fs from 'node:fs'
import * as net from 'node:net'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import {
  answers,
  isSocketLocked,
  lockWithSocket,
  type SocketLock,
  socketAddressMax,
} from './socket-lock.io.ts'

export interface DataLock {
  /** True if the directory could not take a socket on Linux, so that a node in another container would not see the lock. */
  readonly isIncomplete: boolean
  /** Resolves with true if another process has taken the lock, which one on another machine can do. */
  isTakenOver(): Promise<boolean>
  /** Releases the lock and deletes the pid file. */
  release(done: () => void): void
}

export type LockDone = (error: QuorateError | undefined, lock: DataLock | undefined) => void

export interface LockOptions {
  /** Uses an abstract socket instead of a socket file. The default is true on Linux. */
  readonly abstractSocket?: boolean
  /** If true, the lock is taken even if the pid file cannot be written. Only a process that reads may set it. */
  readonly isPidOptional?: boolean
}

/**
 * The maximum path length, in bytes, for a lock socket inside the data directory. If the path would
 * be longer, the socket goes into the temporary directory.
 */
const socketPathMax = 100
/** How long to wait before checking that no other process has replaced the socket file. */
const settleMs = 50

/**
 * Locks a data directory. It fails with QUORATE_DATA_IN_USE and the holder's pid if it is locked,
 * QUORATE_DATA_NOT_FORMATTED if it does not exist, QUORATE_DATA_FOREIGN if it is a file, and
 * QUORATE_DISK_FULL if the pid file does not fit. Other failures give QUORATE_TOO_MANY_FILES or
 * QUORATE_STORAGE_FAILED.
 */
export function acquireDataLock(folder: string, done: LockDone, options: LockOptions = {}): void {
  const abstractSocket = options.abstractSocket ?? process.platform === 'linux'
  let found: fs.BigIntStats
  try {
    found = fs.statSync(folder, { bigint: true })
  } catch (cause) {
    const error =
      (cause as NodeJS.ErrnoException).code === 'EACCES'
        ? failed(folder, cause)
        : new QuorateError('QUORATE_DATA_NOT_FORMATTED', folder, { cause })
    setImmediate(() => done(error, undefined))
    return
  }
  if (!found.isDirectory()) {
    const foreign = new QuorateError('QUORATE_DATA_FOREIGN', `${folder} is not a directory`)
    setImmediate(() => done(foreign, undefined))
    return
  }
  const name = `quorate-data-${found.dev}-${found.ino}`
  const settle: LockDone = (error, lock) => {
    if (error !== undefined) {
      done(error, undefined)
      return
    }
    try {
      fs.writeFileSync(pidPath(folder), `${process.pid}\n`, { mode: 0o644 })
    } catch (cause) {
      if (options.isPidOptional !== true) {
        lock?.release(() => done(failed(folder, cause), undefined))
        return
      }
    }
    done(undefined, lock)
  }
  if (abstractSocket) lockAbstract(folder, `\0${name}`, settle)
  else lockFile(folder, socketPath(folder, name), settle)
}

/** Returns the pid from the directory's pid file, or undefined if there is no valid one. */
function readPid(folder: string): number | undefined {
  try {
    const pid = Number.parseInt(fs.readFileSync(pidPath(folder), 'utf8'), 10)
    return Number.isSafeInteger(pid) && pid > 0 ? pid : undefined
  } catch {
    return undefined
  }
}

function pidPath(folder: string): string {
  return `${folder}/pid`
}

function socketPath(folder: string, name: string): string {
  const path = `${folder}/lock`
  return Buffer.byteLength(path) <= socketPathMax ? path : `${tmpdir()}/${name}`
}

function lockAbstract(folder: string, address: string, done: LockDone): void {
  listen(address, (error, server) => {
    if (error?.code === 'EADDRINUSE') done(inUse(folder), undefined)
    else if (error !== undefined) done(failed(folder, error), undefined)
    else {
      lockAgainstContainers(folder).then(
        (shared) => done(undefined, lockOf(folder, server, { shared })),
        (refusal: QuorateError) => server.close(() => done(refusal, undefined)),
      )
    }
  })
}

/**
 * Takes the part of the lock that other containers see, or throws QUORATE_DATA_IN_USE. If the directory takes no new
 * file, for example because the volume is read-only, it only checks that nobody else holds the lock.
 */
async function lockAgainstContainers(folder: string): Promise<SocketLock | undefined> {
  try {
    // Another container may run as another user. The directory's own mode decides who can reach the socket.
    const lock = await lockWithSocket(folder, 0o666)
    if (lock !== undefined) return lock
  } catch {
    if (!(await isSocketLocked(folder).catch(() => false))) return undefined
  }
  const pid = readPid(folder)
  const holder = `${pid === undefined ? '' : `, pid ${pid}`} in another container or network namespace`
  throw new QuorateError('QUORATE_DATA_IN_USE', `${folder}${holder}`)
}

/**
 * Takes the lock as a socket file. It listens under a temporary name and then renames the socket,
 * so that the lock accepts connections from the moment it exists.
 */
function lockFile(folder: string, path: string, done: LockDone): void {
  const long = `${path}.${process.pid}`
  const fits = Buffer.byteLength(long) <= socketAddressMax
  const own = fits ? long : `${dirname(path)}/${process.pid}`
  fs.rmSync(own, { force: true })
  listen(own, (error, server) => {
    if (error !== undefined) {
      done(failed(folder, error), undefined)
      return
    }
    void answers(path).then((held) => {
      if (held) {
        server.close(() => done(inUse(folder), undefined))
        return
      }
      try {
        fs.renameSync(own, path)
      } catch (cause) {
        server.close(() => done(failed(folder, cause), undefined))
        return
      }
      confirm(folder, path, server, done)
    })
  })
}

/**
 * Checks after a short wait that the socket file is still ours. Two processes may have replaced a
 * stale lock at the same time, and only the last one holds it.
 */
function confirm(folder: string, path: string, server: net.Server, done: LockDone): void {
  const { ino } = fs.statSync(path)
  setTimeout(() => {
    let now = 0
    try {
      now = fs.statSync(path).ino
    } catch {
      // Another process has removed the socket file, so this one has lost the lock.
    }
    if (now === ino) {
      done(undefined, lockOf(folder, server, { path }))
      return
    }
    server.close(() => done(inUse(folder), undefined))
  }, settleMs)
}

function listen(
  address: string,
  done: (error: NodeJS.ErrnoException | undefined, server: net.Server) => void,
): void {
  const server = net.createServer((socket) => socket.destroy())
  const failed = (error: NodeJS.ErrnoException): void => done(error, server)
  server.once('error', failed)
  server.listen({ path: address }, () => {
    server.off('error', failed)
    server.on('error', () => {})
    // The lock must not keep the process alive.
    server.unref()
    done(undefined, server)
  })
}

function lockOf(
  folder: string,
  server: net.Server,
  { path, shared }: { readonly path?: string; readonly shared?: SocketLock | undefined },
): DataLock {
  return {
    isIncomplete: path === undefined && shared?.hasSocketInFolder !== true,
    isTakenOver: async () => shared?.isTakenOver() ?? false,
    release(done) {
      if (readPid(folder) === process.pid) fs.rmSync(pidPath(folder), { force: true })
      if (path !== undefined) fs.rmSync(path, { force: true })
      shared?.release()
      server.close(() => done())
    },
  }
}

function inUse(folder: string): QuorateError {
  const pid = readPid(folder)
  return new QuorateError(
    'QUORATE_DATA_IN_USE',
    pid === undefined ? folder : `${folder}, pid ${pid}`,
  )
}

const codeOfReason: Readonly<Record<string, ErrorCode>> = {
  ENOSPC: 'QUORATE_DISK_FULL',
  EMFILE: 'QUORATE_TOO_MANY_FILES',
  ENFILE: 'QUORATE_TOO_MANY_FILES',
  // There is a directory where the pid file or the socket file should be.
  EISDIR: 'QUORATE_DATA_FOREIGN',
}

function failed(folder: string, cause: unknown): QuorateError {
  const what = cause instanceof Error ? cause.message : String(cause)
  const reason = cause instanceof Error && 'code' in cause ? String(cause.code) : ''
  const code = codeOfReason[reason] ?? 'QUORATE_STORAGE_FAILED'
  return new QuorateError(code, `cannot lock ${folder}: ${what}`, { cause })
}

/** Like `acquireDataLock`, but returns a promise. */
export function lockDataFolder(
  folder: string,
  options: LockOptions = {},
): Promise<Omit<DataLock, 'release'> & { release(): void }> {
  return new Promise((resolve, reject) => {
    const done: LockDone = (error, lock) => {
      if (lock === undefined) reject(error)
      // There is no need to wait: the socket closes immediately, and only the callback comes later.
      else resolve({ ...lock, release: () => lock.release(() => {}) })
    }
    acquireDataLock(folder, done, options)
  })
}

/**
 * Returns the pid of the process that holds the lock, or undefined if none does. It ignores a holder in another network
 * namespace, because the pid of another container would name a different process here.
 */
export async function dataFolderHolder(folder: string): Promise<number | undefined> {
  const found = fs.statSync(folder, { bigint: true, throwIfNoEntry: false })
  if (found === undefined) return undefined
  const name = `quorate-data-${found.dev}-${found.ino}`
  const path = process.platform === 'linux' ? `\0${name}` : socketPath(folder, name)
  return (await answers(path)) ? readPid(folder) : undefined
}
