// Counts the lost and duplicated records of the demo load, with the history checker of the laboratory. The checker
// needs a whole history, which would grow without bound. This file therefore keeps a window of the newest sends, and
// each check compares that window with a new read of the log. A record is checked many times while it is in the
// window, so a loss is found even if an earlier check has seen the record.
import { checkHistory } from '@quorate/laboratory/simulator/checkers/check-history'
import { type Anomaly, isFatal } from '@quorate/laboratory/simulator/history/anomaly'
import type {
  PolledRecord,
  ReadPosition,
  SentRecord,
} from '@quorate/laboratory/simulator/history/event'
import { HistoryRecorder } from '@quorate/laboratory/simulator/history/recorder'

/** One read of the log, up to the end that each partition had when the read began. */
export interface LogRead {
  /** For each partition, the offset at which the read began. */
  readonly starts: readonly number[]
  readonly records: readonly PolledRecord[]
}

/**
 * Reads each partition from the given offset. It may start later only if retention has deleted records, and earlier
 * only if the partition ends before that offset.
 */
export type TopicReader = (from: readonly number[]) => Promise<LogRead>

/** What one check has found. No record is counted by two checks. */
export interface CheckResult {
  readonly checked: number
  readonly lost: number
  readonly duplicated: number
  /** Describes the violations other than losses and duplicates. */
  readonly problems: readonly string[]
}

export type DemoSendOutcome =
  { readonly partition: number; readonly offset: number } | { readonly error: unknown }

interface Send {
  readonly record: SentRecord
  readonly sentAt: number
  settled?: { readonly at: number; readonly outcome: DemoSendOutcome }
  /** Where the acknowledgement or a read has placed the record. */
  place?: { readonly partition: number; readonly offset: number }
  /** True once a check has covered the send's outcome. */
  isChecked: boolean
}

/** The number of sends that stay in the window after they have been checked. */
export const windowSends = 1000
/** The window grows up to this size while no check succeeds. */
const windowSendsMax = 3 * windowSends

export class LogCheck {
  readonly #topic: string
  /** The sends by their values, oldest first. */
  readonly #window = new Map<string, Send>()
  /** For each partition, the offset after the last record that was read. */
  #ends: number[]
  /** A logical clock that orders sends, outcomes and reads. */
  #clock = 0

  /** `ends` has the end offset of each partition before the first send. */
  constructor(topic: string, ends: readonly number[]) {
    this.#topic = topic
    this.#ends = [...ends]
  }

  /** True if no more records may be sent until a check has succeeded. */
  get isFull(): boolean {
    return this.#window.size >= windowSendsMax
  }

