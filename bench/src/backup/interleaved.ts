// Measures what a continuous backup costs the median send, with much less noise than sender-pairs.ts. The command and the
// S3 server are paused again and again, so briefly that the backup keeps up. Each window of about one round therefore
// contains all of the backup's work. Its median is compared with that of the sends during its pauses.
//
// An effect that outlasts a pause also slows those sends, so the ratio misses it. Longer pauses would change what is
// measured, because the entries would leave the nodes' memory, and the command would then have them read from disk.
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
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
import { killAndEmpty, leadInMs } from './sender-pairs.ts'
import { startDiscarding, startRemoteBucket } from './side-programs.ts'
import { type Measure, type Turn, type TurnTarget, whileSending } from './turn.ts'

export const interleavedCases = {
  /** The journal goes to remote-bucket/main.ts. */
  remote: 'Backup to the stand-in for a remote bucket',
  local: 'Backup to rclone on the same machine',
  /** The backup stays paused throughout. The true ratio is then 1, so the result shows the method's own error. */
  control: 'Control without a backup',
} as const

export type InterleavedCase = keyof typeof interleavedCases

export interface InterleavedWindow {
  readonly name: string
  readonly all: Turn
  readonly pausedP50Ms: number
  /** The medians of the first and the second half of the sends' time in the pauses. They differ if the recovery is slow. */
  readonly halvesP50Ms: readonly number[]
  /** The age of the newest restore point at the end of the window. Only the last window of a turn with a backup has it. */
  readonly endAgeMs?: number
}

const windowMs = 5000
const pauseMs = 250
/** Sends that are acknowledged this soon after a pause has begun may still have waited for the backup's work. */
const recoveryMs = 100
/** The time between two pauses is random, so that the pauses do not fall into step with the command's timers. */
const runningMs = { least: 100, most: 600 }

export async function interleavedWindows(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  kind: InterleavedCase,
  count: number,
): Promise<InterleavedWindow[]> {
  const remote = kind === 'remote' ? await startRemoteBucket(to) : undefined
  const backup = await RunningBackup.start(target.cluster, to, remote?.environment)
  const sideProgram = remote ?? (await startDiscarding(to))
  const pids = [backup.pid, to.store.pid, ...sideProgram.pids]
  // `signalAll` would search for child processes, which blocks the producer for longer than a read of the backup does.
  const signal = (name: 'SIGSTOP' | 'SIGCONT'): void => {
    for (const pid of pids) process.kill(pid, name)
  }
  const paused = newHistogram()
  const halves = [newHistogram(), newHistogram()]
  let half: (typeof halves)[number] | undefined
  const alternate = async (): Promise<void> => {
    for (const endMs = performance.now() + windowMs; performance.now() < endMs;) {
      signal('SIGSTOP')
      await sleep(recoveryMs)
      for (half of halves) await sleep((pauseMs - recoveryMs) / 2)
      half = undefined
      signal(kind === 'control' ? 'SIGSTOP' : 'SIGCONT')
      await sleep(randomInt(runningMs.least, runningMs.most))
    }
  }
  const takeAll = async (measure: Measure): Promise<InterleavedWindow[]> => {
    const windows: InterleavedWindow[] = []
    try {
      while (windows.length < count) {
        for (const histogram of [paused, ...halves]) histogram.reset()
        const all = await measure(alternate)
        // Listing the objects delays the producer, so it must not happen between two windows.
        const hasAge = kind !== 'control' && windows.length === count - 1
        const age = hasAge ? { endAgeMs: ageAt(journalObjects(to), 0, Date.now()) } : {}
        const name = interleavedCases[kind]
        const halvesP50Ms = halves.map((histogram) => percentiles(histogram).p50Ms)
        windows.push({ name, all, pausedP50Ms: percentiles(paused).p50Ms, halvesP50Ms, ...age })
      }
    } finally {
      signal('SIGCONT')
    }
    // A warning would mean that the command has not done its usual work.
    if (kind !== 'control' && backup.log.includes('warning')) throw new Error(backup.log)
    return windows
  }
  const acknowledgedAfter = (microseconds: number): void => {
    if (half === undefined) return
    paused.recordValue(microseconds)
    half.recordValue(microseconds)
  }
  const finish = (): Promise<void> => killAndEmpty([backup, sideProgram], to)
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
      rounded(median(own.map(({ halvesP50Ms: [first, second] }) => first! / second!)), 3),
      rounded(Math.max(...agesMs) / 1000, 1),
      `${own.reduce((sum, { all }) => sum + all.failed, 0)}`,
    ]
  })
  return {
    title:
      'The median send with a continuous backup that is paused again and again, at half of the highest rate',
    columns: [
      'case',
      'windows',
      'sends/s',
      'p50 in the pauses, in ms',
      'p50 of all sends ÷ p50 in the pauses',
      '95% interval',
      'first half of the pauses ÷ second half',
      'highest age of the newest point after a turn, in s',
      'failed sends',
    ],
    rows,
    note: 'The goal is a ratio of at most 1.05. The pauses raise the age, but if it is far above 7 s, the backup has fallen behind, and the ratio understates its cost.',
  }
}
