// `npm run bench -- console`: measures how long Chromium takes to load the console's overview. Every group has one
// member whose handlers do not return, and a backlog in every partition, so that doctor has much to inspect.
import { setTimeout as sleep } from 'node:timers/promises'
import { topic } from '@quorate/client'
import { launchBrowser, PlannedCluster } from '@quorate/cluster-tests'
import { chosen } from './chosen.ts'
import { sendKeyed } from './keyed-load.ts'
import { cpuSeconds, pidsOf } from './process-usage.ts'
import type { BenchmarkResult } from './report.ts'
import { median, thousands } from './statistics.ts'

type BrowserWindow = Awaited<ReturnType<Awaited<ReturnType<typeof launchBrowser>>['newContext']>>

export interface ConsoleOptions {
  readonly rounds: number
  readonly groups: number
  readonly parts?: readonly string[] | undefined
}

interface PageLoad {
  readonly loadMs: number
  readonly cpuMs: number
  readonly requests: readonly { url: string; startMs: number; endMs: number; bytes: number }[]
}

/** The topics over which the groups are spread, and the partitions of each topic. */
const layouts = {
  one: { topics: 1, partitions: 12 },
  many: { topics: 100, partitions: 3 },
  wide: { topics: 10, partitions: 100 },
}
type Part = keyof typeof layouts
const recordsPerPartition = 50

/** Runs in the page, which has loaded at the first frame that shows the verdict and the lag, and no busy part. */
const watcher = `window.loaded = new Promise(function check(resolve, reject) {
  const text = document.querySelector('main:has(h1):not(:has([aria-busy]))')?.textContent ?? ''
  const loadMs = performance.now()
  if (text.includes('could not') || loadMs > 30000) return reject(new Error(document.body.innerText))
  if (!/The cluster .*records in/.test(text)) return requestAnimationFrame(() => check(resolve, reject))
  const requests = performance.getEntriesByType('resource')
    .filter((each) => each.initiatorType === 'fetch')
    .map((each) => ({ url: each.name, startMs: each.startTime, endMs: each.responseEnd, bytes: each.decodedBodySize }))
  resolve({ loadMs, requests })
})`

export async function consoleOverview(options: ConsoleOptions): Promise<BenchmarkResult> {
  const parts = chosen('part', Object.keys(layouts) as Part[], options.parts)
  await using browser = await launchBrowser()
  // All loads share one window, because opening one keeps Chromium busy for seconds.
  const window = await browser.newContext({ viewport: { width: 1360, height: 900 } })
  await window.newPage()
  const raw: Record<string, PageLoad[]> = {}
  const rows: string[][] = []
  for (const part of parts) {
    await using cluster = await PlannedCluster.start()
    const release = await fill(cluster, part, options.groups)
    const loads: PageLoad[] = []
    while (loads.length < options.rounds) loads.push(await load(window, cluster))
    await release()
    // A clean stop would write checkpoints that nobody reads.
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    raw[part] = loads
    const figures = [
      median(loads.map(({ loadMs }) => loadMs)),
      loads[0]!.loadMs,
      median(loads.map(({ cpuMs }) => cpuMs)),
      median(loads.map(({ requests }) => requests.length)),
    ]
    rows.push([`${layouts[part].topics} × ${layouts[part].partitions}`, ...figures.map(thousands)])
  }
  const table = {
    title: `Loading the console's overview with ${options.groups} groups`,
    columns: ['topics × partitions', 'median, ms', 'first, ms', "nodes' CPU, ms", 'API requests'],
    rows,
    note: 'Each load starts in a new tab with an empty cache. The nodes, the members and the browser share the machine.',
  }
  return { tables: [table], raw }
}

/** Creates the topics, the backlog and the members. Returns a function that closes the members. */
async function fill(
  cluster: PlannedCluster,
  part: Part,
  groups: number,
): Promise<() => Promise<void>> {
  const { topics, partitions } = layouts[part]
  const client = await cluster.connect()
  const names = Array.from({ length: topics }, (_, index) => `topic-${index}`)
  for (const name of names) await client.admin.createTopic(name, { partitions, timeout: '1m' })
  const backlog = { records: recordsPerPartition * partitions, bytes: 100, keyOf: String }
  await Promise.all(names.map((name) => sendKeyed(client, name, backlog)))
  const released = Promise.withResolvers<void>()
  for (let index = 0; index < groups; index += 1) {
    const source = topic(names[index % topics]!, { codec: 'bytes' })
    await client.consume(source, { group: `group-${index}` }, () => released.promise)
  }
  await sleep(2000)
  return () => {
    const closed = client.close()
    released.resolve()
    return closed
  }
}

async function load(window: BrowserWindow, { nodes }: PlannedCluster): Promise<PageLoad> {
  await using page = await window.newPage()
  await (await window.newCDPSession(page)).send('Network.clearBrowserCache')
  await page.addInitScript(watcher)
  // Chromium is still starting the tab's processes.
  await sleep(500)
  const used = cpuSeconds(pidsOf(nodes))
  await page.goto(`http://${nodes[0]!.http}/`)
  const loaded = await page.evaluate<Omit<PageLoad, 'cpuMs'>>('window.loaded')
  return { ...loaded, cpuMs: 1000 * used() }
}
