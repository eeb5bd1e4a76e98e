import { joinChunks } from '@quorate/protocol'
import fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { encodeEntries } from '../../src/storage/log/entry-format.ts'
import type { LogEntry } from '../../src/storage/log/log-entry.ts'
import { logBeginMark, type ReadDone } from '../../src/storage/log/log-view.ts'
import { EntryRing, notInRing } from '../../src/storage/shard-log/entry-ring.ts'
import type { ShardLogState } from '../../src/storage/shard-log/shard-log.ts'
import { Tail } from '../../src/storage/shard-log/tail.ts'
import { countAlive } from './count-alive.ts'
import { makeMark, makeRecords, TestNode } from './harness.ts'

const kib = 1024

function contentOf(entries: readonly LogEntry[]) {
  return entries.map(({ payload, ...fields }) => ({
    ...fields,
    payload: Buffer.from(joinChunks(payload)).toString('base64'),
  }))
}

describe('the ring', () => {
  test('returns every copy that it claims to have, and later copies do not change what was read', () => {
    const sizes = fc.array(fc.integer({ min: 0, max: 6 * kib }), { minLength: 1, maxLength: 40 })
    const property = fc.property(sizes, (valueSizes) => {
      const ring = new EntryRing(10_000)
      const mark = makeMark(logBeginMark, 1)
      const copies: (LogEntry & { ringPosition: number })[] = []
      const reads: [LogEntry[], LogEntry[]][] = []
      const entries = [mark, ...makeRecords(mark, 0, valueSizes, 1)]
      for (const entry of entries) {
        copies.push({ ...entry, ringPosition: ring.add(entry) })
        const kept = copies.filter(({ ringPosition }) => ring.has(ringPosition))
        expect(kept.at(-1)?.index).toBe(entry.index)
        reads.push([ring.read(kept), entries.slice(copies.length - kept.length, copies.length)])
      }
      for (const [read, expected] of reads) expect(contentOf(read)).toEqual(contentOf(expected))
    })
    fc.assert(property, { seed: 69, numRuns: 60 })
  })

  test('refuses an entry that is larger than itself, and keeps its other copies', () => {
    const ring = new EntryRing(4 * kib)
    const [small, large] = makeRecords(logBeginMark, 0, [10, 4 * kib], 1)
    const position = ring.add(small!)
    expect(ring.add(large!)).toBe(notInRing)
    expect([ring.has(position), ring.has(notInRing)]).toEqual([true, false])
  })
})

