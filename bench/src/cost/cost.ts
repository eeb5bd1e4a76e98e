// Reports what one record costs in each workload of `peers`. Counts repeat much better than elapsed times, so they show
// gains that the noise of a shared machine hides.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import * as ownLibrary from '@quorate/client'
import type { PlannedCluster } from '@quorate/cluster-tests'
import { checkDistinctNames, parseCheckout } from '../checkout.ts'
import { chosen } from '../chosen.ts'
import { type PeersOptions, progress, rotated, untilQuiet } from '../peers/peers.ts'
import { killServers } from '../peers/processes.ts'
import type { BenchmarkTopic } from '../peers/system.ts'
import { libraryOf, openTopic } from '../peers/systems/quorate.ts'
import { drain, sendAtRate, sendUnderLoad, sendUntilWarm } from '../peers/workload.ts'
import { pidsOf, signalAll } from '../process-usage.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { median, thousands } from '../statistics.ts'
import { costPerRecord, type LedgerRows, startCountedCluster } from './ledger.ts'

const allParts = ['200', '1000', 'load', 'drain'] as const
type Part = (typeof allParts)[number]
type Round = Partial<Record<Part, LedgerRows>>

const partTitles: Record<Part, string> = {
  200: '200 sends/s',
  1000: '1,000 sends/s',
  load: '2,000 in flight',
  drain: 'A group drains',
}

interface Version {
  readonly name: string
  readonly cluster: PlannedCluster
  readonly library: typeof ownLibrary
  readonly rounds: Round[]
}

export async function cost(options: Omit<PeersOptions, 'kills'>): Promise<BenchmarkResult> {
  const parts = chosen('part', allParts, options.parts)
  const checkouts = (options.checkouts ?? []).map(parseCheckout)
  checkDistinctNames(['quorate', ...checkouts.map(({ name }) => name)])
  const versions: Version[] = []
  try {
    for (const checkout of [undefined, ...checkouts]) {
      const folder = join(options.dataFolder, String(versions.length))
      mkdirSync(folder)
      const library = checkout === undefined ? ownLibrary : await libraryOf(checkout)
      const cluster = await startCountedCluster(folder, checkout?.script)
      const version = { name: checkout?.name ?? 'quorate', cluster, library, rounds: [] }
      versions.push(version)
      await warmUp(version, parts, options.warmUpSeconds)
    }
    for (let round = 0; round < options.rounds; round += 1) {
      progress(`round ${round + 1} of ${options.rounds}`)
      for (const version of rotated(versions, round)) {
        const work = (topic: BenchmarkTopic) => measure(version, topic, parts, options.seconds)
        version.rounds.push(await turn(version, `round-${round}`, work))
      }
    }
  } finally {
    await Promise.all(versions.map(({ cluster }) => killServers(cluster.nodes)))
  }
  const raw = { versions: versions.map(({ name, rounds }) => ({ name, rounds })) }
  return { tables: [tableOf(versions, parts)], raw }
}

async function warmUp(version: Version, parts: Part[], seconds: number): Promise<void> {
  progress(`${version.name} is warming up`)
  const pids = pidsOf(version.cluster.nodes)
  if (parts.includes('200') || parts.includes('1000')) {
    await turn(version, 'lone', (topic) => sendUntilWarm(topic, pids, seconds / 8))
  }
  // V8 discards some of its code when it meets a second topic or group.
  for (const name of ['first', 'second']) {
    await turn(version, name, (topic) => measure(version, topic, parts, seconds / 2 / parts.length))
  }
  progress(`${version.name} has warmed up, with the processes ${pids.join(',')}`)
}

/** Runs `work` on a new topic. The nodes are paused between their turns. */
async function turn<Result>(
  { cluster, library }: Version,
  name: string,
  work: (topic: BenchmarkTopic) => Promise<Result>,
): Promise<Result> {
  signalAll(pidsOf(cluster.nodes), 'SIGCONT')
  const topic = await openTopic(cluster, await library.connect(cluster.servers), name, library)
  const result = await work(topic).finally(() => topic.close())
  await untilQuiet(pidsOf(cluster.nodes), 1)
  signalAll(pidsOf(cluster.nodes), 'SIGSTOP')
  return result
}

async function measure(
  { name, cluster }: Version,
  topic: BenchmarkTopic,
  parts: readonly Part[],
  seconds: number,
): Promise<Round> {
  const round: Round = {}
  // The first sends open connections and files, so they are not counted.
  let stored = (await sendAtRate(topic, 1000, seconds / 8)).count
  for (const part of parts) {
    if (part === 'drain' && !parts.includes('load')) stored += await sendUnderLoad(topic, seconds)
    await untilQuiet(pidsOf(cluster.nodes), seconds / 2)
    const latencies: LedgerRows = {}
    const costs = await costPerRecord(cluster, async () => {
      progress(`${name}: ${partTitles[part]}`)
      if (part === 'drain') return drain(topic, stored).then(() => stored)
      if (part === 'load') return sendUnderLoad(topic, seconds)
      const { p50Ms, p99Ms, count } = await sendAtRate(topic, Number(part), seconds)
      Object.assign(latencies, { 'p50 of a send, in ms': p50Ms, 'p99 of a send, in ms': p99Ms })
      return count
    })
    round[part] = { ...costs, ...latencies }
    stored = await topic.stored()
  }
  return round
}

/** Builds the report's table. Each cell has one figure for each compared checkout, as in `23.4 / 28.2`. */
function tableOf(versions: readonly Version[], parts: readonly Part[]): ReportTable {
  const titles = new Set(parts.flatMap((part) => Object.keys(versions[0]?.rounds[0]?.[part] ?? {})))
  const figure = ({ rounds }: Version, title: string, part: Part): string => {
    const value = median(rounds.flatMap((round) => round[part]?.[title] ?? []))
    if (Number.isNaN(value)) return '–'
    return value >= 100 ? thousands(value) : String(Number(value.toPrecision(3)))
  }
  const cell = (title: string, part: Part): string =>
    versions.map((version) => figure(version, title, part)).join(' / ')
  return {
    title: `The cost of a record of 1 KiB: ${versions.map(({ name }) => name).join(' / ')}`,
    columns: ['Measurement', ...parts.map((part) => partTitles[part])],
    rows: [...titles].map((title) => [title, ...parts.map((part) => cell(title, part))]),
    note: [
      'Each figure is the median of all rounds. Counts and CPU times are per record, and cover all three nodes, unless',
      'the row says otherwise. Linux can overstate the bytes of small writes. bench/README.md explains the rows.',
    ].join('\n'),
  }
}
