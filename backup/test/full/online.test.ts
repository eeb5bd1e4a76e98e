// Online backups of simulated clusters under retention, failures, rate limits, logins and a fabric.

import { simulatedCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import { makeEntry } from '@quorate/node/storage/log/entry-format'
import { EntryType } from '@quorate/node/storage/log/log-entry'
import { apiSubject, chunksOf } from '@quorate/protocol'
import { afterEach, expect, test } from 'vitest'
import { RightsRig } from '../../../node/test/access/rights-rig.ts'
import type { TestClient } from '../../../node/test/node/client.ts'
import { TestCluster, type TestClusterOptions } from '../../../node/test/node/cluster.ts'
import { readEntries } from '../../src/files/data-file.ts'
import { backupIds } from '../../src/files/reader.ts'
import { BackupWriter } from '../../src/files/writer.ts'
import { createOn, fill, Gate, kib, leaderOf, verified } from '../online-rig.ts'
import { backupDisk, startBackup, takeBackup } from '../take-backup.ts'

let cluster: TestCluster
let client: TestClient

afterEach(() => expect(cluster.defects).toEqual([]))

function begin(seed: string, nodes = 3, options: TestClusterOptions = {}): void {
  cluster = TestCluster.ready(seed, nodes, options)
  client = cluster.client('n1')
}

const startOffset = (): number =>
  client.call('offsets', 'logs', { partition: 0, at: 'earliest' }).offset

/** Starts a cluster whose topic `logs` keeps about 8 records of 8 KiB, and has lost some already. Returns its id. */
function beginWithRetention(seed: string, nodes: number): number {
  begin(seed, nodes)
  client.create('logs', { retentionBytes: 64 * kib, segmentBytes: 16 * kib })
  replaceRecords()
  return takeBackup(cluster).backup.manifest.shards[1]!.shard.topicId
}

/** Writes records until retention has deleted all that are there now. */
function replaceRecords(): void {
  const { offset } = client.call('offsets', 'logs', { partition: 0, at: 'latest' })
  fill(client, 'logs', 16, 8 * kib)
  cluster.until('retention has deleted the old records', () => {
    cluster.pass(500)
    return startOffset() > offset
  })
  cluster.pass(1000)
}

test('a later backup starts at the new log start, and reuses the segments that are left', () => {
  beginWithRetention('moved-start', 3)
  const first = takeBackup(cluster).backup
  const before = verified(first, 'logs')!.start.endOffset
  expect(before).toBe(startOffset())
  fill(client, 'logs', 4, 8 * kib)
  cluster.pass(12_000)
  const { backup, readBytes, reusedBytes } = takeBackup(cluster, { disk: first.disk })
  expect(verified(backup, 'logs')!.start.endOffset).toBe(before + 4)
  expect(readBytes).toBeLessThan(36 * kib)
  expect(reusedBytes).toBeGreaterThan(30 * kib)
})

test('retention does not wait for a backup, which goes on from the new log start and takes another cut', () => {
  const topicId = beginWithRetention('overtaken-once', 1)
  const gate = new Gate(({ verb }) => verb === 'backup-cut')
  const cuts: unknown[] = []
  const running = startBackup(cluster, { around: gate.around, cutTaken: (cut) => cuts.push(cut) })
  gate.at(cluster, () => fill(client, 'logs', 1))
  gate.isHeld = (request) => request.topicId === topicId
  gate.at(cluster, replaceRecords)
  const { start, end } = verified(running.finish().backup, 'logs')!
  expect([cuts.length, start.endOffset, end.endOffset]).toEqual([2, startOffset(), 33])
})

test.each(['state', 'entries'])(
  'a backup fails if retention overtakes its %s three times',
  (part) => {
    const topicId = beginWithRetention('overtaken-often', 1)
    const gate = new Gate((request) => request.topicId === topicId && request.part === part)
    const cuts: unknown[] = []
    const running = startBackup(cluster, { around: gate.around, cutTaken: (cut) => cuts.push(cut) })
    const waitsOrEnded = (): boolean => gate.isHolding || running.outcome !== undefined
    while (running.outcome === undefined) {
      gate.at(cluster, replaceRecords, false)
      cluster.until('the backup reads again or ends', waitsOrEnded)
    }
    // A log whose state is never copied gets no cut at all.
    expect(cuts).toHaveLength(part === 'state' ? 0 : 3)
    expect(running.finish).toThrow('retention overtook the copy of partition 0 of logs 3 times')
    expect(backupIds(running)).toEqual([])
  },
)

test('stored files are not reused beyond the point where their hash chain leaves that of the cluster', () => {
  begin('diverged', 1)
  client.create('orders')
  fill(client, 'orders', 3)
  const first = takeBackup(cluster).backup
  const stored = verified(first, 'orders')!
  // A salvaged backup can end with an entry that the cluster never committed.
  const { disk, folder, manifest } = first
  const lock = { isHeld: () => true }
  const writer = new BackupWriter({ disk, folder, lock, clusterId: manifest.clusterId })
  const log = writer.shard(stored.shard)
  log.adopt(stored)
  const { appendTimeMs } = stored.end
  const payload = { pieces: [], byteLength: 0 }
  log.append([makeEntry(stored.end, { term: 9, type: EntryType.termStart, appendTimeMs, payload })])
  writer.close()
  fill(client, 'orders', 1)
  const { backup, readBytes } = takeBackup(cluster, { disk })
  const entries = [...readEntries(backup, verified(backup, 'orders')!)]
  expect(entries.at(-1)).toMatchObject({ index: stored.end.index + 1, baseOffset: 3 })
  expect(Math.floor(readBytes / kib)).toBe(1)
})

test.each(['killed', 'frozen'])(
  'a backup goes on at other replicas when its source is %s',
  (fault) => {
    begin('failover')
    client.create('orders', { segmentBytes: 16 * kib })
    fill(client, 'orders', 8, 8 * kib)
    const gate = new Gate(({ topicId = 0, part }) => topicId > 0 && part === 'entries')
    const running = startBackup(cluster, { around: gate.around })
    gate.at(cluster, () => {}, false)
    gate.at(cluster, () => {
      const { address } = gate.seen.findLast(({ topicId = 0 }) => topicId > 0)!
      const source = cluster.names.find((name) => cluster.node(name).address === address)!
      if (fault === 'killed') cluster.crash(source)
      else cluster.node(source).pause()
    })
    const { backup } = running.finish()
    expect(backup.manifest.kind).toBe('consistent')
    expect(verified(backup, 'orders')!.end.endOffset).toBe(8)
  },
)

test('a partition without a leader fails a backup after a minute, and a partial one keeps what is left', () => {
  begin('leaderless')
  createOn(cluster, client, 'pair', ['n3', 'n2'])
  createOn(cluster, client, 'single', ['n3'])
  createOn(cluster, client, 'whole', ['n1', 'n2', 'n3'])
  const fillAll = (): void => {
    for (const topic of ['pair', 'single', 'whole']) fill(client, topic, 2)
    cluster.pass(500)
  }
  fillAll()
  const { disk } = takeBackup(cluster).backup
  fillAll()
  cluster.crash('n3')
  const sinceMs = cluster.simulation.nowMs
  expect(() => takeBackup(cluster, { disk })).toThrow(
    'no cut was possible for 1 minute: partition 0 of topic pair has no leader, and 1 more partition is not ready',
  )
  expect(Math.round((cluster.simulation.nowMs - sinceMs) / 5000)).toBe(12)
  const endsIn = (into: typeof disk): unknown => {
    const { backup, shortLogs } = takeBackup(cluster, { disk: into, partial: true })
    expect(backup.manifest.kind).toBe('salvaged')
    expect(shortLogs.map(({ shard }) => shard.topic)).toEqual(['pair', 'single'])
    return ['pair', 'single', 'whole'].map((topic) => verified(backup, topic)!.end.endOffset)
  }
  expect(endsIn(disk)).toEqual([4, 2, 4])
  expect(endsIn(backupDisk(cluster))).toEqual([4, 0, 4])
})

test('a partial backup waits for an election, and is consistent if nothing is missing', () => {
  begin('election')
  client.create('orders')
  fill(client, 'orders', 2)
  const gate = new Gate(({ verb }) => verb === 'backup-cut')
  const running = startBackup(cluster, { around: gate.around, partial: true })
  const leader = leaderOf(client, 'orders')
  gate.at(cluster, () => cluster.crash(leader))
  expect(running.finish().backup.manifest.kind).toBe('consistent')
})

test('a log that becomes unreadable after the cut fails a backup, and makes a partial one salvaged', () => {
  const finish = (partial: boolean) => {
    begin('unreadable')
    createOn(cluster, client, 'single', ['n3'])
    fill(client, 'single', 2)
    const gate = new Gate(({ verb }) => verb === 'backup-cut')
    const running = startBackup(cluster, { around: gate.around, partial })
    gate.at(cluster, () => fill(client, 'single', 1))
    gate.isHeld = ({ verb }) => verb === 'backup-read'
    gate.at(cluster, () => cluster.crash('n3'))
    return running.finish().backup
  }
  expect(() => finish(false)).toThrow(
    'partition 0 of single could not be copied for 1 minute: no node that is up has a replica',
  )
  const backup = finish(true)
  expect([backup.manifest.kind, verified(backup, 'single')!.end.endOffset]).toEqual(['salvaged', 2])
})

test('a partial backup does not keep a log that ends before the newer copy of a delayed record', () => {
  begin('lacks-held')
  createOn(cluster, client, 'logs', ['n3'])
  client.call('alter', 'logs', { retentionBytes: 64 * kib, segmentBytes: 16 * kib })
  // The leader logs the new segment size with its next round of retention.
  cluster.pass(12_000)
  const value = chunksOf(new Uint8Array(1))
  client.wait(client.ask(apiSubject('send', 'logs'), value, { 'q-delay': '1h' }))
  replaceRecords()
  const gate = new Gate(({ topicId, part }) => topicId !== 0 && part === 'entries')
  const running = startBackup(cluster, { around: gate.around, partial: true })
  gate.at(cluster, () => cluster.crash('n3'))
  const { backup } = running.finish()
  expect(backup.manifest.kind).toBe('salvaged')
  expect(verified(backup, 'logs')).toMatchObject({ start: { index: 0 }, end: { index: 0 } })
})

test('a node is read at the given rate', () => {
  begin('rate', 1)
  client.create('orders', { segmentBytes: 16 * kib })
  fill(client, 'orders', 40, 8 * kib)
  const sinceMs = cluster.simulation.nowMs
  const { readBytes } = takeBackup(cluster, { bytesPerSecond: 32 * kib })
  const seconds = (cluster.simulation.nowMs - sinceMs) / 1000
  // The first piece, which is one segment, is read at once.
  expect(Math.abs(seconds - readBytes / (32 * kib))).toBeLessThan(0.7)
})

test('two backups at once both succeed', () => {
  begin('two')
  client.create('orders', { partitions: 3 })
  const gates = [0, 1].map(() => new Gate(({ verb }) => verb === 'backup-cut'))
  const running = gates.map(({ around }) => startBackup(cluster, { around }))
  cluster.until('both want a cut', () => gates.every(({ isHolding }) => isHolding))
  for (const gate of gates) gate.at(cluster, () => {})
  for (const each of running) expect(verified(each.finish().backup, 'orders')).toBeDefined()
})

test('the grant --backup is all that a backup needs, also over TLS on a fabric, and the backup is audited', () => {
  const rig = new RightsRig(3, { fabric: {} }).lock()
  cluster = rig.cluster
  rig.create('orders')
  cluster.certificate = simulatedCertificate
  const backUpAs = (name: string) => {
    const login = { name, fields: () => ({ auth_token: name }) }
    return takeBackup(cluster, { security: { tls: true, login } }).backup
  }
  expect(() => backUpAs(rig.addUser(['operator', 'consume >']))).toThrow(
    'lacks the right to take backups; grant --backup',
  )
  const user = rig.addUser(['backup cluster'])
  expect(verified(backUpAs(user), 'orders')).toBeDefined()
  const audited = cluster.names.flatMap((name) =>
    cluster
      .events(name, 'audit.change')
      .filter(({ fields }) => fields['user'] === user && fields['outcome'] === 'done')
      .map(({ fields }) => fields['verb']),
  )
  expect(audited.sort()).toEqual(['backup-cut', 'backup-logs', 'backup-logs', 'backup-logs'])
})

test('a backup works over a fabric, with records of the largest size', () => {
  begin('fabric', 3, { fabric: {} })
  client.create('orders')
  const { topicId } = client.call('route', 'orders')
  const leader = cluster.client(leaderOf(client, 'orders'))
  const [result] = leader.write({ topicId, partition: 0, values: ['x'.repeat(959 * kib)] })
  expect(result!.error).toBeUndefined()
  expect(verified(takeBackup(cluster).backup, 'orders')!.end.endOffset).toBe(1)
})

test('a cluster below the feature level of backups refuses at once, and nothing is written', () => {
  begin('old', 1, { level: 5, levelMax: 5 })
  const running = startBackup(cluster)
  expect(running.finish).toThrow(expect.objectContaining({ code: 'QUORATE_UNSUPPORTED' }))
  expect(running.disk.existsSync(running.folder)).toBe(false)
})

test('a partial backup keeps what an earlier one has if the only replica left is further behind', () => {
  begin('behind', 5)
  createOn(cluster, client, 'orders', ['n3', 'n4', 'n5'])
  fill(client, 'orders', 2)
  cluster.pass(1000)
  cluster.network.isolate('n5')
  cluster.pass(3000)
  fill(client, 'orders', 3)
  const { disk } = takeBackup(cluster).backup
  for (const name of ['n3', 'n4']) cluster.crash(name)
  cluster.network.healAll()
  cluster.pass(5000)
  const { backup } = takeBackup(cluster, { disk, partial: true })
  expect(backup.manifest.kind).toBe('salvaged')
  expect(verified(backup, 'orders')!.end.endOffset).toBe(5)
})
