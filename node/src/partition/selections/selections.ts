// Runs operators' commands, such as park and forward, for one group in one partition, at its leader. Each
// request advances its command's scan (a `Pass`) for a limited time and is then answered, so the work stops by
// itself if the command is interrupted. Only one request at a time may change the group, and only one pass at a
// time may suspend it.

import {
  type DecodedRecord,
  deadLetterContent,
  messageIdOf,
  type ParkedRecord,
  QuorateError,
  recordByteLength,
  type SelectionReply,
} from '@quorate/protocol'
import type { CallResult, Respond } from '../../api/request.ts'
import { shownHeadersMax } from '../decoding/batch-decoder.ts'
import type { LedPartition } from '../leases/group-context.ts'
import { findChoice } from './choice.ts'
import { changes, type Order, type SelectedGroup, takesOpen } from './order.ts'
import { Pass } from './pass.ts'

interface Call {
  readonly pass: Pass
  readonly name: string
  /** The monotonic time at which the command's last request was answered. */
  answeredMs: number
}

interface Request {
  readonly order: Order
  readonly untilMs: number
  readonly done: Respond<SelectionReply>
}

const requestMs = 400
/**
 * After a reply to an operator's command, delivery stays suspended for `suspendedMs`, and the command's
 * progress is kept for `keptMs`, in case another request follows.
 */
const [suspendedMs, keptMs] = [2000, 10_000]
const callsMax = 16
const listedBytesMax = 64 * 1024

export class Selections {
  readonly #led: LedPartition
  readonly #group: SelectedGroup
  /** The commands in progress, by `Order.call`. */
  readonly #calls = new Map<string, Call>()
  readonly #serving = new Set<Request>()
  #suspender: Call | undefined

  constructor(led: LedPartition, group: SelectedGroup) {
    this.#led = led
    this.#group = group
  }

  serve(order: Order, done: Respond<SelectionReply>): void {
    const nowMs = this.#group.clock.monotonicMs()
    if (this.#mustWait(order, nowMs)) {
      const detail = `another command is working on the records of group ${this.#group.group.name}; try again when it has finished`
      done({ error: new QuorateError('QUORATE_IN_PROGRESS', detail) })
      return
    }
    const request = { order, untilMs: nowMs + requestMs, done }
    const known = this.#calls.get(order.call)
    this.#serving.add(request)
    if (known === undefined) this.#later(request, () => this.#begin(request))
    else this.#later(request, () => this.#step(request, known, known.pass.count + order.limit))
  }

  /** Called periodically. Forgets the commands that have sent no request for `keptMs`. */
  tick(nowMs: number): void {
    for (const [name, { answeredMs }] of this.#calls) {
      if (nowMs - answeredMs > keptMs) this.#calls.delete(name)
    }
    const isLeft = this.#serving.size === 0 && nowMs - (this.#suspender?.answeredMs ?? 0) > keptMs
    if (isLeft) this.#suspender = undefined
  }

  close(): void {
    const error = new QuorateError('QUORATE_UNKNOWN_OUTCOME')
    for (const request of this.#serving) this.#answer(request, { error })
  }

  #mustWait(order: Order, nowMs: number): boolean {
    const others = [...this.#serving].map((request) => request.order)
    if (others.length >= callsMax || others.some(({ call }) => call === order.call)) return true
    if (!changes(order)) return false
    const other = this.#suspender === this.#calls.get(order.call) ? undefined : this.#suspender
    const isSuspended = other !== undefined && nowMs - other.answeredMs < suspendedMs
    return others.some(changes) || (takesOpen(order) && isSuspended)
  }

  #begin(request: Request): void {
    const { order } = request
    const { counts, term, clock } = this.#group
    findChoice(this.#led.leadership, order.selector, (choice) => {
      if ('error' in choice) this.#answer(request, choice)
      else if (this.#serving.has(request)) {
        const pass = new Pass(this.#led, this.#group, order, choice.value)
        counts.token += 1
        const call = { pass, name: `${term}-${counts.token}`, answeredMs: clock.monotonicMs() }
        if (order.action !== 'list') this.#calls.set(order.call, call)
        if (this.#calls.size > callsMax) this.#calls.delete(this.#calls.keys().next().value!)
        this.#step(request, call, order.limit)
      }
    })
  }

  /** Runs steps until the scan ends, has counted `countMax` records in total, or reaches the request's time limit. */
  #step(request: Request, call: Call, countMax: number): void {
    const { pass } = call
    if (pass.hasEnded || pass.count >= countMax) {
      this.#reply(request, call)
      return
    }
    if (pass.suspends) {
      this.#suspender = call
      this.#group.suspend(Number.POSITIVE_INFINITY)
    }
    pass.step(countMax - pass.count, (error, listed) =>
      this.#later(request, () => {
        const isLate = this.#group.clock.monotonicMs() >= request.untilMs
        if (error !== undefined) this.#fail(request, call, error)
        else if (isLate || listed?.length) this.#reply(request, call, listed)
        else this.#step(request, call, countMax)
      }),
    )
  }

  #reply(request: Request, call: Call, listed: readonly DecodedRecord[] = []): void {
    const { count, startOffset, offset, endOffset, hasEnded: ended } = call.pass
    const { action, topic } = request.order
    const gaps = this.#group.cursor.gaps.asField()
    const value = { pass: call.name, count, startOffset, offset, endOffset, ...gaps, ended }
    this.#rest(call, !ended)
    const records = listed.map((record) => this.#listed(topic, record))
    this.#answer(request, { value: action === 'list' ? { ...value, records } : value })
  }

  /**
   * Answers with the error and resumes delivery, so that a forward to an unavailable topic does not stall the
   * group.
   */
  #fail(request: Request, call: Call, error: QuorateError): void {
    this.#rest(call, false)
    this.#answer(request, { error })
  }

  #rest(call: Call, staysSuspended: boolean): void {
    call.answeredMs = this.#group.clock.monotonicMs()
    if (!staysSuspended) call.pass.letGo()
    if (this.#suspender !== call) return
    this.#group.suspend(call.answeredMs + (staysSuspended ? suspendedMs : 0))
    if (!staysSuspended) this.#suspender = undefined
  }

  #listed(topic: string, record: DecodedRecord): ParkedRecord {
    const { group, partition } = this.#group
    const { offset, timestampMs } = record
    const id = messageIdOf({ topic, partition, record })
    const place = { id, group: group.name, topic, partition, offset, timestampMs }
    const isLarge =
      record.headers.length > shownHeadersMax || recordByteLength(record) > listedBytesMax
    return { ...place, ...(isLarge ? { headers: {}, large: true } : deadLetterContent(record)) }
  }

  /** Queues the callback in the partition actor. It is skipped if the request has been answered by then. */
  #later(request: Request, run: () => void): void {
    this.#led.leadership.runLater(() => {
      if (this.#serving.has(request)) run()
    })
  }

  #answer(request: Request, outcome: CallResult<SelectionReply>): void {
    if (this.#serving.delete(request)) request.done(outcome)
  }
}
