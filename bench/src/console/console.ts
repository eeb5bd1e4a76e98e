// Measures the console on a large cluster: how long each view takes to become usable, and how much CPU time an open
// view costs each node.
import { setTimeout as pause } from 'node:timers/promises'
import { type LocalNode, launchBrowser, PlannedCluster } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf } from '../process-usage.ts'
import { processorTime } from '../processor-time.ts'
import type { Outcome, Table } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import {
  busyGroup,
  type ClusterSize,
  fillCluster,
  laggingGroup,
  largeTopic,
  recentKey,
  sendsPerSecond,
} from './large-cluster.ts'
import {
  type BrowserWindow,
  type ConsoleView,
  type OpenView,
  openView,
  openWindow,
} from './open-view.ts'

export interface ConsoleOptions extends ClusterSize {
  /** How often each view is loaded. */
  readonly rounds: number
  /** The length of a window in which the CPU time is measured with an open view. */
  readonly seconds: number
  /** The names of the views to measure. The default is all of them. */
  readonly views?: readonly string[] | undefined
}

/** The CPU use of each node, in percent of a core. */
type Usage = readonly number[]

interface CostWindow {
  readonly view: string
  readonly before: Usage
  readonly open: Usage
  readonly after: Usage
  /** The share of the window in which the serving node was busy with a request of the view, by its own account. */
  readonly busyPercent: number
}

type Load = Pick<OpenView, 'usableMs' | 'shownMs'>

const goals = { usableMs: 1000, percent: 3 }
/** The views that repeat the most expensive requests. */
const expensiveViews = ['overview', 'cluster', 'topic', 'tail']
const costRounds = 2

function viewsOf({ records, partitions }: ClusterSize, middleMs: number): ConsoleView[] {
  const [topic, group] = [`topics/${largeTopic}`, `groups/${busyGroup}`]
  const middleOffset = Math.floor((5 * records) / partitions)
  const rows = [
    ['overview', '', 'records in'],
    ['cluster', 'cluster', 'Follower'],
    ['topics', 'topics', largeTopic],
    ['topic', topic, laggingGroup],
    ['newest', `${topic}/records`, 'steady'],
    ['key', `${topic}/records?key=${recentKey}`, '1 record among'],
    ['offset', `${topic}/records?partition=0&offset=${middleOffset}`, 'order-'],
    ['time', `${topic}/records?time=${middleMs}`, 'order-'],
    ['tail', `${topic}/records?start=live`, 'LivePause'],
    ['record', `${topic}/0/${middleOffset}`, laggingGroup],
    ['partitions', `${topic}/partitions`, 'End offset'],
    ['topic-delayed', `${topic}/delayed`, 'set-aside-'],
    ['groups', 'groups', laggingGroup],
    ['lagging-group', `groups/${laggingGroup}`, 'Ordered by'],
    ['group', group, 'Ordered by'],
    ['members', `${group}/members`, 'Members'],
    ['in-flight', `${group}/in-flight`, 'In flight'],
    ['group-dead-letters', `${group}/dead-letters`, 'always fails'],
    ['parked', `${group}/parked`, 'Parked'],
    ['dead-letters', 'dead-letters', busyGroup],
    ['delayed', 'delayed', largeTopic],
    ['transactions', 'transactions', 'Transactions'],
  ] as const
  return rows.map(([name, path, shows]) => ({ name, path, shows }))
}

export async function consoleAtScale(options: ConsoleOptions): Promise<Outcome> {
  const names = viewsOf(options, 0).map(({ name }) => name)
  const { views: chosen = names } = options
  if (chosen.some((name) => !names.includes(name)))
    throw new Error(`--views takes some of ${names.join(',')}, not ${chosen.join(',')}.`)
  if (options.groups <= 10) throw new Error(`--groups must be at least 11, not ${options.groups}.`)
  await using chromium = await launchBrowser()
  const browser = await openWindow(chromium)
  await using cluster = await PlannedCluster.start()
  const outcome = await whileNodesRun(cluster, async () => {
    using filled = await fillCluster(cluster, options)
    const views = viewsOf(options, filled.middleMs).filter(({ name }) => chosen.includes(name))
    // Give leaders time to move to their preferred nodes.
    await pause(500 * options.seconds)
    const used = processorTime(cluster.nodes)
    const loads = await loadTimes(browser, cluster.nodes, views, options.rounds)
    const expensive = views.filter(({ name }) => expensiveViews.includes(name))
    const windows = await costs(browser, cluster.nodes, expensive, options.seconds)
    filled.check()
    return {
      tables: [loadTable(options, loads), costTable(options, windows)],
      raw: { loads: Object.fromEntries(loads), windows, ...used() },
      place: 'Three nodes, the client and the browser share the machine.',
    }
  })
  // A clean stop would write 3,000 checkpoints that nobody reads.
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  return outcome
}

