// Tests the HTML report of chaos runs. The tests of `chaosTest` and of the chaos commands check the pages of
// their own runs.
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { anomalyViolation, recordOutcomes } from '../../src/self-test/history/from-history.ts'
import { checkHistory } from '../../src/simulator/checkers/check-history.ts'
import { HistoryRecorder } from '../../src/simulator/history/recorder.ts'
import type { RunTimeline } from '../../src/simulator/report/model.ts'
import { reportPage } from '../../src/simulator/report/page.ts'
import { TimelineRecorder } from '../../src/simulator/report/recorder.ts'
import { outcomeCount } from '../../src/simulator/report/tables.ts'

/** Renders a failed run in which every text outside the timeline is `text`. */
function pageOf(timeline: RunTimeline, text: string): string {
  const atMs = timeline.endMs
  return reportPage({
    title: text,
    introduction: text,
    violations: [{ text, atMs, explanation: text, evidence: [{ atMs, text }] }],
    replay: { command: text, explanation: text },
    facts: [[text, text]],
    timeline,
  })
}

test('a leadership lasts until a later term or a crash, and two leaders of one term both show', () => {
  const recorder = new TimelineRecorder()
  const elect = (atMs: number, node: string, term: number): void =>
    recorder.nodeEvent(atMs, 'raft.leader-elected', { node, group: '5-0', term })
  elect(10, 'n1', 1)
  elect(20, 'n2', 2)
  recorder.nodeEvent(30, 'process.ended', { node: 'n2', how: 'power' })
  recorder.nodeEvent(40, 'process.started', { node: 'n2' })
  elect(50, 'n1', 3)
  elect(60, 'n3', 3)
  const { events } = recorder.finish(100, () => 'orders')
  expect(events.map(({ lane, label, atMs, untilMs }) => [lane, label, atMs, untilMs])).toEqual([
    ['n1', 'orders/0', 10, 20],
    ['n2', 'orders/0', 20, 30],
    ['n2', 'lost power', 30, 40],
    ['n1', 'orders/0', 50, 100],
    ['n3', 'orders/0', 60, 100],
  ])
})

test('an anomaly is marked at the operation that shows it, and an unknown send is not a failed one', () => {
  const topics = [{ topic: 't', partitions: 1 }]
  const recorded = new HistoryRecorder({
    source: 'test',
    topics,
    idempotent: true,
    retention: false,
  })
  const send = (value: string, atMs: number) =>
    recorded.invoke('send', 'p', atMs, { topic: 't', value })
  recorded.fail(send('a', 1_010), 1_020)
  recorded.info(send('b', 1_030), 1_040)
  recorded.info(send('c', 1_050), 1_060)
  recorded.delivered('r', 1_070, { records: [{ topic: 't', partition: 0, offset: 0, value: 'a' }] })
  const history = { events: recorded.events, originMs: 1_000, laneOf: String }
  const anomalies = checkHistory(recorded)
  const violation = anomalyViolation(`aborted-read: ${anomalies[0]!.text}`, anomalies, history)
  expect(violation).toMatchObject({
    atMs: 70,
    explanation: expect.stringContaining('although its send had failed'),
  })
  const recorder = new TimelineRecorder()
  recordOutcomes(recorder, history)
  const { lanes } = recorder.finish(100, () => 't')
  expect([outcomeCount(lanes, 'failed'), outcomeCount(lanes, 'unknown')]).toEqual([1, 2])
})

test('text from users stays text, and the page allows nothing but its own style sheet', () => {
  const text = '"><img src=x>\u202e\u0007\ud800&lt;'
  const recorder = new TimelineRecorder()
  recorder.add({
    kind: 'fault',
    lane: text,
    atMs: 5_000,
    untilMs: 5_100,
    label: text,
    detail: text,
  })
  recorder.outcome(text, 'unknown', 5_000)
  const page = pageOf(recorder.finish(5_200, String), text)
  expect(page).toContain('&#34;&#62;&#60;img src=x&#62;\\u202e\\u0007\\ud800&#38;lt;')
  expect(page).not.toMatch(/<img|<script|href=|&lt;|(?!\n)[\p{Cc}\p{Cs}\p{Bidi_Control}]/u)
  const style = /<style>(.*)<\/style>/s.exec(page)![1]!
  const hash = createHash('sha256').update(style).digest('base64')
  expect(page).toContain(`content="default-src 'none'; style-src 'sha256-${hash}';`)
})

test('a run of ten hours gives a page of under 4 MB, with exact totals and its latest events', () => {
  const recorder = new TimelineRecorder()
  const [steps, stepMs] = [12_000, 3_000]
  recorder.nodeEvent(0, 'raft.leader-elected', { node: 'n1', group: '0-0', term: 1 })
  for (let step = 0; step < steps; step += 1) {
    const [atMs, node] = [step * stepMs, `n${1 + (step % 5)}`]
    recorder.outcome(`c${step % 4}`, 'acknowledged', atMs, 1_000)
    if (step % 4 > 0) continue
    recorder.nodeEvent(atMs, 'raft.leader-elected', { node, group: '5-0', term: step })
    recorder.add({ kind: 'fault', lane: node, atMs, untilMs: atMs + 900, label: `fault ${step}` })
    recorder.add({ kind: 'note', lane: node, atMs, label: 'long '.repeat(1_000) })
  }
  const page = pageOf(recorder.finish(steps * stepMs, String), 'text')
  expect(Buffer.byteLength(page)).toBeLessThan(4_000_000)
  for (const part of ['12,000,000', 'fault 11996', 'leads metadata', 'out 6001 older events']) {
    expect(page.includes(part), part).toBe(true)
  }
})