describe('a loan', () => {
  const encoded = (pieces: readonly Uint8Array[]): string =>
    Buffer.concat(pieces).toString('base64')
  const [sample] = makeRecords(logBeginMark, 0, [10], 1) as [LogEntry]
  const addSample = (ring: EntryRing) => ({ ...sample, ringPosition: ring.add(sample) })
  const isView = (ring: EntryRing, [bytes]: Uint8Array[]) =>
    bytes!.buffer.byteLength === ring.sizeBytes

  test('keeps its bytes unchanged until it ends', () => {
    const step = fc.record({ valueBytes: fc.nat(3 * kib), reads: fc.nat(3), loanSteps: fc.nat(20) })
    const seen = { views: 0, moves: 0 }
    const property = fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), (steps) => {
      const ring = new EntryRing(16 * kib)
      const entries = makeRecords(
        logBeginMark,
        0,
        steps.map((each) => each.valueBytes),
        1,
      )
      const copies: (LogEntry & { ringPosition: number })[] = []
      const loans: { lastStep: number; pieces: Uint8Array[]; expected: string }[] = []
      let now = 0
      for (const { reads, loanSteps } of steps) {
        const ringPosition = ring.add(entries[now]!)
        const open = loans.filter(({ lastStep }) => lastStep >= now)
        copies.push({ ...entries[now]!, ringPosition })
        for (const { pieces, expected } of open) expect(encoded(pieces)).toBe(expected)
        const wanted = reads === 0 ? [] : copies.slice(-reads)
        const lastStep = now + loanSteps
        const pieces = ring.readEncoded(wanted, { hasEnded: () => now > lastStep })
        loans.push({ lastStep, pieces, expected: encoded(encodeEntries(wanted).pieces) })
        if (reads > 0 && isView(ring, pieces)) seen.views += 1
        now += 1
      }
      if (!isView(ring, ring.readEncoded([addSample(ring)], { hasEnded: () => true })))
        seen.moves += 1
    })
    fc.assert(property, { seed: 69, numRuns: 40 })
    expect(seen.views).toBeGreaterThan(100)
    expect(seen.moves).toBeGreaterThan(10)
  })

  test('gets views only of the newer half of the ring, and a reader without one gets none', () => {
    const ring = new EntryRing(4 * kib)
    const copies = Array.from({ length: 4 }, () => addSample(ring))
    const loan = { hasEnded: () => false }
    const lent = copies.map((copy) => isView(ring, ring.readEncoded([copy], loan)))
    expect(lent).toEqual([false, false, true, true])
    expect(isView(ring, ring.readEncoded(copies.slice(-1)))).toBe(false)
  })

  test('is refused for 64 laps after one has lasted too long, and short ones leave the buffer in place', () => {
    const ring = new EntryRing(4 * kib)
    const borrow = (hasEnded: boolean) =>
      ring.readEncoded([addSample(ring)], { hasEnded: () => hasEnded })
    const buffers = Array.from({ length: 20 }, () => borrow(true)[0]!.buffer)
    expect(new Set(buffers).size).toBe(1)
    borrow(false)
    const lent = Array.from({ length: 4 * 65 }, () => isView(ring, borrow(true)))
    expect([lent.indexOf(false), lent.lastIndexOf(false)]).toEqual([3, 3 + 4 * 64 - 1])
  })

  test('is refused while 16 others are open', () => {
    const ring = new EntryRing(4 * kib)
    const copy = addSample(ring)
    let haveEnded = false
    const borrow = () => isView(ring, ring.readEncoded([copy], { hasEnded: () => haveEnded }))
    expect(Array.from({ length: 17 }, borrow)).toEqual([...Array(16).fill(true), false])
    haveEnded = true
    expect(borrow()).toBe(true)
  })
})

