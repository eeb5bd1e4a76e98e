// Decides when a producer may send a batch that is not full. Each request has a fixed cost on every replica, so a busy
// cluster works off a queue much faster if the producer sends fewer and larger batches. Two rules make that happen:
//
// - A partial batch waits while the producer has `requestsPerNode` requests in flight at the batch's node.
// - While requests take longer than usual, a partial batch waits for the reply to the producer's newest request. It waits
//   no longer than that extra time, which is the queueing delay, and at most `pauseMsMax`. A cluster that is merely far
//   away has no queueing delay, so its requests still overlap.
//
// Full batches and resends do not pass through this gate.
import type { Host } from '@quorate/actors'
import { Alarm } from '../base/alarm.ts'
import type { Attempt, Gathering } from './batch.ts'
import type { Lane } from './lane.ts'

/** A shorter queueing delay is ignored, because a timer cannot wait for less. */
const pauseMsMin = 1
/** This limit keeps a partition without a quorum from holding up the others. */
export const pauseMsMax = 5
/** A node's fastest reply is forgotten after this time, because the network or the disks may have become slower. */
export const fastestForMs = 10_000

type WriteRequest = Pick<Attempt, 'address' | 'sentMs'>

/** The requests of one producer to one node. */
interface NodeRequests {
  inFlight: number
  /** The shortest time that a recent request took. It is Infinity before the first reply. */
  fastestMs: number
  fastestAtMs: number
  /** The lanes that wait until a request to this node ends. */
  readonly waiting: Set<Lane>
}

export class RequestGate {
  readonly #requestsPerNode: number
  readonly #wake: (lane: Lane) => void
  readonly #nodes = new Map<string, NodeRequests>()
  /** All requests in flight, oldest first. */
  readonly #inFlight = new Set<WriteRequest>()
  /** The request that was sent last, while it is in flight. */
  #newest: WriteRequest | undefined
  /** The queueing delay of the request that was answered last. */
  #delayMs = 0
  /** The lanes that wait until `#newest` ends or `#alarm` rings. */
  readonly #paused = new Set<Lane>()
  readonly #alarm: Alarm

  constructor(host: Host, requestsPerNode: number, wake: (lane: Lane) => void) {
    this.#requestsPerNode = requestsPerNode
    this.#wake = wake
    this.#alarm = new Alarm(host, () => this.#release(this.#paused))
  }

  /** Returns true if the lane may send the records in `open` now. Otherwise the lane is woken when it should ask again. */
  admits(address: string, lane: Lane, open: Gathering, nowMs: number): boolean {
    const node = this.#nodeAt(address)
    if (node.inFlight >= this.#requestsPerNode) {
      node.waiting.add(lane)
      return false
    }
    if (this.#newest === undefined || open.due) return true
    const pauseMs = Math.min(this.#queueingDelayMs(nowMs), pauseMsMax)
    // A later request does not extend the pause, because a stream of full batches could then starve this lane.
    const untilMs = Math.min(this.#newest.sentMs, open.sinceMs) + pauseMs
    if (pauseMs < pauseMsMin || nowMs >= untilMs) return true
    this.#paused.add(lane)
    this.#alarm.at(untilMs)
    return false
  }

  begin(request: WriteRequest): void {
    this.#nodeAt(request.address).inFlight += 1
    this.#inFlight.add(request)
    this.#newest = request
  }

  /** `isStored` must be false if the request has failed or was refused, because its duration then means nothing. */
  end(request: WriteRequest, isStored: boolean, nowMs: number): void {
    const node = this.#nodeAt(request.address)
    node.inFlight -= 1
    this.#inFlight.delete(request)
    if (isStored) this.#measure(node, nowMs - request.sentMs, nowMs)
    this.#release(node.waiting)
    if (request !== this.#newest) return
    this.#newest = undefined
    this.#alarm.clear()
    this.#release(this.#paused)
  }

  close(): void {
    this.#alarm.clear()
  }

  #measure(node: NodeRequests, tookMs: number, nowMs: number): void {
    if (tookMs <= node.fastestMs || nowMs - node.fastestAtMs >= fastestForMs) {
      node.fastestMs = tookMs
      node.fastestAtMs = nowMs
    }
    this.#delayMs = tookMs - node.fastestMs
  }

  /** A stalled cluster sends no replies to measure, so the age of the oldest request counts too. */
  #queueingDelayMs(nowMs: number): number {
    const [oldest] = this.#inFlight
    if (oldest === undefined) return this.#delayMs
    return Math.max(this.#delayMs, nowMs - oldest.sentMs - this.#nodeAt(oldest.address).fastestMs)
  }

  #release(lanes: Set<Lane>): void {
    for (const lane of lanes) this.#wake(lane)
    lanes.clear()
  }

  #nodeAt(address: string): NodeRequests {
    let node = this.#nodes.get(address)
    if (node === undefined) {
      const fastestMs = Number.POSITIVE_INFINITY
      node = { inFlight: 0, fastestMs, fastestAtMs: 0, waiting: new Set() }
      this.#nodes.set(address, node)
    }
    return node
  }
}
