// Storage lets go of the entries that it no longer needs, and tells followers when it has fallen behind.

import { expect, onTestFinished, test } from 'vitest'
import { IoGate } from '../../src/scheduling/io-gate.ts'
import { SegmentMove } from '../../src/storage/segments/segment-move.ts'
import { countAlive } from './count-alive.ts'
import { makeRecords, metadata, smallOptions, TestNode } from './harness.ts'

const sizes = (count: number): number[] => Array<number>(count).fill(4000)
const catchingUp = { isCatchingUp: true, isApplying: false }
const current = { isCatchingUp: false, isApplying: false }

/** Queues entries without waiting for the disk, and commits each once it is written. */
function queue(node: TestNode, count: number): WeakRef<object>[] {
  const log = node.log()
  return makeRecords(log.pointAt(log.lastIndex)!, log.endOffset, sizes(count), 1).map((entry) => {
    const { index } = entry
    node.storage.persist(metadata, { entries: [entry] }, () => log.commit(index))
    return new WeakRef(entry)
  })
}

test('written entries leave memory although the queue of the WAL never becomes empty', async () => {
  const node = new TestNode('never-empty').open()
  node.setTerm(1)
  const entries = queue(node, 100)
  node.simulation.runUntilTrue(() => node.log().durableIndex >= 60, 60_000)
  expect(node.storage.metrics().pendingBytes).toBeGreaterThan(80_000)
  // A move to a segment may be holding some of them.
  expect(await countAlive(entries.slice(0, 60))).toBeLessThan(30)
})

test('the entries that start-up has read from the WAL leave memory once they are committed', async () => {
  const node = new TestNode('replayed').open()
  node.append(sizes(30), 1)
  const log = node.crash('kill').open().log()
  const entries = log.entriesFrom(1).map((entry) => new WeakRef(entry))
  log.commit(30)
  node.run(5000)
  expect(await countAlive(entries)).toBeLessThan(3)
})

test('finished moves leave memory while the other logs of the same WAL file still move', async () => {
  const node = new TestNode('many-logs').open()
  const moves: WeakRef<object>[] = []
  // A spy would keep the moves alive.
  const { start } = SegmentMove.prototype
  onTestFinished(() => void Object.assign(SegmentMove.prototype, { start }))
  SegmentMove.prototype.start = function () {
    moves.push(new WeakRef(this))
    start.call(this)
  }
  const keys = Array.from({ length: 40 }, (_, at) => `${at + 1}-0`)
  for (const [at, key] of keys.entries()) {
    node.create(at + 1, 100 + at)
    node.append([10], 1, key)
  }
  node.append(sizes(16), 1)
  for (const key of keys) node.log(key).commit(1)
  node.simulation.runUntilTrue(() => moves.length >= 30, 60_000)
  expect(moves.length).toBeLessThan(keys.length)
  expect(await countAlive(moves)).toBeLessThan(5)
})

test('a follower stops catching up at half the limit of pending writes, and takes nothing at the limit', () => {
  const node = new TestNode('pending', { ...smallOptions, pendingBytesMax: 40_000 }).open()
  const behind = () => [catchingUp, current].map((state) => node.storage.isBehind(metadata, state))
  node.setTerm(1)
  queue(node, 5)
  expect(behind()).toEqual([true, false])
  queue(node, 5)
  expect(behind()).toEqual([true, true])
  node.run(1000)
  expect(behind()).toEqual([false, false])
})

test('a follower whose cache is full of entries takes no more while it has some to apply', () => {
  const node = new TestNode('applying', { ...smallOptions, pendingBytesMax: 20_000 }).open()
  const applying = { ...current, isApplying: true }
  node.append(sizes(8), 1)
  expect(node.storage.isBehind(metadata, applying)).toBe(true)
  expect(node.storage.isBehind(metadata, current)).toBe(false)
  node.log().commit(8)
  expect(node.storage.isBehind(metadata, applying)).toBe(false)
})

test('too many entries in full WAL files stop new records, and stop a follower only while it can move them', () => {
  const node = new TestNode('unmoved', { ...smallOptions, unmovedBytesMax: 100_000 }).open()
  const state = () => [node.storage.writable(), node.storage.isBehind(metadata, current)]
  node.append(sizes(40), 1)
  expect(state()).toEqual(['QUORATE_OVERLOADED', false])
  node.log().commit(40)
  expect(state()).toEqual(['QUORATE_OVERLOADED', true])
  node.run(5000)
  expect(state()).toEqual([undefined, false])
})

test('one full WAL file stops neither a leader nor a follower, however many entries it has', () => {
  const node = new TestNode('one-full', { ...smallOptions, unmovedBytesMax: 20_000 }).open()
  node.append(sizes(16), 1)
  node.log().commit(16)
  expect(node.storage.metrics().walFiles).toBe(2)
  expect(node.storage.writable()).toBeUndefined()
  expect(node.storage.isBehind(metadata, current)).toBe(false)
  expect(node.storage.isBehind(metadata, catchingUp)).toBe(false)
})

test('a read that has begun continues before waiting reads begin', () => {
  const gate = new IoGate(1)
  const started: string[] = []
  const releases: (() => void)[] = []
  for (const name of ['running', 'waiting', 'continued']) {
    const start = (release: () => void) => {
      started.push(name)
      releases.push(release)
    }
    gate.run(start, name === 'continued')
  }
  for (const release of releases) release()
  expect(started).toEqual(['running', 'continued', 'waiting'])
})
