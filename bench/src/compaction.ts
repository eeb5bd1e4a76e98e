// `npm run bench -- compaction`: overwrites random keys of a compacted topic. The part `load` measures its size on disk and
// its rate of sends, beside a topic without compaction. The part `keys` measures the work at two numbers of keys.
import { randomInt } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, topic } from '@quorate/client'
import { type LocalNode, PlannedCluster } from '@quorate/cluster-tests'
import { chosen } from './chosen.ts'
import { cpuSeconds, peakResidentBytes, pidsOf } from './process-usage.ts'
import type { BenchmarkResult, ReportTable } from './report.ts'
import { median, rounded, thousands } from './statistics.ts'
import { whileNodesRun } from './while-nodes-run.ts'

export interface CompactionOptions {
  readonly minutes: number
  readonly rounds: number
  readonly keys: number
  readonly parts?: readonly string[] | undefined
}

interface Table {
  readonly name: string
  readonly keys: number
  readonly valueBytes: number
}

const inFlight = 2000
const sampleMs = 200
const keyBytes = 12
const mib = 1024 * 1024
/** In each round, the topic without compaction gets this share of the compacted topic's time. */
const referenceShare = 1 / 6
/** The number of records per key that the part `keys` writes to warm up, and then while it measures. */
const [warmUpWrites, measuredWrites] = [3, 5]

export async function compaction(options: CompactionOptions): Promise<BenchmarkResult> {
  const parts = chosen('part', ['load', 'keys'], options.parts)
  const load = parts.includes('load')
    ? await onCluster((...on) => underLoad(options, ...on))
    : undefined
  const sizes = []
  for (const keys of parts.includes('keys') ? [options.keys, 10 * options.keys] : [])
    sizes.push(await onCluster((...on) => workFor(keys, ...on)))
  const tables = [
    ...(load ? [loadTable(options, load)] : []),
    ...(sizes.length > 0 ? [keysTable(sizes)] : []),
  ]
  return { tables, raw: { load, sizes } }
}

async function onCluster<Result>(
  measure: (client: Client, nodes: readonly LocalNode[]) => Promise<Result>,
): Promise<Result> {
  await using cluster = await PlannedCluster.start({})
  await using client = await cluster.connect()
  return await whileNodesRun(cluster, () => measure(client, cluster.nodes))
}

/** Sends records with `inFlight` of them unacknowledged, until `nextKey` gives no key. Returns the sends per second. */
async function send(
  client: Client,
  table: Table,
  nextKey: () => number | undefined,
): Promise<number> {
  const target = topic(table.name, { codec: 'bytes' })
  const value = new Uint8Array(table.valueBytes).fill(0x78)
  await using producer = client.producer()
  const startMs = performance.now()
  let sent = 0
  const sendOneByOne = async (): Promise<void> => {
    for (let key = nextKey(); key !== undefined; key = nextKey()) {
      await producer.send(target, value, { key: `key-${10 ** (keyBytes - 5) + key}` })
      sent += 1
    }
  }
  await Promise.all(Array.from({ length: inFlight }, sendOneByOne))
  return (1000 * sent) / (performance.now() - startMs)
}

function fill(client: Client, table: Table): Promise<number> {
  let key = 0
  return send(client, table, () => (key < table.keys ? key++ : undefined))
}

function overwrite(client: Client, table: Table, goesOn: () => boolean): Promise<number> {
  return send(client, table, () => (goesOn() ? randomInt(table.keys) : undefined))
}

function overwriteFor(client: Client, table: Table, forMs: number): Promise<number> {
  const untilMs = performance.now() + forMs
  return overwrite(client, table, () => performance.now() < untilMs)
}

async function countersOf(nodes: readonly LocalNode[]): Promise<{ read: number; copied: number }> {
  const sum = async (name: string): Promise<number> => {
    const all = await Promise.all(
      nodes.map((node) => node.metric(`quorate_compaction_${name}_bytes_total`)),
    )
    return all.reduce<number>((total, bytes) => total + (bytes ?? 0), 0)
  }
  return { read: await sum('read'), copied: await sum('copied') }
}

/** Returns the size of the files in these replica directories of a node. */
function fileBytesOf({ data }: LocalNode, replicas: readonly string[]): number {
  const paths = replicas.flatMap((replica) => {
    const folder = join(data, 'groups', replica)
    return readdirSync(folder).map((name) => join(folder, name))
  })
  return paths.reduce(
    (sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0),
    0,
  )
}

interface Load {
  readonly liveBytes: number
  readonly rounds: readonly { readonly compacted: number; readonly reference: number }[]
  /** The size of the fullest node's replicas at each sample. `log` includes the entries that are still in the WAL. */
  readonly samples: readonly { readonly files: number; readonly log: number }[]
  readonly copiedShare: number
}

