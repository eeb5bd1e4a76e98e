// Describes a chaos run on real processes for an HTML report. Elections come from the logs of the nodes,
// crashes and restarts from the node keeper, and outcomes from the history.
import { readFileSync } from 'node:fs'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { isJsonObject } from '@quorate/node/text/shown-json'
import type { HistoryRecorder } from '../../simulator/history/recorder.ts'
import { faultTable } from '../../simulator/plan/fault-table.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { lengthText } from '../../simulator/report/markup.ts'
import type { ReportedViolation, RunReport } from '../../simulator/report/model.ts'
import { runLane, TimelineRecorder } from '../../simulator/report/recorder.ts'
import { anomalyViolation, recordOutcomes } from '../history/from-history.ts'
import { type ChaosRunReport, soakFacts } from './chaos-report.ts'
import type { NodeChange } from './node-keeper.ts'
import { usagePlots } from './soak-usage.ts'

/** The parts of a report that follow from the run. The command that started it adds the others. */
export type ProcessReport = Pick<RunReport, 'violations' | 'facts' | 'timeline' | 'plots'>

/** All times are those of `performance.now()`. */
export interface ProcessRun {
  readonly summary: ChaosRunReport
  readonly history: HistoryRecorder
  readonly nodes: readonly { readonly id: string; readonly logFile: string }[]
  /** The id of the topic whose leaders are shown. */
  readonly topicId: number
  readonly changes: readonly NodeChange[]
  /** When the load began, when the faults were undone, and when the checks of the running cluster ended. */
  readonly loadedMs: number
  readonly healedMs: number
  readonly judgedMs: number
}

export function processReport(run: ProcessRun): ProcessReport {
  const { summary, nodes, changes, loadedMs } = run
  const [healedMs, endMs] = [run.healedMs - loadedMs, run.judgedMs - loadedMs]
  const recorder = new TimelineRecorder()
  for (const { id } of nodes) recorder.lane(id, 'node')
  const events = [...changes, ...nodes.flatMap(({ id, logFile }) => loggedEvents(id, logFile))]
  for (const each of events.sort((a, b) => a.atMs - b.atMs)) {
    recorder.nodeEvent(each.atMs - loadedMs, each.event, each)
  }
  // A kill is not drawn as a fault, because the crash that it causes shows the same period.
  for (const { fault, nodes, atMs, forMs } of summary.struck.filter(
    (each) => each.fault !== 'kill' && each.fault !== 'kill-nats',
  )) {
    const until = forMs === 0 ? {} : { untilMs: Math.max(atMs, Math.min(atMs + forMs, healedMs)) }
    const detail = faultTable[fault].meaning.replaceAll('`', '')
    for (const lane of nodes)
      recorder.add({ kind: 'fault', lane, atMs, label: fault, detail, ...until })
  }
  recorder.add({ kind: 'note', lane: runLane, atMs: healedMs, label: 'faults end' })
  const history = { events: run.history.events, originMs: loadedMs, laneOf }
  recordOutcomes(recorder, history)
  const shownIndex = topicIndexOf(run.topicId)
  const timeline = recorder.finish(endMs, (id) => (id === shownIndex ? topicName : undefined))
  const lanes = timeline.lanes.toSorted((a, b) =>
    a.role === 'client' && b.role === 'client' ? a.name.localeCompare(b.name, 'en') : 0,
  )
  const otherViolation = (text: string): ReportedViolation => {
    const exit = changes.find(({ node, reason }) => text === `${node} ended by itself: ${reason}`)
    if (exit === undefined) {
      return { text, atMs: endMs, explanation: 'The checks after the faults found this.' }
    }
    const explanation = 'A node exited although no fault had stopped it.'
    return { text, atMs: Math.min(endMs, exit.atMs - loadedMs), explanation }
  }
  const violations = summary.violations.map(
    (text) => anomalyViolation(text, summary.anomalies, history) ?? otherViolation(text),
  )
  const facts = [...factsOf(summary), ...soakFacts(summary)]
  const plots = summary.soak === undefined ? [] : usagePlots(summary.soak)
  return { violations, facts, plots, timeline: { ...timeline, lanes } }
}

function laneOf(process: string): string {
  return process === 'last' ? 'reader-final' : process
}

function factsOf({ faults, skipped, rate, longestGap: gap }: ChaosRunReport): RunReport['facts'] {
  const applied = Object.entries(faults).map(([fault, times]) => `${times} ${fault}`)
  return [
    ['Faults', applied.join(', ') || 'none'],
    ...Object.entries(skipped).map(([fault, why]) => [`Skipped ${fault}`, why] as const),
    ['Load', `${rate} records per second`],
    [
      'Longest time without an acknowledgement',
      `${lengthText(gap.ms)} in ${topicName}/${gap.partition}, starting at ${lengthText(gap.fromMs)}`,
    ],
  ]
}

/** Reads the log of a node. It skips the lines that are not events, including those that a kill has cut off. */
function loggedEvents(node: string, file: string): { atMs: number; event: string }[] {
  const originMs = Date.now() - performance.now()
  return readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((line) => {
      const fields = parsed(line)
      if (!isJsonObject(fields)) return []
      const atMs = Date.parse(String(fields['time'])) - originMs
      return Number.isNaN(atMs) ? [] : [{ ...fields, node, atMs, event: String(fields['event']) }]
    })
}

function parsed(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}
