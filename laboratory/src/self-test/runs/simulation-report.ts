// Runs a fault plan in the simulator and describes the run for an HTML report. It reads only the trace
// and the history, so the run has the same hash as without a report.
import { metadataKey, parseShardKey } from '@quorate/node/storage/log/log-entry'
import { checkHistory } from '../../simulator/checkers/check-history.ts'
import type { Trace } from '../../simulator/cluster/cluster.ts'
import { type FaultName, type FaultRow, faultTable } from '../../simulator/plan/fault-table.ts'
import { type Plan, topicName } from '../../simulator/plan/plan.ts'
import type {
  LaneEvent,
  OutcomeKind,
  ReportedViolation,
  RunReport,
} from '../../simulator/report/model.ts'
import { runLane, TimelineRecorder } from '../../simulator/report/recorder.ts'
import { runPlan } from '../harness/run-plan.ts'
import type { RunResult } from '../harness/run-result.ts'
import { anomalyViolation, recordOutcomes } from '../history/from-history.ts'

/** The parts of a report that follow from the run. The command that started it adds the others. */
export type SimulationReport = Pick<RunReport, 'violations' | 'facts' | 'timeline'>

/** The fields of the trace events that this file reads. Each event has only some of them. */
interface TraceFields {
  readonly fault: FaultName
  readonly forMs: number
  readonly nodes: readonly string[]
  readonly node: string
  readonly client?: string
  readonly topic?: string
  readonly topicId: number
  readonly group: string
  readonly kind: string
  readonly path: string
}

const sendOutcomes: ReadonlyMap<string, OutcomeKind> = new Map([
  ['send.acked', 'acknowledged'],
  ['send.not-applied', 'failed'],
  ['send.unknown', 'unknown'],
])

/** These faults are not drawn themselves, because the crashes that they cause show the same period. */
const crashes: ReadonlySet<FaultName> = new Set(['kill', 'power', 'crash-client'])

/** Runs the fault plan. `trace` receives every event, as it does in `runPlan`. */
export function runForReport(
  plan: Plan,
  trace?: Trace,
): { readonly result: RunResult; readonly report: SimulationReport } {
  const reader = new TraceReader(plan)
  const result = runPlan(plan, (atMs, event, fields) => {
    reader.read(atMs, event, fields as TraceFields)
    trace?.(atMs, event, fields)
  })
  const { simulatedMs, hash, elections, applied } = result
  const history = { events: result.history.events, originMs: 0, laneOf }
  recordOutcomes(reader.recorder, history)
  const anomalies = result.violations.length === 0 ? [] : checkHistory(result.history)
  const faults = Object.entries(applied).filter(([, times]) => times > 0)
  const report: SimulationReport = {
    violations: result.violations.map(
      (text) => anomalyViolation(text, anomalies, history) ?? checkViolation(text, simulatedMs),
    ),
    facts: [
      [
        'Faults of the plan',
        faults.map(([name, times]) => `${times} ${name}`).join(', ') || 'none',
      ],
      [
        'Elections',
        `${elections}; only those of the metadata and the topic ${topicName} are drawn`,
      ],
      ['Hash of the run', hash],
    ],
    timeline: reader.recorder.finish(simulatedMs, (id) =>
      id === reader.topicId ? topicName : undefined,
    ),
  }
  return { result, report }
}

/** Describes a violation that ended the run, and explains the notation that its text uses. */
function checkViolation(text: string, atMs: number): ReportedViolation {
  const sentences = ['A check of the simulator found this at the marked time, and ended the run.']
  const [mark, producer, sequence] = /<p(\d+)-(\d+)>/.exec(text) ?? []
  if (mark !== undefined) {
    const client = laneOf(`producer-${producer}`)
    sentences.push(`${mark} is the record with the number ${sequence} from the client ${client}.`)
  }
  const [place, partition, offset] = /(?<= at )(\d+)@(\d+)/.exec(text) ?? []
  if (place !== undefined) sentences.push(`${place} is offset ${offset} of partition ${partition}.`)
  return { text, atMs, explanation: sentences.join(' ') }
}

/** Returns the simulated machine on which a producer or a reader of the history runs. */
function laneOf(process: string): string {
  const number = /^(?:producer|client)-(\d+)$/.exec(process)?.[1]
  if (number !== undefined) return `c${Number(number) + 1}`
  return process.startsWith('reader') ? 'reader' : process
}

class TraceReader {
  readonly recorder = new TimelineRecorder()
  /** The id of the workload's topic, once it exists. */
  topicId: number | undefined
  readonly #clients: readonly string[]
  /** The faults that the final healing will end if they are still in effect. */
  readonly #faults: { untilMs: number }[] = []

  constructor({ workload }: Plan) {
    this.#clients = Array.from({ length: workload.producers }, (_, number) => `c${number + 1}`)
    for (const client of this.#clients) this.recorder.lane(client, 'client')
  }

  read(atMs: number, event: string, fields: TraceFields): void {
    const { recorder } = this
    const { node, client = runLane, kind, path } = fields
    const outcome = sendOutcomes.get(event)
    if (outcome !== undefined) {
      // Only sends to other topics name their topic. The others are counted from the history.
      if (fields.topic !== undefined) recorder.outcome(client, outcome, atMs)
    } else if (event === 'fault') this.#fault(atMs, fields)
    else if (event === 'topic.known') this.topicId = fields.topicId
    else if (event === 'client.crashed') {
      recorder.down({ kind: 'crash', lane: client, atMs, label: 'killed' })
    } else if (event === 'client.started') recorder.up(client, atMs)
    else if (event === 'damage') {
      recorder.add({ kind: 'fault', lane: node, atMs, label: 'damage', detail: `${kind} ${path}` })
    } else if (event === 'away') {
      for (const fault of this.#faults) fault.untilMs = Math.min(fault.untilMs, atMs)
      recorder.add({ kind: 'note', lane: runLane, atMs, label: 'faults end' })
    } else if (event !== 'raft.leader-elected' || this.#isDrawn(fields.group)) {
      recorder.nodeEvent(atMs, event, fields)
    }
  }

  /** Other topics come and go all the time, and their elections would crowd out those that matter. */
  #isDrawn(shard: string): boolean {
    if (shard === metadataKey || this.topicId === undefined) return true
    return parseShardKey(shard).topicId === this.topicId
  }

  #fault(atMs: number, fields: TraceFields): void {
    const { fault, forMs } = fields
    if (crashes.has(fault)) return
    const { meaning }: FaultRow = faultTable[fault]
    for (const lane of this.#lanesOf(fields)) {
      const detail = meaning.replaceAll('`', '')
      const event: LaneEvent = { kind: 'fault', lane, atMs, label: fault, detail }
      const span = { ...event, untilMs: atMs + forMs }
      if (forMs > 0) this.#faults.push(span)
      this.recorder.add(forMs > 0 ? span : event)
    }
  }

  #lanesOf({ fault, nodes, client }: TraceFields): readonly string[] {
    const { targets }: FaultRow = faultTable[fault]
    if (targets.includes('client')) return client === undefined ? this.#clients : [client]
    return targets.every((target) => target === 'all') ? [runLane] : nodes
  }
}
