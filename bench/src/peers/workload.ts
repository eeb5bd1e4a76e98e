// The workload that every system gets: sends at fixed rates, sends under load, a backlog to drain and a killed
// leader. Each step checks its counts, so that a system cannot look fast by failing or by dropping records.
import { setTimeout as sleep } from 'node:timers/promises'
import { waitUntil } from '@quorate/cluster-tests'
import { cpuSeconds, peakResidentBytes } from '../process-usage.ts'
import { newHistogram, type Percentiles, percentiles } from '../statistics.ts'
import type { Figures } from './figures.ts'
import type { BenchmarkTopic } from './system.ts'

export const defaultParts = ['latency', 'load', 'drain', 'kill'] as const
/** `disk` and `tail` run only on request, because the first needs root and the second takes long. */
export const allParts = [...defaultParts, 'disk', 'tail'] as const
export type WorkloadPart = (typeof allParts)[number]

const inFlight = 2000
const rates = [200, 1000] as const
/** A Node.js timer can fire this late on an idle machine. */
const timerSlackMs = 2

/** Runs the parts `latency`, `load` and `drain` on an empty topic. Each run at a fixed rate lasts `seconds`. */
export async function measure(
  topic: BenchmarkTopic,
  pids: readonly number[],
  parts: readonly WorkloadPart[],
  seconds: number,
): Promise<Figures> {
  const figures: Figures = {}
  // The first sends open connections and files, so they are not measured.
  let acknowledged = (await sendAtRate(topic, 1000, seconds / 4)).count
  const latency = async (rate: 200 | 1000, when: '' | 'AfterLoad'): Promise<number> => {
    const { p50Ms, p99Ms, count } = await sendAtRate(topic, rate, seconds)
    figures[`p50At${rate}${when}`] = p50Ms
    figures[`p99At${rate}${when}`] = p99Ms
    acknowledged += count
    return count
  }
  if (parts.includes('latency')) {
    const cpu = cpuSeconds(pids)
    const count = await latency(200, '')
    figures.cpuPerLoneWrite = (1000 * cpu()) / count
    await latency(1000, '')
  }
  const peak = peakResidentBytes(pids)
  const loaded = parts.includes('load') || parts.includes('drain')
  if (loaded) {
    const load = { records: 0, seconds: 0, cpuSeconds: 0 }
    // The load comes in two halves, so that each fixed rate is measured directly after one.
    for (const rate of rates) {
      const [cpu, startMs] = [cpuSeconds(pids), performance.now()]
      load.records += await sendUnderLoad(topic, 0.75 * seconds)
      load.seconds += (performance.now() - startMs) / 1000
      load.cpuSeconds += cpu()
      if (parts.includes('latency')) await latency(rate, 'AfterLoad')
    }
    acknowledged += load.records
    figures.sends = load.records / load.seconds
    figures.cpuPerRecord = (1e6 * load.cpuSeconds) / load.records
  }
  await checkStored(topic, acknowledged)
  if (parts.includes('drain') && topic.drain) figures.drained = await drain(topic, acknowledged)
  if (loaded) figures.memory = peak() / 2 ** 20
  return figures
}

/** Throws unless the topic holds exactly as many records as were acknowledged. */
export async function checkStored(topic: BenchmarkTopic, acknowledged: number): Promise<void> {
  const stored = await topic.stored()
  if (stored === acknowledged) return
  throw new Error(`${acknowledged} records were acknowledged, but the topic holds ${stored}.`)
}

/**
 * Sends one record at a time until the servers' CPU time per send has not fallen for three periods, or for at most
 * 24 periods. A just-in-time compiler needs many calls and spare CPU time, and a heavy load gives it neither.
 */
export async function sendUntilWarm(
  topic: BenchmarkTopic,
  pids: readonly number[],
  periodSeconds: number,
): Promise<void> {
  const send = topic.sendPromptly ?? topic.send
  let best = { cost: Number.POSITIVE_INFINITY, period: 0 }
  for (let period = 0; period < 24 && period <= best.period + 3; period += 1) {
    const cpu = cpuSeconds(pids)
    const untilMs = performance.now() + 1000 * periodSeconds
    let sends = 0
    do {
      await send()
      sends += 1
    } while (performance.now() < untilMs)
    const cost = cpu() / sends
    if (cost < 0.97 * best.cost) best = { cost, period }
  }
}

