// Takes the outcomes of clients and the evidence for violations from a recorded history. Simulations
// and runs of real processes both use it for their reports.
import { type Anomaly, anomalyTable } from '../../simulator/history/anomaly.ts'
import type { HistoryEvent } from '../../simulator/history/event.ts'
import type { ReportedViolation } from '../../simulator/report/model.ts'
import type { TimelineRecorder } from '../../simulator/report/recorder.ts'

export interface ReportedHistory {
  readonly events: readonly HistoryEvent[]
  /** The time in the history at which the timeline starts. */
  readonly originMs: number
  /** Returns the name of the lane that shows a process of the history. */
  laneOf(process: string): string
}

const sendOutcomes = { ok: 'acknowledged', fail: 'failed', info: 'unknown' } as const
const evidenceMax = 8

export function recordOutcomes(recorder: TimelineRecorder, history: ReportedHistory): void {
  for (const event of history.events) {
    if (event.type === 'invoke') continue
    const atMs = event.timeMs - history.originMs
    if (event.f === 'send') {
      recorder.outcome(history.laneOf(event.process), sendOutcomes[event.type], atMs)
    } else if (event.type === 'ok' && event.f === 'poll') {
      recorder.outcome(history.laneOf(event.process), 'consumed', atMs, event.value.records.length)
    }
  }
}

/** Explains a violation if it is one of the anomalies of the history, and returns undefined otherwise. */
export function anomalyViolation(
  text: string,
  anomalies: readonly Anomaly[],
  history: ReportedHistory,
): ReportedViolation | undefined {
  const anomaly = anomalies.find((each) => `${each.name}: ${each.text}` === text)
  if (anomaly === undefined || anomaly.events.length === 0) return undefined
  const evidence = anomaly.events.slice(-evidenceMax).map((index) => {
    const event = history.events[index]!
    const { type, f, process, value, timeMs } = event
    const text = `${history.laneOf(process)}: ${f} ${type} ${JSON.stringify(value)}`
    return { atMs: Math.max(0, timeMs - history.originMs), text }
  })
  const { meaning } = anomalyTable[anomaly.name]
  const explanation = `${meaning} The timeline marks the last operation that shows it.`
  return { text, atMs: evidence.at(-1)!.atMs, explanation, evidence }
}
