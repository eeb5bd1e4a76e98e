// Takes the operations of `transact` of one client, and ends each: with a verdict, with a refusal that
// will not pass, or when its time is over. A request is answered as a whole, so operations that wait for
// a release travel apart from the others. Next stop: transact-lane.ts.
import { QuorateError, type TransactOperation, type Verdict } from '@quorate/protocol'
import type { CoreParts } from '../delivery.ts'
import type { TopicRoute } from '../routing.ts'
import {
  awaitsRelease,
  type Refusal,
  type Submission,
  type Submitted,
  type Target,
} from './submission.ts'
import { TransactLane } from './transact-lane.ts'
import { transactLimits } from './transact-limits.ts'
import { Waiters } from './waiters.ts'

export class TransactLine {
  readonly #parts: CoreParts
  readonly #open: Waiters<Submission>
  /** By topic id, then by twice the partition, and one more for what waits for a release. */
  readonly #lanes = new Map<number, Map<number, TransactLane>>()
  #woken = new Set<TransactLane>()
  #serial = 0
  #closed: QuorateError | undefined

  constructor(parts: CoreParts) {
    this.#parts = parts
    this.#open = new Waiters(parts.environment.host, (late) => this.#end(late, this.obstacle(late)))
  }

  /**
   * `done` is called once, in a later turn, at the monotonic time `untilMs` at the latest. `pauses`: it
   * repeats one whose verdict was not the last word.
   */
  submit(
    target: Target,
    operation: TransactOperation,
    untilMs: number,
    done: Submitted,
    pauses = false,
  ): Submission {
    this.#serial += 1
    const submission: Submission = {
      target,
      operation,
      untilMs,
      serial: this.#serial,
      done,
      attempts: 0,
      uncertain: false,
      refusal: undefined,
    }
    if (this.#closed !== undefined) {
      this.#parts.environment.host.nextTurn(() => this.#end(submission, this.#closed!))
      return submission
    }
    this.#open.add(submission)
    const lane = this.#lane(target, awaitsRelease(operation))
    if (pauses) lane.rest(submission)
    else lane.add(submission)
    return submission
  }

  /** Ends it without a call of `done`. True when it may have been applied, or may still be. */
  withdraw(submission: Submission): boolean {
    submission.done = undefined
    this.#open.delete(submission)
    return submission.uncertain || submission.attempts > 0
  }

  /** Why it has no verdict so far. */
  obstacle({ target, refusal }: Submission): Refusal {
    const { routing, connections } = this.#parts
    const name = `${target.topic}/${target.partition}`
    const address = routing.leader(target.topicId, target.partition)?.address
    if (address === undefined) return { code: 'QUORATE_NO_LEADER', detail: name }
    const leader = `the leader of ${name} at ${address}`
    if (!connections.isOpen(address)) return { code: 'QUORATE_CONNECTION_FAILED', detail: leader }
    if (refusal === undefined) return { code: 'QUORATE_TIMEOUT', detail: leader }
    return { code: refusal.code, detail: refusal.detail ?? name }
  }

  leaderChanged(topicId: number, partition: number): void {
    const lanes = this.#lanes.get(topicId)
    lanes?.get(2 * partition)?.leaderChanged()
    lanes?.get(2 * partition + 1)?.leaderChanged()
  }

  routeRead({ topic, topicId, leaders }: TopicRoute): void {
    const isOlder = (target: Target): boolean => target.topic === topic && target.topicId < topicId
    const isBeyond = (target: Target): boolean =>
      target.topicId === topicId && target.partition >= leaders.length
    this.#fail(isOlder, { code: 'QUORATE_UNKNOWN_TOPIC', detail: `${topic} was deleted` })
    this.#fail(isBeyond, {
      code: 'QUORATE_INVALID_ARGUMENT',
      detail: `${topic} has no such partition`,
    })
    this.wakeTopic(topic)
  }

  wakeTopic(topic: string): void {
    for (const lane of this.#allLanes()) if (lane.target.topic === topic) this.#wake(lane)
  }

  wakeAll(): void {
    for (const lane of this.#allLanes()) this.#wake(lane)
  }

  topicFailed(topic: string, error: QuorateError): void {
    this.#fail((target) => target.topic === topic, error)
  }

  failed(error: QuorateError): void {
    this.#fail(() => true, error)
  }

  /** What has gathered leaves first: a drop spares its partition the wait for the deadline. */
  close(): void {
    this.#flush()
    this.#closed = new QuorateError('QUORATE_CLOSED', 'client')
    this.failed(this.#closed)
  }

  #lane(target: Target, waits: boolean): TransactLane {
    const place = 2 * target.partition + Number(waits)
    const lanes = this.#lanes.get(target.topicId) ?? new Map<number, TransactLane>()
    const known = lanes.get(place)
    if (known !== undefined) return known
    const requestsMax = waits ? transactLimits.waitingRequests : transactLimits.requests
    const lane = new TransactLane(this.#parts, target, requestsMax, {
      wake: (woken) => this.#wake(woken),
      end: (submission, result) => this.#end(submission, result),
    })
    this.#lanes.set(target.topicId, lanes.set(place, lane))
    return lane
  }

  *#allLanes(): Iterable<TransactLane> {
    for (const lanes of this.#lanes.values()) yield* lanes.values()
  }

  #wake(lane: TransactLane): void {
    if (this.#woken.size === 0) this.#parts.environment.host.nextTurn(() => this.#flush())
    this.#woken.add(lane)
  }

  #flush(): void {
    const woken = this.#woken
    this.#woken = new Set()
    for (const lane of woken) lane.flush()
  }

  #fail(matches: (target: Target) => boolean, refusal: Refusal): void {
    let hasMatched = false
    for (const [topicId, lanes] of this.#lanes) {
      for (const [place, lane] of lanes) {
        if (!matches(lane.target)) continue
        lane.close()
        lanes.delete(place)
        hasMatched = true
      }
      if (lanes.size === 0) this.#lanes.delete(topicId)
    }
    if (!hasMatched) return
    for (const each of this.#open.list()) if (matches(each.target)) this.#end(each, refusal)
  }

  #end(submission: Submission, result: Verdict | Refusal): void {
    const { done } = submission
    const uncertain = this.withdraw(submission)
    const outcome = uncertain ? 'unknown' : 'not-applied'
    if (typeof result === 'string') done?.(result, uncertain)
    else done?.(new QuorateError(result.code, result.detail, { outcome }), uncertain)
  }
}
