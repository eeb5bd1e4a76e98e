import { createHash } from 'node:crypto'
import { ChaosFailure, type Fault, parseFaultPlan, runChaos, testCluster } from 'quorate/testing'
import { describe, expect, test } from 'vitest'
import { planOfSeed } from '../../src/testing/fault-arbitrary.ts'
import { type FinishedMessage, lostAckFaults } from '../../src/testing/lost-acks.ts'
import { mailsOnce } from './support/mail-scenarios.ts'

const threeOrders = { member: 'async', count: 3, everyMs: 0 } as const

test('a handler that is not idempotent fails in the first run, and again under the printed plan', async () => {
  const scenario = mailsOnce(threeOrders, false)
  const failureOf = (options: Parameters<typeof runChaos>[2]) =>
    runChaos('mails', scenario, options).catch((error) => error)
  const failure = await failureOf({ seed: 1, nodes: 1, runs: 1 })
  expect(failure).toBeInstanceOf(ChaosFailure)
  expect(failure.plan.faults).toEqual([
    { atMs: 0, fault: 'crash', target: 'handler:0', forMs: 100 },
  ])
  expect(failure.message).toMatch(
    /mailer0 has handled orders\/\d\/0 of group mailer, but its acknowledgement is lost\n.*mailer0 is killed/,
  )
  const again = await failureOf({ plan: JSON.parse(JSON.stringify(failure.plan)) })
  expect(again.timeline).toEqual(failure.timeline)
})

test.each([
  ['whose message never comes', 'handler:3', 1],
  ['that would kill a client of the test', 'handler:0', 0],
])('a fault %s does nothing', async (_, target, processes) => {
  await using c = await testCluster({ seed: 1, nodes: 1 })
  const fault: Fault = { atMs: 0, fault: 'crash', target, forMs: 100 }
  await mailsOnce({ ...threeOrders, processes }, false)(c, [fault])
  expect(c.timeline.filter(({ text }) => /is lost|is killed/.test(text))).toEqual([])
})

test('a handler target cannot be combined with afterCalls', () => {
  const faults = [{ atMs: 0, fault: 'crash', target: 'handler:0', forMs: 0, afterCalls: 1 }]
  expect(() => parseFaultPlan({ version: 1, seed: 0, nodes: 1, faults })).toThrow('afterCalls')
})

test('seeds draw the same fault plans as in version 0.2.0', () => {
  const plans = Array.from({ length: 500 }, (_, seed) => planOfSeed(seed, {}))
  const hash = createHash('sha256').update(JSON.stringify(plans)).digest('hex')
  expect(hash.slice(0, 16)).toBe('0f3d7acada15c4ae')
})

describe('the faults of a repeated run', () => {
  const messages = (length: number, role: FinishedMessage['role'] = 'process') =>
    Array.from({ length }, (_, number) => ({ machine: 'a', role, key: `${number}` }))

  test.each([1, 2, 10, 15, 16, 1_000])('are spread over %i messages by five seeds', (count) => {
    const faults = [7, 8, 9, 10, 11].flatMap((seed) => lostAckFaults(messages(count), seed, {}))
    expect(new Set(faults.map(({ target }) => target)).size).toBe(Math.min(count, 15))
  })

  test('keep to the kinds and the number that the options allow', () => {
    const kindsOf = (...given: Parameters<typeof lostAckFaults>) =>
      lostAckFaults(...given).map(({ fault }) => fault)
    expect(kindsOf(messages(9), 1, { most: 2 })).toEqual(['crash', 'crash'])
    expect(kindsOf(messages(1), 1, { kinds: ['partition'] })).toEqual(['partition'])
    expect(kindsOf(messages(1, 'client'), 1, {})).toEqual(['partition'])
    expect(kindsOf(messages(1, 'client'), 1, { kinds: ['crash'] })).toEqual([])
    expect(kindsOf(messages(1), 1, { kinds: ['pause'] })).toEqual([])
    expect(kindsOf([], 1, {})).toEqual([])
  })
})