async function loadTimes(
  browser: BrowserWindow,
  [node]: readonly LocalNode[],
  views: readonly ConsoleView[],
  rounds: number,
): Promise<ReadonlyMap<string, readonly Load[]>> {
  const times = new Map(views.map(({ name }) => [name, [] as Load[]]))
  for (let round = 1; round <= rounds; round += 1) {
    for (const view of views) {
      await using open = await openView(browser, `http://${node!.http}`, view)
      times.get(view.name)!.push({ usableMs: open.usableMs, shownMs: open.shownMs })
      process.stderr.write(`${round}. ${view.name}: ${thousands(open.usableMs)} ms\n`)
    }
  }
  return times
}

/** Alternates between windows with an open view and windows of half that length without one. */
async function costs(
  browser: BrowserWindow,
  nodes: readonly LocalNode[],
  views: readonly ConsoleView[],
  seconds: number,
): Promise<CostWindow[]> {
  const whileOpen = async (view: ConsoleView): Promise<[Usage, number]> => {
    await using open = await openView(browser, `http://${nodes[0]!.http}`, view)
    const beforeMs = await open.busyMs()
    const usage = await usageOver(nodes, seconds)
    return [usage, ((await open.busyMs()) - beforeMs) / (10 * seconds)]
  }
  const windows: CostWindow[] = []
  let before = await usageOver(nodes, seconds / 2)
  for (let round = 1; round <= costRounds; round += 1) {
    for (const view of views) {
      const [open, busyPercent] = await whileOpen(view)
      const after = await usageOver(nodes, seconds / 2)
      windows.push({ view: view.name, before, open, after, busyPercent })
      process.stderr.write(
        `${round}. ${view.name}: ${listed(open)} % open, ${listed(after)} % closed\n`,
      )
      before = after
    }
  }
  return windows
}

async function usageOver(nodes: readonly LocalNode[], seconds: number): Promise<Usage> {
  const used = nodes.map((node) => cpuSeconds(pidsOf([node])))
  const startMs = performance.now()
  await pause(1000 * seconds)
  const tookMs = performance.now() - startMs
  return used.map((cpu) => (100_000 * cpu()) / tookMs)
}

function listed(percents: readonly number[]): string {
  return percents.map((percent) => rounded(percent, 1)).join(' ')
}

function loadTable(size: ClusterSize, loads: ReadonlyMap<string, readonly Load[]>): Table {
  return {
    title: `Time until a view is usable: ${thousands(size.partitions)} partitions, ${size.groups} groups, ${thousands(size.records)} records`,
    columns: ['view', 'median', `within ${thousands(goals.usableMs)} ms`, 'each', 'first data'],
    rows: [...loads].map(([name, own]) => {
      const times = own.map(({ usableMs }) => usableMs)
      return [
        name,
        `${thousands(median(times))} ms`,
        median(times) <= goals.usableMs ? 'yes' : 'no',
        times.map(thousands).join(' '),
        `${thousands(median(own.map(({ shownMs }) => shownMs)))} ms`,
      ]
    }),
    note: `Each load starts with an empty browser cache. The cluster receives ${sendsPerSecond} records per second.`,
  }
}

function costTable({ seconds }: ConsoleOptions, windows: readonly CostWindow[]): Table {
  const added = ({ before, open, after }: CostWindow, node: number): number =>
    open[node]! - (before[node]! + after[node]!) / 2
  const rows = [...Map.groupBy(windows, ({ view }) => view)].map(([name, own]) => {
    const percents = own[0]!.open.map((_, node) => median(own.map((each) => added(each, node))))
    return [
      name,
      listed(percents.slice(0, 1)),
      listed(percents.slice(1)),
      Math.max(...percents) < goals.percent ? 'yes' : 'no',
      listed(own.map((each) => added(each, 0))),
      listed(own.flatMap(({ before, after }) => [before[0]!, after[0]!])),
      listed(own.map(({ busyPercent }) => busyPercent)),
    ]
  })
  const serving = [
    'serving node in each round',
    'serving node without a view',
    'busy with requests',
  ]
  return {
    title: 'CPU use that an open view adds, in % of a core',
    columns: ['view', 'serving node', 'other nodes', `under ${goals.percent} %`, ...serving],
    rows,
    note: `Each round compares ${seconds} s with the view open to the ${seconds / 2} s before and after. The spread without a view shows the noise. The last column is what the node reports in Server-Timing, which leaves out event streams and the encoding of replies.`,
  }
}
