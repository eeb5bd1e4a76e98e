// A lock on a directory that works between containers. Each process listens on a Unix socket with a random name in the
// directory, and then connects to all others. A socket that answers belongs to a live process, even in another network
// namespace. One that refuses was left by a crash and is deleted, so a lock never goes stale.
//
// A process on another machine cannot be reached through a network file system, so it looks dead. Deleting its socket
// then takes the lock from it, which the holder can find out with `isHeld` or `isTakenOver`.
import { randomBytes, randomInt } from 'node:crypto'
import * as fs from 'node:fs'
import * as net from 'node:net'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { isLockName } from './layout.ts'

export interface SocketLock {
  /** The name of the lock's file, which is unique to this holder. */
  readonly name: string
  /**
   * True if the lock's socket is in the locked directory. If that file system cannot hold a socket, it is in the temporary
   * directory instead. A container that has its own temporary directory then cannot see the lock.
   */
  readonly hasSocketInFolder: boolean
  /** Returns false once the lock is released, or its file is gone. */
  isHeld(): boolean
  /** Resolves with true if the lock's file is gone, and the directory has that of another process instead. */
  isTakenOver(): Promise<boolean>
  release(): void
}

/** Two processes that start together see each other and both withdraw, so each tries again after a random pause. */
const attemptsMax = 4
const pauseMsMax = 50
/** The maximum length of a socket address, in bytes, that works on every platform. */
export const socketAddressMax = 103

/**
 * Locks a directory, or returns undefined if another process holds the lock. It throws the file system's error if it
 * cannot write to the directory. Only users whom `mode` lets write to the socket can see that the lock is held.
 */
export async function lockWithSocket(
  folder: string,
  mode: number,
): Promise<SocketLock | undefined> {
  for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
    if (attempt > 1) await sleep(randomInt(pauseMsMax))
    const lock = await tryLock(folder, mode)
    if (lock !== undefined) return lock
  }
  return undefined
}

/** Returns true if a live process holds the lock. It writes nothing, so it also works on a read-only volume. */
export async function isSocketLocked(folder: string): Promise<boolean> {
  const { base, descriptor } = openFolder(folder)
  try {
    const names = fs.readdirSync(base).filter(isLockName)
    return (await Promise.all(names.map((name) => isAlive(base, name)))).includes(true)
  } finally {
    fs.closeSync(descriptor)
  }
}

/**
 * Opens a directory, and returns the path by which to reach its sockets. On Linux, that path leads through the
 * descriptor, so it fits into a socket address and stays valid when the directory is renamed.
 */
function openFolder(folder: string): { base: string; descriptor: number } {
  const descriptor = fs.openSync(folder, 'r')
  const short = `/proc/self/fd/${descriptor}`
  return { base: fs.existsSync(short) ? short : folder, descriptor }
}

async function tryLock(folder: string, mode: number): Promise<SocketLock | undefined> {
  const name = `lock-${randomBytes(8).toString('hex')}`
  const { base, descriptor } = openFolder(folder)
  const path = `${base}/${name}`
  const server = net.createServer((socket) => socket.destroy()).unref()
  let isReleased = false
  const hasSocketInFolder = await listen(server, path)
  const lock: SocketLock = {
    name,
    hasSocketInFolder,
    isHeld: () => !isReleased && fs.existsSync(`${folder}/${name}`),
    async isTakenOver() {
      const names = await fs.promises.readdir(base).catch((): string[] => [])
      return !isReleased && !names.includes(name) && names.some(isLockName)
    },
    release() {
      if (isReleased) return
      isReleased = true
      server.close()
      try {
        fs.rmSync(path, { force: true })
      } catch {
        // The file no longer locks anything, and the next holder deletes it.
      }
      fs.closeSync(descriptor)
    },
  }
  try {
    if (hasSocketInFolder) fs.chmodSync(path, mode)
    else {
      // Some file systems cannot hold a socket. The socket then goes into the system's temporary directory, and an
      // empty file in the locked directory gives other processes its name.
      await listen(server, fallbackAddress(name))
      fs.writeFileSync(path, '', { mode: 0o600 })
    }
    if ((await isAlone(base, name)) && lock.isHeld()) return lock
  } catch (error) {
    const wasTakenOver = (error as NodeJS.ErrnoException).syscall === 'chmod' && !lock.isHeld()
    if (!wasTakenOver) {
      lock.release()
      throw error
    }
  }
  lock.release()
  return undefined
}

/** Returns false if another holder is alive. Deletes the locks of those that are not. */
async function isAlone(base: string, own: string): Promise<boolean> {
  for (const name of fs.readdirSync(base)) {
    if (!isLockName(name) || name === own) continue
    if (await isAlive(base, name)) return false
    fs.rmSync(`${base}/${name}`, { force: true })
  }
  return true
}

async function isAlive(base: string, name: string): Promise<boolean> {
  return (await answers(`${base}/${name}`)) || answers(fallbackAddress(name))
}

function fallbackAddress(name: string): string {
  return `${tmpdir()}/quorate-${name}`
}

function listen(server: net.Server, path: string): Promise<boolean> {
  if (Buffer.byteLength(path) > socketAddressMax) return Promise.resolve(false)
  return new Promise((resolve) => {
    server.on('error', () => resolve(false))
    server.listen({ path }, () => resolve(true))
  })
}

/** Returns true if a process listens at this socket address. */
export function answers(path: string): Promise<boolean> {
  if (Buffer.byteLength(path) > socketAddressMax) return Promise.resolve(false)
  return new Promise((resolve) => {
    const socket = net.connect({ path }, () => {
      socket.destroy()
      resolve(true)
    })
    // EAGAIN means that the holder is alive but is not accepting connections, for example because it is frozen.
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'EAGAIN'))
  })
}
