// The large writes of a busy log go straight to its segment. These tests use the real thresholds. The properties in
// full/storage force appends of every size, with crashes and damage at any point.

import { expect, onTestFinished, test, vi } from 'vitest'
import { manifestPaths, readManifestSync } from '../../src/storage/folder/manifest.ts'
import type { LogEntry } from '../../src/storage/log/log-entry.ts'
import { verifyStorage } from '../../src/storage/offline/verify.ts'
import { folder, makeRecords, metadata, TestNode } from './harness.ts'
import { stateAt } from './replica-check.ts'

const kib = 1024
const large = 128 * kib
const options = { walFileBytes: 4096 * kib }
const files = `${folder}/groups/0-0.1`
const firstSegment = `${files}/seg-0000000000000001`

/** Appends and commits one entry for each size. */
function send(node: TestNode, sizes: readonly number[], term = 1): LogEntry[] {
  return sizes.flatMap((size) => {
    const entries = node.append([size], term)
    node.log().commit(node.log().lastIndex)
    return entries
  })
}

function times(count: number, size: number): number[] {
  return new Array(count).fill(size)
}

/** Returns a node whose log has become busy, and its entries. */
function busyNode(seed: string, more = {}): [TestNode, LogEntry[]] {
  const node = new TestNode(seed, { ...options, ...more }).open().run(200)
  const entries = node.append(times(17, large), 1)
  node.log().commit(17)
  return [node, [...entries, ...send(node, times(3, large))]]
}

/** Returns how many bytes the WAL writes while `run` runs. */
function walBytesOf(node: TestNode, run: () => void): number {
  const before = node.storage.metrics().walBytes
  run()
  return node.storage.metrics().walBytes - before
}

function expectLog(node: TestNode, entries: readonly LogEntry[]): void {
  const describe = ({ index, term, chain }: LogEntry) => ({ index, term, chain })
  expect(node.log().holes()).toEqual([])
  expect(node.readAll().map(describe)).toEqual(entries.map(describe))
}

function listedThrough(node: TestNode): number {
  const { manifest } = readManifestSync(node.disk.syncedView(), folder)!
  return manifest.shards[0]?.segments.at(-1)?.last.index ?? 0
}

test('the large writes of a busy log are written once, and its small ones are kept in order', () => {
  const [node, entries] = busyNode('once')
  const sizes = times(20, large).flatMap((size) => [size, 100])
  const walBytes = walBytesOf(node, () => entries.push(...send(node, sizes)))
  expect(walBytes).toBeLessThan(20 * 16 * kib)
  expect(node.storage.metrics().copiedForwardEntries).toBe(0)
  expectLog(node, entries)
  expectLog(node.crash('power').open(), entries)
})

test('a quiet log writes even its large entries to the WAL', () => {
  const node = new TestNode('quiet', options).open().run(200)
  for (let second = 0; second < 20; second += 1) {
    expect(walBytesOf(node, () => send(node, [large]))).toBeGreaterThan(large)
    node.run(1000)
  }
})

test('a data directory of an older feature level gets no reference', () => {
  const node = new TestNode('level', options).open().run(200)
  node.storage.raiseLevel(7)
  expect(walBytesOf(node, () => send(node, times(24, large)))).toBeGreaterThan(24 * large)
})

test('an idle log has its segment listed, and keeps no WAL file in use', () => {
  const [node, entries] = busyNode('idle')
  node.create(5, 2)
  node.run(2500)
  expect(listedThrough(node)).toBe(entries.length)
  for (let round = 0; round < 150; round += 1) {
    node.append([32 * kib], 1, '5-0')
    node.log('5-0').commit(round + 1)
  }
  expect(node.run(3000).storage.metrics().walFiles).toBe(1)
  expectLog(node.crash('power').open(), entries)
  expect(verifyStorage(node.crash('kill').disk.process(), folder).clean).toBe(true)
})

test('a segment ends exactly where the state machine expects, and retention frees its file', () => {
  const [node, entries] = busyNode('roll')
  const log = node.log()
  log.expectRoll(20, 3 * large)
  // The entries after the end are written before the state machine has applied it.
  for (let count = 0; count < 6; count += 1) entries.push(...node.append([large], 1))
  log.roll(23)
  log.expectRoll(26, 100 * large)
  log.commit(26)
  node.run(10)
  const walBytes = walBytesOf(node, () => entries.push(...send(node, times(4, large))))
  expect(walBytes).toBeLessThan(large)
  const [first, second] = node.run(2500).log().segments()
  expect([first?.lastIndex, second?.lastIndex]).toEqual([23, 30])
  expect(node.disk.process().openSync(firstSegment, 'read').sizeSync()).toBe(first?.sizeBytes)
  const checkpoint = { ...log.pointAt(23)!, state: stateAt(23) }
  node.wait<[Error?]>((done) => node.storage.saveCheckpoint(metadata, checkpoint, done))
  expect(node.wait<[unknown, number]>((done) => log.dropBelow(23, done))).toEqual([undefined, 23])
  expect(node.run(100).disk.process().existsSync(firstSegment)).toBe(false)
  expectLog(node.crash('power').open(), entries.slice(23))
})

