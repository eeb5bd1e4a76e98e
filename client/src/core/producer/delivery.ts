// Sends batches to the leaders of their partitions, and settles each batch according to the reply. A batch is
// formed when its lane (the queue of one partition) is ready to send, and all batches for one node go into as
// few requests as possible. After a retriable refusal, a timeout or a change of leader, the same batch is
// sent again. A failed batch gets the outcome `not-applied` only if it is certain that no attempt was stored.

import type { Clock } from '@quorate/actors'
import {
  apiSubject,
  type Compression,
  carriedBy,
  chunksOf,
  decodeWriteReply,
  type ErrorCode,
  encodeWriteRequest,
  errorByCode,
  isCarried,
  maxBatchBytes,
  QuorateError,
  type WriteResult,
} from '@quorate/protocol'
import { shortList, transferMs } from '@quorate/protocol/private'
import type { LinkMessage, RequestFailure } from '../../transport/link.ts'
import type { ClockGate } from '../cluster/cluster-clock.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { errorOfReply, withNeededRight } from '../cluster/reply.ts'
import { type Attempt, type Batch, type Entry, emptyBatch } from './batch.ts'
import { type FormerListener, type FormerParts, formNext } from './batch-former.ts'
import type { BundleAnswer } from './bundle.ts'
import type { ProducerIdentity } from './identity.ts'
import type { Lane } from './lane.ts'
import { BatchOutbox } from './outbox.ts'
import { QuotaWindow } from './quota-window.ts'
import { RequestGate } from './request-gate.ts'

interface DeliveryOptions {
  readonly lingerMs: number
  readonly compression: Compression
}

interface DeliveryListener extends FormerListener {
  /** The leader has answered a bundle. `answer` says for each of the `entries` whether it was stored. */
  answered(entries: readonly Entry[], answer: BundleAnswer): void
}

const writeSubject = apiSubject('write')

export class Delivery {
  readonly degraded: DegradedTopics
  readonly #parts: CoreParts
  readonly #options: DeliveryOptions
  readonly #listener: DeliveryListener
  readonly #lanes = new Map<Batch, Lane>()
  readonly #former: FormerParts
  readonly #gate: RequestGate
  readonly #window: QuotaWindow
  #closed = false

  constructor(
    parts: CoreParts,
    identity: ProducerIdentity,
    clock: ClockGate,
    options: DeliveryOptions,
    listener: DeliveryListener,
  ) {
    this.#parts = parts
    this.#options = options
    this.#listener = listener
    const { environment } = parts
    const { host, limits } = environment
    this.degraded = new DegradedTopics(host)
    this.#former = { environment, identity, clock, compression: options.compression, listener }
    this.#gate = new RequestGate(host, limits.requestsPerNode, (lane) => listener.wake(lane))
    this.#window = new QuotaWindow(parts.connections.quotas, (lane) => listener.wake(lane))
  }

