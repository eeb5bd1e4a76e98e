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
import type { Respond } from '../../api/request.ts'
import { oldestKey } from '../../observe/invariants.ts'
import type { CancellableScope } from '../../scheduling/cancellable-scope.ts'
import type { Task } from '../../scheduling/task.ts'
import { shownHeadersMax } from '../decoding/batch-decoder.ts'
import type { LedPartition } from '../leases/group-context.ts'
import { outcomeOf, yieldToMailbox } from '../service/leader-tasks.ts'
import { findChoice } from './choice.ts'
import { changes, type Order, type SelectedGroup, takesOpen } from './order.ts'
import { Pass } from './pass.ts'

interface Call {
  readonly pass: Pass
  readonly name: string
  /** The monotonic time at which the command's last request was answered. */
  answeredMs: number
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
  /** The scope in which the requests run. It is cancelled when the group's delivery ends. */
  readonly #scope: CancellableScope
  /** The commands in progress, by `Order.call`. */
  readonly #calls = new Map<string, Call>()
  readonly #serving = new Set<Order>()
  #suspender: Call | undefined

  constructor(led: LedPartition, group: SelectedGroup) {
    this.#led = led
    this.#group = group
    this.#scope = led.leadership.scope.child()
  }

  serve(order: Order, done: Respond<SelectionReply>): void {
    const nowMs = this.#group.clock.monotonicMs()
    if (this.#mustWait(order, nowMs)) {
      const detail = `another command is working on the records of group ${this.#group.group.name}; try again when it has finished`
      done({ error: new QuorateError('QUORATE_IN_PROGRESS', detail) })
      return
    }
    this.#serving.add(order)
    const answer: Respond<SelectionReply> = (outcome) => {
      this.#serving.delete(order)
      done(outcome)
    }
    const forget = this.#scope.whenCancelled(() =>
      answer({ error: new QuorateError('QUORATE_UNKNOWN_OUTCOME') }),
    )
    this.#scope.start(outcomeOf(this.#advance(order, nowMs + requestMs)), (outcome) => {
      forget()
      answer(outcome)
    })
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
    this.#scope.cancel()
  }

  #mustWait(order: Order, nowMs: number): boolean {
    const others = [...this.#serving]
    if (others.length >= callsMax || others.some(({ call }) => call === order.call)) return true
    if (!changes(order)) return false
    const other = this.#suspender === this.#calls.get(order.call) ? undefined : this.#suspender
    const isSuspended = other !== undefined && nowMs - other.answeredMs < suspendedMs
    return others.some(changes) || (takesOpen(order) && isSuspended)
  }

  /** Runs steps until the scan ends, has counted `order.limit` more records, has listed some, or reaches `untilMs`. */
  *#advance(order: Order, untilMs: number): Task<SelectionReply> {
    const { leadership } = this.#led
    // The request may have arrived while the actor was in the middle of applying an entry.
    yield* yieldToMailbox(leadership)
    const call = this.#calls.get(order.call) ?? (yield* this.#begin(order))
    const { pass } = call
    const countMax = pass.count + order.limit
    let listed: readonly DecodedRecord[] = []
    try {
      while (!pass.hasEnded && pass.count < countMax) {
        if (pass.suspends) {
          this.#suspender = call
          this.#group.suspend(Number.POSITIVE_INFINITY)
        }
        listed = yield* pass.step(countMax - pass.count)
        yield* yieldToMailbox(leadership)
        if (listed.length > 0 || leadership.clock.monotonicMs() >= untilMs) break
      }
    } catch (error) {
      // Resume delivery, so that a forward to an unavailable topic does not stall the group.
      this.#rest(call, false)
      throw error
    }
    return this.#reply(order, call, listed)
  }

  *#begin(order: Order): Task<Call> {
    const { counts, term, clock } = this.#group
    const choice = yield* findChoice(this.#led.leadership, order.selector)
    const pass = new Pass(this.#led, this.#group, order, choice)
    counts.token += 1
    const call = { pass, name: `${term}-${counts.token}`, answeredMs: clock.monotonicMs() }
    if (order.action !== 'list') this.#calls.set(order.call, call)
    if (this.#calls.size > callsMax) this.#calls.delete(oldestKey(this.#calls))
    return call
  }

  #reply({ action, topic }: Order, call: Call, listed: readonly DecodedRecord[]): SelectionReply {
    const { count, startOffset, offset, endOffset, hasEnded: ended } = call.pass
    const gaps = this.#group.cursor.gaps.asField()
    const reply = { pass: call.name, count, startOffset, offset, endOffset, ...gaps, ended }
    this.#rest(call, !ended)
    const records = listed.map((record) => this.#listed(topic, record))
    return action === 'list' ? { ...reply, records } : reply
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
}
