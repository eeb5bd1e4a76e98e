// The callback-based member of a producer group. It begins half messages and answers the cluster's checks. If
// a check concerns one of its own half messages that is still running or was decided recently, it answers
// directly. It passes all other checks to the `Checker`.
import {
  type Check,
  type ChecksReply,
  checkLimits,
  type Decision,
  joinChunks,
  keptError,
  keyOfTransaction,
  type QuorateError,
  transactionKey,
} from '@quorate/protocol'
import type { CoreEnvironment } from '../base/environment.ts'
import { Waiters } from '../base/waiters.ts'
import type { TransactionParts } from '../transact/transaction.ts'
import { type CheckPoll, CheckPolls } from './check-polls.ts'
import { Half, type HalfSender } from './half.ts'

export interface HalfMemberSettings {
  readonly producerGroup: string
  /**
   * Limits the member to checks for this topic. These checks include the half message's batch. If no topic is
   * set, the member receives checks for all topics, without batches.
   */
  readonly topic?: string
}

export interface Asked extends Pick<Check, 'id' | 'topic' | 'partition' | 'attempt'> {
  /** The `Half.key` that the sender used. */
  readonly key: string
  readonly batch?: Uint8Array
}

/** Answers a check. `error` explains an `unknown` decision. Only the first call counts. */
export type AnswerCheck = (decision: Decision, error?: string) => void
export type Checker = (asked: Asked, answer: AnswerCheck) => void

/**
 * How many commit or rollback decisions a member keeps, to answer checks from partitions that missed them.
 * Checks for older half messages go to the `Checker`.
 */
const rememberedMax = 10_000

export class HalfMember {
  readonly #environment: CoreEnvironment
  readonly #topic: string | undefined
  readonly #check: Checker
  readonly #gone: () => void
  readonly #sender: HalfSender & { isDestroyed: boolean }
  readonly #polls: CheckPolls
  readonly #checking: Waiters<{ readonly untilMs: number; readonly answer: AnswerCheck }>
  /** The half messages whose work is running or whose decision is being sent, by key. */
  readonly #inFlight = new Map<string, Half>()
  readonly #remembered = new Map<string, Decision>()
  readonly #closing: (() => void)[] = []
  /** The number of half messages for which the program is still waiting for a result. */
  #running = 0
  #sequence = 0

  constructor(
    parts: TransactionParts,
    { producerGroup, topic }: HalfMemberSettings,
    check: Checker,
    gone: () => void,
  ) {
    const { host, warn } = parts.environment
    this.#environment = parts.environment
    this.#topic = topic
    this.#check = check
    this.#gone = gone
    const name = transactionKey(this.#draw)
    this.#sender = {
      ...parts,
      host,
      warn,
      producerGroup,
      name,
      isDestroyed: false,
      answered: () => {
        this.#running -= 1
        if (this.#running === 0 && this.#closing.length > 0) this.destroy()
      },
      ended: (half, mayBeHeld) => this.#ended(half, mayBeHeld),
    }
    this.#checking = new Waiters(host, ({ answer }) =>
      answer('unknown', `check did not settle within ${checkLimits.answerMs / 1000} s`),
    )
    this.#polls = new CheckPolls(parts, {
      introduce: () => ({ producerGroup, member: name, topic, sequence: ++this.#sequence }),
      replied: (reply, poll) => this.#replied(reply, poll),
    })
    this.#polls.wake()
  }

  /**
   * Calls `done` once the cluster is known to support half messages and the topic exists, or with an error. A
   * node may create the topic automatically.
   */
  ready(done: (error?: QuorateError) => void): void {
    const { host, limits } = this.#environment
    const empty = { key: null, value: null, headers: [], timestampMs: 0, partition: undefined }
    const records = this.#topic === undefined ? [] : [{ ...empty, topic: this.#topic }]
    this.#sender.placement.place(
      records,
      'none',
      host.monotonicMs() + limits.callDeadlineMs,
      (placed) => done(Array.isArray(placed) ? undefined : placed),
    )
  }

  /** Begins a half message. It must end with a failed hold, `commit`, `rollback` or `leave`. */
  begin(): Half {
    const half = new Half(this.#sender, transactionKey(this.#draw))
    this.#inFlight.set(half.key, half)
    this.#running += 1
    return half
  }

  linksChanged(): void {
    this.#polls.wake()
  }

  /** Waits for the half messages that have begun, and then leaves the group. */
  close(done: () => void): void {
    this.#closing.push(done)
    if (this.#running === 0 || this.#sender.isDestroyed) this.destroy()
  }

  /**
   * Leaves the producer group, so that other members answer checks. A half message that is committed or rolled
   * back later still sends that decision if the client is open, but gives up when its timeout has passed.
   */
  destroy(): void {
    this.#sender.isDestroyed = true
    this.#polls.close()
    for (const waiter of this.#checking.list()) this.#checking.delete(waiter)
    this.#gone()
    for (const done of this.#closing.splice(0)) done()
  }

  readonly #draw = (): number => this.#environment.random.integer('client/half-key', 2 ** 32)

  #ended({ key, decision }: Half, mayBeHeld: boolean): void {
    this.#inFlight.delete(key)
    if (!mayBeHeld || decision === undefined) return
    this.#remembered.set(key, decision)
    if (this.#remembered.size > rememberedMax)
      this.#remembered.delete(this.#remembered.keys().next().value!)
  }

  #replied({ open, checks }: ChecksReply, poll: CheckPoll): void {
    for (const name of open) if (!this.#inFlight.has(keyOfTransaction(name.id))) poll.left(name)
    for (const check of checks) if (!this.#sender.isDestroyed) this.#asked(check, poll)
  }

  #asked({ shard, id, topic, partition, attempt, batch }: Check, poll: CheckPoll): void {
    const answer: AnswerCheck = (decision, error) =>
      poll.answer({ shard, id, attempt, decision, error: error && keptError(error) })
    const key = keyOfTransaction(id)
    const own = this.#inFlight.get(key)
    const known = own?.decision ?? this.#remembered.get(key)
    if (known !== undefined) answer(known)
    else if (own !== undefined) answer('unknown', 'its work is still running')
    else {
      const waiter = { untilMs: this.#sender.host.monotonicMs() + checkLimits.answerMs, answer }
      const content = this.#topic === undefined ? {} : { batch: joinChunks(batch) }
      this.#checking.add(waiter)
      this.#check({ id, key, topic, partition, attempt, ...content }, (decision, error) => {
        if (this.#checking.delete(waiter)) answer(decision, error)
      })
    }
  }
}
