// Tests the checkers of the plans of the kind `sim-quotas` at their limits. Mutants show that they find real bugs.
import { expect, test } from 'vitest'
import { checkSendFailures } from '../../src/self-test/checkers/send-failures.ts'
import { QuotaLedger, type UserLimits } from '../../src/simulator/checkers/quota-ledger.ts'
import { HistoryRecorder } from '../../src/simulator/history/recorder.ts'

const none = Number.POSITIVE_INFINITY

function node(limits: Partial<UserLimits>) {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: () => clock.nowMs }
  const violations: string[] = []
  const ledger = new QuotaLedger('n1', clock, (violation) => violations.push(violation))
  const limit = (given: Partial<UserLimits>): void =>
    ledger.limit('shop', { produceRate: none, consumeRate: none, maxConnections: none, ...given })
  const login = (expiresMs = none) => {
    const watched = { user: 'shop', expiresMs }
    return (atMs: number, bytes = 0, answeredMs = atMs): void => {
      clock.nowMs = atMs
      const answer = ledger.arrived(watched, 'write')
      clock.nowMs = answeredMs
      answer({ produceRate: bytes, consumeRate: 0 })
    }
  }
  limit(limits)
  return { ledger, clock, violations, limit, login }
}

test('a request may be answered after its login has expired, but must arrive before', () => {
  const { violations, login } = node({})
  const serve = login(1_000)
  serve(999, 0, 1_500)
  expect(violations).toEqual([])
  serve(1_500)
  expect(violations).toEqual([
    'n1 serves write of shop on a login that expired 500 ms before it arrived',
  ])
})

test.each([
  [4_000, []],
  [3_900, ['n1 serves write of shop while it is 100 bytes over its produceRate']],
])('a debt of four seconds binds every connection: an answer after %d ms', (afterMs, expected) => {
  const { violations, login } = node({ produceRate: 1_000 })
  // An idle minute saves up only one second.
  login()(60_000, 5_000)
  login()(60_001, 1, 60_000 + afterMs)
  expect(violations).toEqual(expected)
})

test('a NATS connection may use its prepaid bytes during a debt of others, but no more', () => {
  const { ledger, clock, violations } = node({ consumeRate: 1_000 })
  const [other, prepayer] = [false, true].map((prepays) => ({
    user: 'shop',
    expiresMs: none,
    prepays,
  }))
  const read = (login = prepayer!, consumeRate = 100): void => {
    clock.nowMs += 1
    ledger.arrived(login, 'take')({ produceRate: 0, consumeRate })
  }
  read(other, 50_000)
  read()
  read()
  expect(violations).toEqual([])
  read()
  expect(violations).toEqual([expect.stringContaining('over its consumeRate')])
})

test('a debt ends when the rate is lifted', () => {
  const { violations, login, limit } = node({ produceRate: 1_000 })
  login()(0, 5_000)
  limit({})
  limit({ produceRate: 1_000 })
  login()(1, 1)
  expect(violations).toEqual([])
})

test.each([
  [100, []],
  [200, ['n1 serves 2 connections of shop, whose limit is 1']],
])(
  'surplus connections must end when a limit is lowered: a request after %d ms',
  (ms, expected) => {
    const { ledger, violations, login, limit } = node({ maxConnections: 2 })
    const connections = [login(), login()]
    for (const serve of connections) serve(0)
    limit({ maxConnections: 1 })
    for (const serve of connections) serve(ms)
    ledger.checkConnections()
    expect(violations).toEqual(expected)
  },
)

test.each([
  ['QUORATE_TIMEOUT', 999, 1],
  ['QUORATE_TIMEOUT', 1_000, 0],
  ['QUORATE_AUTHENTICATION', 1_000, 1],
])(
  'a fault at 1,000 ms excuses only later failures, and no refusal: %s at %d ms',
  (code, atMs, count) => {
    const history = new HistoryRecorder({
      source: 'simulation',
      topics: [],
      idempotent: true,
      retention: false,
    })
    history.fail(history.invoke('send', 'producer-0', 0, { topic: 'a', value: 'b' }), atMs, code)
    expect(checkSendFailures(history, 1_000)).toHaveLength(count)
  },
)
