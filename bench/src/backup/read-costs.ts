// Compares what a backup and a plain reader cost. Both read the same topic as fast as they can, from a cluster that has
// no other load. The figures are CPU times, which repeat much better than rates.
import { rmSync } from 'node:fs'
import { type Client, topic } from '@quorate/client'
import type { LocalCluster } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf } from '../process-usage.ts'
import type { ReportTable } from '../report.ts'
import { median, rounded } from '../statistics.ts'
import { createBackup } from './command.ts'
import { storedTopic } from './fill.ts'

export interface ReadCostTarget {
  readonly cluster: LocalCluster
  readonly client: Client
  /** The `quorate` command that belongs to the cluster's nodes. */
  readonly script: string
  /** The size of the topic `storedTopic`. */
  readonly storedBytes: number
}

/** CPU times in milliseconds for each MiB that was read. */
export interface ReadCosts {
  readonly nodesForBackup: number
  readonly nodesForReader: number
  readonly command: number
}

/** Backs the cluster up into `folder`, deletes that, and then reads the stored topic with a stream. */
export async function readCosts(
  { cluster, client, script, storedBytes }: ReadCostTarget,
  folder: string,
): Promise<ReadCosts> {
  const { servers, nodes } = cluster
  const forBackup = cpuSeconds(pidsOf(nodes))
  const created = await createBackup({ servers, script }, folder, '--rate', 'unlimited')
  const nodesForBackup = msPerMebibyte(forBackup(), created.readBytes)
  rmSync(folder, { recursive: true })
  const forReader = cpuSeconds(pidsOf(nodes))
  for await (const _ of client.stream(topic(storedTopic, { codec: 'bytes' }), { until: 'end' }));
  return {
    nodesForBackup,
    nodesForReader: msPerMebibyte(forReader(), storedBytes),
    command: msPerMebibyte(created.cpuSeconds, created.readBytes),
  }
}

export function msPerMebibyte(seconds: number, bytes: number): number {
  return (1000 * seconds * 1024 ** 2) / bytes
}

export function readCostTable(
  systems: readonly { readonly name: string; readonly costs: readonly ReadCosts[] }[],
): ReportTable {
  const rows = systems.map(({ name, costs }) => {
    const middle = (of: (each: ReadCosts) => number): string => rounded(median(costs.map(of)))
    return [
      name,
      middle((each) => each.nodesForBackup),
      middle((each) => each.nodesForReader),
      middle((each) => each.nodesForBackup / each.nodesForReader),
      middle((each) => each.command),
    ]
  })
  return {
    title: 'CPU time for reading the stored records without other load, in ms per MiB',
    columns: ['system', 'nodes, backup', 'nodes, stream', 'backup ÷ stream', 'backup command'],
    rows,
    note: 'The backup runs with --rate unlimited. The time of the command includes its start.',
  }
}
