// Background writes must not delay the WAL: they reach the disk in small steps, and pause while few records arrive.

import { SimulatedContent } from '@quorate/laboratory/simulator/devices/simulated-content'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { DiskFile } from '../../src/storage/disk/disk.ts'
import { ManifestActor } from '../../src/storage/folder/manifest-store.ts'
import { chainText } from '../../src/storage/log/entry-format.ts'
import type { LogEntry } from '../../src/storage/log/log-entry.ts'
import {
  MovePacer,
  movePieceBytes,
  movePieceBytesMax,
} from '../../src/storage/segments/move-pacer.ts'
import { smallOptions, TestNode } from './harness.ts'

const kib = 1024
const mib = 1024 * kib
const roomy = { walFileBytes: 6 * mib, cacheBytesMax: 8 * mib }

const hashes = (entries: readonly LogEntry[]) => entries.map(({ chain }) => chainText(chain))
const moved = (node: TestNode) => node.storage.metrics().segmentEntries

function commit(node: TestNode, count: number, sizeBytes = 120 * kib): LogEntry[] {
  const entries = node.append(new Array<number>(count).fill(sizeBytes), 1)
  node.log().commit(entries.at(-1)!.index)
  return entries
}

/** Returns a list that gets, for each fsync from now on, the number of bytes that it sends to the disk. */
function watchSyncs(): number[] {
  const { prototype } = SimulatedContent
  const { write, sync } = prototype
  const unsynced = new Map<SimulatedContent, number>()
  const sizes: number[] = []
  vi.spyOn(prototype, 'write').mockImplementation(function (this: SimulatedContent, ...given) {
    unsynced.set(this, (unsynced.get(this) ?? 0) + given[0].byteLength)
    write.apply(this, given)
  })
  vi.spyOn(prototype, 'sync').mockImplementation(function (this: SimulatedContent, sequence) {
    sizes.push(unsynced.get(this) ?? 0)
    unsynced.delete(this)
    sync.call(this, sequence)
  })
  onTestFinished(() => void vi.restoreAllMocks())
  return sizes
}

test('a spare WAL file is synced in steps while it is filled', () => {
  const node = new TestNode('fill', roomy).open()
  const syncs = watchSyncs()
  node.run(100)
  expect(Math.max(...syncs)).toBe(2 * mib)
})

test('an entry that exceeds the size of WAL files gets a larger file, and survives a power cut', () => {
  const node = new TestNode('oversized', { ...roomy, walFileBytes: 64 * kib }).open()
  const entries = [100, 900 * kib, 200 * kib, 100].flatMap((sizeBytes) =>
    node.append([sizeBytes], 1),
  )
  expect(hashes(node.crash('power').open().readAll())).toEqual(hashes(entries))
})

describe('entries move before their WAL file is full', () => {
  test('once a log has 2 MiB of them, without a read from the WAL', () => {
    const node = new TestNode('early', roomy).open()
    node.disk.fail({
      operation: 'read',
      path: /wal-/,
      code: 'EIO',
      times: Number.POSITIVE_INFINITY,
    })
    commit(node, 17)
    expect(moved(node.run(1000))).toBe(0)
    commit(node, 1)
    expect(moved(node.run(1000))).toBe(18)
    expect(node.storage.metrics().walFiles).toBe(1)
  })

  test('only if they are much larger than the manifest, which each move rewrites', () => {
    const size = vi.spyOn(ManifestActor.prototype, 'sizeBytes', 'get').mockReturnValue(40 * kib)
    onTestFinished(() => size.mockRestore())
    const node = new TestNode('large-manifest', roomy).open()
    commit(node, 21)
    expect(moved(node.run(1000))).toBe(0)
    commit(node, 1)
    expect(moved(node.run(1000))).toBe(22)
  })
})

describe('large entries', () => {
  const options = { walFileBytes: 16 * mib, cacheBytesMax: 4 * mib }

  test('move without pauses on an idle node, in durable pieces', () => {
    const node = new TestNode('large-entry', options).open().run(1000)
    const syncs = watchSyncs()
    const entries = commit(node, 1, 7 * mib)
    syncs.length = 0
    expect(moved(node.run(70))).toBe(1)
    expect(Math.max(...syncs)).toBeLessThanOrEqual(movePieceBytesMax)
    expect(hashes(node.crash('power').open().readAll())).toEqual(hashes(entries))
  })

  test('stay cached for their move, although they exceed the usual limit of the cache', () => {
    const node = new TestNode('large-cached', options).open()
    commit(node, 3, 3 * mib)
    expect(node.storage.metrics().cachedBytes).toBeGreaterThan(9 * mib)
  })
})

