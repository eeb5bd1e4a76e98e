import { noProbe } from '@quorate/actors'
import { describe, expect, test } from 'vitest'
import { EntryCache } from '../../src/storage/shard-log/entry-cache.ts'
import type { ShardLogState } from '../../src/storage/shard-log/shard-log.ts'
import { countAlive } from './count-alive.ts'

const bytesMax = 1024 * 1024
const logBytes = 64 * 1024

/** As far as the cache looks at one. */
class Log {
  cachedBytes = logBytes
  dropped = false
}

test('logs of topics that come and go leave memory, however little the cache holds', async () => {
  const cache = new EntryCache(bytesMax, noProbe)
  const logs = Array.from({ length: 100 }, () => {
    const log = new Log()
    cache.added(log as unknown as ShardLogState, logBytes)
    log.dropped = true
    cache.dropped(log as unknown as ShardLogState)
    return new WeakRef(log)
  })
  expect(cache.bytes).toBe(0)
  expect((await countAlive(logs)) * logBytes).toBeLessThanOrEqual(bytesMax / 8)
})

describe('early eviction', () => {
  const mib = 1024 * 1024

  /** A log of committed entries that take 1 MiB each. */
  class MovingLog {
    cachedBytes = 0
    cachedFrom = 1
    dropped = false
    readonly settled = { index: 0 }

    evictOldest(): number {
      this.cachedFrom += 1
      this.cachedBytes -= mib
      return mib
    }
  }

  /** Returns a new log with `count` entries, of which the first `moved` go to a segment at once. */
  function written(cache: EntryCache, count: number, moved: number): ShardLogState {
    const moving = new MovingLog()
    const log = moving as unknown as ShardLogState
    for (let index = 1; index <= count; index += 1) {
      moving.cachedBytes += mib
      moving.settled.index = Math.min(index, moved)
      cache.added(log, mib)
      cache.evictMoved(log)
      cache.trim()
    }
    return log
  }
  const newCache = () => new EntryCache(32 * mib, noProbe)

  test('keeps only the newest entries of a log that has moved to segments', () => {
    expect(written(newCache(), 100, 100).cachedBytes).toBe(8 * mib)
  })

  test('spares the entries that have yet to move, up to the limit of the cache', () => {
    expect(written(newCache(), 100, 80).cachedFrom).toBe(81)
    expect(written(newCache(), 100, 50).cachedBytes).toBe(32 * mib)
  })

  test('returns to the usual limit once other entries have replaced a large one', () => {
    const cache = newCache()
    cache.widen()
    written(cache, 95, 0)
    expect(cache.bytes).toBe(95 * mib)
    written(cache, 1, 0)
    expect(cache.bytes).toBe(32 * mib)
  })

  test('leaves a log its recent entries while other logs fill the cache', () => {
    const cache = newCache()
    written(cache, 10, 0)
    expect(written(cache, 10, 10).cachedBytes).toBe(2 * mib)
  })

  test('does not let the entries of a quiet log stay longer', () => {
    const cache = newCache()
    const quiet = written(cache, 1, 0)
    written(cache, 32, 32)
    expect(quiet.cachedBytes).toBe(0)
  })

  test('goes on evicting other logs while one has many entries that must stay', () => {
    const cache = newCache()
    const pinned = { cachedBytes: 40 * mib, evictOldest: () => 0 } as unknown as ShardLogState
    for (let left = 40 * 1024; left > 0; left -= 1) cache.added(pinned, 1024)
    expect(written(cache, 100, 0).cachedBytes).toBe(0)
  })

  test('takes no room from other logs once its log is dropped', () => {
    const cache = newCache()
    const log = written(cache, 30, 30)
    log.dropped = true
    cache.dropped(log)
    expect(written(cache, 40, 0).cachedBytes).toBe(32 * mib)
  })
})
