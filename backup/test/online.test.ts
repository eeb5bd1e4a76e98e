// Online backups of one simulated cluster. The cases that need a cluster of their own are in the full tier.

import { bytesPerSecondOf } from '@quorate/cli/backup/rate'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { limits } from '@quorate/node/limits/limits'
import { Storage } from '@quorate/node/storage/storage'
import { chunksOf, joinChunks, QuorateError } from '@quorate/protocol'
import { afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import type { TestClient } from '../../node/test/node/client.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { dataPath } from '../src/files/layout.ts'
import { filesOf, sizeOf } from '../src/files/manifest.ts'
import { backupIds } from '../src/files/reader.ts'
import { fill, Gate, kib, leaderOf, verified } from './online-rig.ts'
import { backupDisk, startBackup, takeBackup } from './take-backup.ts'

let cluster: TestCluster
let client: TestClient

beforeAll(() => {
  cluster = TestCluster.ready('online-backup', 3)
  client = cluster.client('n1')
  client.create('orders', { partitions: 2, segmentBytes: 16 * kib })
  fill(client, 'orders', 40)
  // The leaders move to their preferred nodes.
  cluster.pass(3000)
})
afterEach(() => expect(cluster.defects).toEqual([]))

const endOffset = (): number =>
  client.call('offsets', 'orders', { partition: 0, at: 'latest' }).offset

test('a backup has every acknowledged record, read from followers, in files that end with the segments', () => {
  const gate = new Gate()
  const { backup, readBytes, reusedBytes } = takeBackup(cluster, { around: gate.around })
  const { shard, end, files } = verified(backup, 'orders')!
  expect(backup.manifest.kind).toBe('consistent')
  expect(end.endOffset).toBe(endOffset())
  expect(readBytes).toBeGreaterThan(40 * kib)
  expect(reusedBytes).toBe(0)
  const leader = cluster.node(leaderOf(client, 'orders'))
  const reads = gate.seen.filter((each) => each.topicId === shard.topicId)
  const ofFirst = reads.filter((each) => 'partition' in each && each.partition === 0)
  expect(ofFirst.map(({ address }) => address)).not.toContain(leader.address)
  expect(ofFirst.length).toBeGreaterThan(2)
  expect(files.map(({ sizeBytes }) => Math.round(sizeBytes / (16 * kib)))).toEqual([1, 1, 1])
  expect(JSON.stringify(backup.manifest)).not.toContain(cluster.plan.secret)
})

test('a backup makes no node copy its list of replicas, which would take quadratic time', () => {
  const copies = vi.spyOn(Storage.prototype, 'shards', 'get')
  onTestFinished(() => copies.mockRestore())
  takeBackup(cluster)
  expect(copies).not.toHaveBeenCalled()
})

test('a later backup reads only what is new, and keep removes the older ones', () => {
  const first = takeBackup(cluster).backup
  const { disk } = first
  const unchanged = takeBackup(cluster, { disk })
  expect(unchanged).toMatchObject({ readBytes: 0, reusedBytes: sizeOf(first.manifest.shards) })
  fill(client, 'orders', 2)
  const { backup, readBytes } = takeBackup(cluster, { disk, keep: 1 })
  expect(Math.floor(readBytes / kib)).toBe(2)
  expect(verified(backup, 'orders')!.end.endOffset).toBe(endOffset())
  expect(backupIds(backup)).toEqual([backup.manifest.id])
})

test('a damaged file is copied again and reported, which makes the new and the earlier backup whole', () => {
  const { simulation } = cluster
  const device = new SimulatedDisk({
    name: 'rot',
    scheduler: simulation,
    random: simulation.random,
  })
  const disk = device.process()
  const first = takeBackup(cluster, { disk }).backup
  const paths = first.manifest.shards.flatMap(filesOf).map(({ sha256 }) => dataPath(first, sha256))
  for (const path of paths.slice(0, 2)) device.damage.apply({ kind: 'flip', path })
  const { backup, damage, readBytes } = takeBackup(cluster, { disk })
  for (const each of [first, backup]) verified(each, 'orders')
  expect(damage.map(({ error, isRepaired }) => [error.path, isRepaired])).toEqual(
    paths.slice(0, 2).map((path) => [path, true]),
  )
  expect(readBytes).toBeLessThan(sizeOf(backup.manifest.shards) / 2)
  expect(takeBackup(cluster, { disk }).damage).toEqual([])
})

test('records and topics that arrive during the copy are in the backup, and those after the cut are not', () => {
  const gate = new Gate(({ verb }) => verb === 'backup-cut')
  const running = startBackup(cluster, { around: gate.around })
  const atCut = endOffset() + 1
  gate.at(cluster, () => {
    fill(client, 'orders', 1)
    client.create('late')
    fill(client, 'late', 1)
  })
  gate.isHeld = ({ verb }) => verb === 'backup-read'
  gate.at(cluster, () => fill(client, 'orders', 3))
  const { backup } = running.finish()
  expect(verified(backup, 'orders')!.end.endOffset).toBe(atCut)
  expect(verified(backup, 'late')!.end.endOffset).toBe(1)
})

test('a backup finds every topic when the list of logs has several pages', () => {
  const { pageBytesMax } = limits
  Object.assign(limits, { pageBytesMax: 1 })
  onTestFinished(() => void Object.assign(limits, { pageBytesMax }))
  const gate = new Gate()
  const { backup } = takeBackup(cluster, { around: gate.around })
  expect(verified(backup, 'orders')!.end.endOffset).toBe(endOffset())
  expect(gate.seen.filter(({ verb }) => verb === 'backup-logs').length).toBeGreaterThan(5)
})

test('a backup waits for a node that is repairing, and reads a damaged piece from another replica', () => {
  const faults = ['busy', 'busy', 'damaged']
  const sinceMs = cluster.simulation.nowMs
  const { backup } = takeBackup(cluster, {
    around: (request) => (sent, done) =>
      request(sent, (error, reply) => {
        const fault = (reply?.byteLength ?? 0) > 8 * kib ? faults.shift() : undefined
        if (fault === 'busy') done(new QuorateError('QUORATE_OVERLOADED'), undefined)
        else if (fault === 'damaged') {
          done(
            undefined,
            chunksOf(
              joinChunks(reply!)
                .slice()
                .fill(0, 4 * kib, 5 * kib),
            ),
          )
        } else done(error, reply)
      }),
  })
  expect(faults).toEqual([])
  expect(cluster.simulation.nowMs - sinceMs).toBeGreaterThan(400)
  expect(verified(backup, 'orders')!.end.endOffset).toBe(endOffset())
})

test('a topic that is deleted after the cut, before it is copied, leads to another cut', () => {
  client.create('brief')
  const gate = new Gate(({ verb }) => verb === 'backup-cut')
  const cuts: unknown[] = []
  const running = startBackup(cluster, { around: gate.around, cutTaken: (cut) => cuts.push(cut) })
  gate.at(cluster, () => fill(client, 'brief', 1))
  gate.isHeld = ({ verb }) => verb === 'backup-read'
  gate.at(cluster, () => {
    client.call('delete', 'brief')
    cluster.pass(500)
  })
  expect(verified(running.finish().backup, 'brief')).toBeUndefined()
  expect(cuts).toHaveLength(2)
})

test('a stopped backup publishes nothing, and the next one reuses what it has copied', () => {
  const disk = backupDisk(cluster)
  const gate = new Gate(({ verb }) => verb === 'backup-cut')
  const running = startBackup(cluster, { disk, around: gate.around })
  gate.at(cluster, running.stop)
  cluster.pass(100)
  expect(running.outcome).toBeUndefined()
  expect(backupIds(running)).toEqual([])
  const { backup, readBytes } = takeBackup(cluster, { disk })
  expect(readBytes).toBeLessThan(kib)
  expect(verified(backup, 'orders')!.end.endOffset).toBe(endOffset())
})

test.each([
  ['32MiB', 32 * 2 ** 20],
  ['32M', 32 * 2 ** 20],
  ['32m/s', 32 * 2 ** 20],
  ['100MB/s', 100e6],
  ['500kb', 500e3],
  ['1.5 GiB', 1.5 * 2 ** 30],
  ['4096B', 4096],
  ['unlimited', Number.POSITIVE_INFINITY],
])('--rate %s is %d bytes per second', (text, rate) => {
  expect(bytesPerSecondOf(text)).toBe(rate)
})
