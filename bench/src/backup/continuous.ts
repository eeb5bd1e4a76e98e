// Measures a continuous backup to a bucket, with 100 busy partitions. Long turns give the age of the newest restore point,
// the uploads and the memory. Short turns with and without the backup then alternate, to show what it costs senders.
//
// The command and the S3 server belong on other machines. Their files are therefore kept in memory, away from the nodes'
// disk, and they have the lowest scheduling priority while latencies are compared. At the highest rate they keep the
// normal priority, because they would otherwise get no CPU and copy nothing.
import { mkdtempSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { timeOfName } from '@quorate/backup/journal/names'
import { areS3ServersInstalled, PlannedCluster, startS3Server } from '@quorate/cluster-tests'
import { cpuSeconds, lowerPriority, peaksWithChildren } from '../process-usage.ts'
import type { BenchmarkResult } from '../report.ts'
import { thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { type LongTurn, longTurnTable, type SenderPair, senderTable } from './continuous-tables.ts'
import {
  type BenchBucket,
  everySeconds,
  namesIn,
  newestPointMs,
  RunningBackup,
} from './running-backup.ts'
import { type TurnTarget, turn } from './turn.ts'

export interface ContinuousBenchOptions {
  /** The number of pairs of turns at half of the highest rate. There are a third as many at the highest rate. */
  readonly rounds: number
  readonly warmUpSeconds: number
  /** The default is 45 seconds. */
  readonly longTurnSeconds?: number | undefined
}

const partitions = 100
const unpaced = Number.POSITIVE_INFINITY
/** A short turn measures one interval. It begins just before the first cut that finds a whole interval's records. */
const turnMs = everySeconds * 1000
const leadInMs = turnMs - 200
/** The bucket is listed at this interval, so an age is overstated by at most this much. */
const listEveryMs = 200

export async function continuousBackup(options: ContinuousBenchOptions): Promise<BenchmarkResult> {
  if (!areS3ServersInstalled())
    throw new Error('The part `continuous` needs an S3 server. Run `.ci/install stores`.')
  await using stack = new AsyncDisposableStack()
  const temporaryFolder = mkdtempSync('/dev/shm/quorate-bench-')
  const remove = (): void =>
    rmSync(temporaryFolder, { recursive: true, force: true, maxRetries: 3 })
  // These files take gigabytes of memory, so they must also go when the run is interrupted.
  process.once('exit', remove)
  stack.defer(remove)
  const store = stack.use(
    await startS3Server('seaweedfs', mkdtempSync(`${temporaryFolder}/store-`)),
  )
  const cluster = await PlannedCluster.start()
  stack.defer(() => cluster.stop())
  const target = { cluster, client: await cluster.connect(), partitions }
  const raw = await whileNodesRun(cluster, () =>
    measured(target, { store, prefix: 'short', temporaryFolder }, options),
  )
  return { tables: [longTurnTable(raw.longTurns), senderTable(raw.senderPairs)], raw }
}

async function measured(
  target: TurnTarget,
  to: BenchBucket,
  { rounds, warmUpSeconds, longTurnSeconds = 45 }: ContinuousBenchOptions,
): Promise<{ longTurns: LongTurn[]; senderPairs: SenderPair[] }> {
  const leadIn = { leadInMs: warmUpSeconds * 1000 }
  const highest = (await turn(target, unpaced, () => sleep(warmUpSeconds * 500), leadIn)).perSecond
  process.stderr.write(`The highest rate is ${thousands(highest)} sends/s.\n`)
  const longTurns: LongTurn[] = []
  for (const divisor of [10, 2]) {
    const own = { ...to, prefix: `long-${divisor}` }
    longTurns.push(await takeLongTurn(target, own, highest / divisor, longTurnSeconds))
  }
  const senderPairs: SenderPair[] = []
  const takePairs = async (load: string, perSecond: number, count: number): Promise<void> => {
    for (let round = 0; round < count; round += 1) {
      const pair = await takePair(target, to, perSecond, round % 2 === 0)
      const { without, during } = pair
      process.stderr.write(`${load}: p50 ${without.p50Ms} ms, and ${during.p50Ms} with a backup\n`)
      senderPairs.push({ load, ...pair })
    }
  }
  await takePairs('As fast as possible', unpaced, rounds / 3)
  lowerPriority(to.store.pid)
  await takePairs('Half of the highest rate', highest / 2, rounds)
  return { longTurns, senderPairs }
}

async function takeLongTurn(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  seconds: number,
): Promise<LongTurn> {
  const backup = await RunningBackup.start(target.cluster, to)
  const agesMs: number[] = []
  let [objectTimesMs, peakBytes, commandSeconds] = [[] as number[], 0, 0]
  const watch = async (): Promise<void> => {
    const [startMs, usedSeconds] = [Date.now(), cpuSeconds([backup.pid])]
    let pointMs = startMs
    while (Date.now() - startMs < seconds * 1000) {
      await sleep(listEveryMs - ((Date.now() - startMs) % listEveryMs))
      const names = await namesIn(to, 'journal')
      // The age is taken before the listing counts, because that was the age until the new point was seen.
      agesMs.push(Date.now() - pointMs)
      pointMs = Math.max(pointMs, newestPointMs(names))
      objectTimesMs = names.map(timeOfName).filter((timeMs) => timeMs >= startMs)
    }
    commandSeconds = usedSeconds()
    peakBytes = Math.max(...peaksWithChildren([backup.pid]))
  }
  let fullBackup = { files: 0, peakBytes: 0 }
  // A command takes at most one full backup an hour, so a new command with a new prefix takes it instead.
  const finish = async (): Promise<void> => {
    await backup.kill()
    const other = { ...to, prefix: `${to.prefix}-full` }
    const second = await RunningBackup.start(target.cluster, other)
    await second.kill()
    fullBackup = { files: (await namesIn(other, 'data')).length, peakBytes: second.childPeakBytes }
  }
  const sends = await turn(target, perSecond, watch, { finish })
  return { sends, agesMs, objectTimesMs, peakBytes, commandSeconds, fullBackup, log: backup.log }
}

async function takePair(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  isBackupFirst: boolean,
): Promise<Omit<SenderPair, 'load'>> {
  const alone = () => turn(target, perSecond, () => sleep(turnMs), { leadInMs })
  const before = isBackupFirst ? undefined : await alone()
  // Each turn has a new topic and a new command, so that the backup has nothing to catch up on.
  let backup: RunningBackup | undefined
  let [startedMs, endAgeMs] = [0, 0]
  const during = await turn(target, perSecond, () => sleep(turnMs), {
    leadInMs,
    async prepare() {
      backup = await RunningBackup.start(target.cluster, to)
      startedMs = Date.now()
      if (perSecond !== unpaced) lowerPriority(backup.pid)
    },
    async finish() {
      const endMs = Date.now()
      await backup?.kill()
      endAgeMs = endMs - Math.max(startedMs, newestPointMs(await namesIn(to, 'journal')))
    },
  })
  return { without: before ?? (await alone()), during, endAgeMs }
}
