// Measures a continuous backup to a bucket, with 100 busy partitions. One long turn gives the age of the newest restore
// point, the uploads and the memory. Short turns with and without the backup then alternate, to show what it costs senders.
//
// The command and the S3 server belong on other machines. Their files are therefore kept in memory, away from the nodes'
// disk, and they have the lowest scheduling priority while senders are compared.
import { mkdtempSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { timeOfName } from '@quorate/backup/journal/names'
import { areS3ServersInstalled, PlannedCluster, startS3Server } from '@quorate/cluster-tests'
import { cpuSeconds, lowerPriority, peaksWithChildren } from '../process-usage.ts'
import { type BenchmarkResult, tableText } from '../report.ts'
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
  /** The long turn ends after this time, or when a full backup has been taken under load. The default is 90 seconds. */
  readonly longTurnSeconds?: number | undefined
}

const partitions = 100
const unpaced = Number.POSITIVE_INFINITY
/** A short turn has two cuts. */
const turnMs = 2 * everySeconds * 1000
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
    measured(target, { store, temporaryFolder }, options),
  )
  return { tables: [longTurnTable(raw.longTurn), senderTable(raw.senderPairs)], raw }
}

async function measured(
  target: TurnTarget,
  to: BenchBucket,
  { rounds, warmUpSeconds, longTurnSeconds = 90 }: ContinuousBenchOptions,
): Promise<{ longTurn: LongTurn; senderPairs: SenderPair[] }> {
  await turn(target, unpaced, () => sleep(warmUpSeconds * 1000))
  const half = (await turn(target, unpaced, () => sleep(warmUpSeconds * 500))).perSecond / 2
  process.stderr.write(`Half of the highest rate is ${thousands(half)} sends/s.\n`)
  const longTurn = await takeLongTurn(target, to, half, longTurnSeconds)
  process.stderr.write(tableText(longTurnTable(longTurn)))
  lowerPriority(to.store.pid)
  const senderPairs: SenderPair[] = []
  for (const [load, perSecond, count] of [
    ['Half of the highest rate', half, rounds],
    ['As fast as possible', unpaced, rounds / 3],
  ] as const) {
    for (let round = 0; round < count; round += 1) {
      const pair = await takePair(target, to, perSecond, round % 2 === 0)
      const { without, during } = pair
      process.stderr.write(`${load}: p50 ${without.p50Ms} ms, and ${during.p50Ms} with a backup\n`)
      senderPairs.push({ load, ...pair })
    }
  }
  return { longTurn, senderPairs }
}

async function takeLongTurn(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  secondsMax: number,
): Promise<LongTurn> {
  const backup = await RunningBackup.start(target.cluster, to)
  const countOf = async (directory: string): Promise<number> =>
    (await namesIn(to, directory)).length
  const filesBefore = await countOf('data')
  const ages: { ageMs: number; isDuringFullBackup: boolean }[] = []
  const peakBytes = { command: 0, child: 0 }
  let [names, pointMs, commandSeconds] = [[] as string[], Date.now(), 0]
  const watch = async (): Promise<void> => {
    const [startMs, usedSeconds] = [Date.now(), cpuSeconds([backup.pid])]
    let [listings, hasChild] = [0, false]
    while (Date.now() - startMs < secondsMax * 1000 && (peakBytes.child === 0 || hasChild)) {
      await sleep(listEveryMs - ((Date.now() - startMs) % listEveryMs))
      names = await namesIn(to, 'journal')
      // The age is taken before the listing counts, because that was the age until the new point was seen.
      ages.push({ ageMs: Date.now() - pointMs, isDuringFullBackup: hasChild })
      pointMs = Math.max(pointMs, newestPointMs(names))
      listings += 1
      if (listings % 3 !== 0) continue
      const [command = 0, child] = peaksWithChildren([backup.pid])
      hasChild = child !== undefined
      peakBytes.command = Math.max(peakBytes.command, command)
      peakBytes.child = Math.max(peakBytes.child, child ?? 0)
    }
    commandSeconds = usedSeconds()
    names = names.filter((name) => timeOfName(name) >= startMs)
  }
  const sends = await turn(target, perSecond, watch, { finish: () => backup.kill() })
  const isComplete = (await countOf('manifests')) > 1
  const fullBackupFiles = isComplete ? (await countOf('data')) - filesBefore : undefined
  const { log } = backup
  return {
    sends,
    ages,
    objectTimesMs: names.map(timeOfName),
    fullBackupFiles,
    peakBytes,
    commandSeconds,
    log,
  }
}

async function takePair(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  isBackupFirst: boolean,
): Promise<Omit<SenderPair, 'load'>> {
  const alone = () => turn(target, perSecond, () => sleep(turnMs))
  const before = isBackupFirst ? undefined : await alone()
  // Each turn has a new topic and a new command, so that the backup has nothing to catch up on.
  let backup: RunningBackup | undefined
  let endAgeMs = 0
  const during = await turn(target, perSecond, () => sleep(turnMs), {
    async prepare() {
      backup = await RunningBackup.start(target.cluster, to)
      lowerPriority(backup.pid)
    },
    async finish() {
      const endMs = Date.now()
      await backup?.kill()
      endAgeMs = endMs - newestPointMs(await namesIn(to, 'journal'))
    },
  })
  return { without: before ?? (await alone()), during, endAgeMs }
}
