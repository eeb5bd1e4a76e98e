// The way of operations to the leader of one partition: gathers them into requests, in order, and sends
// them again after a refusal that may pass, a silence or a change of leader. Knows nothing of what they
// mean. Previous stop: transact-line.ts; the next is the door of the leader.
import {
  apiSubject,
  carriedBy,
  decodeTransactReply,
  type ErrorCode,
  encodeTransactRequest,
  errorByCode,
  heldLimits,
  isCarried,
  slowedDetail,
  type TransactReply,
  type Verdict,
} from '@quorate/protocol'
import type { LinkMessage, RequestFailure } from '../../link.ts'
import { Backoff } from '../backoff.ts'
import type { CoreParts } from '../delivery.ts'
import { Alarm } from '../group/alarm.ts'
import { errorOfReply } from '../reply.ts'
import type { Watched } from '../silence-watch.ts'
import { operationBytes, type Refusal, type Submission, type Target } from './submission.ts'

export interface LaneListener {
  /** It is to be flushed in the next turn. */
  wake(lane: TransactLane): void
  end(submission: Submission, result: Verdict | Refusal): void
}

interface Request extends Watched {
  readonly submissions: readonly Submission[]
}

const notLeading: readonly ErrorCode[] = [
  'QUORATE_NOT_LEADER',
  'QUORATE_UNKNOWN_OUTCOME',
  'QUORATE_STORAGE_FAILED',
]
/** Also said by a node whose metadata are behind. */
const behind: readonly ErrorCode[] = ['QUORATE_UNKNOWN_TOPIC', 'QUORATE_UNSUPPORTED']

export class TransactLane {
  readonly target: Target
  readonly #parts: CoreParts
  readonly #listener: LaneListener
  readonly #requestsMax: number
  readonly #backoff: Backoff
  readonly #alarm: Alarm
  /** Requests to the present leader: only their end makes an operation go again. */
  readonly #out = new Set<Request>()
  #unsent: Submission[] = []
  /** Until the pause is over. */
  #resting: Submission[] = []
  /** Nothing overtakes those that rest. */
  #isStopped = false

  constructor(parts: CoreParts, target: Target, requestsMax: number, listener: LaneListener) {
    const { host, random, limits } = parts.environment
    this.target = { topic: target.topic, topicId: target.topicId, partition: target.partition }
    this.#parts = parts
    this.#listener = listener
    this.#requestsMax = requestsMax
    this.#backoff = new Backoff(random, 'client/transact', limits.retryMs)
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
    // What has ended must not pile up while no leader is there.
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

  /** One whose time is over is about to end, and sending it would only make its outcome unknown. */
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
    const timeoutMs = isHasty ? limits.silenceMs : limits.writeTimeoutMs
    connections.request(address, apiSubject('transact'), payload, timeoutMs, (failure, message) => {
      silence.forget(request)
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
    // One that a leader may have is asked about until that is known.
    const isTold = isCarried(code) && !submission.uncertain && submission.attempts === 0
    if (notLeading.includes(code)) routing.notLeader(topicId, partition, address)
    else if (isTold || (!errorByCode(code).retriable && !behind.includes(code))) {
      this.#listener.end(submission, refusal)
      return
    }
    this.rest(submission)
    // What follows may be the decision that makes room.
    if (code === 'QUORATE_HELD_FULL' || isCarried(code)) return
    if (code === 'QUORATE_OVERLOADED' && refusal.detail?.startsWith(slowedDetail)) return
    this.#isStopped = true
    routing.refresh(topic, 'read', address)
  }
}

function isOpen({ done }: Submission): boolean {
  return done !== undefined
}

/** What befell the whole request is the result of each operation. */
function replyTo(
  { address, submissions }: Request,
  failure: RequestFailure | undefined,
  message: LinkMessage | undefined,
): TransactReply {
  const all = (error: ErrorCode, detail: string): TransactReply => ({
    results: submissions.map(() => ({ error, detail })),
  })
  if (failure === 'no-responders')
    return all('QUORATE_CONNECTION_FAILED', `${address} serves nobody`)
  if (failure === 'closed') return all('QUORATE_TIMEOUT', `${address} closed the connection`)
  if (message === undefined) return all('QUORATE_TIMEOUT', `${address} gave no answer`)
  const error = errorOfReply(message)
  if (error !== undefined) return all(error.code, error.detail ?? address)
  try {
    const reply = decodeTransactReply(message.payload)
    if (reply.results.length === submissions.length) return reply
    return all('QUORATE_TIMEOUT', `${address} gave an answer to something else`)
  } catch {
    return all('QUORATE_TIMEOUT', `${address} gave an answer that cannot be read`)
  }
}