  /** Sends the batches that these lanes may send now, and requests any missing route, link or producer id. */
  send(lanes: ReadonlySet<Lane>): void {
    const outbox = new BatchOutbox()
    const { host, limits } = this.#parts.environment
    const nowMs = host.monotonicMs()
    for (const lane of this.#window.inOrder(this.#gate.beginTurn(lanes, nowMs)))
      this.#collect(lane, nowMs, outbox)
    for (const { address, batches } of outbox.requests(limits.writeRequestBytes)) {
      this.#request(address, batches)
    }
    this.#window.endTurn()
  }

  /**
   * Says how the user's produce rate delays the lane. With `only`, nothing else does. With `retry`, an attempt has failed
   * for another reason, and the next one waits for the rate.
   */
  throttling(lane: Lane, nowMs: number): 'only' | 'retry' | undefined {
    const address = this.#parts.routing.leader(lane.topicId, lane.partition)?.address
    if (lane.idle || address === undefined || !this.#window.isSlowed(address, nowMs))
      return undefined
    const { lastError } = lane
    const lacksRoom = lastError instanceof QuorateError && lastError.code === 'QUORATE_OVERLOADED'
    if (lastError === undefined || lacksRoom) return 'only'
    const isSent = lane.inFlight.some(({ attempts }) => attempts > 0)
    return isSent || this.#window.holds(address, lane) ? 'retry' : undefined
  }

  /** Resends all of the lane's unsettled batches, because its partition has a new leader or a new term. */
  leaderChanged(lane: Lane): void {
    lane.resendAll()
    lane.retryAtMs = 0
    this.#listener.wake(lane)
  }

  /** Fails a batch. The outcome is `unknown` if a leader may have stored the batch, and `not-applied` otherwise. */
  fail(lane: Lane, batch: Batch, code: ErrorCode, detail?: string, cause?: unknown): void {
    const reached = batch.uncertain || batch.attempts > 0
    const outcome = reached ? 'unknown' : 'not-applied'
    this.#remove(lane, batch)
    // The lane's later batches now follow a gap in the sequence, so no leader will accept them.
    lane.renumbering = true
    this.#listener.settled(
      batch.entries,
      new QuorateError(code, detail, { cause, outcome }),
      batch.partition,
      -1,
    )
    this.#listener.wake(lane)
  }

  /** Stops tracking a batch without settling its records, which the caller settles or requeues. */
  forget(batch: Batch): void {
    batch.settled = true
    batch.needsSend = false
    this.#lanes.delete(batch)
  }

  close(): void {
    this.#closed = true
    this.#gate.close()
  }

  #collect(lane: Lane, nowMs: number, outbox: BatchOutbox): void {
    if (this.#closed || lane.retired) return
    if (lane.renumbering && !this.#renumber(lane, nowMs)) return
    if (lane.idle) return
    const address = this.#leaderOf(lane)
    if (address === undefined) return
    if (nowMs < lane.retryAtMs) {
      this.#wakeAt(lane, lane.retryAtMs, nowMs)
      return
    }
    const again = lane.inFlight.filter((batch) => batch.needsSend)
    if (again.length > 0 && this.#giveUpOld(lane, again, nowMs)) return
    const window = this.#window
    const batches = shortList<Batch>()
    for (const batch of again) {
      if (!window.admits(address, lane)) break
      window.plan(address, batch.bytes.byteLength)
      batches.push(batch)
    }
    const { batchesInFlight } = this.#parts.environment.limits
    while (lane.inFlight.length < batchesInFlight && this.#mayForm(lane, address, nowMs)) {
      if (!window.admits(address, lane)) break
      const batch = formNext(this.#former, lane, nowMs)
      if (batch === undefined) break
      if (batch === 'nothing') continue
      this.#lanes.set(batch, lane)
      window.plan(address, batch.bytes.byteLength)
      batches.push(batch)
    }
    outbox.add(address, batches)
  }

  /**
   * Fails the batches that may have been stored but are too old to resend, because nodes would no longer
   * recognise them as duplicates. Returns true if there were any.
   */
  #giveUpOld(lane: Lane, batches: readonly Batch[], nowMs: number): boolean {
    const { resendMs } = this.#parts.environment.limits
    const old = batches.filter((batch) => batch.uncertain && nowMs - batch.firstSentMs >= resendMs)
    const detail = `${lane.topic}/${lane.partition} after ${resendMs} ms`
    for (const batch of old) {
      this.fail(lane, batch, 'QUORATE_DELIVERY_TIMEOUT', detail, lane.lastError)
    }
    return old.length > 0
  }

  /**
   * Returns the leader's address if a link to it is open. Otherwise it requests the missing route or link.
   */
  #leaderOf(lane: Lane): string | undefined {
    const { routing, connections } = this.#parts
    const address = routing.leader(lane.topicId, lane.partition)?.address
    if (address === undefined) {
      routing.refresh(lane.topic, 'produce')
      return undefined
    }
    if (connections.isOpen(address)) return address
    connections.want(address)
    routing.refresh(lane.topic, 'produce', address)
    return undefined
  }

  /**
   * Whether the lane may form another batch. A full batch may always be formed. A partial batch waits until the
   * lane has nothing in flight, `lingerMs` has passed or a flush has begun, and the gate admits it. Batches
   * therefore grow with load.
   */
  #mayForm(lane: Lane, address: string, nowMs: number): boolean {
    if (lane.queue.length > 0) return true
    const { open } = lane
    if (open === undefined) return false
    const { probe } = this.#parts.environment
    const isEarly = probe.provoke('client.batch-early')
    if (lane.inFlight.length > 0 && !isEarly) return false
    const lingerUntilMs = open.sinceMs + this.#options.lingerMs
    if (!isEarly && !open.due && nowMs < lingerUntilMs) {
      this.#wakeAt(lane, lingerUntilMs, nowMs)
      return false
    }
    return this.#gate.admits(address, lane, open)
  }

  /**
   * Starts a new producer epoch for the lane, so that its records are renumbered from sequence 0. Returns
   * false, and does nothing, while write requests for the lane are in flight.
   */
  #renumber(lane: Lane, nowMs: number): boolean {
    const spent = lane.numbering
    const lost = lane.startNextEpoch(nowMs, this.#parts.environment.limits.lastEpoch)
    if (lost === undefined) return false
    const { probe } = this.#parts.environment
    probe.reached('client.epoch-raised')
    if (lost.length > 0) probe.reached('client.outcome-unknown')
    if (lane.numbering === undefined && spent !== undefined)
      this.#former.identity.discard(spent.producerId)
    for (const batch of lost) {
      this.forget(batch)
      const detail = `${lane.topic}/${lane.partition}`
      const error = new QuorateError('QUORATE_UNKNOWN_OUTCOME', detail, { cause: lane.lastError })
      this.#listener.settled(batch.entries, error, lane.partition, -1)
    }
    return true
  }

  #request(address: string, formed: readonly Batch[]): void {
    // Settling one batch may have ended other batches or even the producer, so filter those out.
    const batches = this.#closed ? [] : formed.filter((batch) => !batch.settled)
    if (batches.length === 0) return
    const { environment, connections, silence } = this.#parts
    const { host, limits } = environment
    const sentMs = host.monotonicMs()
    const dueMs = sentMs + limits.silenceMs
    const attempt: Attempt = { address, sentMs, dueMs, batches, partitions: batches }
    for (const batch of batches) {
      batch.attempts += 1
      batch.firstSentMs = Math.min(batch.firstSentMs, sentMs)
      batch.needsSend = false
      batch.last = attempt
    }
    this.#gate.begin(attempt)
    silence.watch(attempt)
    const payload = encodeWriteRequest(
      batches.map(({ topicId, partition, bytes, bundledMs }) => {
        const item = { topicId, partition, batch: chunksOf(bytes) }
        return bundledMs === undefined ? item : { ...item, bundle: true }
      }),
    )
    const isHasty = environment.probe.provoke('client.write-timeout-early')
    // A large batch also gets the time that its earlier attempts took. On a slow path, each attempt queues behind
    // them, so a fixed timeout would end all of them too early.
    const large = batches.find(({ bytes }) => bytes.byteLength > maxBatchBytes)
    const spentMs = large === undefined ? 0 : Math.ceil(sentMs - large.firstSentMs)
    const timeoutMs = isHasty
      ? limits.silenceMs
      : limits.writeTimeoutMs + transferMs(payload.byteLength) + spentMs
    const { byteLength } = payload
    this.#window.begin(address, byteLength)
    connections.request(address, writeSubject, payload, timeoutMs, (failure, reply) => {
      this.#completed(attempt, byteLength, failure, reply)
    })
  }

