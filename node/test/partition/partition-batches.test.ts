import { expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { OffsetSet } from '../../src/partition/cursors/offset-set.ts'
import { BatchBudget, PartitionBatches } from '../../src/partition/leases/partition-batches.ts'
import type { LeaderContext } from '../../src/partition/service/leader-service.ts'
import type { ReadDone } from '../../src/storage/log/log-view.ts'
import { makeRecords } from '../storage/harness.ts'

/** Returns a function that asks the cache for offsets, and returns those that it had to read from the log. */
function cacheOver(floor: () => number): (...offsets: number[]) => number[] {
  const start = { index: 0, term: 0, chain: { high: 0, low: 0 } }
  const entries = makeRecords(start, 0, [10, 10, 10, 10], 1)
  const reads: number[] = []
  const read = ({ offset }: { offset: number }, _limit: unknown, done: ReadDone): void => {
    reads.push(offset)
    done(undefined, start, [entries[offset]!])
  }
  const leader = {
    host: { log: { read } },
    machine: { logStart: { offset: 0 } },
    decoder: { atOnce: () => undefined },
  }
  const budget = new BatchBudget({ batchBytes: 0 })
  const batches = new PartitionBatches(leader as unknown as LeaderContext, budget, () => {}, floor)
  return (...offsets) => {
    for (const offset of offsets)
      expect(batches.at(offset, { group: { id: 1 } })?.from).toBe(offset)
    return reads.splice(0)
  }
}

test('the next read drops the batches that all groups have passed, and no others', () => {
  let floor = 0
  const misses = cacheOver(() => floor)
  expect(misses(0, 1, 2, 0)).toEqual([0, 1, 2])
  floor = 2
  expect(misses(3, 2, 1, 0)).toEqual([3, 1, 0])
})

test('passed batches that a group reads again do not displace each other', () => {
  expect(cacheOver(() => 4)(0, 1, 2, 0, 1, 2)).toEqual([0, 1, 2])
})

test.each([
  [0, [1024, 1024]],
  [limits.deliveryBatchBytesMax / 4, [512]],
])(
  'a group reads more and ahead only while the cache is mostly empty: %d bytes',
  (batchBytes, expected) => {
    const start = { index: 0, term: 0, chain: { high: 0, low: 0 } }
    const entries = makeRecords(start, 0, [10, 10], 1)
    const readKibibytes: number[] = []
    const read = (
      { offset }: { offset: number },
      limit: { bytes: number },
      done: ReadDone,
    ): void => {
      readKibibytes.push(limit.bytes / 1024)
      done(undefined, start, [entries[offset]!])
    }
    const leader = {
      host: { log: { read } },
      machine: { logStart: { offset: 0 }, nextOffset: 2 },
      decoder: { atOnce: () => undefined },
    } as unknown as LeaderContext
    const batches = new PartitionBatches(
      leader,
      new BatchBudget({ batchBytes }),
      () => {},
      () => 0,
    )
    const reader = { group: { id: 1 } }
    batches.at(0, reader)
    batches.readAhead(0, reader, new OffsetSet(0))
    expect(readKibibytes).toEqual(expected)
  },
)
