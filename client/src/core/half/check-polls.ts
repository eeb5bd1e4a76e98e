// Keeps a long poll open at every node for one member of a producer group, so that any node that
// becomes a leader knows that the member is alive. A cluster that does not support transactions yet is
// asked again until it does.
import {
  apiSubject,
  type CheckAnswer,
  type ChecksReply,
  type ChecksRequest,
  checkLimits,
  decodeChecksReply,
  type HalfName,
  type NodeAddress,
  type QuorateError,
} from '@quorate/protocol'
import { Alarm } from '../base/alarm.ts'
import { RetryBackoff } from '../base/backoff.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { errorOfReply, jsonBytes } from '../cluster/reply.ts'

export class CheckPolls {
  readonly #parts: CoreParts
  readonly #owner: PollOwner
  readonly #byAddress = new Map<string, CheckPoll>()
  readonly #pause: Alarm
  /** The addresses whose latest reply refused the poll for a missing right. Invariant: each has a poll. */
  readonly #refusing = new Set<string>()
  #isSearching = false
  #closed = false

  constructor(parts: CoreParts, { introduce, replied }: Omit<PollOwner, 'refused'>) {
    this.#parts = parts
    this.#pause = new Alarm(parts.environment.host, () => this.wake())
    this.#owner = {
      introduce,
      replied: (reply, poll) => {
        this.#refusing.delete(poll.address)
        this.#follow(reply.nodes, poll)
        replied(reply, poll)
      },
      refused: ({ code, message }, { producerGroup }, poll) => {
        const text = `this member of the producer group ${producerGroup} receives no checks: ${message}`
        if (this.#refusing.size === 0) parts.environment.warn?.(code, text)
        this.#refusing.add(poll.address)
      },
    }
  }

  /** Resumes polling, and looks for nodes if none is connected. Called at the start and when links change. */
  wake(): void {
    const { connections, environment } = this.#parts
    const { host } = environment
    const polls = [...this.#byAddress.values()]
    for (const poll of polls) poll.wake()
    if (this.#isSearching || polls.some(({ address }) => connections.isOpen(address))) return
    this.#isSearching = true
    const untilMs = host.monotonicMs() + checkLimits.pollMs
    this.#parts.clock.whenKnown(untilMs, (error) => {
      this.#isSearching = false
      if (this.#closed) return
      if (error === undefined) this.#follow(this.#parts.clock.nodes)
      this.#pause.at(untilMs)
    })
  }

  close(): void {
    this.#closed = true
    this.#pause.clear()
    for (const poll of this.#byAddress.values()) poll.close(true)
    this.#byAddress.clear()
  }

  /**
   * Starts and stops polls so that there is one for each of `nodes`. The list may be stale, so a connected
   * node is dropped only if the list came from that node itself.
   */
  #follow(nodes: readonly NodeAddress[], source?: CheckPoll): void {
    for (const [address, poll] of this.#byAddress) {
      if (nodes.some((node) => node.address === address)) continue
      if (poll !== source && this.#parts.connections.isOpen(address)) continue
      poll.close(false)
      this.#byAddress.delete(address)
      this.#refusing.delete(address)
    }
    for (const { address } of nodes) {
      if (this.#byAddress.has(address)) continue
      const poll = new CheckPoll(this.#parts, address, this.#owner)
      this.#byAddress.set(address, poll)
      poll.wake()
    }
  }
}

interface PollOwner {
  /** Returns the fields that identify the member in the next request. */
  introduce(): Pick<ChecksRequest, 'producerGroup' | 'member' | 'topic' | 'sequence'>
  replied(reply: ChecksReply, poll: CheckPoll): void
  /** Called when a node has refused the poll because the user lacks a right. */
  refused(error: QuorateError, request: ChecksRequest, poll: CheckPoll): void
}

/**
 * The long poll by which a producer receives checks from one node. The answers to checks are sent with a new
 * poll, which ends the previous one. If an answer is lost, the node repeats the check.
 */
export class CheckPoll {
  readonly address: string
  readonly #parts: CoreParts
  readonly #owner: PollOwner
  readonly #backoff: RetryBackoff
  readonly #pause: Alarm
  readonly #left: HalfName[] = []
  readonly #answers: CheckAnswer[] = []
  /** The latest request, while it is in flight. */
  #request: ChecksRequest | undefined
  #sendsSoon = false
  #closed = false

  constructor(parts: CoreParts, address: string, owner: PollOwner) {
    const { host, random, limits } = parts.environment
    this.address = address
    this.#parts = parts
    this.#owner = owner
    this.#backoff = new RetryBackoff(random, 'client/checks', limits.reopenMs)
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
        const error = message && errorOfReply(message)
        if (error?.code === 'QUORATE_PERMISSION') {
          // Keep polling at the usual interval, so that checks resume once the right is granted.
          this.#owner.refused(error, request, this)
          this.#pause.at(host.monotonicMs() + pollMs)
        } else if (hasNews || host.monotonicMs() - sentMs >= pollMs / 2) {
          this.#backoff.reset()
          this.#sendSoon()
        } else this.#pause.at(host.monotonicMs() + this.#backoff.next())
      },
    )
    if (this.#left.length + this.#answers.length > 0) this.#sendSoon()
  }
}
