// Measures how fast the Python clients and the Node.js client drain the same backlog and send the same records, each with
// its default options. Another checkout takes turns with this one, with its own nodes and clients.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as ownLibrary from '@quorate/client'
import { PlannedCluster, pythonCommand, pythonPackage } from '@quorate/cluster-tests'
import { type Checkout, checkDistinctNames, nodesOf, parseCheckout } from '../checkout.ts'
import { chosen } from '../chosen.ts'
import { progress, rotated } from '../peers/peers.ts'
import { libraryOf } from '../peers/systems/quorate.ts'
import { pidsOf, signalAll } from '../process-usage.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import {
  drain,
  fillBacklog,
  type PythonRun,
  type PythonSetup,
  send,
  senders,
  workers,
} from './workloads.ts'

export interface PythonOptions {
  readonly rounds: number
  readonly records: number
  readonly parts?: readonly string[] | undefined
  /** Other checkouts of quorate, each as `NAME=DIR`. */
  readonly checkouts?: readonly string[] | undefined
}

const parts = {
  drain: { kinds: workers, measure: drain, title: 'One worker drains', unit: 'message' },
  send: { kinds: senders, measure: send, title: 'One client sends', unit: 'record' },
}
type Part = keyof typeof parts

interface Run extends PythonRun {
  readonly checkout: string
  readonly part: Part
  readonly kind: string
}

export async function python(options: PythonOptions): Promise<BenchmarkResult> {
  if (!existsSync(pythonCommand)) throw new Error('Run .ci/install python before this benchmark.')
  const { rounds, records } = options
  const measured = chosen<Part>('part', ['drain', 'send'], options.parts)
  const checkouts = (options.checkouts ?? []).map(parseCheckout)
  checkDistinctNames(['quorate', ...checkouts.map(({ name }) => name)])
  const setups: PythonSetup[] = []
  const runs: Run[] = []
  try {
    for (const checkout of [undefined, ...checkouts]) {
      const setup = await start(checkout, records)
      setups.push(setup)
      await awake(setup, async () => {
        if (measured.includes('drain')) await fillBacklog(setup)
        // Round 0 warms up the nodes.
        await turn(setup, measured, 0)
      })
    }
    for (let round = 1; round <= rounds; round++) {
      for (const setup of rotated(setups, round))
        runs.push(...(await awake(setup, () => turn(setup, measured, round))))
    }
  } finally {
    for (const { cluster } of setups) {
      signalAll(pidsOf(cluster.nodes), 'SIGCONT')
      await cluster.stop()
    }
  }
  return { tables: measured.map((part) => summary(part, runs, records)), raw: { records, runs } }
}

async function start(checkout: Checkout | undefined, records: number): Promise<PythonSetup> {
  const library = checkout === undefined ? ownLibrary : await libraryOf(checkout)
  const root = checkout === undefined ? pythonPackage : join(checkout.root, 'clients/python')
  const cluster = await PlannedCluster.start(checkout && nodesOf(checkout.script))
  return { name: checkout?.name ?? 'quorate', cluster, library, root, records }
}

/** Lets the nodes run only during `work`, so that they take no CPU time from those of another checkout. */
async function awake<Result>(
  { cluster }: PythonSetup,
  work: () => Promise<Result>,
): Promise<Result> {
  signalAll(pidsOf(cluster.nodes), 'SIGCONT')
  const result = await whileNodesRun(cluster, work)
  signalAll(pidsOf(cluster.nodes), 'SIGSTOP')
  return result
}

async function turn(setup: PythonSetup, measured: Part[], round: number): Promise<Run[]> {
  await using client = await setup.library.connect(setup.cluster.servers)
  const runs: Run[] = []
  for (const part of measured) {
    for (const kind of Object.keys(parts[part].kinds)) {
      const name = `${part}-${kind}-${round}`
      const run = await parts[part].measure(setup, client, kind, name)
      if (run === undefined) continue
      runs.push({ checkout: setup.name, part, kind, ...run })
      const [own, nodes] = [run.cpuSeconds, run.nodesCpuSeconds].map((seconds) =>
        rounded((1e6 * seconds) / run.records, 1),
      )
      const rate = thousands(run.records / run.seconds)
      progress(`${setup.name}, ${name}: ${rate}/s, client ${own} µs, nodes ${nodes} µs`)
    }
  }
  return runs
}

function summary(part: Part, all: readonly Run[], records: number): ReportTable {
  const { kinds, title, unit } = parts[part]
  const checkouts = [...new Set(all.map(({ checkout }) => checkout))].sort()
  const rate = (run: Run): number => run.records / run.seconds
  const rows = checkouts.flatMap((checkout) => {
    const runsOf = (kind: string): Run[] =>
      all.filter((run) => run.checkout === checkout && run.part === part && run.kind === kind)
    const measured = Object.entries(kinds).filter(([kind]) => runsOf(kind).length > 0)
    return measured.map(([kind, label]) => {
      const middle = (figure: (run: Run, at: number) => number): number =>
        median(runsOf(kind).map(figure))
      return [
        checkouts.length > 1 ? `${checkout}: ${label}` : label,
        thousands(middle(rate)),
        rounded(middle((run, at) => rate(run) / rate(runsOf('node')[at]!))),
        rounded(
          middle((run) => (1e6 * run.cpuSeconds) / run.records),
          1,
        ),
        rounded(
          middle((run) => (1e6 * run.nodesCpuSeconds) / run.records),
          1,
        ),
      ]
    })
  })
  return {
    title: `${title} ${thousands(records)} JSON records of 1 KiB`,
    columns: [
      'Client',
      `${unit === 'message' ? 'Messages' : 'Records'} per second`,
      '÷ Node.js',
      `Client's CPU per ${unit}, in µs`,
      `Nodes' CPU per ${unit}, in µs`,
    ],
    rows,
  }
}
