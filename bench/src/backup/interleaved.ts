// Measures what a continuous backup costs the median send, with much less noise than sender-pairs.ts. The command and the
// S3 server are paused for half of the time, in slices so short that the backup keeps up. Each window of about one round
// therefore contains all of the backup's work. Its median is compared with that of the sends during its pauses.
//
// An effect that outlasts a pause also slows those sends, so the ratio misses it. Longer pauses miss less, but are noisier.
import { setTimeout as sleep } from 'node:timers/promises'
import { signalAll } from '../process-usage.ts'
import type { ReportTable } from '../report.ts'
import {
  median,
  medianInterval,
  newHistogram,
  percentiles,
  rounded,
  thousands,
} from '../statistics.ts'
import { ageAt, type BenchBucket, journalObjects, RunningBackup } from './running-backup.ts'
import { leadInMs } from './sender-pairs.ts'
import { startDiscarding } from './side-programs.ts'
import { type Measure, type Turn, type TurnTarget, whileSending } from './turn.ts'

export interface InterleavedCase {
  readonly name: string
  /** The length of each pause, and of the time between two pauses. */
  readonly pauseMs: number
  /** True if the backup stays paused throughout. The true ratio is then 1, so the result shows the method's own error. */
  readonly isControl?: boolean
}

export interface InterleavedWindow {
  readonly name: string
  readonly all: Turn
  readonly pausedP50Ms: number
  /** The age of the newest restore point at the end of the window. It is absent for the control. */
  readonly endAgeMs?: number
}

const windowMs = 4800
/** Sends that are acknowledged this soon after a pause has begun may still have waited for the backup's work. */
const recoveryMs = 100

export async function interleavedWindows(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  { name, pauseMs, isControl }: InterleavedCase,
  count: number,
): Promise<InterleavedWindow[]> {
  const backup = await RunningBackup.start(target.cluster, to)
  const discarding = await startDiscarding(to)
  const pids = [backup.pid, to.store.pid, ...discarding.pids]
  const paused = newHistogram()
  let isRecovered = false
  const alternate = async (): Promise<void> => {
    for (let usedMs = 0; usedMs < windowMs; usedMs += 2 * pauseMs) {
      signalAll(pids, 'SIGSTOP')
      await sleep(recoveryMs)
      isRecovered = true
      await sleep(pauseMs - recoveryMs)
      isRecovered = false
      if (!isControl) signalAll(pids, 'SIGCONT')
      await sleep(pauseMs)
    }
  }
  const takeAll = async (measure: Measure): Promise<InterleavedWindow[]> => {
    const windows: InterleavedWindow[] = []
    try {
      while (windows.length < count) {
        paused.reset()
        const all = await measure(alternate)
        const age = isControl ? {} : { endAgeMs: ageAt(journalObjects(to), 0, Date.now()) }
        windows.push({ name, all, pausedP50Ms: percentiles(paused).p50Ms, ...age })
      }
      return windows
    } finally {
      signalAll(pids, 'SIGCONT')
    }
  }
  const acknowledgedAfter = (microseconds: number): void => {
    if (isRecovered) paused.recordValue(microseconds)
  }
  const finish = async (): Promise<void> => {
    for (const program of [backup, discarding]) await program.kill()
    await to.store.removeAll()
  }
  return whileSending(target, perSecond, takeAll, { leadInMs, acknowledgedAfter, finish })
}

export function ratioOfWindow({ all, pausedP50Ms }: InterleavedWindow): number {
  return all.p50Ms / pausedP50Ms
}

export function interleavedTable(windows: readonly InterleavedWindow[]): ReportTable {
  const rows = [...Map.groupBy(windows, ({ name }) => name)].map(([name, own]) => {
    const ratios = own.map(ratioOfWindow)
    const agesMs = own.flatMap(({ endAgeMs }) => endAgeMs ?? [])
    return [
      name,
      `${own.length}`,
      thousands(median(own.map(({ all }) => all.perSecond))),
      rounded(median(own.map(({ pausedP50Ms }) => pausedP50Ms))),
      rounded(median(ratios), 3),
      medianInterval(ratios)
        ?.map((bound) => rounded(bound, 3))
        .join(' to ') ?? '–',
      rounded(Math.max(...agesMs) / 1000, 1),
      `${own.reduce((sum, { all }) => sum + all.failed, 0)}`,
    ]
  })
  return {
    title:
      'The median send with a continuous backup that is paused for half of the time, at half of the highest rate',
    columns: [
      'case',
      'windows',
      'sends/s',
      'p50 in the pauses, in ms',
      'p50 of all sends ÷ p50 in the pauses',
      '95% interval',
      'highest age of the newest point, in s',
      'failed sends',
    ],
    rows,
    note: 'The goal is a ratio of at most 1.05. The pauses raise the age, but if it keeps growing, the backup has fallen behind, and the ratio understates its cost.',
  }
}