async function underLoad(
  { minutes, rounds: count, keys }: CompactionOptions,
  client: Client,
  nodes: readonly LocalNode[],
): Promise<Load> {
  const table = { name: 'table', keys, valueBytes: 1024 }
  const reference = { ...table, name: 'reference' }
  const liveBytes = keys * (keyBytes + table.valueBytes)
  const replicasOf = ({ data }: LocalNode): string[] => readdirSync(join(data, 'groups'))
  const others = new Set(nodes.flatMap(replicasOf))
  await client.admin.createTopic(table.name, { partitions: 3, cleanupPolicy: 'compact' })
  await fill(client, table)
  const replicas = nodes.map((node) => replicasOf(node).filter((name) => !others.has(name)))
  await client.admin.createTopic(reference.name, { partitions: 3, retentionBytes: 256 * mib })
  const roundMs = (60_000 * minutes) / count
  await overwriteFor(client, reference, referenceShare * roundMs)

  const samples: Load['samples'][number][] = []
  const sample = async (): Promise<void> => {
    const states = (await client.admin.describeTopic(table.name)).partitionStates.flatMap(
      (each) => each.replicas,
    )
    const logBytesOf = ({ id }: LocalNode): number =>
      states.reduce(
        (sum, each) => sum + (each.node === id && 'sizeBytes' in each ? each.sizeBytes : 0),
        0,
      )
    const files = Math.max(...nodes.map((node, at) => fileBytesOf(node, replicas[at]!)))
    samples.push({ files, log: Math.max(...nodes.map(logBytesOf)) })
  }
  let isSampling = true
  const sampling = (async () => {
    while (isSampling) await Promise.all([sample(), pause(sampleMs)])
  })()
  const measure = async (): Promise<Load['rounds']> => {
    const rounds: Load['rounds'][number][] = []
    let before = await overwriteFor(client, reference, referenceShare * roundMs)
    while (rounds.length < count) {
      const compacted = await overwriteFor(client, table, roundMs)
      const after = await overwriteFor(client, reference, referenceShare * roundMs)
      rounds.push({ compacted, reference: (before + after) / 2 })
      process.stderr.write(
        `${thousands(compacted)}/s, and ${thousands(after)}/s without compaction\n`,
      )
      before = after
    }
    isSampling = false
    return rounds
  }
  const [rounds] = await Promise.all([measure(), sampling])
  const sent = rounds.reduce((sum, { compacted }) => sum + (compacted * roundMs) / 1000, 0)
  const copiedShare = (await countersOf(nodes)).copied / ((sent * liveBytes) / keys)
  return { liveBytes, rounds, samples, copiedShare }
}

function loadTable({ keys, minutes }: CompactionOptions, load: Load): ReportTable {
  const { liveBytes, rounds, samples, copiedShare } = load
  const row = (
    name: string,
    values: readonly number[],
    text: (value: number) => string,
  ): string[] => [
    name,
    ...[median(values), Math.min(...values), Math.max(...values)].map((value) => text(value)),
  ]
  return {
    title: `${thousands(keys)} keys with values of 1 KiB, overwritten at random for ${minutes} min`,
    columns: ['', 'median', 'lowest', 'highest'],
    rows: [
      row(
        'Sends per second',
        rounds.map(({ compacted }) => compacted),
        thousands,
      ),
      row(
        'The same without compaction',
        rounds.map(({ reference }) => reference),
        thousands,
      ),
      row(
        'Ratio within a round',
        rounds.map((each) => each.compacted / each.reference),
        rounded,
      ),
      row(
        'Files ÷ live size',
        samples.map(({ files }) => files / liveBytes),
        rounded,
      ),
      row(
        'Log, including the WAL, ÷ live size',
        samples.map(({ log }) => log / liveBytes),
        rounded,
      ),
    ],
    note: `The live size is that of one key and value for each key. Compaction copied ${rounded(copiedShare)} bytes for each byte sent.`,
  }
}

interface Work {
  readonly keys: number
  readonly cpuSeconds: number
  readonly readBytes: number
  readonly copiedBytes: number
  readonly peakBytes: number
}

async function workFor(keys: number, client: Client, nodes: readonly LocalNode[]): Promise<Work> {
  const table = { name: 'table', keys, valueBytes: 256 }
  await client.admin.createTopic(table.name, { partitions: 1, cleanupPolicy: 'compact' })
  const write = (times: number): Promise<number> => {
    let left = times * keys
    return overwrite(client, table, () => left-- > 0)
  }
  await fill(client, table)
  await write(warmUpWrites)
  const before = await countersOf(nodes)
  const [used, peak] = [cpuSeconds(pidsOf(nodes)), peakResidentBytes(pidsOf(nodes))]
  await write(measuredWrites)
  const after = await countersOf(nodes)
  const [readBytes, copiedBytes] = [after.read - before.read, after.copied - before.copied]
  return { keys, cpuSeconds: used(), readBytes, copiedBytes, peakBytes: peak() }
}

function keysTable([small, large]: readonly Work[]): ReportTable {
  const row = (name: string, field: keyof Work, unit: number): string[] => [
    name,
    ...[small!, large!].map((each) => rounded(each[field] / unit, 1)),
    rounded(large![field] / small![field], 1),
  ]
  return {
    title: `${measuredWrites} random overwrites for each key, with values of 256 bytes in one partition`,
    columns: ['', `${thousands(small!.keys)} keys`, `${thousands(large!.keys)} keys`, 'ratio'],
    rows: [
      row('CPU time of all nodes, in s', 'cpuSeconds', 1),
      row('Read by compaction, in MiB', 'readBytes', mib),
      row('Copied by compaction, in MiB', 'copiedBytes', mib),
      row('Peak memory of one node, in MiB', 'peakBytes', mib),
    ],
  }
}