test('appended entries that a new leader replaces are gone, also after a power cut', () => {
  const [node, entries] = busyNode('replaced')
  entries.push(...node.append([large, large], 1).slice(0, 1))
  const last = entries.at(-1)!
  const others = makeRecords(last, last.nextOffset, [500], 2)
  node.setTerm(2)
  const request = { truncateAfter: last.index, entries: others }
  node.wait<[Error?]>((done) => node.storage.persist(metadata, request, done))
  entries.push(...others, ...send(node.run(20), times(20, large), 2))
  expectLog(node.run(2500), entries)
  expectLog(node.crash('power').open(), entries)
})

test('a rebuilt manifest takes no uncommitted entry for committed', () => {
  const [node, entries] = busyNode('rebuilt')
  for (let count = 0; count < 3; count += 1) entries.push(...node.append([large], 1))
  const disk = node.crash('power').disk.process()
  for (const path of manifestPaths(folder)) disk.removeSync(path)
  expect(node.open().log().commitIndex).toBe(20)
  expectLog(node, entries)
})

test('damage to referenced entries is reported in their segment file, and is repaired', () => {
  const [node, entries] = busyNode('damage')
  entries.push(...node.append([large], 1))
  node.crash('power')
  const sizeBytes = node.disk.process().openSync(firstSegment, 'read').sizeSync()
  node.disk.damage.apply({ kind: 'flip', path: firstSegment, at: sizeBytes - large / 2 })
  const [hole, ...others] = node.open().log().holes()
  // The WAL's last batch has no seal, but the entry was synced before it. It must not pass for a torn write.
  expect([hole, others]).toMatchObject([
    { file: firstSegment, firstIndex: 21, evidence: 'synced' },
    [],
  ])
  node.wait<[Error?]>((done) => node.storage.repair(metadata, hole!, entries.slice(20), done))
  expectLog(node.run(100).crash('power').open(), entries)
})

test.each(['EIO', 'ENOSPC'] as const)('an append that fails with %s goes to the WAL', (code) => {
  const [node, entries] = busyNode(code)
  node.disk.fail({ operation: 'write', path: /seg-/, code, times: 1 })
  expect(walBytesOf(node, () => entries.push(...send(node, [large])))).toBeGreaterThan(large)
  expect([node.failure, node.workFailures.length]).toEqual([undefined, code === 'EIO' ? 1 : 0])
  expectLog(node.run(2500).crash('power').open(), entries)
})

test('appends stop while the next start would have to read too many of them', () => {
  const unmovedBytesMax = 16 * 1024 * kib
  const [node] = busyNode('bounded', { unmovedBytesMax })
  // Nothing more is committed, so nothing more can be listed.
  for (let count = 0; count < 40; count += 1) node.append([large], 1)
  const sizeBytes = node.disk.process().openSync(firstSegment, 'read').sizeSync()
  expect(sizeBytes).toBeGreaterThan(unmovedBytesMax / 4)
  expect(sizeBytes).toBeLessThan(unmovedBytesMax / 4 + 20 * large + 2 * large)
})

test('an append that hangs counts as a stalled disk', () => {
  const [node] = busyNode('stall')
  const log = node.run(50).log()
  const entries = makeRecords(log.pointAt(log.lastIndex)!, log.endOffset, [large], 1)
  expect(node.storage.metrics().walOutstandingSinceMs).toBeUndefined()
  const file = Object.getPrototypeOf([...node.disk.open.keys()][0])
  const hanging = vi.spyOn(file, 'writeDurable').mockImplementationOnce(() => {})
  onTestFinished(() => hanging.mockRestore())
  node.storage.persist(metadata, { entries }, () => {})
  expect(node.run(3000).storage.metrics().walOutstandingSinceMs).toBeDefined()
  expect(hanging.mock.contexts).toMatchObject([{ path: firstSegment }])
})

test('a log that has calmed down writes to the WAL again', () => {
  const [node] = busyNode('calm')
  const walBytes = times(20, 70 * kib).map((size) =>
    walBytesOf(node.run(500), () => send(node, [size])),
  )
  expect([walBytes[0]! < 70 * kib, walBytes.at(-1)! > 70 * kib]).toEqual([true, true])
})

test('after a crash, a full disk keeps neither small writes nor a clean stop waiting', () => {
  const [node, entries] = busyNode('full')
  node.crash('power')
  // The first start uses up the spare WAL file, and the second has room only for a small one.
  node.open().crash('kill')
  node.disk.capacityBytes = node.disk.usedBytes() + 1024 * kib
  entries.push(...node.open().run(1500).append([100], 1))
  node.wait((done) => node.storage.close(done))
  node.crash('power').disk.capacityBytes = Number.POSITIVE_INFINITY
  expect(node.disk.process().existsSync(firstSegment)).toBe(true)
  expectLog(node.open().run(1500), entries)
})

test('a rebuilt manifest does not hide entries whose last index block could not be written', () => {
  const [node] = busyNode('unconfirmed')
  node.create(5, 2)
  node.disk.fail({ operation: 'write', path: /0-0.1\/seg-/, code: 'ENOSPC', times: 1 })
  node.run(2500)
  for (let round = 1; round <= 300; round += 1)
    node.log('5-0').commit(node.append([32 * kib], 1, '5-0')[0]!.index)
  const disk = node.run(15_000).crash('power').disk.process()
  for (const path of manifestPaths(folder)) disk.removeSync(path)
  expect(node.open().opened.shards.get(metadata)?.condition).toBe('unknown-tail')
})
