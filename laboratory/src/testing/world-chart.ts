// Records what happens in a test's simulated world as the lanes of an HTML report. timeline.ts keeps
// the same run as lines of text, which do not say to which machine they belong or how long they last.
import type { RunTimeline } from '../simulator/report/model.ts'
import { runLane, TimelineRecorder } from '../simulator/report/recorder.ts'
import type { FinishedMessage } from './lost-acks.ts'
import type { ObservedOutcome } from './observed-history.ts'
import type { ProcessChange } from './user-process.ts'

/** The chart remembers this many handled messages, to recognise those that are handled again. */
const handledMax = 100_000

export class WorldChart {
  readonly recorder: TimelineRecorder = new TimelineRecorder()
  readonly #nowMs: () => number
  readonly #handled = new Set<string>()
  /** How far the wall clock of each machine is ahead. */
  readonly #skewsMs = new Map<string, number>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Adds a note. The lane already names the machine, so its name is removed from the start of the text. */
  note(machine: string | undefined, text: string): void {
    const whole = String(text)
    const label = machine === undefined ? whole : whole.slice(machine.length).replace(/^:? /, '')
    this.recorder.add({ kind: 'note', lane: machine ?? runLane, atMs: this.#nowMs(), label })
  }

  /** Adds a fault that has no duration. */
  fault(lane: string, label: string, detail = ''): void {
    this.recorder.add({ kind: 'fault', lane, atMs: this.#nowMs(), label, detail })
  }

  /** Starts a fault on these machines that lasts until `end` is called with the same key. */
  begin(key: unknown, machines: readonly string[], label: string, detail = ''): void {
    const event = { kind: 'fault', atMs: this.#nowMs(), label, detail } as const
    this.recorder.begin(key, ...machines.map((lane) => ({ ...event, lane })))
  }

  end(key: unknown): void {
    this.recorder.end(key, this.#nowMs())
  }

  /** Records a kill. It does nothing for a node, whose crash is already known from the trace. */
  killed(lane: string): void {
    this.recorder.down({ kind: 'crash', lane, atMs: this.#nowMs(), label: 'killed' })
  }

  processChanged(lane: string, change: ProcessChange, detail = ''): void {
    const atMs = this.#nowMs()
    if (change === 'starts') this.recorder.up(lane, atMs)
    else if (change === 'ends') this.recorder.down({ kind: 'stop', lane, atMs, label: 'ended' })
    else this.recorder.down({ kind: 'crash', lane, atMs, label: 'threw', detail })
  }

  clockJumped(machine: string, byMs: number): void {
    const skewMs = (this.#skewsMs.get(machine) ?? 0) + byMs
    this.#skewsMs.set(machine, skewMs)
    this.end(`clock ${machine}`)
    const label = `clock ${Math.abs(skewMs) / 1000} s ${skewMs > 0 ? 'ahead' : 'behind'}`
    if (skewMs !== 0) this.begin(`clock ${machine}`, [machine], label)
  }

  ackLost(machine: string, key: string): void {
    this.fault(machine, 'acknowledgement lost', key)
  }

  /** Counts a handled message. A second delivery gets a warning, because it breaks handlers that are not idempotent. */
  handled({ machine: lane, key }: FinishedMessage): void {
    const atMs = this.#nowMs()
    this.recorder.outcome(lane, 'consumed', atMs)
    if (this.#handled.has(key)) {
      this.recorder.add({ kind: 'warning', lane, atMs, label: 'handled again', detail: key })
    } else if (this.#handled.size < handledMax) this.#handled.add(key)
  }

  finish(outcomes: Iterable<ObservedOutcome>, topicOf: (topicId: number) => string): RunTimeline {
    for (const { machine, kind, atMs } of outcomes) this.recorder.outcome(machine, kind, atMs)
    return this.recorder.finish(this.#nowMs(), topicOf)
  }
}