  #completed(
    attempt: Attempt,
    byteLength: number,
    failure: RequestFailure | undefined,
    reply: LinkMessage | undefined,
  ): void {
    const { batches } = attempt
    this.#parts.silence.forget(attempt)
    if (this.#closed) return
    const results = reply === undefined ? undefined : writeResults(reply, batches)
    const isStored = results?.every((each) => each.error === undefined && !each.duplicate) === true
    const nowMs = this.#parts.environment.host.monotonicMs()
    this.#window.end(attempt.address, byteLength, results, nowMs)
    this.#gate.end(attempt, isStored, nowMs)
    for (let index = 0; index < batches.length; index += 1) {
      const batch = batches[index]!
      batch.attempts -= 1
      const lane = this.#lanes.get(batch)
      if (lane === undefined) continue
      const result = results?.[index]
      if (result !== undefined) this.#result(lane, batch, attempt, result)
      else this.#noAnswer(lane, batch, attempt, failure)
      // Waking a lane that has nothing left to do would cost a turn of the event loop.
      if (!lane.idle || lane.renumbering || lane.retired) this.#listener.wake(lane)
    }
  }

  /** Handles an attempt that ended without a usable reply. */
  #noAnswer(lane: Lane, batch: Batch, attempt: Attempt, failure: RequestFailure | undefined): void {
    const { probe } = this.#parts.environment
    if (failure !== 'no-responders') {
      probe.reached('client.write-unanswered')
      batch.uncertain = true
    }
    const text = failure ?? 'unreadable reply'
    lane.lastError = new Error(`write to ${attempt.address}: ${text}`)
    if (batch.last !== attempt) return
    batch.needsSend = true
    if (this.#leadsElsewhere(batch, attempt)) return
    // Do not back off after a closed link, because the lane already waits for an open link to the leader.
    if (failure !== 'closed') this.#pause(lane)
    this.#parts.routing.refresh(lane.topic, 'produce', attempt.address)
  }

  #result(lane: Lane, batch: Batch, attempt: Attempt, result: WriteResult): void {
    const { probe } = this.#parts.environment
    // The topic was deleted, so a batch that its old leader accepted does not count as stored.
    if (result.error === undefined && lane.retired) return
    if (result.error === undefined) {
      if (batch.last !== attempt) probe.reached('client.late-answer-settles')
      this.#remove(lane, batch)
      lane.backoff.reset()
      lane.lastError = undefined
      const { entries, partition, bundledMs: madeMs } = batch
      if (madeMs === undefined) this.#listener.settled(entries, undefined, partition, result.offset)
      else this.#listener.answered(entries, { lane, result: result.bundle, madeMs })
      emptyBatch(batch)
      return
    }
    if (errorByCode(result.error).outcome !== 'not-applied') batch.uncertain = true
    if (result.leader !== undefined) {
      probe.reached('client.redirected')
      this.#parts.routing.hint(batch.topicId, batch.partition, result.leader)
    }
    // Ignore this error if the batch has been sent again since. Only the latest attempt's result counts.
    if (batch.last !== attempt) return
    const { code, detail } = carriedBy(result.error, result.detail)
    lane.lastError = new QuorateError(code, detail)
    batch.needsSend = true
    if (!this.#leadsElsewhere(batch, attempt)) this.#refused(lane, batch, attempt, code, detail)
  }

  /** Whether the leader has changed since the attempt. The batch is then resent without a pause. */
  #leadsElsewhere({ topicId, partition }: Batch, attempt: Attempt): boolean {
    const address = this.#parts.routing.leader(topicId, partition)?.address
    return address !== undefined && address !== attempt.address
  }

  #refused(lane: Lane, batch: Batch, attempt: Attempt, code: ErrorCode, detail?: string): void {
    const { routing } = this.#parts
    switch (code) {
      case 'QUORATE_OUT_OF_ORDER_SEQUENCE':
      case 'QUORATE_UNKNOWN_PRODUCER':
        // If an earlier batch is unsettled, the leader may simply not have it yet, and both are
        // resent in order. If this is the oldest batch, the partition will never accept its sequence,
        // so start a new epoch.
        if (lane.inFlight[0] === batch) lane.renumbering = true
        this.#pause(lane)
        return
      case 'QUORATE_PRODUCER_FENCED':
        lane.fenced = true
        this.fail(lane, batch, code, detail)
        return
      case 'QUORATE_PERMISSION': {
        const refusal = withNeededRight(new QuorateError(code, detail), 'produce', lane.topic)
        this.fail(lane, batch, code, refusal.detail)
        return
      }
      case 'QUORATE_NOT_LEADER':
      case 'QUORATE_UNKNOWN_OUTCOME':
      case 'QUORATE_STORAGE_FAILED':
        routing.notLeader(batch.topicId, batch.partition, attempt.address)
        break
      case 'QUORATE_UNKNOWN_TOPIC':
        break
      default:
        if (code === 'QUORATE_DEGRADED') this.degraded.add(lane.topic, detail)
        if (!errorByCode(code).retriable || isCarried(code)) {
          this.fail(lane, batch, code, detail)
          return
        }
    }
    this.#pause(lane)
    routing.refresh(lane.topic, 'produce', attempt.address)
  }

  #remove(lane: Lane, batch: Batch): void {
    this.forget(batch)
    lane.trim()
  }

  /** Makes the lane back off before it sends again. Batches that are refused together share one pause. */
  #pause(lane: Lane): void {
    const { host, probe } = this.#parts.environment
    const nowMs = host.monotonicMs()
    if (lane.retryAtMs > nowMs) return
    const pauseMs = lane.backoff.next()
    lane.retryAtMs = nowMs + (probe.provoke('client.retry-at-once') ? 0 : pauseMs)
  }

  #wakeAt(lane: Lane, atMs: number, nowMs: number): void {
    const { host } = this.#parts.environment
    if (lane.timer !== undefined) host.clearTimer(lane.timer)
    lane.timer = host.setTimer(() => {
      lane.timer = undefined
      this.#listener.wake(lane)
    }, atMs - nowMs)
  }
}

