// Runs one workload against quorate and other systems, which take turns in a rotating order. Each system starts and
// warms up once. Between its turns it has no clients and no topics, and its servers are paused with SIGSTOP, so
// that they keep their compiled code but use no CPU.
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { checkDistinctNames } from '../checkout.ts'
import { chosen } from '../chosen.ts'
import { IoCgroups } from '../io-cgroups.ts'
import { cpuSeconds, signalAll } from '../process-usage.ts'
import type { BenchmarkResult } from '../report.ts'
import { type Figures, figureText, type SystemResult, summary } from './figures.ts'
import { sendOnLimitedDisk } from './limited-load.ts'
import type { BenchmarkTopic, BrokerServers, System } from './system.ts'
import { bullMq } from './systems/bullmq.ts'
import { jetStream } from './systems/jetstream.ts'
import { kafka } from './systems/kafka.ts'
import { limitProgram } from './systems/limit.ts'
import { quorate, quorateCheckout } from './systems/quorate.ts'
import { measureTail, slowSecondsTable } from './tail-latency.ts'
import {
  allParts,
  defaultParts,
  measure,
  sendUntilWarm,
  type WorkloadPart,
  writeGap,
} from './workload.ts'

export interface PeersOptions {
  readonly rounds: number
  /** The length of each run at a fixed rate. The other runs scale with it. */
  readonly seconds: number
  readonly warmUpSeconds: number
  /** The number of rounds in which a leader is killed. It is at most `rounds`. */
  readonly kills: number
  readonly dataFolder: string
  readonly systems?: readonly string[] | undefined
  readonly parts?: readonly string[] | undefined
  /** Other checkouts of quorate, each as `NAME=DIR`. */
  readonly checkouts?: readonly string[] | undefined
  /** The limit of each server's disk in the part `disk`, in MB/s. */
  readonly diskRate?: number | undefined
  /** The length of each turn of the part `tail`. */
  readonly tailSeconds?: number | undefined
}

interface Entrant {
  readonly system: System
  readonly result: SystemResult
  /** The paused servers. It is undefined before they start and after they stop. */
  servers?: BrokerServers | undefined
  readonly folder: string
  /** The time after which a turn counts as stuck. */
  readonly turnSecondsMax: number
  /** The number of topics created so far. */
  topics: number
}

/** The rate of a common cloud volume, in MB/s. */
const defaultDiskRate = 125
const defaultTailSeconds = 60
const knownSystems = [quorate, jetStream, kafka(false), kafka(true), bullMq, limitProgram]

export async function peers(options: PeersOptions): Promise<BenchmarkResult> {
  const compared = chosenSystems(options)
  const parts = chosen('part', allParts, options.parts ?? defaultParts)
  const entrants = compared.map((system) => newEntrant(system, options))
  const { rounds, seconds, dataFolder, diskRate = defaultDiskRate } = options
  const measured = parts.filter((part) => ['latency', 'load', 'drain'].includes(part))
  using cgroups = parts.includes('disk') ? new IoCgroups(dataFolder) : undefined
  const kills = parts.includes('kill') ? Math.min(options.kills, rounds) : 0
  try {
    for (const entrant of entrants) {
      await start(entrant)
      cgroups?.add(entrant.servers?.pids() ?? [])
      await warmUp(entrant, cgroups ? [...measured, 'load'] : measured, options)
    }
    if (measured.length > 0) {
      await runRounds(entrants, options, (topic, pids) => measure(topic, pids, measured, seconds))
    }
    if (cgroups !== undefined) {
      const disk = { cgroups, bytesPerSecond: 1e6 * diskRate, folder: dataFolder }
      await runRounds(entrants, options, (topic, pids) =>
        sendOnLimitedDisk(topic, pids, disk, seconds),
      )
    }
    if (parts.includes('tail')) await runTailRounds(entrants, options)
    // The kills come last, because a restarted server has lost its warm-up.
    for (let round = 0; round < kills; round += 1) {
      for (const entrant of rotated(entrants, round)) {
        const single = entrant.system.single === true
        const work = async (topic: BenchmarkTopic): Promise<Figures> =>
          topic.leader ? { gap: await writeGap(topic, single) } : {}
        record(entrant, round, await turn(entrant, work, seconds))
      }
    }
  } finally {
    await Promise.all(entrants.map(stop))
  }
  const systems = entrants.map(({ result }) => result)
  const limits = cgroups
    ? ` On the limited disks, cgroup v${cgroups.version} allows each server ${diskRate} MB/s.`
    : ''
  const place = `The servers of one system and its client share the machine.${limits}`
  const tables = [...summary(systems), slowSecondsTable(systems)].filter(
    ({ rows }) => rows.length > 0,
  )
  return { tables, raw: { systems }, place }
}