/**
 * Kills a leader while it gets 200 sends a second, and returns the longest time in milliseconds between two
 * acknowledgements. Sends may fail meanwhile, but the topic must hold as many records as were acknowledged.
 */
export async function writeGap(topic: BenchmarkTopic, single: boolean): Promise<number> {
  const leader = await topic.leader!()
  let acknowledged = 0
  let lastAckMs = 0
  let gapMs = 0
  const onAck = (): void => {
    acknowledged += 1
    gapMs = Math.max(gapMs, performance.now() - lastAckMs)
    lastAckMs = performance.now()
  }
  const moreAcks = (): Promise<boolean> => {
    const wanted = acknowledged + 50
    return waitUntil('sends succeed', () => acknowledged >= wanted, { timeoutMs: 60_000 })
  }
  const timer = setInterval(() => void leader.send().then(onAck, () => {}), 5)
  try {
    await moreAcks()
    gapMs = 0
    await leader.kill()
    if (single) await leader.restart()
    await moreAcks()
  } finally {
    clearInterval(timer)
  }
  const [resultMs, expected] = [gapMs, acknowledged]
  const holdsAll = async (): Promise<boolean> => (await topic.stored()) >= expected
  await waitUntil(`the topic holds ${expected} records`, holdsAll, { timeoutMs: 30_000 })
  if (!single) await leader.restart()
  return resultMs
}

/**
 * Sends on a fixed schedule, without waiting for acknowledgements. Latency counts from the call, or from
 * `timerSlackMs` after the scheduled time if the call is later than that. A stalled client therefore cannot hide a
 * delay, while the timer's own error, which is as large as the latencies, stays out. `acknowledged` gets each
 * send's number and latency, and the time by which its call was behind the schedule.
 */
export async function sendAtRate(
  topic: Pick<BenchmarkTopic, 'send' | 'sendPromptly'>,
  perSecond: number,
  seconds: number,
  acknowledged?: (index: number, latencyMs: number, lateMs: number) => void,
): Promise<Percentiles> {
  const send = topic.sendPromptly ?? topic.send
  const histogram = newHistogram()
  const failures: unknown[] = []
  const sends: Promise<unknown>[] = []
  const startMs = performance.now()
  for (let index = 0; index < perSecond * seconds && failures.length === 0; index += 1) {
    const dueMs = startMs + (1000 * index) / perSecond
    const waitMs = dueMs - performance.now()
    if (waitMs > 0) await sleep(waitMs)
    const lateMs = performance.now() - dueMs
    const record = (): void => {
      const latencyMs = performance.now() - dueMs - Math.min(lateMs, timerSlackMs)
      histogram.recordValue(Math.max(1, Math.round(1000 * latencyMs)))
      acknowledged?.(index, latencyMs, lateMs)
    }
    sends.push(send().then(record, (error) => failures.push(error)))
  }
  await Promise.all(sends)
  if (failures.length > 0) throw failures[0]
  return percentiles(histogram)
}

/** Keeps `inFlight` sends outstanding for `seconds`, waits for the last ones, and returns their number. */
export async function sendUnderLoad(
  topic: Pick<BenchmarkTopic, 'send'>,
  seconds: number,
): Promise<number> {
  const untilMs = performance.now() + 1000 * seconds
  let records = 0
  const sendInTurn = async (): Promise<void> => {
    do {
      await topic.send()
      records += 1
    } while (performance.now() < untilMs)
  }
  await Promise.all(Array.from({ length: inFlight }, sendInTurn))
  return records
}

/** Returns records per second. The time starts with the first delivery, so it leaves out joining the group. */
export async function drain(topic: BenchmarkTopic, records: number): Promise<number> {
  let startMs = 0
  let handled = 0
  await topic.drain!(records, () => {
    if (handled === 0) startMs = performance.now()
    handled += 1
  })
  const seconds = (performance.now() - startMs) / 1000
  if (handled !== records) throw new Error(`The group got ${handled} of ${records} records.`)
  return records / seconds
}