describe('a node with many active logs', () => {
  const cacheBytesMax = 256 * kib
  const keys = Array.from({ length: 16 }, (_, number) => `${number + 1}-0`)

  function openNode(name: string, options = {}): TestNode {
    const node = new TestNode(name, { walFileBytes: 512 * kib, cacheBytesMax, ...options }).open()
    for (const number of keys.keys()) node.create(number + 1, 1000 + number)
    return node
  }

  /** Commits `rounds` entries of about 2 KiB to each log in turn, and returns the entries of the first log. */
  function write(node: TestNode, rounds: number, to: readonly string[] = keys): LogEntry[] {
    const written: LogEntry[] = []
    for (let round = 0; round < rounds; round += 1) {
      for (const key of to) {
        const [entry] = node.append([2000], 1, key)
        node.log(key).commit(entry!.index)
        if (key === to[0]) written.push(entry!)
      }
    }
    return written
  }

  /** Returns the entries that a read delivers before the simulated disk can answer, or undefined if it needs the disk. */
  function readAtOnce(node: TestNode, from: { index: number } | { offset: number }) {
    let read: readonly LogEntry[] | undefined
    const log = node.log(keys[0])
    log.read(from, { index: log.lastIndex, bytes: 1024 * kib }, (_error, _previous, entries) => {
      read = entries
    })
    return read && contentOf(read)
  }

  function tailLength(node: TestNode): number {
    const { tail } = node.log(keys[0]) as ShardLogState
    return tail.lastIndex - tail.before.index
  }

  test('lets go of the buffers of its entries long before the cache is full', () => {
    const node = openNode('early')
    write(node, 30)
    expect(node.storage.metrics().cachedBytes).toBeLessThan(cacheBytesMax / 5)
    expect(node.storage.metrics().ringBytes).toBe(2 * cacheBytesMax)
  })

  test('serves more recent entries than the cache holds without the disk, by index and by offset', () => {
    const node = openNode('recent')
    const written = write(node, 30)
    // These are the entries of 14 rounds, which have 470 KiB in all logs.
    const recent = written.slice(-14)
    expect(readAtOnce(node, { index: recent[0]!.index })).toEqual(contentOf(recent))
    expect(readAtOnce(node, { offset: recent[0]!.baseOffset })).toEqual(contentOf(recent))
    expect(readAtOnce(node, { index: written[0]!.index })).toBeUndefined()
    expect(contentOf(node.readAll(keys[0]))).toEqual(contentOf(written))
  })

  test('returns the entries in memory in their disk format, and never more bytes than the limit', () => {
    const node = openNode('encoded')
    const written = write(node, 30)
    written.push(...write(node, 1, keys.slice(0, 1)))
    const log = node.log(keys[0]) as ShardLogState
    expect([1, 25].map((index) => log.isInMemory(index))).toEqual([false, true])
    expect(log.cachedFrom).toBe(31)
    const limits = [
      { index: 31, bytes: 1 },
      { index: 31, bytes: 1024 * kib },
      { index: 27, bytes: 7 * kib },
    ]
    for (const { index } of written) {
      for (const limit of limits) {
        const [, , entries] = node.wait<Parameters<ReadDone>>((done) =>
          log.read({ index }, limit, done),
        )
        const { bytes, count } = log.readRecent(index, limit)
        const isServed = log.isInMemory(index) && written[index - 1]!.sizeBytes <= limit.bytes
        expect(count).toBe(isServed ? entries.length : 0)
        const expected = encodeEntries(written.slice(index - 1, index - 1 + count))
        expect(Buffer.compare(joinChunks(bytes), joinChunks(expected))).toBe(0)
      }
    }
  })

  test('copies an entry that was committed late, and none that can still be truncated', () => {
    const node = openNode('late')
    const [entry] = node.append([2000], 1, keys[0])
    const log = node.log(keys[0])
    write(node, 2, keys.slice(1))
    expect(log.base.index).toBe(entry!.index - 1)
    log.commit(entry!.index)
    write(node, 1, keys.slice(1))
    expect(log.base.index).toBe(entry!.index)
    expect(readAtOnce(node, { index: entry!.index })).toEqual(contentOf([entry!]))
  })

  test("reads copies into the caller's memory", () => {
    const node = openNode('allocate')
    const [entry] = write(node, 4)
    const memory = new Uint8Array(64 * kib)
    const limit = {
      index: entry!.index,
      bytes: 1,
      allocate: (bytes: number) => memory.subarray(0, bytes),
    }
    const [, , [read]] = node.wait<Parameters<ReadDone>>((done) =>
      node.log(keys[0]).read({ index: entry!.index }, limit, done),
    )
    expect(read!.payload.pieces[0]!.buffer).toBe(memory.buffer)
    expect(contentOf([read!])).toEqual(contentOf([entry!]))
  })

  test.each([
    ['ring buffer', keys],
    ['cache', keys.slice(0, 1)],
  ])('repairs damage in a segment although the entry is still in the %s', (place, to) => {
    const node = openNode('scrub', { scrubCycleMs: 5000, scrubBytesPerSecond: 1e9 })
    const log = node.log(keys[0]) as ShardLogState
    log.roll(4)
    const written = write(node, 4, to)
    node.run(1000)
    expect(log.isInRing(log.tail.at(2)) ? 'ring buffer' : 'cache').toBe(place)
    const at = 4096 + written[0]!.sizeBytes + 200
    node.disk.damage.apply({ kind: 'flip', path: log.segmentList[0]!.path, at })
    node.run(15_000)
    expect(log.holes()).toMatchObject([{ where: 'segment', firstIndex: 2, lastIndex: 2 }])
    expect(readAtOnce(node, { index: 1 })).toEqual(contentOf(written.slice(0, 1)))
    node.wait((done) => node.storage.repair(keys[0]!, log.holes()[0]!, [written[1]!], done))
    expect(contentOf(node.crash('power').open().readAll(keys[0]))).toEqual(contentOf(written))
  })

  test('keeps its newer copies if a loan outlasts a lap of the ring buffer', () => {
    const node = openNode('lent')
    const log = node.log(keys[0]) as ShardLogState
    const written = write(node, 4)
    const lent = log.readRecent(1, { index: 2, bytes: 64 * kib }, { hasEnded: () => false })
    expect(lent.bytes.pieces[0]!.buffer.byteLength).toBe(log.owner.ring.sizeBytes)
    written.push(...write(node, 40))
    expect(joinChunks(lent.bytes)).toEqual(joinChunks(encodeEntries(written.slice(0, 2))))
    expect(log.isInRing(log.tail.at(36))).toBe(true)
    expect(contentOf(node.readAll(keys[0]))).toEqual(contentOf(written))
  })

  test('makes no hole of a damaged entry in the WAL that the ring buffer still has', () => {
    const node = openNode('spared')
    const log = node.log(keys[0]) as ShardLogState
    // These entries are adjacent in the WAL, so a read of the first goes on to the second.
    const written = node.append([2000, 2000], 1, keys[0])
    log.commit(2)
    write(node, 2, keys.slice(1))
    while (log.isInRing(log.tail.at(1))) log.owner.ring.add(written[0]!)
    const second = log.tail.at(2)
    expect(log.isInRing(second)).toBe(true)
    node.disk.damage.apply({ kind: 'flip', path: second.file!.path, at: second.position + 200 })
    const limit = { index: 2, bytes: 64 * kib }
    const [error] = node.wait<Parameters<ReadDone>>((done) => log.read({ index: 1 }, limit, done))
    expect([error, node.holes]).toEqual([undefined, []])
    expect(contentOf(node.readAll(keys[0]))).toEqual(contentOf(written))
  })

  test('drops a hole in the WAL if a move had already taken the entry from memory', () => {
    const node = openNode('moved-hole')
    const log = node.log(keys[0]) as ShardLogState
    const written = write(node, 6)
    const first = log.tail.at(1)
    const read = log.read.bind(log)
    // Directly after the move's read, the copy is overwritten, and another reader finds damage in the WAL.
    vi.spyOn(log, 'read').mockImplementationOnce((from, limit, done) => {
      read(from, limit, done)
      while (log.isInRing(first)) log.owner.ring.add(written[0]!)
      node.disk.damage.apply({ kind: 'flip', path: first.file!.path, at: first.position + 200 })
      read({ index: 1 }, { index: 1, bytes: 1 }, () => {})
    })
    log.roll(4)
    log.owner.committed(log)
    node.run(1000)
    expect(node.holes).toMatchObject([{ where: 'wal', firstIndex: 1 }])
    expect(log.holes()).toEqual([])
    expect(contentOf(node.readAll(keys[0]))).toEqual(contentOf(written))
  })

  test('forgets the copies of an idle log once they are overwritten', () => {
    const node = openNode('idle')
    write(node, 10)
    write(node, 30, keys.slice(1))
    expect(tailLength(node)).toBe(0)
  })

  test('does not let old copies keep the tail of a log that has become the only busy one', () => {
    const node = openNode('busy')
    write(node, 4)
    const { ringBytes } = node.storage.metrics()
    const written = write(node, 1000, keys.slice(0, 1))
    expect(node.storage.metrics().ringBytes).toBeLessThan(ringBytes + cacheBytesMax / 5)
    expect(tailLength(node.run(1000))).toBeLessThan(100)
    expect(contentOf(node.readAll(keys[0]).slice(4))).toEqual(contentOf(written))
  })
})

test('a tail does not keep the records that it has removed', async () => {
  const tail = new Tail(logBeginMark)
  const records = makeRecords(logBeginMark, 0, new Array(100).fill(1), 1).map(
    (entry) => new WeakRef(tail.append(entry)),
  )
  while (tail.firstIndex < tail.lastIndex) tail.removeFirst()
  expect(await countAlive(records)).toBe(1)
  expect(tail.last.index).toBe(100)
})