/**
 * Runs another workload than that of `peers`. To warm up, each system repeats it for the warm-up time, and for up to
 * three times as long while its CPU time per record or transaction still falls by more than a twentieth.
 */
export async function takeTurns(
  compared: readonly System[],
  options: PeersOptions,
  work: (topic: BenchmarkTopic, pids: number[], isWarmUp?: boolean) => Promise<Figures>,
): Promise<SystemResult[]> {
  const { warmUpSeconds } = options
  const entrants = compared.map((system) => newEntrant(system, options))
  const repeatUntilWarm = async (entrant: Entrant): Promise<void> => {
    const startedMs = performance.now()
    for (let lowest = Number.POSITIVE_INFINITY; ;) {
      const figures = await withTopic(entrant, (topic, pids) => work(topic, pids, true))
      const name = 'cpuPerRecord' in figures ? 'cpuPerRecord' : 'cpuPerTransaction'
      const cpu = figures[name] ?? 0
      progress(`warm-up, ${entrant.system.name}: ${name} ${figureText(cpu)}`)
      const secondsMax = cpu < 0.95 * lowest ? 3 * warmUpSeconds : warmUpSeconds
      if (performance.now() - startedMs >= 1000 * secondsMax) return
      lowest = Math.min(lowest, cpu)
    }
  }
  try {
    for (const entrant of entrants) {
      await start(entrant)
      await awake(entrant, () => repeatUntilWarm(entrant))
    }
    await runRounds(entrants, options, work)
  } finally {
    await Promise.all(entrants.map(stop))
  }
  return entrants.map(({ result }) => result)
}

/** Gives each system one turn with `work` in every round, and records the figures. */
async function runRounds(
  entrants: readonly Entrant[],
  { rounds, seconds }: PeersOptions,
  work: (topic: BenchmarkTopic, pids: number[]) => Promise<Figures>,
): Promise<void> {
  for (let round = 0; round < rounds; round += 1) {
    for (const entrant of rotated(entrants, round))
      record(entrant, round, await turn(entrant, work, seconds))
  }
}

/** Runs the rounds of the part `tail`, which records the course of each turn besides its figures. */
async function runTailRounds(entrants: readonly Entrant[], options: PeersOptions): Promise<void> {
  const { rounds, seconds, tailSeconds = defaultTailSeconds } = options
  for (let round = 0; round < rounds; round += 1) {
    for (const entrant of rotated(entrants, round)) {
      const work = (topic: BenchmarkTopic) => measureTail(topic, tailSeconds, seconds)
      const outcome = await turn(entrant, work, seconds)
      if (outcome === undefined) continue
      record(entrant, round, outcome.figures)
      entrant.result.tailRuns = [...(entrant.result.tailRuns ?? []), outcome.run]
    }
  }
}

function newEntrant(system: System, options: PeersOptions): Entrant {
  return {
    system,
    result: { ...system, versions: '', rounds: [] },
    folder: join(options.dataFolder, system.name),
    turnSecondsMax:
      60 +
      15 * options.seconds +
      6 * options.warmUpSeconds +
      (options.tailSeconds ?? defaultTailSeconds),
    topics: 0,
  }
}

function chosenSystems({ systems, checkouts = [] }: PeersOptions): System[] {
  const known = knownSystems.map(({ name }) => name)
  const names = chosen('system', known, systems)
  const all = [
    ...knownSystems.filter(({ name }) => names.includes(name)),
    ...checkouts.map(quorateCheckout),
  ]
  checkDistinctNames(all.map(({ name }) => name))
  for (const { checkInstalled } of all) checkInstalled?.()
  return all
}

export function rotated<Item>(entrants: readonly Item[], round: number): Item[] {
  const first = round % entrants.length
  return [...entrants.slice(first), ...entrants.slice(0, first)]
}

