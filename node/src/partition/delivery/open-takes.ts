// The pending `take` requests of one session, and their answers. Records are handed out only into a pending
// request, so they are sent at once rather than queued here. Answers are numbered, and each is kept until the
// client confirms that number. If the connection breaks first, `takeBack` returns the answer's records for
// redelivery. sessions.ts uses this file.
import {
  type Chunks,
  type DeliveryFields,
  type RunName,
  TakeReplyWriter,
  type WalkedBatch,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import type { Leases } from '../leases/leases.ts'

export interface Take {
  readonly untilMs: number
  /** Answers the request. `reply` is undefined if the session no longer uses the request's connection. */
  respond(reply: Chunks | undefined): void
}

/** Records of one partition that follow each other in an answer, and have consecutive tokens and offsets. */
interface Sent {
  readonly leases: Leases
  readonly token: number
  readonly offset: number
  count: number
}

interface Answer {
  readonly number: number
  readonly sent: Sent[]
  ended: readonly RunName[]
}

const endedMax = 1024
/**
 * The maximum number of record bytes in one answer, which leaves room for `ended`, the list of cancelled leases. A larger
 * record is sent in an answer of its own.
 */
const recordBytesMax = limits.fetchReplyBytesMax - 32 * endedMax

export class OpenTakes {
  /** Defers a callback until no partition is in the middle of handing out records. */
  readonly #soon: (run: () => void) => void
  /** The pending requests, oldest first. */
  readonly #takes: Take[] = []
  #unconfirmed: Answer[] = []
  #filling: { readonly writer: TakeReplyWriter; readonly answer: Answer } | undefined
  #ended: RunName[] = []
  #answers = 0

  constructor(soon: (run: () => void) => void) {
    this.#soon = soon
  }

  /** The number of answers so far, including the one that is being filled. */
  get answers(): number {
    return this.#answers
  }
  get size(): number {
    return this.#takes.length
  }

  /** Adds a request. Returns false if too many are pending, or answered but not confirmed. */
  add(take: Take): boolean {
    if (this.#takes.length + this.#unconfirmed.length >= limits.takesPerSessionMax) return false
    this.#takes.push(take)
    if (this.#ended.length > 0) this.#begin()
    return true
  }

  confirm(received: number): void {
    this.#unconfirmed = this.#unconfirmed.filter(({ number }) => number > received)
  }

  makeRoom(byteLength: number): boolean {
    const filling = this.#filling
    if (filling?.answer.sent.length && filling.writer.byteLength + byteLength > recordBytesMax)
      this.#answer()
    return this.#takes.length > 0
  }

  deliver(leases: Leases, fields: DeliveryFields, records: WalkedBatch, offset: number): void {
    const { writer, answer } = this.#filling ?? this.#begin()
    writer.add(fields, records, offset)
    const { token } = fields
    const last = answer.sent.at(-1)
    if (
      last?.leases === leases &&
      last.token + last.count === token &&
      last.offset + last.count === offset
    )
      last.count += 1
    else answer.sent.push({ leases, token, offset, count: 1 })
  }

  runsEnded(through: RunName): void {
    this.#ended.push(through)
    if (this.#takes.length > 0) this.#begin()
  }

  /** Answers the requests whose wait ends by this time, even if there are no records for them. */
  endUntil(monotonicMs: number): void {
    while (this.#takes.some(({ untilMs }) => untilMs <= monotonicMs)) this.#answer()
  }

  /** Ends all pending requests, because their connection is gone. */
  abandon(): void {
    if (this.#filling !== undefined) this.#answer()
    for (const take of this.#takes.splice(0)) this.#soon(() => take.respond(undefined))
  }

  /**
   * Takes back the records of unconfirmed answers without counting an attempt, and returns whether there were
   * any. Call it after `confirm` and `abandon`, so that only answers that never arrived are left.
   */
  takeBack(): boolean {
    const lost = this.#unconfirmed.splice(0)
    for (const { sent, ended } of lost) {
      for (const records of sent) giveBack(records)
      this.#ended = this.#ended.concat(ended)
    }
    return lost.some(({ sent }) => sent.length > 0)
  }

  #begin(): { readonly writer: TakeReplyWriter; readonly answer: Answer } {
    if (this.#filling !== undefined) return this.#filling
    this.#answers += 1
    const answer = { number: this.#answers, sent: [], ended: [] }
    const filling = { writer: new TakeReplyWriter(), answer }
    this.#filling = filling
    this.#soon(() => {
      if (this.#filling === filling) this.#answer()
    })
    return filling
  }

  #answer(): void {
    const { writer, answer } = this.#begin()
    const take = required(this.#takes.shift(), 'a take is open for the answer')
    this.#filling = undefined
    answer.ended = this.#ended.splice(0, endedMax)
    this.#unconfirmed.push(answer)
    const reply = writer.finish(answer.number, answer.ended)
    this.#soon(() => take.respond(reply))
  }
}

function giveBack({ leases, token, offset, count }: Sent): void {
  for (let at = 0; at < count; at += 1) {
    const run = leases.runOf(token + at)
    if (run !== undefined) leases.giveBack(run, offset + at)
  }
}
