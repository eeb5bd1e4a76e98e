// Lets one command at a time change a cluster plan file. Each of them reads the file and later replaces it, so without
// the lock one could write an old cluster secret back and destroy the only copy of the new one. The lock ends with its
// process, so an interrupted command leaves only an unused directory behind.

import { existsSync, mkdirSync, realpathSync, rmdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { QuorateError } from '@quorate/protocol'
import { GuidedError } from './errors.ts'
import { readPlanFile } from './plan-file.ts'

/** How often, and for how long, a command tries to take the lock. */
const pauseMs = 50
const attemptsMax = 600

/** Runs `change` while this process holds the lock. `change` must read the file itself. */
export async function withPlanLock<Result>(
  file: string,
  change: () => Result | Promise<Result>,
): Promise<Result> {
  // Report a missing or damaged plan as such, and create nothing beside it.
  readPlanFile(file)
  const folder = `${realpathSync(file)}.lock`
  const lock = await acquire(file, folder)
  try {
    return await change()
  } finally {
    lock.release()
    try {
      rmdirSync(folder)
    } catch {
      // Another command is already using the directory.
    }
  }
}

async function acquire(file: string, folder: string): Promise<{ release(): void }> {
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    try {
      mkdirSync(folder, { recursive: true })
      return await lockDataFolder(folder)
    } catch (cause) {
      // The previous holder removes the directory when it ends, which can happen between the two calls.
      const isBusy =
        cause instanceof QuorateError &&
        (cause.code === 'QUORATE_DATA_IN_USE' || !existsSync(folder))
      if (!isBusy) {
        throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot write --plan ${file}`, { cause })
      }
    }
    if (attempt === 0) process.stderr.write(`waiting for another command that changes ${file}\n`)
    await sleep(pauseMs)
  }
  const error = new QuorateError('QUORATE_TIMEOUT', `another command is still changing ${file}`)
  throw new GuidedError(error, { next: 'run this command again when the other one has ended' })
}
