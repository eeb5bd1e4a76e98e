// Decides how long a request waits when there is no quorum, and makes the error name that reason. Standard NATS clients
// give up after 0.5 to 5 seconds and then show no reason, so they are answered before that. quorate's own client
// retries until its own timeout, and then reports the reason from its last attempt.

import { QuorateError, type Verb } from '@quorate/protocol'
import { operationOf } from '@quorate/protocol/private'
import type { AnyRequest, ApiCall } from '../api/request.ts'
import { limits } from '../limits/limits.ts'
import type { Needs } from './common/context.ts'

import { isMajorityUp, mayHaveQuorum } from './common/metadata.ts'

type Context = Needs<'host' | 'cluster' | 'metadata'>

/**
 * How much earlier the handler's deadline is than the fallback timeout. The margin lets the handler report the real
 * outcome before the generic QUORATE_TIMEOUT is sent.
 */
const settleMs = 100
/** The error codes that do not name a cause. If there is no quorum, the unreachable nodes are added to the detail. */
const vague: ReadonlySet<string | undefined> = new Set(['QUORATE_NO_LEADER', 'QUORATE_TIMEOUT'])
type AnyCall = Omit<AnyRequest, 'abort'>

export class DeadlinePolicy {
  readonly #context: Context
  /**
   * The unanswered requests of standard NATS clients that arrived while there was a quorum. They fail early if the
   * quorum is lost.
   */
  readonly #watched = new Set<AnyCall>()
  #isTickScheduled = false

  constructor(context: Context) {
    this.#context = context
  }

  /**
   * Returns the request, with a deadline added if the cluster has no quorum. A timeout error then names the missing
   * nodes. The request is returned unchanged if it already has a deadline, if its operation has
   * `servedBy: 'leader'`, or if it is the long poll `changes`, which waits for no other node.
   */
  withDeadline<Each extends Verb>(request: ApiCall<Each>): ApiCall<Each> {
    const { servedBy, retry, withoutQuorum, waitMs } = operationOf(request.verb)
    if (request.deadlineMs !== undefined || servedBy === 'leader') return request
    if (request.verb === 'changes') return request
    const { hasShortTimeout } = request
    const reason = this.#missingQuorum(request)
    if (reason === undefined) return hasShortTimeout && !waitMs ? this.#watch(request) : request
    const { host } = this.#context
    const fail = (error: QuorateError): void => request.fail(withReason(request, error, reason))
    if (waitMs !== undefined) {
      // A long poll keeps its time, because some partitions may still have a leader. Its handler ends it.
      const allowedMs = Math.max(waitMs(request.body), limits.noQuorumAnswerMs - settleMs)
      return { ...request, fail, deadlineMs: host.monotonicMs() + allowedMs }
    }
    if (!hasShortTimeout && (retry === 'unsafe' || withoutQuorum)) {
      const deadlineMs = host.monotonicMs() + limits.adminTimeoutMs - limits.noQuorumOwnAnswerMs
      return { ...request, fail, deadlineMs }
    }
    const answerMs = hasShortTimeout ? limits.noQuorumAnswerMs : limits.noQuorumOwnAnswerMs
    host.after(answerMs, () => request.fail(new QuorateError('QUORATE_TIMEOUT', reason)))
    return { ...request, fail, deadlineMs: host.monotonicMs() + answerMs - settleMs }
  }

  /** Watches a request, so that it fails early if the quorum is lost while it is being served. */
  #watch<Each extends Verb>(request: ApiCall<Each>): ApiCall<Each> {
    const ending =
      <Value>(answer: (value: Value) => void) =>
      (value: Value): void => {
        this.#watched.delete(watched)
        answer(value)
      }
    const watched: ApiCall<Each> = {
      ...request,
      respond: ending(request.respond),
      fail: ending(request.fail),
    }
    this.#watched.add(watched)
    this.#scheduleTick()
    return watched
  }

  /**
   * Schedules the next quorum check for the watched requests. They share one timer, because most are answered
   * before it fires.
   */
  #scheduleTick(): void {
    if (this.#isTickScheduled) return
    this.#isTickScheduled = true
    this.#context.host.after(limits.noQuorumAnswerMs, () => {
      this.#isTickScheduled = false
      for (const request of this.#watched) {
        const reason = this.#missingQuorum(request)
        if (reason !== undefined) request.fail(new QuorateError('QUORATE_TIMEOUT', reason))
      }
      if (this.#watched.size > 0) this.#scheduleTick()
    })
  }

  /** Describes which nodes are missing, or returns undefined if there is a quorum. */
  #missingQuorum({ topic }: AnyCall): string | undefined {
    const context = this.#context
    const missing = context.cluster.nodeIds().filter((node) => !context.cluster.isUp(node))
    if (missing.length === 0 || hasQuorum(context, topic)) return undefined
    const reason = `there is no quorum: ${missing.join(', ')} cannot be reached`
    if (hasQuorum(context, undefined)) return reason
    return `${reason} from ${context.cluster.self}, which may itself be cut off`
  }
}

function withReason({ group, verb }: AnyCall, error: QuorateError, reason: string): QuorateError {
  if (!vague.has(error.code)) return error
  // Keep the original detail if it is useful. For a group operation it says what was done and where, and for a
  // topic deletion it says what the deletion is waiting for.
  const saysMore = group !== '' || (verb === 'delete' && error.detail !== 'metadata')
  const detail = saysMore && error.detail ? `${error.detail}; ${reason}` : reason
  return new QuorateError(error.code, detail, { outcome: error.outcome })
}

/** Returns true if the cluster may have a quorum and, if a topic is given, each of its partitions has one. */
function hasQuorum(context: Context, topicName: string | undefined): boolean {
  const topic = topicName === undefined ? undefined : context.metadata().topicByName(topicName)
  const places = topic?.partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId)) ?? []
  return mayHaveQuorum(context) && places.every((nodes) => isMajorityUp(context, nodes))
}
