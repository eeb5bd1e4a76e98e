import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { chartOf } from '../src/peers/chart/svg.ts'
import { type Figures, type SystemResult, summary } from '../src/peers/figures.ts'
import { fetchSeconds, producerRate } from '../src/peers/kafka-tools.ts'
import type { BenchmarkTopic } from '../src/peers/system.ts'
import { measureTail, slowSecondsTable } from '../src/peers/tail-latency.ts'
import { measure } from '../src/peers/workload.ts'
import type { Report } from '../src/report.ts'

function system(name: string, rounds: Figures[], more: Partial<SystemResult> = {}): SystemResult {
  const acks = { sendAck: `${name} & disk`, consumerAck: '' }
  return { name, label: name, versions: '1', charted: true, rounds, ...acks, ...more }
}

const systems = [
  system('quorate', [{ sends: 100 }, { sends: 400 }, { sends: 200 }]),
  system('jetstream', [{ sends: 50 }, { sends: 100 }, { sends: 400 }]),
  system('limit', [{ sends: 1000 }], { charted: false, failure: 'It broke.' }),
]

test('the summary takes ratios within each round, and lists failures', () => {
  const [, sends, failures] = summary(systems)
  expect(sends?.columns).toEqual(['system', 'records/s', '× jetstream', '× limit', 'rounds'])
  expect(sends?.rows[0]).toEqual([
    'quorate',
    '200 (100 to 400)',
    '2.00 (0.50 to 4.00)',
    '0.10 (0.10 to 0.10)',
    '3',
  ])
  expect(failures?.rows).toEqual([['limit', 'It broke.']])
})

test('the chart draws bars in proportion, says what each acknowledgement means, and omits uncharted systems', () => {
  const machine = { cpu: 'a CPU', cores: 2, quorate: '1', commit: 'abc' }
  const svg = chartOf({ raw: { systems }, machine } as unknown as Report)
  const widths = [...svg.matchAll(/class="(?:own|bar)".* width="([\d.]+)"/g)].map(
    ([, width]) => width,
  )
  expect(widths).toEqual(['100', '50'])
  expect(svg).toContain('jetstream &amp; disk')
  expect(svg).not.toContain('limit')
})

test.each<[string, Partial<BenchmarkTopic>, string]>([
  ['fails a send', { send: () => Promise.reject(new Error('refused')) }, 'refused'],
  ['drops a record', { stored: async () => 0 }, 'but the topic holds 0'],
  ['delivers too few records', { drain: async (_records, handled) => handled() }, 'got 1 of'],
])('a system that %s gets no figures', async (_what, fault, message) => {
  let sent = 0
  const topic = {
    send: async () => sent++,
    stored: async () => sent,
    close: async () => {},
    ...fault,
  }
  await expect(measure(topic, [], ['drain'], 0.001)).rejects.toThrow(message)
})

test("a run of Kafka's tools gives a figure only if it covers all records", () => {
  const produced = ['40 records sent, 8.0 records/sec', '100 records sent, 12.5 records/sec']
  expect(producerRate(produced, 100)).toBe(12.5)
  expect(() => producerRate(produced, 101)).toThrow('did not send 101 records')
  const consumed = [
    'start.time, data.consumed.in.nMsg, rebalance.time.ms, fetch.time.ms',
    '0, 100, 500, 250',
  ]
  expect(fetchSeconds(consumed, 100)).toBe(0.25)
  expect(() => fetchSeconds(consumed, 101)).toThrow('did not read 101 records')
  expect(() => fetchSeconds([], 1)).toThrow()
})

test('a slow send is reported in the second in which it was due', async () => {
  let sent = 0
  const topic = {
    send: async () => (++sent === 1001 ? sleep(300) : undefined),
    stored: async () => sent,
    close: async () => {},
  }
  const { figures, run } = await measureTail(topic, 1.002, 0)
  expect(run.slowestMs).toHaveLength(2)
  expect(run.slowestMs[1]).toBeGreaterThan(290)
  expect(figures.tailMax).toBeGreaterThan(290)
})

test('the report lists the five slowest seconds of a run in the order of time', () => {
  const slowestMs = [1, 400, 2, 100, 200, 500, 300]
  const tailRuns = [{ startedAt: '', slowestMs, clientLateMs: [0, 390, 0, 1, 1, 1, 1] }]
  expect(slowSecondsTable([system('quorate', [], { tailRuns })]).rows).toEqual([
    ['quorate', '1', '1 s: 400 (390); 3 s: 100 (1); 4 s: 200 (1); 5 s: 500 (1); 6 s: 300 (1)'],
  ])
})
