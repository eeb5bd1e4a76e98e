// Measures a continuous backup to a bucket, with 100 busy partitions. Long turns give the age of the newest restore point,
// the uploads and the memory. In further turns, the backup is paused again and again, to show what it costs senders.
//
// The command and the S3 server belong on other machines. Their files are therefore kept in memory, away from the nodes'
// disk, and they run on cores that the nodes and the producer do not use. A low priority would not be enough, because any
// work on the nodes' cores delays sends. With `sharesCores`, all processes use all cores.
import { mkdtempSync, rmSync } from 'node:fs'
import { appendFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { areS3ServersInstalled, PlannedCluster, startS3Server } from '@quorate/cluster-tests'
import { allowedCores, confineTo, cpuSeconds, peaksWithChildren } from '../process-usage.ts'
import type { BenchmarkResult } from '../report.ts'
import { thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { type LongTurn, longTurnTable, type SenderPair, senderTable } from './continuous-tables.ts'
import {
  type BenchBucket,
  everySeconds,
  journalObjects,
  RunningBackup,
  type StoredJournalObject,
} from './running-backup.ts'
import { type Measure, type TurnTarget, turn, whileSending } from './turn.ts'

export interface ContinuousBenchOptions {
  /** The number of turns with pairs of intervals at half of the highest rate. There are a third as many at the highest rate. */
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly sharesCores?: boolean
  /** The default is 90 seconds. */
  readonly longTurnSeconds?: number | undefined
  /** The number of pairs in each turn at half of the highest rate. The default is 8. */
  readonly pairsPerTurn?: number | undefined
}

const partitions = 100
const unpaced = Number.POSITIVE_INFINITY
const catchUpMsMax = 30_000
/** The command plans each round from the one before it, so it needs up to two rounds to adapt to a new load. */
const leadInMs = 2 * everySeconds * 1000
/** The point of the second round stays the newest for one more interval. */
const firstAgesEndMs = leadInMs + everySeconds * 1000
const sampleEveryMs = 10
const settleMs = 1000
const touchedBytes = 7 * 1024 ** 3

export async function continuousBackup(options: ContinuousBenchOptions): Promise<BenchmarkResult> {
  if (!areS3ServersInstalled())
    throw new Error('The part `continuous` needs an S3 server. Run `.ci/install stores`.')
  const cores = allowedCores()
  if (cores.length < 2) throw new Error('The part `continuous` needs at least two cores.')
  const count = Math.ceil(cores.length / 4)
  const [clusterCores, backupCores] = options.sharesCores
    ? [cores, cores]
    : [cores.slice(0, -count), cores.slice(-count)]
  await using stack = new AsyncDisposableStack()
  const temporaryFolder = mkdtempSync('/dev/shm/quorate-bench-')
  const remove = (): void =>
    rmSync(temporaryFolder, { recursive: true, force: true, maxRetries: 3 })
  // These files take gigabytes of memory, so they must also go when the run is interrupted.
  process.once('exit', remove)
  stack.defer(remove)
  const storeFolder = mkdtempSync(`${temporaryFolder}/store-`)
  const store = stack.use(await startS3Server('rclone', storeFolder))
  confineTo(backupCores, store.pid)
  confineTo(clusterCores, process.pid)
  stack.defer(() => confineTo(cores, process.pid))
  const cluster = await PlannedCluster.start()
  stack.defer(() => cluster.stop())
  const target = { cluster, client: await cluster.connect(), partitions }
  const raw = await whileNodesRun(cluster, () =>
    measured(
      target,
      { store, storeFolder, prefix: 'short', temporaryFolder, cores: backupCores },
      options,
    ),
  )
  const layout = options.sharesCores
    ? 'All processes share the cores.'
    : `The nodes and the producer use ${clusterCores.length} of ${cores.length} cores, and the command and the S3 server use the rest.`
  const tables = [longTurnTable(raw.longTurns, partitions), senderTable(raw.senderPairs)]
  return { tables: tables.map((table) => ({ ...table, note: `${layout} ${table.note}` })), raw }
}

async function measured(
  target: TurnTarget,
  to: BenchBucket,
  { rounds, warmUpSeconds, longTurnSeconds = 90, pairsPerTurn = 8 }: ContinuousBenchOptions,
): Promise<{ longTurns: LongTurn[]; senderPairs: SenderPair[] }> {
  // The nodes compile their code on the cores that they also need for the sends, so they warm up slowly.
  const leadIn = { leadInMs: warmUpSeconds * 3000 }
  const highest = (await turn(target, unpaced, () => sleep(warmUpSeconds * 1000), leadIn)).perSecond
  process.stderr.write(`The highest rate is ${thousands(highest)} sends/s.\n`)
  const longTurns: LongTurn[] = []
  for (const divisor of [10, 2]) {
    const own = { ...to, prefix: `long-${divisor}` }
    longTurns.push(await takeLongTurn(target, own, highest / divisor, longTurnSeconds))
  }
  const senderPairs: SenderPair[] = []
  const loads = [
    { load: 'As fast as possible', perSecond: unpaced, turns: rounds / 3, count: 2 },
    {
      load: 'Half of the highest rate',
      perSecond: highest / 2,
      turns: rounds,
      count: pairsPerTurn,
    },
  ]
  for (const { load, perSecond, turns, count } of loads) {
    for (let round = 0; round < turns; round += 1) {
      const pairs = await takePairs(target, to, perSecond, count)
      const medians = pairs.map(({ during, without }) => `${during.p50Ms}/${without.p50Ms}`)
      process.stderr.write(`${load}: p50 in ms with/without a backup: ${medians.join(', ')}\n`)
      senderPairs.push(...pairs.map((pair) => ({ load, ...pair })))
    }
  }
  return { longTurns, senderPairs }
}

async function takeLongTurn(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  seconds: number,
): Promise<LongTurn> {
  const backup = await RunningBackup.start(target.cluster, to)
  let objects: StoredJournalObject[] = []
  let [startMs, peakBytes, commandSeconds] = [0, 0, 0]
  const watch = async (): Promise<void> => {
    const usedSeconds = cpuSeconds([backup.pid])
    startMs = Date.now()
    await sleep(seconds * 1000)
    commandSeconds = usedSeconds()
    peakBytes = Math.max(...peaksWithChildren([backup.pid]))
    // An object that is still arriving gets a time after the end of the turn.
    await sleep(settleMs)
    objects = journalObjects(to)
  }
  let fullBackup = { files: 0, peakBytes: 0 }
  // A command takes at most one full backup an hour, so a new command with a new prefix takes it instead.
  const finish = async (): Promise<void> => {
    await backup.kill()
    const other = { ...to, prefix: `${to.prefix}-full` }
    const second = await RunningBackup.start(target.cluster, other)
    await second.kill()
    fullBackup = {
      files: (await to.store.keys(`${other.prefix}/data/`)).length,
      peakBytes: second.childPeakBytes,
    }
    await to.store.removeAll()
  }
  const sends = await turn(target, perSecond, watch, { finish })
  const agesFrom = (fromMs: number, toMs: number): number[] =>
    Array.from({ length: (toMs - fromMs) / sampleEveryMs }, (_, sample) =>
      ageAt(objects, startMs, startMs + fromMs + sample * sampleEveryMs),
    )
  return {
    sends,
    firstAgesMs: agesFrom(0, firstAgesEndMs),
    agesMs: agesFrom(firstAgesEndMs, seconds * 1000),
    objectTimesMs: objects.map(({ timeMs }) => timeMs).filter((timeMs) => timeMs >= startMs),
    peakBytes,
    commandSeconds,
    fullBackup,
    log: backup.log,
  }
}

/** Returns the age of the newest point that was stored at `atMs`. A backup is up to date at `startMs`. */
function ageAt(objects: readonly StoredJournalObject[], startMs: number, atMs: number): number {
  const stored = objects.filter(({ isPoint, storedMs }) => isPoint && storedMs <= atMs)
  return atMs - Math.max(startMs, ...stored.map(({ timeMs }) => timeMs))
}

/**
 * Uses and frees as much memory as a turn needs. A virtual machine can return unused memory to its host, and the next
 * use then costs about three times as much CPU time. A backup needs more memory, so it would mostly pay that.
 */
async function touchMemory({ temporaryFolder }: BenchBucket): Promise<void> {
  const [path, block] = [`${temporaryFolder}/touched`, new Uint8Array(8 * 1024 ** 2)]
  for (let bytes = 0; bytes < touchedBytes; bytes += block.byteLength) await appendFile(path, block)
  rmSync(path)
}

/**
 * Measures `count` pairs of intervals during one load: one with the backup, and directly afterwards one in which it is
 * paused. The speed of a shared machine changes too much to compare periods that are further apart.
 */
async function takePairs(
  target: TurnTarget,
  to: BenchBucket,
  perSecond: number,
  count: number,
): Promise<Omit<SenderPair, 'load'>[]> {
  await touchMemory(to)
  const backup = await RunningBackup.start(target.cluster, to)
  const interval = (): Promise<void> => sleep(everySeconds * 1000)
  const measurePairs = async (measure: Measure): Promise<Omit<SenderPair, 'load'>[]> => {
    const pairs: Omit<SenderPair, 'load'>[] = []
    while (pairs.length < count) {
      await awaitSteadyRounds(to)
      const during = await measure(interval)
      const endMs = Date.now()
      const without = await backup.whilePaused(() => measure(interval))
      pairs.push({ during, without, endAgeMs: ageAt(journalObjects(to), 0, endMs) })
    }
    return pairs
  }
  const finish = async (): Promise<void> => {
    await backup.kill()
    await to.store.removeAll()
  }
  return whileSending(target, perSecond, measurePairs, { leadInMs, finish })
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
