// `quorate server format --standby`, which keeps a data directory prepared from a backup until it is stopped.
import { existsSync, mkdirSync, rmdirSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import type { BackupFolder } from '@quorate/backup/files/layout'
import { standbyFolderOf } from '@quorate/backup/prepared/standby-folder'
import { StallWatch, stallMs } from '@quorate/backup/standby/stall-watch'
import { type StandbyPoint, standbyPass } from '@quorate/backup/standby/standby-pass'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { vacate } from '@quorate/node/storage/offline/format'
import { counted, durationText } from '@quorate/node/text/units'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { withBackupFolder } from '../backup/folder.ts'
import { ageText } from '../backup/point.ts'
import { progressBar } from '../backup/progress.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { folderError } from '../common/folder-error.ts'
import { printable } from '../common/text.ts'
import { lockStandby, type StandbyLock } from './standby-lock.ts'

const passEveryMs = 60_000
const retryEveryMs = 10_000

/** A retry cannot fix these errors. */
const finalCodes: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_DATA_EXISTS',
  'QUORATE_DATA_FOREIGN',
  'QUORATE_DATA_IN_USE',
  'QUORATE_FORMAT_VERSION',
  'QUORATE_INVALID_ARGUMENT',
  'QUORATE_WRONG_CLUSTER',
])

/** Prepares `data`, which must be an absolute path, once a minute. It resolves after `signal` has aborted. */
export async function runStandby(backup: string, data: string, signal: AbortSignal): Promise<void> {
  const folder = standbyFolderOf(data)
  let lock: StandbyLock | undefined
  try {
    lock = await createAndLock(data)
    say(`preparing ${data} in ${folder}; stop this command before you format the node`)
    await new Standby(backup, data, lock, signal).run()
  } catch (error) {
    throw guided(error, data)
  } finally {
    lock?.release()
    if (lock !== undefined) removeIfEmpty(folder)
  }
  const left = existsSync(folder) ? `the prepared files stay in ${folder}` : 'nothing was prepared'
  say(`stopped; ${left}`)
}

async function createAndLock(data: string): Promise<StandbyLock> {
  const folder = standbyFolderOf(data)
  try {
    mkdirSync(dirname(data), { recursive: true })
    vacate(createNodeDisk(), data)
    mkdirSync(folder, { recursive: true, mode: 0o700 })
  } catch (error) {
    throw folderError(error, `--data ${data}`)
  }
  if (statSync(folder).dev !== statSync(dirname(data)).dev) {
    throw new UsageError(
      `${folder} is on another file system than ${dirname(data)}, so its files cannot be moved to ${data}; mount the volume at ${dirname(data)}`,
    )
  }
  const lock = await lockStandby(data)
  if (lock === undefined) throw new QuorateError('QUORATE_DATA_IN_USE', folder)
  return lock
}

function removeIfEmpty(folder: string): void {
  try {
    rmdirSync(folder)
  } catch {
    // The directory has prepared files.
  }
}

function guided(error: unknown, data: string): unknown {
  if (!(error instanceof QuorateError) || error.code !== 'QUORATE_DATA_EXISTS') return error
  return new GuidedError(error, {
    headline: `${data} is not empty, and a standby can only prepare a new data directory`,
    next: 'choose another directory with --data; if a node has taken over here, disable the standby',
  })
}

class Standby {
  readonly #backup: string
  readonly #data: string
  readonly #lock: StandbyLock
  readonly #signal: AbortSignal
  readonly #watch = new StallWatch(performance.now())
  /** True once the backup directory has been opened, which for a bucket includes a request. */
  #hasOpened = false
  /** The point that the last successful pass has reached. */
  #point: StandbyPoint | undefined
  /** The bytes that the current pass has left to copy. It is infinite until the pass has copied something. */
  #leftBytes = Number.POSITIVE_INFINITY

  constructor(backup: string, data: string, lock: StandbyLock, signal: AbortSignal) {
    this.#backup = backup
    this.#data = data
    this.#lock = lock
    this.#signal = signal
  }

  async run(): Promise<void> {
    while (!this.#signal.aborted) {
      const startedAtMs = performance.now()
      try {
        this.#leftBytes = Number.POSITIVE_INFINITY
        await withBackupFolder(this.#backup, (from) => this.#pass(from))
        await pause(startedAtMs + passEveryMs - performance.now(), this.#signal)
      } catch (error) {
        this.#failed(error)
        await pause(retryEveryMs, this.#signal)
      }
    }
  }

  async #pass(from: BackupFolder): Promise<void> {
    this.#hasOpened = true
    const bar = progressBar()
    const steps = standbyPass({
      disk: createNodeDisk(),
      folder: this.#data,
      from,
      checksFiles: this.#point === undefined,
      progress: (doneBytes, totalBytes) => {
        this.#leftBytes = totalBytes - doneBytes
        bar.show('preparing', doneBytes, totalBytes)
      },
    })
    try {
      while (!this.#signal.aborted) {
        if (await this.#lock.isTakenOver())
          throw new QuorateError('QUORATE_DATA_IN_USE', standbyFolderOf(this.#data))
        const step = steps.next()
        if (step.done) {
          bar.clear()
          this.#reached(step.value)
          return
        }
        // A signal is handled only between two turns of the event loop.
        await pause(0, this.#signal)
      }
    } finally {
      bar.clear()
      steps.return(undefined as never)
    }
  }

  #reached(point: StandbyPoint): void {
    this.#watch.succeeded(performance.now())
    this.#point = point
    const { partitions, clusterId, isSalvaged } = point
    const kind = isSalvaged ? ', from a salvaged backup' : ''
    say(
      `prepared ${counted(partitions, 'partition')} of cluster ${clusterId} as of ${timeText(point)}${kind}`,
    )
  }

  /** Throws if the standby must give up. */
  #failed(thrown: unknown): void {
    // The error of a bucket comes with its own advice.
    const guide = thrown instanceof GuidedError ? thrown : undefined
    const error = guide === undefined ? thrown : guide.cause
    if (!(error instanceof QuorateError) || finalCodes.has(error.code)) throw thrown
    // A bucket that has never worked most likely has a wrong name or key, which must not look like a running service.
    if (error.code === 'QUORATE_BUCKET_FAILED' && !this.#hasOpened) throw thrown
    if (!this.#watch.failed(performance.now(), this.#leftBytes)) {
      const isUnknown = error.code === 'QUORATE_BACKUP_NOT_FOUND' && this.#point === undefined
      const hint = isUnknown ? '; check --backup, unless the first backup is still being taken' : ''
      const retry = `trying again in ${durationText(retryEveryMs)}`
      say(`warning: ${printable(error.message)}${hint}; ${retry}`)
      return
    }
    const reached =
      this.#point === undefined ? '' : `, and are complete as of ${timeText(this.#point)}`
    throw new GuidedError(error, {
      headline: `the standby has made no progress for ${durationText(stallMs)}: ${error.message}`,
      next: guide?.next ?? 'fix the cause',
      later: [
        `run the command again; the prepared files stay in ${standbyFolderOf(this.#data)}${reached}`,
      ],
    })
  }
}

function timeText({ timeMs }: StandbyPoint): string {
  return `${new Date(timeMs).toISOString()} (${ageText(timeMs)} ago)`
}

function say(line: string): void {
  process.stderr.write(`${line}\n`)
}

/** Resolves after this time, or as soon as the signal aborts. */
function pause(forMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, signal.aborted ? 0 : Math.max(0, forMs))
    signal.addEventListener('abort', end)
  })
}
