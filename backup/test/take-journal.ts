// Runs the journal of a simulated cluster as `quorate backup create --every` does.
import type { LinkSecurity } from '@quorate/client/testing'
import { expect } from 'vitest'
import type { TestCluster } from '../../node/test/node/cluster.ts'
import { takenBackupOf } from '../src/continuous/backup-schedule.ts'
import {
  backUpContinuously,
  type ContinuousOptions,
  type ContinuousOutcome,
} from '../src/continuous/continuous-backup.ts'
import type { BackupFolder } from '../src/files/layout.ts'
import type { Keep } from '../src/files/prune.ts'
import type { Backup } from '../src/files/reader.ts'
import { choosePoint } from '../src/journal/points.ts'
import { unpackPoint } from '../src/journal/unpack.ts'
import { backUpCluster } from '../src/online/online-backup.ts'
import { verifyBackup, verifyPoint } from '../src/replay/verify.ts'
import { scratchOf } from './restore-rig.ts'
import { backupDisk, connectedCore, type TestBackupOptions } from './take-backup.ts'

export interface TestJournalOptions
  extends Partial<Omit<ContinuousOptions, 'host' | 'request'>>,
    Pick<TestBackupOptions, 'around'> {
  readonly security?: LinkSecurity
  readonly keep?: Keep
}

export type TestJournal = ReturnType<typeof startJournal>

/** Connects a client and starts a journal with a point every second, which runs while the test lets time pass. */
export function startJournal(cluster: TestCluster, options: TestJournalOptions = {}) {
  const { disk = backupDisk(cluster), folder = '/backup', security, around, keep } = options
  const { host, core } = connectedCore(cluster, security)
  const shared = { disk, folder, host, bytesPerSecond: Number.POSITIVE_INFINITY }
  const runId = cluster.simulation.random
    .integer('journal', 2 ** 32)
    .toString(16)
    .padStart(8, '0')
  let stopBackup = () => {}
  const stopAll = () => {
    running.stop()
    stopBackup()
    core.close()
  }
  const journal = {
    disk,
    folder,
    /** The names of the stored objects. */
    objects: [] as string[],
    warnings: [] as string[],
    backups: 0,
    rounds: 0,
    pointMs: 0,
    outcome: undefined as ContinuousOutcome | undefined,
    /** Waits for a point whose cut begins after this call, and returns its time. */
    nextPoint(forMs?: number): number {
      const rounds = journal.rounds + 2
      cluster.until('a point is stored', () => journal.rounds >= rounds || !!journal.outcome, forMs)
      if (journal.outcome && 'error' in journal.outcome) throw journal.outcome.error
      return journal.pointMs
    },
    /** Stores the last point and returns its time, or throws the error of the command. */
    finish(): number {
      running.finish()
      cluster.until('the journal has ended', () => journal.outcome !== undefined, 60_000)
      if ('error' in journal.outcome!) throw journal.outcome.error
      return journal.outcome!.value
    },
    stop: stopAll,
  }
  const running = backUpContinuously(
    {
      ...shared,
      runId,
      everyMs: 1000,
      prunes: keep !== undefined,
      request: around?.(core.requestNode) ?? core.requestNode,
      warn: (text) => journal.warnings.push(text),
      stored: ({ name }) => journal.objects.push(name),
      upToDate(pointMs) {
        journal.rounds += 1
        journal.pointMs = pointMs
      },
      takeBackup(done) {
        journal.backups += 1
        const lock = { isHeld: () => true }
        stopBackup = backUpCluster(
          { ...shared, keep, lock, hasJournal: true, request: core.requestNode },
          (outcome) => done('value' in outcome ? { value: takenBackupOf(outcome.value) } : outcome),
        )
      },
      ...options,
    },
    (outcome) => {
      journal.outcome = outcome
      stopAll()
    },
  )
  return journal
}

/** Returns the point at a time, or the latest one, after checking that it can be replayed. */
export function verifiedPoint(cluster: TestCluster, from: BackupFolder, atMs?: number): Backup {
  const point = choosePoint(from, { atMs })
  const { problems } = point.journal
    ? verifyPoint(from, point.journal.name, scratchOf(cluster))
    : verifyBackup(from, point.base.manifest.id)
  expect(problems).toEqual([])
  return unpackPoint(point, { scratch: scratchOf(cluster) })
}
