// Decides when a producer may send a batch that is not full. Each request has a fixed cost on every replica, so a busy
// cluster works off a queue much faster if the producer sends fewer and larger batches. Two rules make that happen:
//
// - A partial batch waits while the producer has `requestsPerNode` requests in flight at the batch's node.
// - While requests take at least twice as long as the fastest recent one, the extra time counts as queueing delay. The
//   gate is then closed after each request, which means that partial batches wait. It opens when that request is answered
//   or the queueing delay has passed, but after `pauseMsMax` at the latest. The waiting batches are then sent together. A
//   cluster that is merely far away has no queueing delay, so its requests overlap.
//
// Full batches and resends do not wait. They do not keep the gate closed either, so they cannot starve the other batches.
import type { Host } from '@quorate/actors'
import { Alarm } from '../base/alarm.ts'
import type { Attempt, Gathering } from './batch.ts'
import type { Lane } from './lane.ts'

/** A shorter queueing delay is ignored, because a timer cannot wait for less. */
const pauseMsMin = 1
/** The longest time for which the gate stays closed. It keeps one stuck request from delaying other partitions for long. */
export const pauseMsMax = 5
/** A node's fastest reply is forgotten after one or two such periods, because the network or the disks may have become slower. */
export const fastestForMs = 10_000

type WriteRequest = Pick<Attempt, 'address' | 'sentMs'>

/** The requests of one producer to one node. */
interface NodeRequests {
  inFlight: number
  /** The node's lowest latency in each of the last two periods of `fastestForMs`, or Infinity if none was measured. */
  fastestMs: { current: number; previous: number }
  periodEndsMs: number
  /** The lanes that wait until a request to this node ends. */
  readonly waiting: Set<Lane>
}

export class RequestGate {
  readonly #requestsPerNode: number
  readonly #wake: (lane: Lane) => void
  readonly #nodes = new Map<string, NodeRequests>()
  /** All requests in flight, oldest first. */
  readonly #inFlight = new Set<WriteRequest>()
  /** The last request that was sent while the gate was open, until it ends. */
  #newest: WriteRequest | undefined
  /** The queueing delay of the request that was answered last. */
  #delayMs = 0
  /** The lanes (send queues of partitions) whose partial batches are waiting for the gate to open. */
  readonly #paused = new Set<Lane>()
  readonly #alarm: Alarm
  /** The time at which the closed gate will open, or undefined while it is open. `beginTurn` updates it. */
  #opensMs: number | undefined

  constructor(host: Host, requestsPerNode: number, wake: (lane: Lane) => void) {
    this.#requestsPerNode = requestsPerNode
    this.#wake = wake
    this.#alarm = new Alarm(host, () => this.#release(this.#paused))
  }

  /**
   * Decides whether the gate is open in this iteration of the event loop, and returns the lanes that should try to send.
   * These are the lanes in `woken` and, if the gate is open, also those that have been waiting for it.
   */
  beginTurn(woken: ReadonlySet<Lane>, nowMs: number): ReadonlySet<Lane> {
    this.#opensMs = this.#pauseEnd(nowMs)
    if (this.#opensMs !== undefined || this.#paused.size === 0) return woken
    const lanes = new Set([...this.#paused, ...woken])
    this.#paused.clear()
    this.#alarm.clear()
    return lanes
  }

  /** Returns true if the lane may send its partial batch `open` now. If not, the gate wakes the lane later to try again. */
  admits(address: string, lane: Lane, open: Gathering): boolean {
    const node = this.#nodeAt(address)
    if (node.inFlight >= this.#requestsPerNode) {
      node.waiting.add(lane)
      return false
    }
    if (this.#opensMs === undefined || open.due) return true
    this.#paused.add(lane)
    this.#alarm.at(this.#opensMs)
    return false
  }

  begin(request: WriteRequest): void {
    this.#nodeAt(request.address).inFlight += 1
    this.#inFlight.add(request)
    if (this.#opensMs === undefined) this.#newest = request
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
    if (nowMs >= node.periodEndsMs) {
      node.fastestMs = { current: tookMs, previous: node.fastestMs.current }
      node.periodEndsMs = nowMs + fastestForMs
    } else node.fastestMs.current = Math.min(node.fastestMs.current, tookMs)
    this.#delayMs = queueingDelayMs(node, tookMs)
  }

  /** Returns the time at which the current pause ends, or undefined if there is none. */
  #pauseEnd(nowMs: number): number | undefined {
    if (this.#newest === undefined) return undefined
    // A stalled cluster sends no replies to measure, so the age of the oldest request counts too.
    const [oldest = this.#newest] = this.#inFlight
    const ofOldestMs = queueingDelayMs(this.#nodeAt(oldest.address), nowMs - oldest.sentMs)
    const pauseMs = Math.min(Math.max(this.#delayMs, ofOldestMs), pauseMsMax)
    const endMs = this.#newest.sentMs + pauseMs
    return pauseMs >= pauseMsMin && nowMs < endMs ? endMs : undefined
  }

  #release(lanes: Set<Lane>): void {
    if (lanes.size === 0) return
    for (const lane of lanes) this.#wake(lane)
    lanes.clear()
  }

  #nodeAt(address: string): NodeRequests {
    let node = this.#nodes.get(address)
    if (node === undefined) {
      const fastestMs = { current: Number.POSITIVE_INFINITY, previous: Number.POSITIVE_INFINITY }
      node = { inFlight: 0, fastestMs, periodEndsMs: Number.NEGATIVE_INFINITY, waiting: new Set() }
      this.#nodes.set(address, node)
    }
    return node
  }
}

/** Returns `tookMs` minus the node's lowest recent latency. It returns 0 below twice that latency, to ignore jitter. */
function queueingDelayMs({ fastestMs }: NodeRequests, tookMs: number): number {
  const baseMs = Math.min(fastestMs.current, fastestMs.previous)
  return tookMs >= 2 * baseMs ? tookMs - baseMs : 0
}
