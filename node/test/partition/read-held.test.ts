import { chunksOf, joinChunks } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { readHeld } from '../../src/partition/held/copy-queue.ts'
import { runTask } from '../../src/scheduling/task.ts'
import { EntryType } from '../../src/storage/log/log-entry.ts'

/** Returns an entry whose held section is one byte, which has the value of its index. */
function entryAt(index: number) {
  const bytes = new Uint8Array(9)
  bytes[0] = index
  new DataView(bytes.buffer).setUint32(5, 1)
  return { index, type: EntryType.compound, payload: chunksOf(bytes) }
}

/** Starts to read the batches at `indexes`. Each read of the log waits for the test, and returns at most one entry. */
function start(indexes: number[]) {
  const reads: ((fails?: boolean) => void)[] = []
  const results: unknown[] = []
  const read = ({ index }: { index: number }, _: unknown, done: (...all: unknown[]) => void) =>
    reads.push((fails) => done(undefined, undefined, fails ? [] : [entryAt(index)]))
  const places = indexes.map((index) => ({ index, position: 0, byteLength: 1 }))
  runTask(
    { host: { monotonicMs: () => 0, after: () => {} }, failed: (error) => results.push(error) },
    readHeld({ host: { log: { read, base: { index: 0 } } } as never }, places as never),
    (batches) => results.push(batches.map((batch) => batch && joinChunks(batch)[0])),
  )
  return { reads, results }
}

test('distant batches are read four at a time, and are returned in the requested order', () => {
  const indexes = [200, 1, 3, 40, 80, 3, 120, 160]
  const { reads, results } = start(indexes)
  expect(reads).toHaveLength(4)
  while (reads.length > 0) {
    expect(reads.length).toBeLessThanOrEqual(4)
    reads.pop()!()
  }
  expect(results).toEqual([indexes])
})

test('after a failed read, the reads in flight finish and no others start', () => {
  const { reads, results } = start([1, 40, 80, 120, 160])
  reads.shift()!(true)
  while (reads.length > 0) reads.shift()!()
  expect(results).toEqual([[undefined, 40, 80, 120, undefined]])
})
