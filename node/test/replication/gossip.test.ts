import { chunksOf } from '@quorate/protocol'
import fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { ClockWatch } from '../../src/replication/clock-watch.ts'
import { decodeGossip, encodeGossip } from '../../src/replication/leader-gossip.ts'
import { type KnownLeader, LeaderTable } from '../../src/replication/leader-table.ts'
import { LogClock } from '../../src/replication/log-clock.ts'

const place = { topicId: 5, partition: 1 }

describe('leader table', () => {
  test('the highest term wins, and within a term a leader is never replaced by nobody', () => {
    const table = new LeaderTable()
    expect(table.observe({ ...place, term: 3, node: 'n1' })).toBe(true)
    expect(table.observe({ ...place, term: 2, node: 'n2' })).toBe(false)
    expect(table.observe({ ...place, term: 3 })).toBe(false)
    expect(table.observe({ ...place, term: 3, node: 'n1' })).toBe(false)
    expect(table.get(place)).toEqual({ ...place, term: 3, node: 'n1' })
    expect(table.observe({ ...place, term: 4 })).toBe(true)
    expect(table.get(place)!.node).toBeUndefined()
    expect(table.observe({ ...place, term: 4, node: 'n2' })).toBe(true)
    expect(table.get(place)!.node).toBe('n2')
  })

  test('hints of a topic are forgotten together', () => {
    const table = new LeaderTable()
    table.observe({ ...place, term: 1, node: 'n1' })
    table.observe({ topicId: 5, partition: 2, term: 1, node: 'n1' })
    table.observe({ topicId: 6, partition: 0, term: 1, node: 'n1' })
    table.forget(5)
    expect([...table.topicIds()]).toEqual([6])
    expect(table.get(place)).toBeUndefined()
  })

  test('in whatever order hints arrive, the same leader is known at the end', () => {
    const hint = fc.record({ term: fc.integer({ min: 1, max: 4 }), named: fc.boolean() })
    fc.assert(
      fc.property(
        fc.array(hint, { maxLength: 12 }),
        fc.infiniteStream(fc.nat()),
        (hints, order) => {
          // A term has one leader.
          const told: KnownLeader[] = hints.map(({ term, named }) =>
            named ? { ...place, term, node: `n${term}` } : { ...place, term },
          )
          const table = new LeaderTable()
          for (const each of told) table.observe(each)
          const other = new LeaderTable()
          const left = [...told]
          while (left.length > 0) {
            other.observe(left.splice(order.next().value! % left.length, 1)[0]!)
          }
          expect(other.get(place)).toEqual(table.get(place))
        },
      ),
      { numRuns: 200 },
    )
  })

  test('the election of a replica that is gone does not hide the leader of an earlier term', () => {
    const table = new LeaderTable()
    const leader = { ...place, term: 1, node: 'n2' }
    table.observe({ ...place, term: 2 })
    table.forgetElection(place)
    expect(table.observe(leader)).toBe(true)
    table.forgetElection(place)
    expect(table.get(place)).toEqual(leader)
  })
})

describe('gossip', () => {
  const hint = { ...place, term: 7, node: 'n2' }

  test('comes out as it went in', () => {
    const gossip = { hints: [hint], wallMs: 1_700_000_000_123 }
    expect(decodeGossip(encodeGossip(gossip), 'n2')).toEqual(gossip)
  })

  test('a peer speaks of its own leaderships only, and what is malformed is left out', () => {
    const hints: unknown[] = [
      hint,
      { ...hint, node: 'n3' },
      { ...hint, term: -1 },
      { ...hint, partition: 'x' },
      { ...place, term: 7 },
      null,
      'hint',
    ]
    const bytes = encodeGossip({ hints: hints as KnownLeader[], wallMs: 1 })
    expect(decodeGossip(bytes, 'n2')).toEqual({ hints: [hint], wallMs: 1 })
  })

  test('whatever bytes arrive, nothing is thrown', () => {
    fc.assert(
      fc.property(fc.oneof(fc.uint8Array(), fc.json().map(bytesOf)), (bytes) => {
        decodeGossip(chunksOf(bytes), 'n2')
      }),
      { numRuns: 300 },
    )
    for (const text of ['', 'null', '[]', '{}', '{"hints":[]}', '{"hints":{},"wallMs":1}']) {
      expect(decodeGossip(chunksOf(bytesOf(text)), 'n2')).toBeUndefined()
    }
  })
})

