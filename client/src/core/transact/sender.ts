// Sends the `transact` operations of one client, such as hold, commit and drop, to the partition leaders. Each
// operation ends with the leader's verdict, a permanent refusal or a timeout. Some operations are slow, because
// the leader answers them only when held records have become readable. They are sent in separate requests, so
// that they do not delay the replies to the others.

import {
  apiSubject,
  carriedBy,
  decodeTransactReply,
  type ErrorCode,
  encodeTransactRequest,
  errorByCode,
  heldLimits,
  isCarried,
  maxBatchBytes,
  type PartitionName,
  QuorateError,
  recordByteLength,
  slowedDetail,
  type TransactOperation,
  type TransactReply,
  type Verdict,
} from '@quorate/protocol'
import { transferMs } from '@quorate/protocol/private'
import type { LinkMessage, RequestFailure } from '../../transport/link.ts'
import { Alarm } from '../base/alarm.ts'
import { RetryBackoff } from '../base/backoff.ts'
import type { OutgoingRecord } from '../base/outgoing-record.ts'
import { Waiters } from '../base/waiters.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { errorOfReply } from '../cluster/reply.ts'
import type { TopicRoute } from '../cluster/routing.ts'
import type { WatchedRequest } from '../cluster/silence-watch.ts'
import { transactLimits } from './transact-limits.ts'

/** A partition, with the topic name that is needed to read its route. */
export interface TargetPartition extends PartitionName {
  readonly topic: string
}

/**
 * Reports an operation's result. `uncertain` means that an unanswered attempt may have been or may
 * yet be applied.
 */
export type Submitted = (result: Verdict | QuorateError, uncertain: boolean) => void

export interface Submission {
  readonly target: TargetPartition
  readonly operation: TransactOperation
  /** The deadline, in monotonic time. */
  readonly untilMs: number
  /** A sequence number that orders all operations of the client by when they were submitted. */
  readonly serial: number
  /** The callback, or undefined once the operation has ended. */
  done: Submitted | undefined
  /** The number of requests in flight that carry this operation. */
  attempts: number
  /**
   * How long the next attempt waits for its reply. The leader answers even a repeated operation only after another
   * commit, so with a fixed timeout, a partition whose commits take longer could never finish a transaction.
   */
  attemptMs: number
  /**
   * Whether an attempt may have been applied. Invariant: once true it stays true, whatever later replies say.
   */
  uncertain: boolean
  /** The most recent refusal of this operation. */
  refusal: Refusal | undefined
}

type Refusal = Pick<QuorateError, 'code' | 'detail'>

/** Returns an upper bound on the size of an operation in a request. */
function operationBytes(operation: TransactOperation): number {
  if (!('batch' in operation)) return 17
  const delayBytes = 'delay' in operation && operation.delay ? 11 + heldLimits.timerNameBytes : 0
  const sizeBytes = 320 + delayBytes + operation.batch.byteLength
  if (operation.kind === 'hold') return sizeBytes
  const isHalf = operation.kind === 'half'
  return sizeBytes + (isHalf ? 4 * operation.keyHashes.length : 12 * operation.others.length)
}

/** Whether the reply to an operation may have to wait for other partitions or other transactions. */
function awaitsRelease(operation: TransactOperation): boolean {
  if (operation.kind === 'commit') return operation.others.length > 0
  return operation.kind === 'ask' || operation.kind === 'release'
}

export class TransactSender {
  readonly #parts: CoreParts
  readonly #open: Waiters<Submission>
  /**
   * The send queues, by topic id and then by an index. Each partition has two: `2 * partition + 1` for
   * operations whose reply may be slow (see `awaitsRelease`), and `2 * partition` for the others.
   */
  readonly #lanes = new Map<number, Map<number, TransactLane>>()
  #woken = new Set<TransactLane>()
  #serial = 0
  /** The size of the operations that have not ended. */
  #openBytes = 0
  #closed: QuorateError | undefined

