// The lock that allows one writer in a backup directory. Each run listens on a Unix socket with a random name in that
// directory, and then connects to all others. A socket that answers belongs to a live run, even in another container.
// One that refuses was left by a crash and is deleted, so a lock never goes stale.
//
// A run on another machine cannot be reached through a network file system, so it looks dead. Deleting its socket then
// takes the lock from it: a writer checks that its own socket exists before it publishes or removes anything.
import { randomBytes, randomInt } from 'node:crypto'
import * as fs from 'node:fs'
import * as net from 'node:net'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { QuorateError } from '@quorate/protocol'
import { isLockName } from './layout.ts'

export interface BackupLock {
  /** The name of the lock's file, which is unique to this run. */
  readonly name: string
  /** Returns false once the lock is released, or another run has taken it over. */
  isHeld(): boolean
  release(): void
}

/** Two runs that start together see each other and both withdraw, so each tries again after a random pause. */
const attemptsMax = 4
const pauseMsMax = 50
/** The maximum length of a socket address, in bytes, that works on every platform. */
const socketAddressMax = 103

/** Creates the directory if needed, and locks it. Fails with QUORATE_BACKUP_IN_USE if another run holds the lock. */
export async function lockBackupFolder(folder: string): Promise<BackupLock> {
  try {
    fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
    for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
      if (attempt > 1) await sleep(randomInt(pauseMsMax))
      const lock = await tryLock(folder)
      if (lock !== undefined) return lock
    }
  } catch (cause) {
    throw failed(folder, cause as NodeJS.ErrnoException)
  }
  throw new QuorateError('QUORATE_BACKUP_IN_USE', folder)
}

async function tryLock(folder: string): Promise<BackupLock | undefined> {
  const name = `lock-${randomBytes(8).toString('hex')}`
  const path = `${folder}/${name}`
  const descriptor = fs.openSync(folder, 'r')
  // A socket address is short. On Linux, the descriptor gives every directory a path that fits.
  const short = `/proc/self/fd/${descriptor}`
  const base = fs.existsSync(short) ? short : folder
  const server = net.createServer((socket) => socket.destroy()).unref()
  let isReleased = false
  const lock: BackupLock = {
    name,
    isHeld: () => !isReleased && fs.existsSync(path),
    release() {
      if (isReleased) return
      isReleased = true
      server.close()
      fs.closeSync(descriptor)
      try {
        fs.rmSync(path, { force: true })
      } catch {
        // The file no longer locks anything, and the next run deletes it.
      }
    },
  }
  try {
    if (await listen(server, `${base}/${name}`)) fs.chmodSync(path, 0o600)
    else {
      // Some file systems cannot hold a socket. The socket then goes into the system's temporary directory, and an
      // empty file in the backup directory gives other runs its name.
      await listen(server, fallbackAddress(name))
      fs.writeFileSync(path, '', { mode: 0o600 })
    }
    if ((await isAlone(folder, base, name)) && lock.isHeld()) return lock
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

/** Returns false if another run is alive. Deletes the locks of those that are not. */
async function isAlone(folder: string, base: string, own: string): Promise<boolean> {
  for (const name of fs.readdirSync(folder)) {
    if (!isLockName(name) || name === own) continue
    if ((await answers(`${base}/${name}`)) || (await answers(fallbackAddress(name)))) return false
    fs.rmSync(`${folder}/${name}`, { force: true })
  }
  return true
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

function answers(path: string): Promise<boolean> {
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

function failed(folder: string, cause: NodeJS.ErrnoException): QuorateError {
  const detail = `cannot lock ${folder}`
  switch (cause.code) {
    case 'EEXIST':
    case 'ENOTDIR':
      return new QuorateError('QUORATE_BACKUP_FOREIGN', `${folder} is not a directory`)
    case 'ENOSPC':
    case 'EDQUOT':
      return new QuorateError('QUORATE_BACKUP_DISK_FULL', detail, { cause })
    case 'EMFILE':
    case 'ENFILE':
      return new QuorateError('QUORATE_TOO_MANY_FILES', detail, { cause })
    default:
      return new QuorateError('QUORATE_STORAGE_FAILED', detail, { cause })
  }
}
