// Background writes must not delay the WAL: they reach the disk in small steps, and pause while few records arrive.

import { SimulatedContent } from '@quorate/laboratory/simulator/devices/simulated-content'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { DiskFile } from '../../src/storage/disk/disk.ts'
import { readManifestSync } from '../../src/storage/folder/manifest.ts'
import { ManifestActor } from '../../src/storage/folder/manifest-store.ts'
import { chainText } from '../../src/storage/log/entry-format.ts'
import type { LogEntry } from '../../src/storage/log/log-entry.ts'
import {
  MovePacer,
  movePieceBytes,
  movePieceBytesMax,
} from '../../src/storage/segments/move-pacer.ts'
import { SegmentMove } from '../../src/storage/segments/segment-move.ts'
import { folder, smallOptions, TestNode } from './harness.ts'

const kib = 1024
const mib = 1024 * kib
const roomy = { walFileBytes: 6 * mib, cacheBytesMax: 8 * mib }

const hashes = (entries: readonly LogEntry[]) => entries.map(({ chain }) => chainText(chain))
const moved = (node: TestNode) => node.storage.metrics().segmentEntries

/** Commits entries that must move to their segment. From feature level 8 on, writes this large would be appended to it. */
function commit(node: TestNode, count: number, sizeBytes = 120 * kib): LogEntry[] {
  node.storage.raiseLevel(7)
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
  expect(Math.max(...syncs)).toBe(512 * kib)
})

test('the filling of a spare WAL file pauses while records arrive slowly, and not on an idle node', () => {
  const [idleMs, busyMs] = [0, 100].map((count) => {
    const node = new TestNode('fill-paced', roomy).open()
    const isReady = () =>
      readManifestSync(node.disk.syncedView(), folder)!.manifest.walFiles.length > 1
    for (let sent = 0; !isReady(); sent += 1) {
      if (sent < count) node.append([100], 1)
      node.run(5)
    }
    return node.simulation.nowMs
  })
  expect(idleMs).toBeLessThan(100)
  expect(busyMs).toBeGreaterThan(250)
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

  test('at different sizes on different replicas, so that their moves do not coincide', () => {
    const node = new TestNode('staggered', roomy).open()
    node.create(5, 8)
    commit(node, 18)
    node.log('5-0').commit(node.append(new Array(18).fill(120 * kib), 1, '5-0').length)
    expect(moved(node.run(2000))).toBe(18)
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
    expect(moved(node.run(400))).toBe(count)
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
    expect(ends.length).toBeGreaterThan(10)
    expect(new Set(ends)).toEqual(new Set([0]))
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
    const sizes = [8 * kib, 512 * kib, 4 * mib, 0].map((bytes) => {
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

describe('the moves of many logs', () => {
  const keys = Array.from({ length: 20 }, (_, at) => `${at + 1}-0`)

  function commitTo(node: TestNode, key: string, sizeBytes: number): LogEntry[] {
    const entries = node.append([sizeBytes], 1, key)
    node.log(key).commit(entries.at(-1)!.index)
    return entries
  }

  /** Returns a node whose first WAL file has just become full, and a function that counts the moves that have begun. */
  function filled(seed: string) {
    const node = new TestNode(seed, { ...roomy, walFileBytes: 2 * mib }).open().run(100)
    for (const at of keys.keys()) node.create(at + 1, at + 100)
    const start = vi.spyOn(SegmentMove.prototype, 'start')
    onTestFinished(() => start.mockRestore())
    for (const key of keys) commitTo(node, key, 90 * kib)
    node.append([300 * kib], 1)
    expect(node.storage.metrics().walFiles).toBe(2)
    return { node, begun: () => start.mock.calls.length }
  }

  test('start one after the other on an idle node', () => {
    const { node, begun } = filled('spread-idle')
    node.run(300)
    expect(begun()).toBeGreaterThanOrEqual(4)
    expect(begun()).toBeLessThanOrEqual(7)
    expect(moved(node.run(900))).toBe(20)
  })

  test('keep in step with a busy WAL, and take the entries that arrive meanwhile', () => {
    const { node, begun } = filled('spread-busy')
    node.run(30)
    const [last, counts] = [keys.at(-1)!, [] as number[]]
    for (let step = 0; step < 4; step += 1) {
      commitTo(node, last, 400 * kib)
      node.run(40)
      counts.push(begun())
    }
    expect(counts).toEqual([5, 10, 14, 19])
    const hashesBefore = hashes(node.readAll(last))
    expect(moved(node.run(2000))).toBe(24)
    expect(hashes(node.crash('power').open().readAll(last))).toEqual(hashesBefore)
  })

  test('do not delay a shutdown', () => {
    const { node } = filled('spread-close')
    const { nowMs } = node.run(100).simulation
    node.wait((done) => node.storage.close(done))
    expect(node.simulation.nowMs - nowMs).toBeLessThan(150)
  })

  test('are left for the next start if they have not begun when the node stops', () => {
    const { node, begun } = filled('spread-restart')
    const stored = () => keys.map((key) => hashes(node.readAll(key)))
    const before = stored()
    node.run(100)
    const begunBefore = begun()
    expect(begunBefore).toBeGreaterThan(0)
    node.wait((done) => node.storage.close(done))
    // Two moves may already be waiting for their turn.
    expect(begun()).toBeLessThanOrEqual(begunBefore + 2)
    const left = keys.length - moved(node)

    node.crash('power').open()
    for (const key of keys) node.log(key).commit(1)
    expect(moved(node.run(2000))).toBe(left)
    expect(stored()).toEqual(before)
  })

  test('all start within 5 seconds, however many there are', () => {
    let nowMs = 0
    const pacer = new MovePacer({
      walBytes: () => 0,
      monotonicMs: () => nowMs,
      isUrgent: () => false,
      runAfter(delayMs, run) {
        nowMs += delayMs
        run()
      },
    })
    const whenDue = pacer.beginJob(10_000, 64 * mib)
    for (let move = 0; move < 10_000; move += 1) whenDue(kib, () => {})
    expect(nowMs).toBe(5000)
  })
})

test('a power cut at any step of a move in several pieces loses nothing', () => {
  const probe = { reached() {}, provoke: (site: string) => site === 'storage.move-piece-small' }
  let operation = 0
  for (let crashed = true; crashed;) {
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