describe('clock watch', () => {
  const startMs = 1_700_000_000_000
  const hourMs = 3_600_000

  function watched(loggedMs = 0, expectsPeers = false) {
    const clock = { mono: 0, wall: startMs }
    const changes: boolean[] = []
    const watch = new ClockWatch(
      { monotonicMs: () => clock.mono, wallMs: () => clock.wall },
      {
        changed: (trusted) => changes.push(trusted),
        jumped: () => {},
        expectsPeers: () => expectsPeers,
        loggedMs,
      },
    )
    const pass = (ms: number) => {
      clock.mono += ms
      clock.wall += ms
    }
    return { clock, watch, changes, pass }
  }

  test('the median follows the latest clock of each peer, without a sort for each message', () => {
    const { clock, watch } = watched()
    const hoursAhead = [5, 1, 4, 4, 2, 9, 3, 1, 7, 8, 2, 6]
    const sort = vi.spyOn(Array.prototype, 'sort')
    const medians = hoursAhead.map((hours, at) => {
      watch.heard(`n${at % 4}`, clock.wall + hours * 3_600_000)
      return (watch.wallMs() - clock.wall) / 3_600_000
    })
    const sorts = sort.mock.calls.length
    sort.mockRestore()
    expect(medians.slice(3)).toEqual([4, 2, 4, 3, 2, 3, 3, 2, 6])
    expect(sorts).toBe(0)
  })

  test('alone there is nobody to disagree with', () => {
    const { clock, watch } = watched()
    expect(watch.trustedWallMs()).toBe(clock.wall)
    clock.wall += 1_000_000
    expect(watch.trustedWallMs()).toBe(clock.wall)
  })

  test('with two others the one that is off is the one that trusts itself no more', () => {
    const { clock, watch, changes, pass } = watched()
    watch.heard('n2', clock.wall + 200)
    watch.heard('n3', clock.wall - 90_000)
    expect(watch.trustedWallMs()).toBe(clock.wall)
    pass(60_000)
    expect(watch.trustedWallMs()).toBe(clock.wall)
    watch.heard('n3', clock.wall)
    watch.tick()
    // A jump is seen before anybody has spoken again.
    const yearsMs = 20 * 365 * 86_400_000
    clock.wall += yearsMs
    watch.tick()
    for (const now of [watch.wallMs(), watch.trustedWallMs()!]) {
      expect(Math.abs(now - (clock.wall - yearsMs))).toBeLessThan(1000)
    }
    clock.wall -= yearsMs
    watch.tick()
    expect([watch.wallMs(), watch.trustedWallMs()]).toEqual([clock.wall, clock.wall])
    expect(changes).toEqual([false, true])
  })

  test('goes by the median of any number of clocks, and by its own when it is near that', () => {
    const base = 1_700_000_000_000
    const skews = fc.array(fc.integer({ min: -100_000, max: 100_000 }), { minLength: 2 })
    fc.assert(
      fc.property(skews, fc.integer({ min: -100_000, max: 100_000 }), (peers, own) => {
        const { clock, watch } = watched()
        for (const [at, skew] of peers.entries()) watch.heard(`n${at}`, base + skew)
        clock.wall = base + own
        const sorted = [own, ...peers].sort((one, other) => one - other)
        const half = sorted.length >> 1
        const [early, late] = [sorted[(sorted.length - 1) >> 1]!, sorted[half]!]
        const median = late - early > 10_000 ? early : Math.round((early + late) / 2)
        const expected = Math.abs(own - median) <= 10_000 ? own : median
        expect(Math.abs(watch.wallMs() - base - expected)).toBeLessThanOrEqual(0.5)
        expect(Number.isInteger(watch.wallMs())).toBe(true)
      }),
      { seed: 11, numRuns: 200 },
    )
  })

  test('a node that has heard no other clock yet lets nothing become due or old', () => {
    const { clock, watch } = watched(0, true)
    expect([watch.earliestMs(), watch.trustedWallMs()]).toEqual([0, undefined])
    watch.heard('n2', clock.wall)
    expect([watch.earliestMs(), watch.trustedWallMs()]).toEqual([clock.wall, clock.wall])
  })

  test.each([
    ['the earlier clock if the logs allow both', -1, -2, -1],
    ['the later clock if the logs have passed the earlier one', -1, -0.1, 0],
    ['the earlier clock if the logs are ahead of both', 1, 9, 0],
  ])('two nodes that disagree use %s', (_, otherHours, loggedHours, expectedHours) => {
    const one = watched(startMs + loggedHours * hourMs)
    // Only the first node has a log, so the second learns of it by gossip.
    const other = watched()
    other.clock.wall += otherHours * hourMs
    expect(one.watch.heard('other', other.clock.wall)).toBe(true)
    other.watch.heard('one', one.clock.wall, one.watch.reachedMs())
    for (const { watch } of [one, other]) {
      expect(watch.wallMs()).toBe(startMs + expectedHours * hourMs)
      expect(watch.earliestMs()).toBe(startMs + Math.min(0, otherHours) * hourMs)
    }
    expect(other.watch.skew()).toEqual({ skewMs: otherHours * hourMs, disputed: true })
  })

  test('two nodes that have agreed keep their time when one clock jumps', () => {
    const { clock, watch, pass } = watched()
    watch.heard('n2', clock.wall)
    watch.tick()
    pass(hourMs)
    for (const jumpMs of [-60_000, 60_000]) {
      clock.wall = startMs + hourMs + jumpMs
      watch.tick()
      expect(watch.wallMs()).toBe(startMs + hourMs)
    }
  })

  test('two nodes that disagree delete nothing by age', () => {
    const { clock, watch } = watched()
    watch.heard('n2', clock.wall + 30_000)
    expect(watch.wallMs()).toBe(clock.wall)
    expect(watch.trustedWallMs()).toBeUndefined()
    watch.keep((node) => node !== 'n2')
    expect(watch.trustedWallMs()).toBe(clock.wall)
  })
})

describe('log clock', () => {
  const hourMs = 3_600_000

  test('a log a little ahead of the clock waits for it; one far ahead goes on from where it is', () => {
    const clock = { mono: 0, wall: 1_700_000_000_000 }
    let lastMs = 0
    const log = new LogClock(
      { monotonicMs: () => clock.mono, wallMs: () => clock.wall },
      () => lastMs,
    )
    const pass = (ms: number) => {
      clock.mono += ms
      clock.wall += ms
      return log.nowMs()
    }
    expect(pass(5)).toBe(clock.wall)
    lastMs = clock.wall + hourMs
    expect(pass(1000)).toBe(lastMs)
    expect(pass(hourMs)).toBe(clock.wall)
    const aheadMs = 20 * 365 * 24 * hourMs
    lastMs = clock.wall + aheadMs
    expect(log.nowMs()).toBe(lastMs)
    expect(pass(7 * hourMs)).toBe(clock.wall + aheadMs)
    lastMs = log.nowMs()
    expect(pass(hourMs)).toBe(lastMs + hourMs)
    clock.wall += aheadMs
    expect(pass(1)).toBe(clock.wall)
  })
})

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}
