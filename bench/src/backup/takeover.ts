// Measures a takeover at a tenth of a size and at the whole size, with a standby and with a plain restore. A takeover
// writes the cluster plan, formats and starts three nodes, and ends when every partition has acknowledged a send. The
// old cluster is deleted before the standbys begin, so that 10 GiB need about 42 GiB of disk.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { topic } from '@quorate/client'
import { type LocalCluster, PlannedCluster, quorateScript, waitUntil } from '@quorate/cluster-tests'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { measure } from './command.ts'
import { fill, storedTopic } from './fill.ts'

interface Takeover {
  readonly name: string
  readonly sizeBytes: number
  readonly planSeconds: number
  readonly formatSeconds: number
  readonly startSeconds: number
  readonly formatPeakBytes: number
  /** The most that a node has read from files and sockets until the sends are acknowledged, including its code. */
  readonly startReadBytes: number
}

interface FirstPass {
  readonly sizeBytes: number
  readonly partitions: number
  readonly seconds: number
  readonly peakBytes: number
}

const mebibyte = 1024 ** 2
const busyPartitions = 100
const widePartitions = 2000
/** A cluster that stores 44 GB a day writes this much between two passes of a standby. */
const lastMinuteBytesMax = 30 * mebibyte
const timeoutMs = 3_600_000

export async function takeover(bytes: number, dataFolder: string): Promise<BenchmarkResult> {
  const takeovers: Takeover[] = []
  const passes: FirstPass[] = []
  const root = join(dataFolder, 'takeover')
  const backup = join(root, 'backup')
  for (const [sizeBytes, partitions] of [
    [bytes / 10, busyPartitions],
    [bytes, busyPartitions],
    [bytes / 10, widePartitions],
  ] as const) {
    const isWide = partitions === widePartitions
    mkdirSync(root)
    await using cluster = await PlannedCluster.start({ nodes: isWide ? 1 : 3 })
    const lastMinuteBytes = Math.min(lastMinuteBytesMax, bytes / 100)
    const late = await whileNodesRun(cluster, () =>
      storeBackup(cluster, backup, { sizeBytes, lastMinuteBytes, partitions }),
    )
    await destroy(cluster)
    for (const [at, path] of late.entries()) renameSync(path, join(root, `late-${at}`))
    const [first] = await Promise.all(cluster.nodes.map(({ data }) => firstPass(backup, data)))
    passes.push({ sizeBytes, partitions, ...first! })
    for (const [at, path] of late.entries()) renameSync(join(root, `late-${at}`), path)
    for (const name of isWide ? [] : ['standby', 'plain restore']) {
      const plan = join(root, `${name}.json`)
      takeovers.push({ name, sizeBytes, ...(await takeOver(cluster, backup, plan)) })
      process.stderr.write(
        `${name} of ${mebibytes(sizeBytes)} MiB: ${totalOf(takeovers.at(-1)!)} s\n`,
      )
      await destroy(cluster)
    }
    rmSync(root, { recursive: true })
  }
  return { tables: [takeoverTable(takeovers), passTable(passes)], raw: { takeovers, passes } }
}

/** Stores nine tenths in a backup and the rest in the journal. Returns the paths of the objects of the last minute. */
async function storeBackup(
  cluster: LocalCluster,
  backup: string,
  sizes: { sizeBytes: number; lastMinuteBytes: number; partitions: number },
): Promise<string[]> {
  const { sizeBytes, lastMinuteBytes, partitions } = sizes
  const client = await cluster.connect()
  // A topic can have at most 1,024 partitions.
  const topics = partitions > 1024 ? [storedTopic, 'more'] : [storedTopic]
  const options = { partitions: partitions / topics.length, replicas: cluster.nodes.length }
  for (const name of topics) await client.admin.createTopic(name, { ...options, timeout: '5m' })
  const fillAll = async (bytes: number): Promise<void> => {
    for (const name of topics) await fill(cluster, client, bytes / topics.length, name)
  }
  await fillAll(0.9 * sizeBytes)
  const server = ['--server', cluster.servers.join(',')]
  const words = ['backup', 'create', backup, '--every', '5s', '--rate', 'unlimited', ...server]
  const archive = (bytes: number) =>
    whileRunning(words, 'the newest restore point', () => fillAll(bytes))
  const objects = (): string[] =>
    readdirSync(join(backup, 'journal'), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
  await archive(0.1 * sizeBytes)
  const early = new Set(objects())
  await archive(lastMinuteBytes)
  await client.close()
  return objects().filter((path) => !early.has(path))
}

async function destroy(cluster: LocalCluster): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGKILL')))
  for (const { data } of cluster.nodes) rmSync(data, { recursive: true })
}