/** Warms the servers up with lone sends, and repeats a short form of the workload for the warm-up time. */
async function warmUp(
  entrant: Entrant,
  parts: WorkloadPart[],
  options: PeersOptions,
): Promise<void> {
  const { seconds, warmUpSeconds } = options
  await awake(entrant, async () => {
    await withTopic(entrant, (topic, pids) => sendUntilWarm(topic, pids, warmUpSeconds / 4))
    const untilMs = performance.now() + 1000 * warmUpSeconds
    do
      await withTopic(entrant, (topic, pids) =>
        measure(topic, pids, parts, Math.min(seconds, 0.75)),
      )
    while (performance.now() < untilMs)
  })
  progress(`${entrant.system.name} has warmed up`)
}

/** Gives a system the machine and a new topic. Its servers get up to half of `seconds` to come to rest. */
function turn<Result>(
  entrant: Entrant,
  work: (topic: BenchmarkTopic, pids: number[]) => Promise<Result>,
  seconds: number,
): Promise<Result | undefined> {
  return awake(entrant, async (servers) => {
    const result = await withTopic(entrant, async (topic, pids) => {
      await untilQuiet(pids, seconds / 2)
      return work(topic, pids)
    })
    await untilQuiet(servers.pids(), seconds / 2)
    return result
  })
}

/** Lets the servers run during `work`. If it fails, the report gets the error and the servers stop for good. */
async function awake<Result>(
  entrant: Entrant,
  work: (servers: BrokerServers) => Promise<Result>,
): Promise<Result | undefined> {
  const { servers } = entrant
  if (servers === undefined) return undefined
  signalAll(servers.pids(), 'SIGCONT')
  try {
    const result = await work(servers)
    signalAll(servers.pids(), 'SIGSTOP')
    // Data that a system left in the page cache must not be written during the next system's turn.
    execFileSync('sync', ['--file-system', entrant.folder])
    return result
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error)
    progress(`${entrant.system.name} failed: ${message}`)
    entrant.result.failure = message.split('\n')[0]!
    await stop(entrant)
    return undefined
  }
}

async function withTopic<Result>(
  entrant: Entrant,
  work: (topic: BenchmarkTopic, pids: number[]) => Promise<Result>,
): Promise<Result> {
  const servers = entrant.servers!
  entrant.topics += 1
  const run = async (): Promise<Result> => {
    const topic = await servers.open(`bench-${entrant.topics}`)
    const result = await work(topic, servers.pids()).catch(async (error: unknown) => {
      // The error of the work is the one to report.
      await topic.close().catch(() => {})
      throw error
    })
    await topic.close()
    return result
  }
  const late = Promise.withResolvers<never>()
  const error = new Error(`A turn took more than ${entrant.turnSecondsMax} seconds.`)
  const timer = setTimeout(late.reject, 1000 * entrant.turnSecondsMax, error)
  return Promise.race([run(), late.promise]).finally(() => clearTimeout(timer))
}

/** Waits until the servers use less than a fifth of a core, but no longer than `secondsMax`. */
export async function untilQuiet(pids: readonly number[], secondsMax: number): Promise<void> {
  const untilMs = performance.now() + 1000 * secondsMax
  while (performance.now() < untilMs) {
    const cpu = cpuSeconds(pids)
    await sleep(100)
    if (cpu() < 0.02) return
  }
}

function record({ result }: Entrant, round: number, figures: Figures | undefined): void {
  if (figures === undefined) return
  result.rounds[round] = { ...result.rounds[round], ...figures }
  const texts = Object.entries(figures).map(([name, value]) => `${name} ${figureText(value)}`)
  if (texts.length > 0) progress(`round ${round + 1}, ${result.name}: ${texts.join(', ')}`)
}

async function start(entrant: Entrant): Promise<void> {
  mkdirSync(entrant.folder)
  entrant.servers = await entrant.system.start(entrant.folder)
  entrant.result.versions = entrant.servers.versions
}

async function stop(entrant: Entrant): Promise<void> {
  const { servers } = entrant
  entrant.servers = undefined
  await servers?.stop()
}

export function progress(text: string): void {
  process.stderr.write(`${Math.round(process.uptime())} s: ${text}\n`)
}
