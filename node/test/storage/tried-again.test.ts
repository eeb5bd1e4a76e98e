// Errors of the disk that end nothing: what was to be written is still in the WAL, or is asked for
// again, and the node is told what failed.
import { chunksOf } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import type { DiskErrorCode } from '../../src/storage/disk/disk.ts'
import { metadata, smallOptions, TestNode } from './harness.ts'

/** Fills WAL files, so that new ones are made, entries move to segments and the manifest changes. */
function fill(node: TestNode, rounds: number): void {
  for (let round = 0; round < rounds; round += 1) {
    node.append([3000, 3000, 3000, 3000], 1)
    const { lastIndex } = node.log()
    node.log().roll(lastIndex)
    node.log().commit(lastIndex)
    node.run(50)
  }
}

function expectWhole(node: TestNode, count: number): void {
  expect(node.failure).toBeUndefined()
  expect(node.log().segments().length).toBeGreaterThan(1)
  expect(node.readAll()).toHaveLength(count)
  node.crash('power').open()
  expect(node.opened.damage).toEqual([])
  expect(node.readAll()).toHaveLength(count)
}

const faults: readonly [string, 'open' | 'write' | 'sync' | 'name', RegExp, DiskErrorCode][] = [
  ['no descriptor for the manifest', 'open', /manifest/, 'EMFILE'],
  ['no descriptor for a WAL file', 'open', /wal-/, 'EMFILE'],
  ['no descriptor for a segment', 'open', /seg-/, 'EMFILE'],
  ['a segment that cannot be written', 'write', /seg-/, 'EIO'],
  ['a segment that cannot be synced', 'sync', /seg-/, 'EIO'],
  ['a folder of segments that cannot be synced', 'sync', /groups\/0-0\.1$/, 'EIO'],
]

describe('an error of the disk', () => {
  test.each(faults)('%s, is told and tried again', (_, operation, path, code) => {
    const node = new TestNode(`${operation}-${path.source}`, {
      ...smallOptions,
      diskRetryMs: 100,
    }).open()
    fill(node, 2)
    const fault = node.disk.fail({ operation, path, code, times: 4 })
    fill(node, 8)
    node.run(3000)
    expect(fault.left).toBe(0)
    expect(node.workFailures.length).toBeGreaterThan(0)
    for (const error of node.workFailures) expect(String(error)).toContain(code)
    expect(node.storage.writable()).toBeUndefined()
    fill(node, 2)
    expectWhole(node, 48)
  })

  test('in a checkpoint of a snapshot that is installed, is tried again', () => {
    const node = new TestNode('snapshot', { ...smallOptions, diskRetryMs: 100 }).open()
    fill(node, 1)
    const fault = node.disk.fail({ operation: 'sync', path: /checkpoint/, code: 'EIO', times: 2 })
    const mark = { index: 90, term: 1, chain: { high: 1, low: 2 }, appendTimeMs: 5, endOffset: 9 }
    const snapshot = { mark, configuration: { voters: [1] }, state: chunksOf(new Uint8Array(100)) }
    node.wait((done) => node.storage.persist(metadata, { snapshot, entries: [] }, done))
    expect(node.failure).toBeUndefined()
    expect([fault.left, node.workFailures.length]).toEqual([0, 2])
    expect(node.log().checkpoints()).toEqual([90])
  })
})

test.each([/identity/, /manifest/, /hard\./, /wal-/, /seg-/])(
  'a start without a descriptor for %s blames the limit, not the disk, and the next one finds all',
  (path) => {
    const node = new TestNode('too-many-files', smallOptions).open()
    fill(node, 12)
    node.crash('kill')
    node.disk.fail({ operation: 'open', path, code: 'EMFILE', times: 1 })
    expect(() => node.open()).toThrow(expect.objectContaining({ code: 'QUORATE_TOO_MANY_FILES' }))
    expectWhole(node.crash('kill').open(), 48)
  },
)
