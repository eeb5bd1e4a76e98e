// Measures what a continuous backup, or its baseline program, costs senders. Each pair has one interval in which it
// runs, and directly afterwards one in which it is paused. The speed of a shared machine changes too much to compare
// periods that are further apart.
import { setTimeout as sleep } from 'node:timers/promises'
import { signalAll } from '../process-usage.ts'
import {
  ageAt,
  type BenchBucket,
  everySeconds,
  journalObjects,
  RunningBackup,
} from './running-backup.ts'
import { type SideProgram, startBaseline, startDiscarding } from './side-programs.ts'
import { type Measure, recordBytes, type Turn, type TurnTarget, whileSending } from './turn.ts'

export interface IntervalPair {
  readonly during: Turn
  readonly without: Turn
  /** The age of the newest restore point at the end of `during`, which shows whether a backup has kept up. */
  readonly endAgeMs?: number
}

type Killable = Pick<SideProgram, 'kill'>

const intervalMs = everySeconds * 1000
const catchUpMsMax = 30_000
/** A new topic makes the nodes compile some code again, which would count against the first interval of each turn. */
export const leadInMs: number = 4 * intervalMs

export async function backupPairs(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  count: number,
): Promise<IntervalPair[]> {
  const backup = await RunningBackup.start(target.cluster, to)
  const discarding = await startDiscarding(to)
  return takePairs(target, to, perSecond, count, [backup, discarding], async (measure) => {
    await awaitSteadyRounds(to)
    const endMs = Date.now() + intervalMs
    const pair = await measurePair(measure, [backup.pid, ...discarding.pids])
    return { ...pair, endAgeMs: ageAt(journalObjects(to), 0, endMs) }
  })
}

export async function baselinePairs(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  count: number,
): Promise<IntervalPair[]> {
  const baseline = await startBaseline(to, perSecond * recordBytes)
  return takePairs(target, to, perSecond, count, [baseline], async (measure) => {
    // Both processes fire their overdue timers as soon as they are resumed. The measurement begins after that extra work.
    await sleep(intervalMs / 2)
    return measurePair(measure, baseline.pids)
  })
}

/** Takes `count` pairs during one load. It then kills `running`, and empties the bucket. */
function takePairs(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  count: number,
  running: readonly Killable[],
  takePair: (measure: Measure) => Promise<IntervalPair>,
): Promise<IntervalPair[]> {
  const takeAll = async (measure: Measure): Promise<IntervalPair[]> => {
    const pairs: IntervalPair[] = []
    while (pairs.length < count) pairs.push(await takePair(measure))
    return pairs
  }
  const finish = (): Promise<void> => killAndEmpty(running, to)
  return whileSending(target, perSecond, takeAll, { leadInMs, finish })
}

export async function killAndEmpty(running: readonly Killable[], to: BenchBucket): Promise<void> {
  for (const program of running) await program.kill()
  await to.store.removeAll()
}

async function measurePair(measure: Measure, pids: readonly number[]): Promise<IntervalPair> {
  const during = await measure(() => sleep(intervalMs))
  signalAll(pids, 'SIGSTOP')
  try {
    return { during, without: await measure(() => sleep(intervalMs)) }
  } finally {
    signalAll(pids, 'SIGCONT')
  }
}

/**
 * Waits until two new points are only one interval apart, so that the command has caught up and adapted to the load. It
 * gives up after `catchUpMsMax`, and the age of the newest point then shows that the backup is behind.
 */
async function awaitSteadyRounds(to: BenchBucket): Promise<void> {
  const sinceMs = Date.now()
  while (Date.now() - sinceMs < catchUpMsMax) {
    await sleep(250)
    const points = journalObjects(to).filter(({ isPoint, timeMs }) => isPoint && timeMs >= sinceMs)
    const [previous, last] = points.slice(-2)
    if (previous && last && last.timeMs - previous.timeMs <= 1100 * everySeconds) return
  }
}
