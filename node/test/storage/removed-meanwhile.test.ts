// Work on files goes on over many turns, and what it works on may be removed in between: a topic is
// deleted, a log begins anew or later. Each test removes it when the work has just begun, and once more
// after 20 and after 40 steps of the simulation.
import { chunksOf } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { backgroundPieceBytes } from '../../src/storage/disk/replace-file.ts'
import type { LogEntry } from '../../src/storage/log/log-entry.ts'
import { metadata, smallOptions, TestNode } from './harness.ts'

const key = '5-0'
const shard = { topicId: 5, partition: 0 }

interface Prepared {
  readonly node: TestNode
  readonly entries: readonly LogEntry[]
}

/** Three segments, a damaged entry in the second one, and entries that are still in the WAL. */
function prepared(name: string): Prepared {
  const node = new TestNode(name, {
    ...smallOptions,
    cacheBytesMax: 1,
    diskRetryMs: 100,
    scrubCycleMs: 200,
    scrubBytesPerSecond: 10_000_000,
  }).open()
  node.create(5, 1001)
  const entries = [...node.append(Array(30).fill(900), 1, key)]
  for (const index of [10, 20, 30]) node.log(key).roll(index)
  node.log(key).commit(30)
  // Another log, whose segments are checked after those that are gone.
  node.append(Array(10).fill(100), 1)
  for (const index of [5, 10]) node.log().roll(index)
  node.log().commit(10)
  node.run(150)
  expect(node.log(key).segments().length).toBe(3)
  checkpoint(node, 10, 3000)
  const path = `/data/n1/groups/5-0.1001/seg-0000000000000011`
  node.disk.damage.apply({ kind: 'flip', path, at: 4096 + 4 * 1000 })
  entries.push(...node.append([900, 900, 900], 1, key))
  return { node, entries }
}

function checkpoint(node: TestNode, index: number, sizeBytes: number): void {
  const point = node.log(key).pointAt(index)!
  const state = chunksOf(new Uint8Array(sizeBytes).fill(1))
  node.wait((done) => node.storage.saveCheckpoint(key, { ...point, state }, done))
}

/** What is under way when the log is removed. */
const works: Readonly<Record<string, (prepared: Prepared) => void>> = {
  'a check of a large file': ({ node }) => {
    // Whoever went on with it would still have it open when the test looks.
    checkpoint(node, 20, 8 * backgroundPieceBytes)
    const { scrub } = node.storage.metrics()
    let before = scrub.bytes
    while (scrub.bytes - before !== backgroundPieceBytes) {
      before = scrub.bytes
      node.run(1)
    }
  },
  'a move to a segment': ({ node }) => {
    node.log(key).roll(32)
    node.log(key).commit(33)
  },
  'a repair': ({ node, entries }) => {
    const read = { index: 20, bytes: 100_000 }
    node.wait((done) => node.log(key).read({ index: 11 }, read, done))
    const [hole] = node.log(key).holes()
    const { firstIndex, lastIndex } = hole!
    node.storage.reread(key, hole!, () => {})
    node.storage.repair(key, hole!, entries.slice(firstIndex - 1, lastIndex), () => {})
  },
  'a checkpoint': ({ node }) => {
    const point = node.log(key).pointAt(20)!
    node.storage.saveCheckpoint(
      key,
      { ...point, state: chunksOf(new Uint8Array(600_000)) },
      () => {},
    )
    node.storage.readCheckpoint(key, 10, 0, () => {})
  },
  'the removal of old segments': ({ node }) => {
    node.log(key).dropBelow(10, () => {})
  },
  'reads of all kinds': ({ node }) => {
    const log = node.log(key)
    log.read({ index: 1 }, { index: 33, bytes: 100_000 }, () => {})
    log.read({ offset: 25 }, { index: 33, bytes: 100_000 }, () => {})
    log.read({ index: 31 }, { index: 33, bytes: 100_000 }, () => {})
    log.offsetAtTime(1012, 33, () => {})
  },
  'a snapshot that begins the log anew': ({ node }) => install(node, 40),
  'another snapshot, on a full disk': ({ node }) => {
    node.disk.fail({ operation: 'write', path: /checkpoint/, code: 'ENOSPC', times: 1 })
    install(node, 40)
    node.run(5)
    install(node, 50)
    node.run(90)
  },
}

function install(node: TestNode, index: number): void {
  const chain = { high: index, low: 7 }
  const mark = { index, term: 1, chain, appendTimeMs: 2000, endOffset: index }
  const snapshot = {
    mark,
    configuration: { voters: [1001] },
    state: chunksOf(new Uint8Array(5000)),
  }
  node.storage.persist(key, { snapshot, entries: [] }, () => {})
}

/** How it is removed. */
const removals: Readonly<Record<string, (node: TestNode, done: () => void) => void>> = {
  'its topic is deleted': (node, done) => node.storage.dropReplica(shard, 1001, 2, done),
  'its log begins anew': (node, done) => {
    install(node, 60)
    node.storage.barrier(key, done)
  },
  'its log begins later': (node, done) => node.log(key).dropBelow(10, done),
}

describe.each(Object.keys(works))('%s', (work) => {
  test.each(Object.keys(removals))('goes on or ends when %s, early or late', (removal) => {
    for (let steps = 0; steps < 60; steps += 20) {
      const ready = prepared(`${work}-${removal}-${steps}`)
      const { node } = ready
      works[work]!(ready)
      for (let step = 0; step < steps; step += 1) node.simulation.step()
      node.wait((done) => removals[removal]!(node, () => done()))
      node.run(100)
      // A removed file takes up its room for as long as somebody has it open.
      expect(node.disk.openWithoutName).toEqual([])
      node.run(300)
      expect(node.failure).toBeUndefined()
      expect([...node.actorFailures, ...node.workFailures]).toEqual([])
      // Everybody else is served, files are checked, and the node ends and starts in order.
      node.append([100], 1)
      expect(node.storage.metrics().scrub.cycles).toBeGreaterThan(0)
      expect(node.disk.openWithoutName).toEqual([])
      node.wait((done) => node.storage.close(done))
      node.crash('power').open()
      expect(node.log(metadata).lastIndex).toBeGreaterThan(0)
      expect(node.storage.shards.has(key)).toBe(removal !== 'its topic is deleted')
    }
  })
})
