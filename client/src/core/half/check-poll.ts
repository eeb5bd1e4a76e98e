// The long poll of one member of a producer group at one node. Answers leave with a new poll, which ends
// the one before; what is lost on the way is asked again. Previous and next stop: half-member.ts.
import {
  apiSubject,
  type CheckAnswer,
  type ChecksReply,
  type ChecksRequest,
  checkLimits,
  decodeChecksReply,
  type HalfName,
} from '@quorate/protocol'
import { Backoff } from '../backoff.ts'
import type { CoreParts } from '../delivery.ts'
import { Alarm } from '../group/alarm.ts'
import { jsonBytes } from '../reply.ts'

export interface PollOwner {
  /** For one more request. */
  introduce(): Pick<ChecksRequest, 'producerGroup' | 'member' | 'topic' | 'sequence'>
  replied(reply: ChecksReply, poll: CheckPoll): void
}

export class CheckPoll {
  readonly address: string
  readonly #parts: CoreParts
  readonly #owner: PollOwner
  readonly #backoff: Backoff
  readonly #pause: Alarm
  readonly #left: HalfName[] = []
  readonly #answers: CheckAnswer[] = []
  /** The latest one, while it is out. */
  #request: ChecksRequest | undefined
  #sendsSoon = false
  #closed = false

  constructor(parts: CoreParts, address: string, owner: PollOwner) {
    const { host, random, limits } = parts.environment
    this.address = address
    this.#parts = parts
    this.#owner = owner
    this.#backoff = new Backoff(random, 'client/checks', limits.reopenMs)
    this.#pause = new Alarm(host, () => this.wake())
  }

  wake(): void {
    if (this.#request === undefined) this.#sendSoon()
  }

  left(name: HalfName): void {
    this.#left.push(name)
    this.#sendSoon()
  }

  answer(answer: CheckAnswer): void {
    this.#answers.push(answer)
    this.#sendSoon()
  }

  close(goodbye: boolean): void {
    if (goodbye && this.#parts.connections.isOpen(this.address)) this.#send(true)
    this.#closed = true
    this.#pause.clear()
  }

  #sendSoon(): void {
    if (this.#sendsSoon) return
    this.#sendsSoon = true
    const { environment, connections } = this.#parts
    environment.host.nextTurn(() => {
      this.#sendsSoon = false
      if (this.#closed) return
      if (connections.isOpen(this.address)) this.#send(false)
      else connections.keep(this.address)
    })
  }

  #send(goodbye: boolean): void {
    const { connections, environment } = this.#parts
    const { host } = environment
    const { names, answers, pollMs } = checkLimits
    const request: ChecksRequest = {
      ...this.#owner.introduce(),
      left: this.#left.splice(0, names),
      answers: this.#answers.splice(0, answers),
      goodbye,
    }
    const sentMs = host.monotonicMs()
    this.#request = request
    connections.request(
      this.address,
      apiSubject('checks'),
      jsonBytes(request),
      2 * pollMs,
      (_failure, message) => {
        const reply = message && decodeChecksReply(message.payload)
        if (reply !== undefined && !this.#closed) this.#owner.replied(reply, this)
        if (this.#closed || this.#request !== request) return
        this.#request = undefined
        const hasNews = reply !== undefined && reply.open.length + reply.checks.length > 0
        if (hasNews || host.monotonicMs() - sentMs >= pollMs / 2) {
          this.#backoff.reset()
          this.#sendSoon()
        } else this.#pause.at(host.monotonicMs() + this.#backoff.next())
      },
    )
    if (this.#left.length + this.#answers.length > 0) this.#sendSoon()
  }
}