interface Refusal {
  readonly error: QuorateError
  untilMs: number
  /** The total size of the sends that the client has rejected locally since the leader's refusal. */
  bytes: number
  /** Whether one record has been let through to test if the topic is still degraded. */
  isProbed: boolean
}

/**
 * Once the client has rejected this many bytes for a degraded topic, resuming could flood the nodes. It
 * therefore first sends a single record as a test, and waits `probeMs` for another refusal.
 */
const floodBytes = 1024 * 1024
const probeMs = 100

/**
 * Remembers the topics whose leaders have just reported that the cluster is degraded. The client itself refuses
 * further sends to them for the error's `retryAfterMs`, which takes load off the nodes.
 */
class DegradedTopics {
  readonly #clock: Clock
  readonly #refused = new Map<string, Refusal>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(topic: string, detail: string | undefined): void {
    const error = new QuorateError('QUORATE_DEGRADED', detail)
    const untilMs = this.#clock.monotonicMs() + error.retryAfterMs!
    this.#refused.set(topic, { error, untilMs, bytes: 0, isProbed: false })
  }

  refusalOf(topic: string, sizeBytes: number): QuorateError | undefined {
    const refusal = this.#refused.size === 0 ? undefined : this.#refused.get(topic)
    if (refusal === undefined) return undefined
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < refusal.untilMs) {
      refusal.bytes += sizeBytes
      return refusal.error
    }
    const floods = refusal.bytes >= floodBytes && nowMs < refusal.untilMs + probeMs
    if (refusal.isProbed || !floods) this.#refused.delete(topic)
    else Object.assign(refusal, { untilMs: nowMs + probeMs, isProbed: true })
    return undefined
  }
}

/**
 * Returns the results of a write request in the order of its batches. An error for the whole request becomes
 * the result of each batch. Returns undefined if the reply is unreadable or does not match the request.
 */
function writeResults(
  reply: LinkMessage,
  batches: readonly Batch[],
): readonly WriteResult[] | undefined {
  const error = errorOfReply(reply)
  if (error !== undefined) {
    const { code, detail } = error
    return batches.map(({ topicId, partition }) => {
      const result = { topicId, partition, error: code, offset: -1, duplicate: false }
      return detail === undefined ? result : { ...result, detail }
    })
  }
  try {
    const results = decodeWriteReply(reply.payload)
    const matches = (result: WriteResult, index: number) =>
      result.topicId === batches[index]?.topicId && result.partition === batches[index].partition
    return results.length === batches.length && results.every(matches) ? results : undefined
  } catch {
    return undefined
  }
}
