// Formatting a data directory from a backup is atomic, verifies what it reads, and refuses what the plan does not name.

import { DiskCrash } from '@quorate/laboratory/simulator/devices/crash-points'
import { snapshotOf } from '@quorate/laboratory/simulator/devices/disk-snapshot'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { sizeLevel } from '@quorate/node/limits/level'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { formatNode } from '@quorate/node/storage/offline/format'
import { verifyStorage } from '@quorate/node/storage/offline/verify'
import { readStoreSync } from '@quorate/node/storage/recovery/recovery'
import { beforeAll, expect, test } from 'vitest'
import { MetadataBuilder } from '../../node/test/metadata/metadata-builder.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { dataPath } from '../src/files/layout.ts'
import type { Backup } from '../src/files/reader.ts'
import { restoreNode } from '../src/restore/restore-node.ts'
import { restoredMetadata } from '../src/restore/restored-metadata.ts'
import { restorePlan } from './restore-rig.ts'
import { takeBackup } from './take-backup.ts'

let cluster: TestCluster
let from: Backup
let plan: ClusterPlan

beforeAll(() => {
  cluster = TestCluster.ready('format', 1)
  const client = cluster.client('n1')
  client.create('orders', { segmentBytes: 16 * 1024 })
  for (let at = 0; at < 3; at += 1) client.produce('orders', 'x'.repeat(9000))
  from = takeBackup(cluster).backup
  plan = restorePlan(cluster, from, 1).plan
})

function newDisk(): SimulatedDisk {
  const { simulation } = cluster
  return new SimulatedDisk({ name: 'new', scheduler: simulation, random: simulation.random })
}

const restoreOn = (disk: SimulatedDisk, given = plan, source = from) =>
  restoreNode(disk.process(), given, 'n1', '/data', source)

/** Expects that formatting fails like this, and leaves nothing behind. */
function expectRefusal(code: string, text: string, format: (disk: SimulatedDisk) => void): void {
  const disk = newDisk()
  const message = expect.stringContaining(text)
  expect(() => format(disk)).toThrow(expect.objectContaining({ code, message }))
  expect(disk.process().listSync('/')).toEqual([])
  expect(disk.open.size).toBe(0)
}

/** Returns the durable files of the data directory. Their bytes are text, which is much faster to compare. */
function filesOf(disk: SimulatedDisk): string {
  return JSON.stringify(snapshotOf(disk, '/data'), (_name, value) => {
    if (value instanceof Map) return [...value].sort(([one], [other]) => (one < other ? -1 : 1))
    return value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value
  })
}

test('after a power cut at any disk operation the directory is complete or absent, and the command can be repeated', () => {
  const whole = newDisk()
  restoreOn(whole)
  expect(verifyStorage(whole.syncedView(), '/data').clean).toBe(true)
  const expected = filesOf(whole)
  const outcomes = new Set<boolean>()
  for (let operation = 1; operation <= whole.crashPoints.count; operation += 1) {
    for (const when of ['before', 'after'] as const) {
      const disk = newDisk()
      disk.crashPoints.set({ operation, when }, () => disk.crash('power'))
      expect(() => restoreOn(disk)).toThrow(DiskCrash)
      const exists = disk.process().existsSync('/data')
      outcomes.add(exists)
      if (!exists) restoreOn(disk)
      expect(filesOf(disk) === expected, `${when} operation ${operation}`).toBe(true)
    }
  }
  expect(outcomes.size).toBe(2)
})

test('a node with more replicas than one extent of the hard state holds gets them all, and never creates them again', () => {
  const wide = TestCluster.ready('wide', 1)
  wide.client('n1').create('wide', { partitions: 64 })
  const source = takeBackup(wide).backup
  const disk = newDisk()
  restoreOn(disk, restorePlan(wide, source, 1).plan, source)
  const { replicas, executedIndex } = readStoreSync(disk.syncedView(), '/data', 'read')
  expect(replicas).toHaveLength(65)
  expect(executedIndex).toBe(replicas[0]!.log.start.index)
})

test('a founding node needs the backup, and no other node takes one', () => {
  const code = 'QUORATE_INVALID_ARGUMENT'
  expectRefusal(code, 'n1 needs --backup', (disk) =>
    formatNode(disk.process(), plan, 'n1', '/data'),
  )
  expectRefusal(code, 'restores no backup', (disk) => restoreOn(disk, cluster.plan))
  const joined = [
    { ...plan.nodes[0]!, incarnation: 'f'.repeat(16), metadataReplicaId: 9, sinceIndex: 9 },
  ]
  expectRefusal(code, 'leave out --backup', (disk) => restoreOn(disk, { ...plan, joined }))
})

test('another backup with the same id, and an edited plan, are refused', () => {
  const other = TestCluster.ready('other', 1)
  const source = takeBackup(other).backup
  // The plan names that backup's cluster too, so that only the hash of the manifest differs.
  const origins = [{ ...plan.restore!.origins[0]!, clusterId: source.manifest.clusterId }]
  const restore = { ...plan.restore!, backupId: source.manifest.id, origins }
  expectRefusal('QUORATE_BACKUP_FOREIGN', 'differs from', (disk) =>
    restoreOn(disk, { ...plan, restore }, source),
  )
  const later = { ...plan.restore!, timeMs: plan.restore!.timeMs + 1 }
  expectRefusal('QUORATE_INVALID_ARGUMENT', 'was edited', (disk) =>
    restoreOn(disk, { ...plan, restore: later }),
  )
})

test('a clock that would make offsets go back is refused before a plan is written', () => {
  expect(() => restorePlan(cluster, from, 1, { aheadMs: -2 * 3_600_000 })).toThrow(
    /check the clock/,
  )
})

test('a full disk is named, and its space is given back', () => {
  expectRefusal('QUORATE_DISK_FULL', '/groups/', (disk) => {
    disk.capacityBytes = 40_000
    restoreOn(disk)
  })
})

test('damage in any file of the backup is named', () => {
  const files = from.manifest.shards.flatMap((shard) => shard.files)
  expect(files.length).toBeGreaterThan(1)
  for (const { sha256, sizeBytes } of files) {
    const file = from.disk.openSync(dataPath(from, sha256), 'write')
    const last = new Uint8Array(1)
    file.readSync(last, sizeBytes - 1)
    file.writeSync(Uint8Array.of(last[0]! ^ 1), sizeBytes - 1)
    expectRefusal('QUORATE_BACKUP_DAMAGED', sha256, restoreOn)
    file.writeSync(last, sizeBytes - 1)
    file.close()
  }
})

test('a restore spreads replicas over machines, unless an earlier version has written the plan', () => {
  const old = new MetadataBuilder(5)
  old.create('orders', 1, 3)
  const hosts = ['a', 'a', 'a', 'b', 'c']
  const nodes = old.plan.nodes.map((node, at) => ({ ...node, address: `${hosts[at]}:${at + 1}` }))
  const placedAt = (formatVersion: number): string[] => {
    const times = { cutTimeMs: 1e12, restoreTimeMs: 1e12 }
    const restored = restoredMetadata(old.machine, { ...old.plan, nodes, formatVersion }, times)
    return restored.topicByName('orders')!.partitions[0]!.replicas.map(({ nodeId }) => nodeId)
  }
  expect(placedAt(sizeLevel)).toEqual(['n1', 'n4', 'n5'])
  expect(placedAt(sizeLevel - 1)).toEqual(['n1', 'n2', 'n3'])
})