async function firstPass(backup: string, data: string) {
  const startMs = performance.now()
  const words = ['server', 'format', '--standby', '--backup', backup, '--data', data]
  return whileRunning(words, '\nprepared ', async (pid) => ({
    seconds: (performance.now() - startMs) / 1000,
    peakBytes: 1024 * counterOf(pid, 'status', 'VmHWM'),
  }))
}

async function takeOver(cluster: LocalCluster, backup: string, plan: string) {
  const { nodes } = cluster
  const format = ['server', 'format', '--backup', backup]
  const addresses = nodes.map(({ address }) => address).join(',')
  const planned = await measure(...format, '--new-plan', plan, '--nodes', addresses)
  const formats = await Promise.all(
    nodes.map(({ id, data }) => measure(...format, '--plan', plan, '--node', id, '--data', data)),
  )
  const startMs = performance.now()
  await Promise.all(nodes.map(({ id }) => cluster.restart(id)))
  await using client = await cluster.connect()
  const producer = client.producer()
  await Promise.all(
    Array.from({ length: busyPartitions }, (_, partition) =>
      producer.send(topic(storedTopic, { codec: 'text' }), 'first', { partition }),
    ),
  )
  return {
    planSeconds: planned.seconds,
    formatSeconds: Math.max(...formats.map(({ seconds }) => seconds)),
    startSeconds: (performance.now() - startMs) / 1000,
    formatPeakBytes: Math.max(...formats.map(({ peakBytes }) => peakBytes)),
    startReadBytes: Math.max(...nodes.map(({ pid }) => counterOf(pid!, 'io', 'rchar'))),
  }
}

/** Starts a command, runs `work` once it has printed `text`, and stops it. Rejects unless it then exits with 0. */
async function whileRunning<Result>(
  words: readonly string[],
  text: string,
  work: (pid: number) => Promise<Result>,
): Promise<Result> {
  const child = spawn(process.execPath, [quorateScript, ...words], {
    env: {},
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  const closed = once(child, 'close')
  const pid = child.pid!
  ownProcess(pid)
  let log = ''
  child.stderr.on('data', (more) => {
    log += more
  })
  const failure = () => new Error(`quorate ${words.join(' ')} failed:\n${log}`)
  try {
    await waitUntil(text, () => log.includes(text) || child.exitCode !== null, { timeoutMs })
    if (child.exitCode !== null) throw failure()
    const result = await work(pid)
    child.kill('SIGTERM')
    if ((await closed)[0] !== 0) throw failure()
    return result
  } finally {
    child.kill('SIGKILL')
    disownProcess(pid)
  }
}

function counterOf(pid: number, file: string, name: string): number {
  const text = readFileSync(`/proc/${pid}/${file}`, 'utf8')
  return Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(text)?.[1])
}

function totalOf({ planSeconds, formatSeconds, startSeconds }: Takeover): string {
  return rounded(planSeconds + formatSeconds + startSeconds, 1)
}

function takeoverTable(takeovers: readonly Takeover[]): ReportTable {
  return {
    title: `A takeover by three nodes, with ${busyPartitions} partitions of three replicas`,
    columns: [
      'way',
      'MiB',
      'seconds',
      'plan',
      'format',
      'start and send',
      'peak memory of a format in MiB',
      'MiB read by a node',
    ],
    rows: takeovers.map((each) => [
      each.name,
      mebibytes(each.sizeBytes),
      totalOf(each),
      ...[each.planSeconds, each.formatSeconds, each.startSeconds].map((part) => rounded(part, 1)),
      mebibytes(each.formatPeakBytes),
      mebibytes(each.startReadBytes),
    ]),
    note: 'The source is a directory. The standbys lack the last minute of the journal, and the three nodes are formatted at the same time.',
  }
}

function passTable(passes: readonly FirstPass[]): ReportTable {
  return {
    title: 'The first pass of a standby',
    columns: ['partitions', 'MiB', 'seconds', 'peak memory in MiB'],
    rows: passes.map(({ partitions, sizeBytes, seconds, peakBytes }) => [
      thousands(partitions),
      mebibytes(sizeBytes),
      rounded(seconds, 1),
      mebibytes(peakBytes),
    ]),
    note: `With ${busyPartitions} partitions, three standbys run at the same time.`,
  }
}

function mebibytes(bytes: number): string {
  return thousands(bytes / mebibyte)
}