  /** True if every send has settled and has been checked. */
  get isComplete(): boolean {
    return [...this.#window.values()].every(({ isChecked }) => isChecked)
  }

  /** Records a send, whose value must be unique. Returns the function that records its outcome. */
  sending(key: string, value: string): (outcome: DemoSendOutcome) => void {
    const record = { topic: this.#topic, key, value }
    const send: Send = { record, sentAt: this.#tick(), isChecked: false }
    this.#window.set(value, send)
    return (outcome) => {
      send.settled = { at: this.#tick(), outcome }
      if ('offset' in outcome && outcome.offset >= 0) send.place = outcome
    }
  }

  /**
   * Reads the window back and checks it. It awaits `confirm` before it counts a violation. If `read` or `confirm`
   * rejects, nothing changes. Checks must not overlap.
   */
  async check(read: TopicReader, confirm?: () => Promise<void>): Promise<CheckResult> {
    const beganAt = this.#tick()
    const from = this.#from()
    const { starts, records } = await read(from)
    const covered = [...this.#window.values()].filter(
      ({ settled }) => settled !== undefined && settled.at < beganAt,
    )
    const retention = starts.some((start, partition) => start > from[partition]!)
    // Other programs may send to the topic too, so only this load's recent records are checked.
    const own = records.filter(({ value }) => this.#window.has(value))
    const found = this.#violations({ starts, records: own }, beganAt, retention)
    if (found.length > 0) await confirm?.()
    this.#ends = [...starts]
    for (const { partition, offset, value } of records) {
      this.#ends[partition] = offset + 1
      const send = this.#window.get(value)
      if (send !== undefined) send.place ??= { partition, offset }
    }
    const isDeleted = ({ place }: Send): boolean =>
      retention && (place === undefined || place.offset < starts[place.partition]!)
    const fresh = covered.filter((send) => !send.isChecked && isAcknowledged(send))
    for (const send of covered) send.isChecked = true
    const counts = this.#count(found)
    // The checker reports a limited number of violations, so the window stays until a check finds no more.
    if (found.length === 0) this.#slide()
    return { checked: fresh.filter((send) => !isDeleted(send)).length, ...counts }
  }

  #tick(): number {
    this.#clock += 1
    return this.#clock
  }

  /** Returns the lowest offset of each partition at which a record of the window can be. */
  #from(): number[] {
    const from = [...this.#ends]
    for (const { place } of this.#window.values()) {
      if (place === undefined) continue
      from[place.partition] = Math.min(from[place.partition]!, place.offset)
    }
    return from
  }

  /** Writes the window and the read as a history, and returns what the checker finds in it. */
  #violations({ starts, records }: LogRead, beganAt: number, retention: boolean): Violation[] {
    const topic = this.#topic
    const topics = [{ topic, partitions: starts.length }]
    const history = new HistoryRecorder({ source: 'demo', topics, idempotent: true, retention })
    const sendOfEvent = new Map<number, Send>()
    const positions = starts.map(
      (offset, partition): ReadPosition => ({ topic, partition, offset }),
    )
    let readEvent = -1
    const beginRead = (): void => {
      readEvent = history.invoke('assign', 'reader', beganAt, { positions, final: true })
    }
    const steps = [...this.#window.values()].flatMap((send) => stepsOf(send, history, sendOfEvent))
    steps.push({ at: beganAt, write: beginRead })
    for (const { write } of steps.sort((one, other) => one.at - other.at)) write()
    for (const record of records) {
      const event = history.delivered('reader', this.#clock, { records: [record] })
      sendOfEvent.set(event, this.#window.get(record.value)!)
    }
    history.ok('assign', readEvent, this.#clock, {})
    return checkHistory(history)
      .filter(isFatal)
      .map((anomaly) => ({
        anomaly,
        sends: anomaly.events.flatMap((event) => sendOfEvent.get(event) ?? []),
      }))
  }

  /** Counts the violations, and removes their records from the window so that no later check counts them again. */
  #count(found: readonly Violation[]): Omit<CheckResult, 'checked'> {
    const named = (...names: string[]): Violation[] =>
      found.filter(({ anomaly }) => names.includes(anomaly.name))
    const [lost, duplicated] = [named('lost-write', 'unseen'), named('duplicate')]
    const counted = [...lost, ...duplicated]
    // A lost or duplicated record also disturbs the order of its neighbours. What remains of the other violations
    // without that record is reported by the next check.
    const reported = counted.length > 0 ? counted : found
    for (const { sends } of reported) {
      for (const { record } of sends) this.#window.delete(record.value)
    }
    const problems = reported.map(({ anomaly }) => `${anomaly.name}: ${anomaly.text}`)
    return {
      lost: lost.length,
      duplicated: duplicated.length,
      problems: counted.length > 0 ? [] : problems,
    }
  }

  #slide(): void {
    for (const [value, { isChecked }] of this.#window) {
      if (this.#window.size <= windowSends) return
      if (isChecked) this.#window.delete(value)
    }
  }
}

interface Violation {
  readonly anomaly: Anomaly
  readonly sends: readonly Send[]
}

/** Writes one event of a history. `at` is its time on the logical clock. */
interface Step {
  readonly at: number
  readonly write: () => void
}

function stepsOf(send: Send, history: HistoryRecorder, sendOfEvent: Map<number, Send>): Step[] {
  const { record, sentAt, settled } = send
  let invocation = -1
  const invoke = (): void => {
    invocation = history.invoke('send', 'producer', sentAt, record)
    sendOfEvent.set(invocation, send)
  }
  if (settled === undefined) return [{ at: sentAt, write: invoke }]
  const { at, outcome } = settled
  const settle = (): void => {
    sendOfEvent.set(history.events.length, send)
    if ('error' in outcome) history.refused(invocation, at, outcome.error)
    else history.stored(invocation, at, outcome.partition, outcome.offset)
  }
  return [
    { at: sentAt, write: invoke },
    { at, write: settle },
  ]
}

function isAcknowledged({ settled }: Send): boolean {
  return settled !== undefined && 'offset' in settled.outcome
}
