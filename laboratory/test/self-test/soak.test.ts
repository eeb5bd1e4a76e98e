// Tests that the checkers of a soak test find each kind of violation, and that its fault plans keep one node running.
import { closeSync, mkdirSync, openSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { type FaultWord, faultWords } from '../../src/self-test/processes/applicable-faults.ts'
import { drawSoakPlan } from '../../src/self-test/processes/draw-process-plan.ts'
import { temporaryFolder } from '../../src/self-test/processes/local-cluster.ts'
import {
  CallTally,
  DeliveryLedger,
  LastValueLedger,
} from '../../src/self-test/processes/soak-ledgers.ts'
import { leftoversOf, loggedFailures } from '../../src/self-test/processes/soak-leftovers.ts'
import { growthOf, soakUsageOf, usagePlots } from '../../src/self-test/processes/soak-usage.ts'
import { plotSection } from '../../src/simulator/report/plots.ts'

const twoHoursMs = 7_200_000
const whole = ['g a 0@0', 'g b 1@0', 'h a 0@0', 'h b 1@0']

test.each([
  ['a redelivery', 'applied', [...whole, 'g a 0@0'], []],
  ['an unknown call that stored nothing', 'unknown', [], []],
  ['an unknown call that stored everything', 'unknown', whole, []],
  ['a record that one group lacks', 'applied', whole.slice(1), [/group g has not received a/]],
  ['a duplicate', 'applied', [...whole, 'h a 0@1'], [/a is stored twice, at 0@0 and 0@1/]],
  [
    'half of a transaction',
    'unknown',
    ['g a 0@0', 'h a 0@0'],
    [/g has not .* b/, /h has not .* b/],
  ],
  ['a cancelled record', 'not-applied', ['g a 0@0'], [/a was delivered, although/]],
  ['a record that nobody sent', 'applied', [...whole, 'g c 0@1'], [/c was delivered, although/]],
] as const)('the ledger of deliveries judges %s', (_what, outcome, deliveries, expected) => {
  const ledger = new DeliveryLedger(['g', 'h'])
  ledger.sent(['a', 'b'], outcome)
  for (const delivery of deliveries)
    ledger.received(...(delivery.split(' ') as [string, string, string]))
  expect(ledger.violations()).toEqual(expected.map((pattern) => expect.stringMatching(pattern)))
})

test('a compacted key must have its last acknowledged value, or one whose outcome is unknown', () => {
  const ledger = new LastValueLedger()
  ledger.sent('a', 'old', 'applied')
  ledger.sent('a', 'unsure', 'unknown')
  ledger.sent('a', 'new', 'applied')
  ledger.sent('a', 'refused', 'not-applied')
  ledger.sent('b', 'old', 'applied')
  ledger.sent('b', null, 'applied')
  const judge = (table: object) => ledger.violations(new Map(Object.entries(table)))
  expect(judge({ a: 'new' })).toEqual([])
  expect(judge({ a: 'unsure', b: null })).toEqual([])
  for (const table of [
    {},
    { a: 'old' },
    { a: 'refused' },
    { a: 'new', b: 'old' },
    { a: 'new', c: 'x' },
  ])
    expect(judge(table)).toHaveLength(1)
})

test.each([
  ['-+++++++++', undefined],
  ['--++++++++', '2 of 10 calls failed, the last of them with Error: no leader'],
  ['+++++++++-', 'a call failed after the faults had ended: Error: no leader'],
])('a tenth of the calls may fail, but not the last one: %s', async (calls, expected) => {
  const tally = new CallTally()
  for (const call of calls) {
    const result = call === '+' ? Promise.resolve() : Promise.reject(new Error('no leader'))
    expect(await tally.outcomeOf(result)).toBe(call === '+' ? 'applied' : 'unknown')
  }
  expect(tally.violation(0.1)).toBe(expected)
})

const steady = { memoryMiB: 1, openFiles: 1, diskMiB: 1, latencyMs: 1 }

function usageOf(name: string, valueAt: (minute: number) => number, minutes = 120) {
  const samples = Array.from({ length: minutes }, (_unused, minute) => {
    return { node: 'n1', atMs: minute * 60_000, values: { ...steady, [name]: valueAt(minute) } }
  })
  return soakUsageOf(samples, minutes * 60_000)
}

test.each([
  ['memoryMiB', 250, 1],
  ['openFiles', 90, 0.5],
  ['diskMiB', 300, 2],
  ['latencyMs', 3, 1],
])(
  '%s fails a soak test if it keeps growing, but not if it levels off',
  (name, start, perMinute) => {
    const growing = usageOf(name, (minute) => start + perMinute * minute)
    const warming = usageOf(name, (minute) => start + 4 * perMinute * Math.min(minute, 30))
    expect(growthOf(growing, ['n1'], [])).toEqual([expect.stringContaining(`${name} has risen`)])
    expect(growthOf(growing, ['n1'], ['n1'])).toHaveLength(name === 'memoryMiB' ? 0 : 1)
    expect(growthOf(warming, ['n1'], [])).toEqual([])
  },
)

test('a node without samples fails a soak test', () => {
  const usage = usageOf('diskMiB', () => 1)
  expect(growthOf(usage, ['n1', 'n2'], [])).toContain(
    'n2: memoryMiB could not be measured for a quarter of the run',
  )
})

test('a surplus replica, a file in the trash and an open deleted file each fail a soak test', () => {
  const data = temporaryFolder('leftovers')
  onTestFinished(() => rmSync(data, { recursive: true }))
  const node = { id: 'n1', pid: process.pid, data }
  for (const name of ['0-0.1', '1-0.1']) mkdirSync(join(data, 'groups', name), { recursive: true })
  expect(leftoversOf(node, 2)).toEqual([])
  expect(leftoversOf(node, 1)).toEqual([expect.stringContaining('1-0.1')])

  mkdirSync(join(data, 'trash'))
  const path = join(data, 'trash', 'segment')
  const file = openSync(path, 'w')
  onTestFinished(() => closeSync(file))
  expect(leftoversOf(node, 2)).toEqual(['n1 has not removed segment'])
  rmSync(path)
  expect(leftoversOf(node, 2)).toHaveLength(process.platform === 'linux' ? 1 : 0)
})

test.each([
  [{ event: 'handler.failed' }, true, 1],
  [{ event: 'partition.halted' }, false, 1],
  [{ event: 'storage.damaged' }, false, 1],
  [{ event: 'storage.damaged' }, true, 0],
  [{ event: 'storage.damaged', detail: 'entries may never have been written' }, false, 0],
  [{ event: 'raft.leader-elected' }, false, 0],
])(
  'the log event %o of a node with a disk fault (%s) makes %i violations',
  (event, hadDiskFault, count) => {
    expect(loggedFailures({ id: 'n1', events: () => [event] }, hadDiskFault)).toHaveLength(count)
  },
)

test('a plot cuts off a spike, and states its height', () => {
  const plots = usagePlots(usageOf('latencyMs', (minute) => (minute === 60 ? 900 : 5)))
  const { markup } = plotSection(plots.at(-1)!, twoHoursMs)
  expect(markup).toContain('spans 0 to 20 ms, and the highest sample is 900 ms')
  expect(markup).toContain('0.4917,0.7500 0.5000,0.0000 0.5083,0.7500')
})

test('a soak test has a fault about every minute, and none of them restarts the first node', () => {
  const faults = Object.keys(faultWords) as FaultWord[]
  const { steps } = drawSoakPlan({
    seed: 1,
    nodes: 3,
    durationMs: twoHoursMs,
    partitions: 6,
    faults,
  })
  expect(Math.abs(steps.length - 120)).toBeLessThan(15)
  const survived: string[] = [...faultWords.pause, ...faultWords.partition, ...faultWords.link]
  const targets = steps.filter(({ fault }) => !survived.includes(fault)).map(({ target }) => target)
  expect(new Set(targets)).toEqual(new Set(['node:1', 'node:2']))
})
