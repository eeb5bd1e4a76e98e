// Measures the rates and the peak memory of backup, verify and restore, at a tenth of a size and at the whole size. The
// memory is bounded if it is about the same at both. One node holds the data, so that 10 GiB need only 30 GiB of disk.
import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type LocalCluster, PlannedCluster } from '@quorate/cluster-tests'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { createBackup, type Measured, measure } from './command.ts'
import { fill, partitions, storedTopic } from './fill.ts'

interface Step extends Omit<Measured, 'stdout' | 'cpuSeconds'> {
  readonly name: string
  readonly sizeBytes: number
}

interface Increment {
  readonly sizeBytes: number
  readonly addedBytes: number
  readonly readBytes: number
  readonly seconds: number
}

const mebibyte = 1024 ** 2

export async function backupAtSize(bytes: number, dataFolder: string): Promise<BenchmarkResult> {
  const cluster = await PlannedCluster.start({ nodes: 1 })
  try {
    const raw = await whileNodesRun(cluster, () => measured(cluster, bytes, dataFolder))
    return { tables: [stepTable(raw.steps), incrementTable(raw.increments)], raw }
  } finally {
    await cluster.stop()
  }
}

async function measured(
  cluster: LocalCluster,
  bytes: number,
  dataFolder: string,
): Promise<{ steps: Step[]; increments: Increment[] }> {
  const client = await cluster.connect()
  await client.admin.createTopic(storedTopic, { partitions, replicas: 1 })
  const steps: Step[] = []
  const increments: Increment[] = []
  const step = (name: string, sizeBytes: number, { seconds, peakBytes }: Measured): void => {
    steps.push({ name, sizeBytes, seconds, peakBytes })
    process.stderr.write(`${name} of ${mebibytes(sizeBytes)} MiB: ${rounded(seconds, 1)} s\n`)
  }
  let storedBytes = 0
  for (const size of [bytes / 10, bytes]) {
    storedBytes += await fill(cluster, client, size - storedBytes)
    const root = join(dataFolder, 'at-size')
    const folder = join(root, 'backup')
    const first = await createBackup(cluster, folder, '--rate', 'unlimited')
    if (first.sizeBytes < storedBytes) throw new Error('The backup is smaller than its records.')
    step('backup create', first.sizeBytes, first)
    const addedBytes = await fill(cluster, client, size / 100)
    storedBytes += addedBytes
    const { sizeBytes, readBytes, seconds } = await createBackup(
      cluster,
      folder,
      '--rate',
      'unlimited',
    )
    increments.push({ sizeBytes, addedBytes, readBytes, seconds })
    step('backup verify', sizeBytes, await measure('backup', 'verify', folder))
    const [plan, data] = [join(root, 'plan.json'), join(root, 'n1')]
    const format = ['server', 'format', '--backup', folder]
    await measure(...format, '--new-plan', plan, '--nodes', '127.0.0.1:4222')
    step(
      'restore',
      sizeBytes,
      await measure(...format, '--plan', plan, '--node', 'n1', '--data', data),
    )
    if (sizeOfTree(join(data, 'groups')) < storedBytes)
      throw new Error('The restored directory is smaller than its records.')
    rmSync(root, { recursive: true })
  }
  return { steps, increments }
}

function sizeOfTree(folder: string): number {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  return names.reduce((sum, name) => sum + statSync(join(folder, name)).size, 0)
}

function stepTable(steps: readonly Step[]): ReportTable {
  return {
    title: 'Backup and restore of one node, without a rate limit',
    columns: ['step', 'MiB', 'seconds', 'MiB/s', 'peak memory in MiB'],
    rows: steps.map(({ name, sizeBytes, seconds, peakBytes }) => [
      name,
      mebibytes(sizeBytes),
      rounded(seconds, 1),
      mebibytes(sizeBytes / seconds),
      mebibytes(peakBytes),
    ]),
    note: 'The time includes the start of the command. The memory is the peak resident size of its process.',
  }
}

function incrementTable(increments: readonly Increment[]): ReportTable {
  return {
    title: 'A second backup after 1% more records',
    columns: ['MiB in all', 'bytes added', 'bytes read', 'ratio', 'seconds'],
    rows: increments.map(({ sizeBytes, addedBytes, readBytes, seconds }) => [
      mebibytes(sizeBytes),
      thousands(addedBytes),
      thousands(readBytes),
      rounded(readBytes / addedBytes, 3),
      rounded(seconds, 1),
    ]),
    note: 'The bytes that are read include a header of 64 bytes for each log entry.',
  }
}

function mebibytes(bytes: number): string {
  return thousands(bytes / mebibyte)
}
