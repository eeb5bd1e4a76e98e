// Decides when the journal needs another backup. A restore reads one backup and the journal after it, so a backup is
// due once a day, and earlier if that part of the journal has outgrown the backup.
import type { TaskHost } from '@quorate/node/scheduling/task'
import { sizeOf } from '../files/manifest.ts'
import type { BackupResult } from '../online/online-backup.ts'

/** What the journal needs to know about a consistent backup. */
export interface TakenBackup {
  /** The cluster time of its cut. */
  readonly timeMs: number
  readonly sizeBytes: number
  /** True if old backups had to stay, although they should have been removed. */
  readonly isPruningBlocked: boolean
}

export function takenBackupOf({ backup, pruned }: BackupResult): TakenBackup {
  const { timeMs, shards } = backup.manifest
  return { timeMs, sizeBytes: sizeOf(shards), isPruningBlocked: Boolean(pruned?.blockedBy.length) }
}

export type TakenOutcome = { readonly value: TakenBackup } | { readonly error: unknown }

export interface BackupScheduleOptions {
  /** Starts a backup with `hasJournal`, and calls `done` once, asynchronously. It must not call `backup-done`. */
  takeBackup(done: (outcome: TakenOutcome) => void): void
  /** The time between two backups. The default is a day. */
  readonly backupEveryMs?: number | undefined
  warn(text: string): void
}

const dayMs = 86_400_000
/**
 * A backup that has failed, or could not prune, is repeated after this share of the interval, which is an hour. A large
 * journal waits as long, because a busy cluster with a short retention would otherwise get thousands of backups a day.
 */
const retryShare = 1 / 24
/** A smaller journal is quick to restore, however small the backup is. */
const journalBytesMin = 1024 ** 3

export class BackupSchedule {
  readonly #options: BackupScheduleOptions
  readonly #clock: Pick<TaskHost, 'monotonicMs'>
  readonly #everyMs: number
  #last: TakenBackup
  /** The monotonic time at which this command learned of the last backup. */
  #learnedAtMs: number
  #notBeforeMs = Number.NEGATIVE_INFINITY
  /** The size of the journal since the last backup. It is an estimate if an earlier command has stored a part of it. */
  #journalBytes = 0
  #isRunning = false

  constructor(
    options: BackupScheduleOptions,
    clock: Pick<TaskHost, 'monotonicMs'>,
    last: TakenBackup,
  ) {
    this.#options = options
    this.#clock = clock
    this.#everyMs = options.backupEveryMs ?? dayMs
    this.#last = last
    this.#learnedAtMs = clock.monotonicMs()
  }

  addJournalBytes(bytes: number): void {
    this.#journalBytes += bytes
  }

  /** Returns why the backups need an operator, if they do. */
  problem(clusterTimeMs: number): string | undefined {
    if (this.#last.isPruningBlocked) return 'a damaged file prevents the removal of old backups'
    if (this.#ageMs(clusterTimeMs) <= 2 * this.#everyMs) return undefined
    return `the last full backup is from ${new Date(this.#last.timeMs).toISOString()}`
  }

  startIfDue(clusterTimeMs: number): void {
    const { sizeBytes, isPruningBlocked } = this.#last
    const isOutgrown = this.#journalBytes > Math.max(sizeBytes, journalBytesMin)
    const dueMs = isOutgrown ? this.#everyMs * retryShare : this.#everyMs
    if (isPruningBlocked || this.#ageMs(clusterTimeMs) >= dueMs) this.start()
  }

  /** Starts a backup, unless one is running or has recently failed. */
  start(): void {
    if (this.#isRunning || this.#clock.monotonicMs() < this.#notBeforeMs) return
    this.#isRunning = true
    this.#options.takeBackup((outcome) => this.#ended(outcome))
  }

  #ended(outcome: TakenOutcome): void {
    const nowMs = this.#clock.monotonicMs()
    this.#isRunning = false
    if ('error' in outcome || outcome.value.isPruningBlocked)
      this.#notBeforeMs = nowMs + this.#everyMs * retryShare
    if ('error' in outcome) {
      const cause = outcome.error instanceof Error ? outcome.error.message : String(outcome.error)
      this.#options.warn(`the full backup has failed, and will be repeated in an hour: ${cause}`)
      return
    }
    this.#last = outcome.value
    this.#learnedAtMs = nowMs
    this.#journalBytes = 0
  }

  /** The monotonic clock keeps backups coming if the cluster's clock goes back. */
  #ageMs(clusterTimeMs: number): number {
    return Math.max(
      clusterTimeMs - this.#last.timeMs,
      this.#clock.monotonicMs() - this.#learnedAtMs,
    )
  }
}