test.each([true, false])(
  'a segment bypasses the page cache unless its replica serves reads: %s',
  (servesReads) => {
    const node = new TestNode('segment-cache', roomy).open()
    const paths: string[] = []
    const prototype: DiskFile = Object.getPrototypeOf([...node.disk.open.keys()][0])
    prototype.bypassCache = function () {
      paths.push(this.path)
    }
    onTestFinished(() => void delete prototype.bypassCache)
    node.log().servesReads = servesReads
    commit(node, 20)
    expect(moved(node.run(1000))).toBe(20)
    expect(paths.some((path) => path.includes('/seg-'))).toBe(!servesReads)
  },
)

describe('a large move', () => {
  test.each([
    ['many entries', 20, 120 * kib],
    ['entries larger than a piece', 3, 900 * kib],
  ])('of %s pauses on an idle node, and leaves one piece to its fsync', (name, count, size) => {
    const node = new TestNode(name, roomy).open().run(100)
    const syncs = watchSyncs()
    const entries = commit(node, count, size)
    expect(moved(node.run(200))).toBe(0)
    expect(moved(node.run(100))).toBe(count)
    expect(Math.max(...syncs)).toBeLessThanOrEqual(movePieceBytes)
    expect(hashes(node.crash('power').open().readAll())).toEqual(hashes(entries))
  })

  // Invariant 7.
  test('ends each durable write on a block boundary', () => {
    const node = new TestNode('blocks', roomy).open()
    const ends: number[] = []
    node.disk.onSynced((path, position, { byteLength }) => {
      if (path.includes('/seg-')) ends.push((position + byteLength) % 4096)
    })
    commit(node, 20)
    node.run(1000)
    expect(ends).toEqual([0, 0, 0, 0])
  })

  test('keeps up with a busy WAL', () => {
    const node = new TestNode('busy', roomy).open()
    commit(node, 20)
    for (let round = 0; round < 10; round += 1) node.run(10).append([260 * kib], 1)
    expect(moved(node)).toBe(20)
  })

  test('writes larger pieces while the WAL is busy, and small ones again afterwards', () => {
    let walBytes = 0
    const pacer = new MovePacer({
      walBytes: () => walBytes,
      monotonicMs: () => 0,
      isUrgent: () => false,
      runAfter: (_delayMs, run) => run(),
    })
    const sizes = [8 * kib, 256 * kib, 4 * mib, 0].map((bytes) => {
      const written = pacer.beginWrite(pacer.pieceBytes)
      walBytes += bytes
      written(() => {})
      return pacer.pieceBytes
    })
    expect(sizes).toEqual([movePieceBytes, mib, movePieceBytesMax, movePieceBytes])
  })

  test('does not pause while several full WAL files wait for it', () => {
    const node = new TestNode('behind', { walFileBytes: mib }).open()
    commit(node, 20)
    expect(node.storage.metrics().walFiles).toBe(3)
    expect(moved(node.run(50))).toBe(20)
  })

  test('does not delay a shutdown', () => {
    const node = new TestNode('close', roomy).open()
    commit(node, 20)
    const { nowMs } = node.run(30).simulation
    node.wait((done) => node.storage.close(done))
    expect(node.simulation.nowMs - nowMs).toBeLessThan(30)
    expect(moved(node)).toBe(20)
  })
})

test('a power cut at any step of a move in several pieces loses nothing', () => {
  const probe = { reached() {}, provoke: (site: string) => site === 'storage.move-piece-small' }
  let operation = 0
  for (let crashed = true; crashed; ) {
    operation += 1
    const node = new TestNode(`cut-${operation}`, { ...smallOptions, probe }).open().run(100)
    const entries = node.append([3000, 1200, 9000, 100], 1)
    node.run(100).disk.crashPoints.set({ operation, when: 'before' }, () => node.crash('power'))
    const move = (): void => {
      node.log().roll(4)
      node.log().commit(4)
      node.run(1000)
    }
    move()
    crashed = node.disk.crashPoints.clear()
    if (crashed) node.open()
    move()
    expect(node.log().segments()).toMatchObject([{ lastIndex: 4 }])
    expect(hashes(node.crash('power').open().readAll())).toEqual(hashes(entries))
  }
  expect(operation).toBeGreaterThan(14)
})
