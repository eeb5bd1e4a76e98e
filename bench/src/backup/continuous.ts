// Measures a continuous backup to a bucket, with 100 busy partitions. Long turns give the age of the newest restore point,
// the uploads and the memory. In further turns, the backup is paused again and again, to show what it costs senders. The
// same is done with the backup's baseline program, to show how much of that cost any backup would have on this machine.
//
// The command and the S3 server belong on other machines. Their files are therefore kept in memory, away from the nodes'
// disk, and they run on cores that the nodes and the producer do not use. A low priority would not be enough, because any
// work on the nodes' cores delays sends. With `sharesCores`, all processes use all cores.
import { mkdtempSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { areS3ServersInstalled, PlannedCluster, startS3Server } from '@quorate/cluster-tests'
import { allowedCores, confineTo, cpuSeconds, peaksWithChildren } from '../process-usage.ts'
import type { BenchmarkResult } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import {
  baselineTable,
  type LongTurn,
  longTurnTable,
  type SenderPair,
  senderTable,
} from './continuous-tables.ts'
import {
  type InterleavedCase,
  type InterleavedWindow,
  interleavedCases,
  interleavedTable,
  interleavedWindows,
  ratioOfWindow,
} from './interleaved.ts'
import {
  ageAt,
  type BenchBucket,
  everySeconds,
  journalObjects,
  RunningBackup,
  type StoredJournalObject,
} from './running-backup.ts'
import { backupPairs, baselinePairs, type IntervalPair } from './sender-pairs.ts'
import { recordBytes, type TurnTarget, turn } from './turn.ts'

export interface ContinuousBenchOptions {
  /** The number of turns with pairs of intervals at half of the highest rate. The other rates get one turn each. */
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly sharesCores?: boolean
  /** The default is 90 s at a tenth of the highest rate, and 300 s at half of it. No turn sends more than `longTurnBytesMax`. */
  readonly longTurnSeconds?: number | undefined
  /** The number of pairs in each turn below the highest rate. The default is 8. */
  readonly pairsPerTurn?: number | undefined
  /** The number of windows in each turn of `interleavedBackup`. The default is 36. */
  readonly windowsPerTurn?: number | undefined
}

const partitions = 100
const unpaced = Number.POSITIVE_INFINITY
/** The command plans each round from the one before it, so it needs up to two rounds to adapt to a new load. */
const leadInMs = 2 * everySeconds * 1000
/** The point of the second round stays the newest for one more interval. */
const firstAgesEndMs = leadInMs + everySeconds * 1000
/** The journal of a long turn is kept in memory. */
const longTurnBytesMax = 7 * 1024 ** 3
const sampleEveryMs = 10
const settleMs = 1000

/** The cluster and the bucket that all measurements of one benchmark run use. */
interface ContinuousSetup {
  readonly target: TurnTarget
  readonly to: BenchBucket
  /**
   * Measures the cluster's highest rate without a backup, in sends per second. Each turn calls it again, because the speed
   * of a shared machine can halve within minutes, and half of an earlier rate would then overload the nodes.
   */
  highest(): Promise<number>
}

export function continuousBackup(options: ContinuousBenchOptions): Promise<BenchmarkResult> {
  const { rounds, pairsPerTurn = 8 } = options
  return withSetup(options, async ({ target, to, highest }) => {
    const senderPairs: SenderPair[] = []
    for (const [load, share, turns, pairs] of [
      ['As fast as possible', unpaced, 1, 4],
      ['Half of the highest rate', 0.5, rounds, pairsPerTurn],
      ['A tenth of the highest rate', 0.1, 1, pairsPerTurn],
    ] as const) {
      const takeTurn = async (): Promise<IntervalPair[]> =>
        backupPairs(target, to, share === unpaced ? unpaced : share * (await highest()), pairs)
      senderPairs.push(...(await pairsOfTurns(load, turns, takeTurn)))
    }
    return { tables: [senderTable(senderPairs)], raw: { senderPairs } }
  })
}

/** Measures the age of the newest restore point, the uploads and the memory, in two long turns. */
export function pointAges(options: ContinuousBenchOptions): Promise<BenchmarkResult> {
  return withSetup(options, async (setup) => {
    const longTurns = await takeLongTurns(setup, options)
    return { tables: [longTurnTable(longTurns, partitions)], raw: { longTurns } }
  })
}

/** Each round has one turn with the remote bucket, and every fourth round has a control. rclone gets one turn in all. */
export function interleavedBackup(options: ContinuousBenchOptions): Promise<BenchmarkResult> {
  const { rounds, windowsPerTurn = 36 } = options
  const ofRound = (round: number): InterleavedCase[] =>
    round % 4 === 0 ? ['remote', 'control'] : ['remote']
  const cases = Array.from({ length: rounds }, (_, round) => ofRound(round)).flat()
  return withSetup(options, async ({ target, to, highest }) => {
    const windows: InterleavedWindow[] = []
    for (const [at, kind] of [...cases, 'local' as const].entries()) {
      // rclone does not know the files of the remote bucket's stand-in, and cannot delete them.
      const bucket = { ...to, prefix: `turn-${at}` }
      const perSecond = (await highest()) / 2
      const own = await interleavedWindows(target, bucket, perSecond, kind, windowsPerTurn)
      const ratio = rounded(median(own.map(ratioOfWindow)), 3)
      process.stderr.write(`${interleavedCases[kind]}: the ratio is ${ratio}.\n`)
      windows.push(...own)
    }
    return { tables: [interleavedTable(windows)], raw: { interleavedWindows: windows } }
  })
}

export function backupBaseline(options: ContinuousBenchOptions): Promise<BenchmarkResult> {
  const { rounds, pairsPerTurn = 8 } = options
  return withSetup(options, async ({ target, to, highest }) => {
    const pairs = await pairsOfTurns('Half of the highest rate', rounds, async () =>
      baselinePairs(target, to, (await highest()) / 2, pairsPerTurn),
    )
    return { tables: [baselineTable(pairs)], raw: { baselinePairs: pairs } }
  })
}

/** Starts the S3 server and the cluster on their cores, warms the nodes up, and then runs `measure`. */
async function withSetup(
  options: ContinuousBenchOptions,
  measure: (setup: ContinuousSetup) => Promise<BenchmarkResult>,
): Promise<BenchmarkResult> {
  if (!areS3ServersInstalled())
    throw new Error('This benchmark needs an S3 server. Run `.ci/install stores`.')
  const cores = allowedCores()
  if (cores.length < 2) throw new Error('This benchmark needs at least two cores.')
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
  const to = { store, storeFolder, prefix: 'short', temporaryFolder, cores: backupCores }
  const { tables, raw } = await whileNodesRun(cluster, async () => {
    // The warm-up is long, because V8's optimizing compiler competes with the load for the nodes' cores.
    await turn(target, unpaced, () => sleep(options.warmUpSeconds * 3000))
    return measure({ target, to, highest: () => highestRate(target, options.warmUpSeconds) })
  })
  const layout = options.sharesCores
    ? 'All processes share the cores.'
    : `The nodes and the producer use ${clusterCores.length} of ${cores.length} cores, and the command and the S3 server use the rest.`
  return { tables: tables.map((table) => ({ ...table, note: `${layout} ${table.note}` })), raw }
}

async function highestRate(target: TurnTarget, seconds: number): Promise<number> {
  const leadIn = { leadInMs: seconds * 500 }
  const { perSecond } = await turn(target, unpaced, () => sleep(seconds * 1000), leadIn)
  process.stderr.write(`The highest rate is ${thousands(perSecond)} sends/s.\n`)
  return perSecond
}

async function pairsOfTurns(
  load: string,
  turns: number,
  takeTurn: () => Promise<IntervalPair[]>,
): Promise<SenderPair[]> {
  const all: SenderPair[] = []
  for (let taken = 0; taken < turns; taken += 1) {
    const pairs = await takeTurn()
    const medians = pairs.map(({ during, without }) => `${during.p50Ms}/${without.p50Ms}`)
    process.stderr.write(`${load}: p50 in ms, with/without: ${medians.join(', ')}\n`)
    all.push(...pairs.map((pair) => ({ load, ...pair })))
  }
  return all
}

async function takeLongTurns(
  { target, to, highest }: ContinuousSetup,
  { longTurnSeconds }: ContinuousBenchOptions,
): Promise<LongTurn[]> {
  const longTurns: LongTurn[] = []
  for (const [divisor, usualSeconds] of [
    [10, 90],
    [2, 300],
  ] as const) {
    const own = { ...to, prefix: `long-${divisor}` }
    const perSecond = (await highest()) / divisor
    const secondsMax = Math.floor(longTurnBytesMax / (perSecond * recordBytes))
    const seconds = Math.min(longTurnSeconds ?? usualSeconds, secondsMax)
    longTurns.push(await takeLongTurn(target, own, perSecond, seconds))
  }
  return longTurns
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
    await to.store.removeAll()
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
