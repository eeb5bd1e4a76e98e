// Runs `backup create --every`. It stores a restore point at each interval, starts a full backup when one is due, and
// tells the cluster once a minute how far it has got. It gives up if it makes no progress for five minutes, so that
// whatever supervises the command notices.
import { CancellableScope, type ScopeOwner } from '@quorate/node/scheduling/cancellable-scope'
import { resultOf, sleep, type Task, waitFor } from '@quorate/node/scheduling/task'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { backupTimeLevel } from '@quorate/protocol/private'
import { bucketOf } from '../files/bucket-access.ts'
import type { DamagedFileError } from '../files/layout.ts'
import { sizeOf } from '../files/manifest.ts'
import type { PointCut } from '../journal/header.ts'
import { timeOfName } from '../journal/names.ts'
import type { BackupCut } from '../online/cut.ts'
import { type Listing, listLogs } from '../online/listing.ts'
import {
  BackupRun,
  type BackupRunOptions,
  incomplete,
  isFinal,
  obstacleOf,
  retryMs,
} from '../online/run.ts'
import { BackupSchedule, type BackupScheduleOptions } from './backup-schedule.ts'
import { findJournalStart, type JournalStart, lossOf, type StoredPoint } from './chain-end.ts'
import { JournalWriter, type JournalWriterOptions } from './journal-writer.ts'
import { type RoundOptions, Rounds } from './rounds.ts'

export interface ContinuousOptions
  extends Omit<JournalWriterOptions, 'clusterId'>,
    Omit<RoundOptions, 'stored'>,
    BackupScheduleOptions,
    BackupRunOptions {
  /** The time between two calls of `backup-done`. The default is a minute. */
  readonly reportEveryMs?: number | undefined
  /** True if full backups remove older ones. */
  readonly prunes?: boolean | undefined
  /** Called for each object once it is stored. `cut` is given only if the object is a restore point. */
  stored?(object: { readonly name: string; readonly sizeBytes: number }, cut?: PointCut): void
  /** Called after each successful round, even if nothing had changed. `pointMs` is the time of the newest point. */
  upToDate?(pointMs: number): void
}

/** The value is the time of the last restore point. */
export type ContinuousOutcome = { readonly value: number } | { readonly error: unknown }

export interface RunningJournal {
  /** Stores a last point, whose cut begins after this call, and then calls `done`. */
  finish(): void
  /** Ends at once, and does not call `done`. The caller must stop a full backup that is in progress. */
  stop(): void
}

/** The command fails if its rounds have failed for this long, and nothing was stored meanwhile. */
export const stalledMs = 300_000
/** The time for the last point. Kubernetes kills a process 30 seconds after SIGTERM. */
export const finishMs = 25_000
/** The command warns if the names of its points are this far ahead of the cluster's clock. */
const misdatedMs = 120_000
/** The errors that no later round would avoid, besides those of `isFinal`. */
const finalCodes: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_BACKUP_FOREIGN',
  'QUORATE_FORMAT_VERSION',
  'QUORATE_WRONG_CLUSTER',
])

/** Starts the journal, and calls `done` once when it has finished or failed. */
export function backUpContinuously(
  options: ContinuousOptions,
  done: (outcome: ContinuousOutcome) => void,
): RunningJournal {
  return new ContinuousBackup(options, done)
}

class ContinuousBackup implements RunningJournal {
  readonly #options: ContinuousOptions
  readonly #done: (outcome: ContinuousOutcome) => void
  readonly #run: BackupRun
  readonly #scope: CancellableScope
  #writer: JournalWriter | undefined
  /** The time of the newest restore point. */
  #pointMs = 0
  #newestPoint: StoredPoint | undefined
  /** The point whose object the next report looks for. */
  #checkedPoint: StoredPoint | undefined
  /** The outcome of the command. It is set once the last point is stored, and only its report is left. */
  #outcome: ContinuousOutcome | undefined
  #isFinishing = false
  /** Ends the current wait for the next round. */
  #wake: (() => void) | undefined
  /** The monotonic time at which a failure was first seen since an object was stored. */
  #failingSinceMs: number | undefined
  /** The monotonic time at which the current round began, or last copied or stored something. */
  #activeAtMs = 0
  #reportedAtMs = Number.NEGATIVE_INFINITY
  #obstacle = 'the copy was too slow; check the cluster, the directory or bucket, and --rate'

