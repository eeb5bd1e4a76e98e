// Restores a backup into a simulated cluster, in place of the cluster that made it.
import { simulatedEpochMs } from '@quorate/actors/testing'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { type ClusterPlan, newPlan } from '@quorate/node/storage/folder/plan'
import { decodeBatch, splitBatches } from '@quorate/protocol'
import { expect } from 'vitest'
import type { TestCluster } from '../../node/test/node/cluster.ts'
import type { BackupFolder } from '../src/files/reader.ts'
import { restoreNode } from '../src/restore/restore-node.ts'
import { planRestore } from '../src/restore/restore-plan.ts'
import { salvageNode } from '../src/salvage/salvage.ts'
import { backupDisk } from './take-backup.ts'

const decoder = new TextDecoder()

export function scratchOf({ simulation }: TestCluster): BackupFolder {
  const device = new SimulatedDisk({
    name: 'scratch',
    scheduler: simulation,
    random: simulation.random,
  })
  return { disk: device.process(), folder: '/scratch' }
}

/** Returns the plan of a new cluster of `count` nodes that restores the latest backup. */
export function restorePlan(
  cluster: TestCluster,
  from: BackupFolder,
  count: number,
  {
    locked,
    aheadMs = 0,
    atMs,
  }: { locked?: true; aheadMs?: number; atMs?: number | undefined } = {},
): ReturnType<typeof planRestore> {
  const { simulation } = cluster
  const nodes = Array.from({ length: count }, (_, at) => ({
    id: `n${at + 1}`,
    address: `10.0.0.${at + 1}:4222`,
  }))
  const hex = (length: number) =>
    Array.from({ length }, () => simulation.random.integer('restore', 16).toString(16)).join('')
  const nowMs = simulatedEpochMs + Math.floor(simulation.nowMs) + aheadMs
  const fresh = { ...newPlan(nodes, hex), ...(locked && { locked }) }
  return planRestore(from.disk, fresh, {
    backupFolder: from.folder,
    nowMs,
    atMs,
    scratch: scratchOf(cluster),
  })
}

/** Formats the nodes of `plan` from the backup. Old nodes with other names keep running. */
export function formatAll(cluster: TestCluster, from: BackupFolder, plan: ClusterPlan): void {
  cluster.refound(plan, (disk, each, id, folder) => restoreNode(disk, each, id, folder, from))
}

export function startAll(cluster: TestCluster): void {
  for (const name of cluster.names) cluster.start(name)
  cluster.untilReady()
  cluster.pass(2000)
}

/** Stops every old node, and starts a new cluster from the latest backup. */
export function restore(
  cluster: TestCluster,
  from: BackupFolder,
  count: number,
  atMs?: number,
): void {
  for (const name of cluster.nodes.keys()) cluster.crash(name)
  cluster.pass(1000)
  formatAll(cluster, from, restorePlan(cluster, from, count, { atMs }).plan)
  startAll(cluster)
}

/** Reads all retained records of a partition from its leader. */
export function recordsOf(
  cluster: TestCluster,
  topic: string,
  partition = 0,
): { readonly offset: number; readonly value: string }[] {
  const any = cluster.client()
  const { topicId, partitions } = any.call('route', topic)
  const client = cluster.client(partitions[partition].leader)
  const found = []
  for (let { offset } = client.call('offsets', topic, { partition, at: 'earliest' }); ;) {
    const reply = client.fetch(topicId, partition, offset)
    expect(reply.error).toBeUndefined()
    const records = splitBatches(reply.batches).flatMap(({ bytes }) => decodeBatch(bytes))
    if (records.length === 0) return found
    for (const each of records)
      found.push({ offset: each.offset, value: decoder.decode(each.value!) })
    offset = records.at(-1)!.offset + 1
  }
}

/** Stops the nodes, and salvages each of them in turn into one directory. */
export function salvageAll(
  cluster: TestCluster,
  into: BackupFolder = { disk: backupDisk(cluster), folder: '/backup' },
): BackupFolder {
  for (const name of cluster.names) {
    cluster.crash(name)
    const data = { disk: cluster.node(name).disk.process(), folder: '/data' }
    const scratch = scratchOf(cluster)
    salvageNode({ ...into, data, scratch, lock: { isHeld: () => true }, partial: true })
  }
  return into
}
