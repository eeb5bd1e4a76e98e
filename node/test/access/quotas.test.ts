// Tests the accounts in which a node counts and limits what each user takes.
import { Simulation } from '@quorate/actors/testing'
import type { Quota } from '@quorate/protocol/private'
import fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { Quotas } from '../../src/access/quotas.ts'
import { CurrentAccess, openTable } from '../../src/access/table.ts'

const as = (user: string) => ({ login: { user, credential: 1 } })
const [ada, bob] = [as('ada'), as('bob')]

function setUp(users: Record<string, Quota>, defaultQuota?: Quota) {
  const simulation = new Simulation('quotas')
  const host = simulation.host('n1')
  const current = new CurrentAccess(openTable, false)
  const quotas = new Quotas(current, host)
  const change = (next: Record<string, Quota>, defaults?: Quota) =>
    current.adopt({
      index: current.table!.index + 1,
      locked: true,
      defaultQuota: defaults,
      users: new Map(
        Object.entries(next).map(([name, quota]) => [
          name,
          { name, grants: [], credentials: [], quota },
        ]),
      ),
    })
  change(users, defaultQuota)
  return { quotas, host, change, pass: (ms: number) => simulation.runUntil(simulation.nowMs + ms) }
}

test('connections that flood get the rate together, and each gets its turn', () => {
  const sizes = fc.array(fc.integer({ min: 500, max: 5000 }), { minLength: 1, maxLength: 8 })
  const property = fc.property(sizes, fc.integer({ min: 2000, max: 20_000 }), (each, rate) => {
    const { quotas, host, pass } = setUp({ ada: { produceRate: rate } })
    const turns = each.map(() => 0)
    let bytes = 0
    const send = (at: number): void =>
      void quotas.whenAllowed(ada, 'produce', () => {
        quotas.charge(ada, 'produce', each[at]!)
        bytes += each[at]!
        turns[at]! += 1
        host.setTimer(() => send(at), 1)
      })
    for (const at of each.keys()) send(at)
    pass(60_000)
    // One second is saved up at the start, and the last request may go into debt.
    expect(bytes).toBeLessThanOrEqual(61 * rate + Math.max(...each))
    expect(bytes).toBeGreaterThanOrEqual(60 * rate)
    expect(Math.max(...turns) - Math.min(...turns)).toBeLessThanOrEqual(2)
  })
  fc.assert(property, { numRuns: 20 })
})

test('an idle user saves up one second, however long it was idle', () => {
  const { quotas, pass } = setUp({ ada: { consumeRate: 2000 } })
  quotas.charge(ada, 'consume', 1)
  pass(3_600_000)
  expect(quotas.charge(ada, 'consume', 2000)).toBe(0)
  expect(quotas.charge(ada, 'consume', 500)).toBe(250)
  expect(quotas.allows(ada, 'produce')).toBe(true)
})

test("a user's own limit replaces the default, and only stored users have a quota", () => {
  const users = { ada: { produceRate: 'unlimited' }, bob: { maxConnections: 1 } } as const
  const { quotas } = setUp(users, { produceRate: 2000 })
  const delays = [ada, bob, as('$owner'), { login: undefined }].map((caller) =>
    quotas.charge(caller, 'produce', 4000),
  )
  expect(delays).toEqual([0, 1000, 0, 0])
})

test.each<[string, Record<string, Quota>, number]>([
  ['is raised', { ada: { produceRate: 200_000 } }, 1000],
  ['is lifted', { ada: {} }, 0],
  ['goes with its user', {}, 0],
])('a waiting request resumes early when the rate %s', (_title, next, waitMs) => {
  const { quotas, host, change, pass } = setUp({ ada: { produceRate: 2000 } })
  quotas.charge(ada, 'produce', 202_000)
  let resumedMs: number | undefined
  quotas.whenAllowed(ada, 'produce', () => (resumedMs = host.monotonicMs()))
  const cancelled = vi.fn()
  quotas.whenAllowed(ada, 'produce', cancelled)()
  change(next)
  pass(5000)
  expect(resumedMs).toBe(waitMs)
  expect(cancelled).not.toHaveBeenCalled()
})

test('a connection beyond the limit is refused, and a lower limit closes the newest', () => {
  const { quotas, change, pass } = setUp({ ada: { maxConnections: 3 } })
  const evicted: number[] = []
  const connect = (id: number) => quotas.connect(ada, () => evicted.push(id))
  const [first] = [1, 2, 3].map(connect)
  expect(connect(4)).toBeUndefined()
  first!()
  expect(connect(5)).toBeDefined()
  change({ ada: { maxConnections: 1 } })
  pass(1)
  expect(evicted).toEqual([3, 5])
  expect(quotas.usage()).toMatchObject([{ user: 'ada', connections: 1 }])
})

test('the usage shows the recent rate and the time over the rate, and ends with its user', () => {
  const { quotas, change, pass } = setUp({ ada: { produceRate: 2000 }, bob: {} })
  quotas.charge(ada, 'produce', 8000)
  for (let second = 0; second < 25; second++) {
    quotas.charge(bob, 'consume', 5000)
    pass(1000)
    if (second === 5) expect(quotas.usage()[0]!.produce.isThrottled).toBe(true)
  }
  expect(quotas.usage()).toMatchObject([
    { produce: { bytes: 8000, bytesPerSecond: 0, throttledMs: 3000, isThrottled: false } },
    { consume: { bytes: 125_000, bytesPerSecond: 5000, throttledMs: 0 } },
  ])
  change({ bob: {} })
  expect(quotas.usage().map(({ user }) => user)).toEqual(['bob'])
})