  constructor(parts: CoreParts) {
    this.#parts = parts
    this.#open = new Waiters(parts.environment.host, (late) => this.#end(late, this.obstacle(late)))
  }

  /**
   * Submits an operation. `done` is called once, never synchronously, and at the latest at the monotonic time
   * `untilMs`. Set `pauses` to back off first when repeating an operation whose verdict was not final.
   */
  submit(
    target: TargetPartition,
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
      attemptMs: this.#parts.environment.limits.writeTimeoutMs,
      uncertain: false,
      refusal: undefined,
    }
    this.#openBytes += operationBytes(operation)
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

  /** Returns the timeout of a transaction with these records, with the time added that the produce rate may need. */
  timeoutWithQuotaMs(timeoutMs: number, records: readonly OutgoingRecord[]): number {
    const { quotas } = this.#parts.connections
    if (!quotas.limitsSends) return timeoutMs
    const bytes = records.reduce((sum, record) => sum + recordByteLength(record), this.#openBytes)
    return quotas.transactionTimeoutMs(timeoutMs, bytes)
  }

  /** Ends an operation without calling `done`. Returns true if it may have been or may yet be applied. */
  withdraw(submission: Submission): boolean {
    if (isOpen(submission)) this.#openBytes -= operationBytes(submission.operation)
    submission.done = undefined
    this.#open.delete(submission)
    return submission.uncertain || submission.attempts > 0
  }

  /** Returns the reason why an operation has no verdict yet. */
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
    const isOlder = (target: TargetPartition): boolean =>
      target.topic === topic && target.topicId < topicId
    const isBeyond = (target: TargetPartition): boolean =>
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

  /**
   * Sends the queued operations, and then fails all that are unanswered. Sending them lets a queued `drop`
   * discard its held records now, rather than at the transaction's deadline.
   */
  close(): void {
    this.#flush()
    this.#closed = new QuorateError('QUORATE_CLOSED', 'client')
    this.failed(this.#closed)
  }

  #lane(target: TargetPartition, waits: boolean): TransactLane {
    const place = 2 * target.partition + Number(waits)
    const lanes = this.#lanes.get(target.topicId) ?? new Map<number, TransactLane>()
    const known = lanes.get(place)
    if (known !== undefined) return known
    this.#parts.routing.expect(target.topic, target.partition)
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

  #fail(matches: (target: TargetPartition) => boolean, refusal: Refusal): void {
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

interface LaneListener {
  /** Schedules `lane.flush` for the next event loop iteration. */
  wake(lane: TransactLane): void
  end(submission: Submission, result: Verdict | Refusal): void
}

interface Request extends WatchedRequest {
  readonly submissions: readonly Submission[]
}

const notLeading: readonly ErrorCode[] = [
  'QUORATE_NOT_LEADER',
  'QUORATE_UNKNOWN_OUTCOME',
  'QUORATE_STORAGE_FAILED',
]
/** Errors that look permanent but are retried, because a node with stale metadata also returns them. */
const behind: readonly ErrorCode[] = ['QUORATE_UNKNOWN_TOPIC', 'QUORATE_UNSUPPORTED']

/**
 * The queue of operations for the leader of one partition. It gathers them into requests, in order, and
 * sends them again after a temporary refusal, a timeout or a change of leader.
 */
class TransactLane {
  readonly target: TargetPartition
  readonly #parts: CoreParts
  readonly #listener: LaneListener
  readonly #requestsMax: number
  readonly #backoff: RetryBackoff
  readonly #alarm: Alarm
  /**
   * The requests in flight to the current leader. Requests to a former leader are left out, because their
   * operations have already been requeued.
   */
  readonly #out = new Set<Request>()
  #unsent: Submission[] = []
  /** The operations that wait for the backoff to end. */
  #resting: Submission[] = []
  /** Whether the whole lane waits for the backoff, so that no operation overtakes those in `#resting`. */
  #isStopped = false

  constructor(
    parts: CoreParts,
    target: TargetPartition,
    requestsMax: number,
    listener: LaneListener,
  ) {
    const { host, random, limits } = parts.environment
    this.target = { topic: target.topic, topicId: target.topicId, partition: target.partition }
    this.#parts = parts
    this.#listener = listener
    this.#requestsMax = requestsMax
    this.#backoff = new RetryBackoff(random, 'client/transact', limits.retryMs)
    this.#alarm = new Alarm(host, () => this.#resume())
  }

  add(submission: Submission): void {
    this.#unsent.push(submission)
    this.#listener.wake(this)
  }

  rest(submission: Submission): void {
    if (this.#resting.push(submission) > 1) return
    this.#alarm.at(this.#parts.environment.host.monotonicMs() + this.#backoff.next())
  }

  leaderChanged(): void {
    for (const { submissions } of this.#out) this.#resting.push(...submissions)
    this.#out.clear()
    this.#resume()
  }

  close(): void {
    this.#alarm.clear()
  }

  flush(): void {
    // Drop ended operations from the front, so that they do not pile up while there is no leader.
    const firstOpen = this.#unsent.findIndex(isOpen)
    this.#unsent.splice(0, firstOpen < 0 ? this.#unsent.length : firstOpen)
    if (this.#isStopped || this.#unsent.length === 0) return
    const { routing, connections } = this.#parts
    const { topic, topicId, partition } = this.target
    const address = routing.leader(topicId, partition)?.address
    if (address === undefined || !connections.isOpen(address)) {
      if (address !== undefined) connections.want(address)
      routing.refresh(topic, 'read', address)
      return
    }
    while (this.#unsent.length > 0 && this.#out.size < this.#requestsMax) this.#send(address)
  }

  #resume(): void {
    this.#alarm.clear()
    this.#unsent = [...this.#resting, ...this.#unsent].filter(isOpen)
    this.#unsent.sort((one, other) => one.serial - other.serial)
    this.#resting = []
    this.#isStopped = false
    this.#listener.wake(this)
  }

  /**
   * Removes and returns the operations for one request. Expired ones are skipped, because sending them would
   * make their outcome unknown.
   */
  #take(): Submission[] {
    const nowMs = this.#parts.environment.host.monotonicMs()
    const most = Math.min(this.#unsent.length, heldLimits.operations)
    let roomBytes = this.#parts.environment.limits.writeRequestBytes
    let count = 0
    for (; count < most; count += 1) {
      roomBytes -= operationBytes(this.#unsent[count]!.operation)
      if (roomBytes < 0 && count > 0) break
    }
    return this.#unsent.splice(0, count).filter((each) => isOpen(each) && each.untilMs > nowMs)
  }

  #send(address: string): void {
    const submissions = this.#take()
    if (submissions.length === 0) return
    const { environment, connections, silence } = this.#parts
    const { host, limits, probe } = environment
    const sentMs = host.monotonicMs()
    const dueMs = sentMs + limits.silenceMs
    const request: Request = { address, sentMs, dueMs, partitions: [this.target], submissions }
    for (const submission of submissions) submission.attempts += 1
    this.#out.add(request)
    silence.watch(request)
    const operations = submissions.map(({ operation }) => operation)
    const payload = encodeTransactRequest({ ...this.target, operations })
    const isHasty = probe.provoke('client.write-timeout-early')
    // A request occupies a place in the lane, so its extra time ends at the deadlines of its operations.
    const usefulMs = submissions.map((each) =>
      Math.min(each.attemptMs, Math.ceil(each.untilMs - sentMs)),
    )
    const timeoutMs = isHasty
      ? limits.silenceMs
      : Math.max(limits.writeTimeoutMs + transferMs(payload.byteLength), ...usefulMs)
    connections.request(address, apiSubject('transact'), payload, timeoutMs, (failure, message) => {
      silence.forget(request)
      if (failure === 'timeout') {
        for (const each of submissions)
          each.attemptMs = Math.min(2 * timeoutMs, attemptMsMaxOf(each.operation))
      }
      this.#answered(request, replyTo(request, failure, message))
    })
  }

  #answered(request: Request, { results, leader }: TransactReply): void {
    const isCurrent = this.#out.delete(request)
    for (const [position, submission] of request.submissions.entries()) {
      const result = results[position]!
      submission.attempts -= 1
      if (!isOpen(submission)) continue
      if (typeof result === 'string') {
        this.#listener.end(submission, result)
        continue
      }
      submission.uncertain ||= errorByCode(result.error).outcome !== 'not-applied'
      submission.refusal = carriedBy(result.error, result.detail)
      if (isCurrent) this.#refused(submission, submission.refusal, request.address)
    }
    if (this.#resting.length === 0) this.#backoff.reset()
    const { topicId, partition } = this.target
    if (leader !== undefined) this.#parts.routing.hint(topicId, partition, leader)
    if (this.#unsent.length > 0) this.#listener.wake(this)
  }

  #refused(submission: Submission, refusal: Refusal, address: string): void {
    const { routing } = this.#parts
    const { topic, topicId, partition } = this.target
    const { code } = refusal
    // A backpressure error fails the operation only if it is certain that no other attempt was applied.
    // Otherwise the operation is retried, to find out its outcome.
    const isTold = isCarried(code) && !submission.uncertain && submission.attempts === 0
    if (code === 'QUORATE_PERMISSION' || code === 'QUORATE_DELAY_TOO_LONG') {
      // The node does not name the topic in these refusals, because the user may not be allowed to describe it.
      this.#listener.end(submission, { code, detail: `${topic}/${partition}: ${refusal.detail}` })
      return
    }
    if (notLeading.includes(code)) routing.notLeader(topicId, partition, address)
    else if (isTold || (!errorByCode(code).retriable && !behind.includes(code))) {
      this.#listener.end(submission, refusal)
      return
    }
    this.rest(submission)
    // Keep sending other operations, because one of them may be the commit or rollback that frees
    // space at the leader.
    if (code === 'QUORATE_HELD_FULL' || isCarried(code)) return
    if (code === 'QUORATE_OVERLOADED' && refusal.detail?.startsWith(slowedDetail)) return
    this.#isStopped = true
    routing.refresh(topic, 'read', address)
  }
}

function isOpen({ done }: Submission): boolean {
  return done !== undefined
}

/** Decodes the reply to a request. A failure of the whole request becomes the result of each operation. */
function replyTo(
  { address, submissions }: Request,
  failure: RequestFailure | undefined,
  message: LinkMessage | undefined,
): TransactReply {
  const all = (error: ErrorCode, detail: string): TransactReply => ({
    results: submissions.map(() => ({ error, detail })),
  })
  if (failure === 'no-responders')
    return all('QUORATE_CONNECTION_FAILED', `${address} is not serving requests`)
  if (failure === 'closed') return all('QUORATE_TIMEOUT', `${address} closed the connection`)
  if (message === undefined) return all('QUORATE_TIMEOUT', `${address} did not answer`)
  const error = errorOfReply(message)
  if (error !== undefined) return all(error.code, error.detail ?? address)
  try {
    const reply = decodeTransactReply(message.payload)
    if (reply.results.length === submissions.length) return reply
    return all('QUORATE_TIMEOUT', `${address} sent a reply that does not match the request`)
  } catch {
    return all('QUORATE_TIMEOUT', `${address} sent an unreadable reply`)
  }
}

/** Returns the longest wait for a reply. A large batch may need all the time of its transaction on a slow path. */
function attemptMsMaxOf(operation: TransactOperation): number {
  const isLarge = 'batch' in operation && operation.batch.byteLength > maxBatchBytes
  return isLarge ? heldLimits.timeoutMs : transactLimits.attemptMsMax
}