  constructor(options: ContinuousOptions, done: (outcome: ContinuousOutcome) => void) {
    this.#options = options
    this.#done = done
    this.#run = new BackupRun({ ...options, waiting: (obstacle) => this.#waiting(obstacle) })
    // Disks and full backups call back even after the end, so the run alone could not stop the task.
    const { host } = options
    const owner: ScopeOwner = {
      monotonicMs: () => host.monotonicMs(),
      setTimer(delayMs, run) {
        const timer = host.setTimer(run, delayMs)
        return () => host.clearTimer(timer)
      },
      enter: (run) => run(),
    }
    this.#scope = new CancellableScope(owner, (error) => this.#end({ error }))
    this.#scope.start(this.#main(), (outcome) => this.#end(outcome))
  }

  finish(): void {
    if (this.#isFinishing || this.#run.hasEnded) return
    this.#isFinishing = true
    if (this.#writer === undefined) {
      const detail =
        'the command was stopped before its first restore point; the next run reuses what was copied'
      this.#end({ error: incomplete(detail) })
      return
    }
    this.#run.after(finishMs, () => {
      const what = `no last restore point was stored within ${finishMs / 1000} seconds`
      this.#end(this.#outcome ?? { error: this.#noPoint(what) })
    })
    this.#wake?.()
  }

  stop(): void {
    this.#run.end()
    this.#scope.cancel()
    try {
      this.#writer?.rollBack()
    } catch {
      // The next command deletes the temporary file.
    }
  }

  #end(outcome: ContinuousOutcome): void {
    // Only the caller's own `done` can cause a second call, by throwing.
    if (this.#run.hasEnded && 'error' in outcome) throw outcome.error
    this.stop()
    this.#done(outcome)
  }

  *#main(): Task<ContinuousOutcome> {
    const options = this.#options
    const { writer, rounds, schedule } = yield* this.#open()
    this.#activeAtMs = this.#run.monotonicMs()
    if (bucketOf(options.disk) === undefined) this.#watchDisk()
    for (let dueMs = this.#run.monotonicMs(); this.#outcome === undefined;) {
      try {
        if (this.#failingSinceMs !== undefined) yield* writer.finishUploads()
        yield* this.#waitForCut(rounds, dueMs)
        const isLast = this.#isFinishing
        this.#activeAtMs = this.#run.monotonicMs()
        dueMs = this.#activeAtMs + options.everyMs
        const cut = yield* rounds.takePoint(() => this.#isFinishing)
        this.#failingSinceMs = undefined
        options.upToDate?.(this.#pointMs)
        if (!this.#isFinishing) schedule.startIfDue(cut.timeMs)
        if (isLast) {
          const error = this.#findLoss()
          if (error !== undefined) return { error }
          this.#outcome = { value: this.#pointMs }
        }
        if (isLast || this.#isReportDue()) yield* this.#report(cut, schedule)
      } catch (error) {
        yield* this.#backOff(error)
        dueMs = this.#run.monotonicMs()
      }
    }
    return this.#outcome
  }

  *#open(): Task<{
    readonly writer: JournalWriter
    readonly rounds: Rounds
    readonly schedule: BackupSchedule
  }> {
    const options = this.#options
    const { listing, start } = yield* this.#findStart()
    const { end, backup, hasDamagedManifest } = start
    const schedule = new BackupSchedule(options, this.#run, {
      timeMs: backup.timeMs,
      sizeBytes: sizeOf(backup.shards),
      isPruningBlocked: hasDamagedManifest && options.prunes === true,
    })
    schedule.addJournalBytes(start.journalBytes)
    const writer = new JournalWriter({ ...options, clusterId: listing.clusterId }, end)
    this.#writer = writer
    this.#pointMs = end.previous === undefined ? backup.timeMs : timeOfName(end.previous)
    const stored: RoundOptions['stored'] = (object, cut) => {
      this.#failingSinceMs = undefined
      this.#activeAtMs = this.#run.monotonicMs()
      schedule.addJournalBytes(object.sizeBytes)
      if (cut !== undefined) this.#pointStored(object.name, cut)
      options.stored?.(object, cut)
    }
    const progress = (doneBytes: number, totalBytes: number): void => {
      this.#activeAtMs = this.#run.monotonicMs()
      options.progress?.(doneBytes, totalBytes)
    }
    const rounds = new Rounds({ ...options, stored, progress }, this.#run, listing, { writer, end })
    return { writer, rounds, schedule }
  }

  #pointStored(name: string, { timeMs, logs }: PointCut): void {
    this.#pointMs = timeOfName(name)
    this.#newestPoint = { name, logs }
    this.#checkedPoint ??= this.#newestPoint
    if (this.#pointMs < timeMs) {
      this.#options.warn(
        "the cluster's clock is more than a minute ahead of this machine's, so restore points are dated by this machine's clock; correct the wrong clock",
      )
    }
    if (this.#pointMs - timeMs <= misdatedMs) return
    this.#options.warn(
      `the cluster's clock has gone back, so new restore points are dated too late, and --at does not find them at their real times; to fix that at once, back up to a new directory or prefix`,
    )
  }

  /** A failure here ends the command, because it is most likely a mistake that the operator should see at once. */
  *#findStart(): Task<{ readonly listing: Listing; readonly start: JournalStart }> {
    const options = this.#options
    for (let hasBackup = false; ; hasBackup = true) {
      const listing = yield* listLogs(this.#run)
      const start = findJournalStart(options, listing.clusterId, options.warn)
      if (start !== undefined) return { listing, start }
      if (hasBackup) throw incomplete(`${options.folder} lacks the backup that was just taken`)
      yield* resultOf((resume) => options.takeBackup(resume))
    }
  }

  *#waitForCut(rounds: Rounds, dueMs: number): Task {
    const isDue = (): boolean => this.#isFinishing || this.#run.monotonicMs() >= dueMs
    while (rounds.nextPassMs < dueMs && !isDue()) {
      yield* this.#sleepUntil(rounds.nextPassMs)
      if (!isDue()) yield* rounds.copyAhead(isDue)
    }
    yield* this.#sleepUntil(dueMs)
  }

  *#sleepUntil(atMs: number): Task {
    const delayMs = Math.ceil(atMs - this.#run.monotonicMs())
    if (this.#isFinishing || delayMs <= 0) return
    // A race of two tasks would leave its loser waiting in the scope for ever.
    yield* waitFor((resume) => {
      this.#wake = resume
      this.#run.after(delayMs, resume)
    })
    this.#wake = undefined
    this.#activeAtMs = this.#run.monotonicMs()
  }

  /** Waits before another round. Throws instead if the error is final, or if the rounds have failed for too long. */
  *#backOff(error: unknown): Task {
    if (!(error instanceof QuorateError) || isFinal(error) || finalCodes.has(error.code))
      throw error
    this.#waiting(obstacleOf(error))
    this.#failingSinceMs ??= this.#activeAtMs
    if (this.#run.monotonicMs() - this.#failingSinceMs >= stalledMs)
      throw this.#noPoint('no restore point was stored for 5 minutes')
    yield* sleep(retryMs)
  }

  /** Returns the error for giving up. It names the newest point, which an operator needs if the cluster is lost. */
  #noPoint(what: string): QuorateError {
    const time = new Date(this.#pointMs).toISOString()
    return incomplete(`${what}: ${this.#obstacle}; the newest restore point is ${time}`)
  }

  #waiting(obstacle: string): void {
    this.#obstacle = obstacle
    this.#options.waiting?.(obstacle)
  }

  /** A bucket's requests have deadlines, but a file system may never answer. */
  #watchDisk(): void {
    const isInRound = this.#wake === undefined
    const leftMs = isInRound ? this.#activeAtMs + stalledMs - this.#run.monotonicMs() : stalledMs
    if (leftMs > 0) this.#run.after(Math.ceil(leftMs), () => this.#watchDisk())
    else this.#end({ error: incomplete(`${this.#options.folder} has not responded for 5 minutes`) })
  }

  #isReportDue(): boolean {
    const { reportEveryMs = 60_000, everyMs } = this.#options
    // The next round would be too late if it came more than half a round after the report is due.
    return this.#run.monotonicMs() + everyMs / 2 - this.#reportedAtMs >= reportEveryMs
  }

  /** Uploads succeed even if somebody has emptied the bucket, so each report first looks for an earlier point. */
  #findLoss(): DamagedFileError | undefined {
    const loss = this.#checkedPoint && lossOf(this.#options, this.#checkedPoint)
    if (loss === undefined) this.#checkedPoint = this.#newestPoint
    return loss
  }

  /** Tells the cluster up to which time it is stored. While there is a problem, the silence raises the alert. */
  *#report({ timeMs, level }: BackupCut, schedule: BackupSchedule): Task {
    const { warn } = this.#options
    const loss = this.#findLoss()
    this.#reportedAtMs = this.#run.monotonicMs()
    if (loss !== undefined && !this.#isFinishing) schedule.start()
    const problem = loss
      ? `${loss.detail}, and new restore points need a full backup`
      : schedule.problem(timeMs)
    if (problem !== undefined) warn(`${problem}, so the cluster shows the backup as stalled`)
    if (problem !== undefined || level < backupTimeLevel) return
    const outcome = yield* this.#run.send({
      address: undefined,
      verb: 'backup-done',
      body: { timeMs },
    })
    if ('error' in outcome) this.#reportedAtMs = Number.NEGATIVE_INFINITY
  }
}
