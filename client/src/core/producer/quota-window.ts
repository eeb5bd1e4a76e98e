// Limits the bytes that a producer has in flight at each node while its user has a produce rate. The other records stay
// in the producer's buffer, where they cause backpressure, instead of waiting in the node's memory. Without a rate,
// nothing is limited.
import type { WriteResult } from '@quorate/protocol'
import { type NodeQuotas, slowedForMs } from '../cluster/node-quotas.ts'
import type { Lane } from './lane.ts'

/** After a refusal, the window grows by this share of the bytes that are stored. */
const growth = 1 / 16

interface NodeWindow {
  /** The bytes of the requests in flight. */
  bytes: number
  /** The bytes of the batches that have been admitted in this turn of the event loop, and are not sent yet. */
  plannedBytes: number
  /** A limit below the one that follows from the rate. It applies if the user's connections exhaust the node's room. */
  bytesMax: number
  /** When the node last stored a batch while lanes were waiting for the window. */
  crowdedMs: number
  /** The lanes that wait until a request to this node ends. */
  readonly waiting: Set<Lane>
}

export class QuotaWindow {
  readonly #quotas: NodeQuotas
  readonly #wake: (lane: Lane) => void
  readonly #nodes = new Map<string, NodeWindow>()

  constructor(quotas: NodeQuotas, wake: (lane: Lane) => void) {
    this.#quotas = quotas
    this.#wake = wake
  }

  /** Puts the lane with the oldest unsent record first, so that no lane can keep the window to itself. */
  inOrder(lanes: ReadonlySet<Lane>): Iterable<Lane> {
    if (!this.#quotas.limitsSends) return lanes
    return [...lanes].sort((one, other) => one.unsentDeadlineMs - other.unsentDeadlineMs)
  }

  /** Returns true if the lane may send another batch. If not, the window wakes the lane later. */
  admits(address: string, lane: Lane): boolean {
    if (!this.#quotas.limitsSends) return true
    const { bytes: sentBytes, plannedBytes, bytesMax, waiting } = this.#nodeAt(address)
    const bytes = sentBytes + plannedBytes
    if (bytes === 0 || bytes < Math.min(bytesMax, this.#quotas.windowBytes(address))) return true
    waiting.add(lane)
    return false
  }

  /** Returns true if the lane waits until a request to this node ends. */
  holds(address: string, lane: Lane): boolean {
    return this.#nodeAt(address).waiting.has(lane)
  }

  /** Counts an admitted batch until `endTurn`. */
  plan(address: string, bytes: number): void {
    if (this.#quotas.limitsSends) this.#nodeAt(address).plannedBytes += bytes
  }

  /** Called when the admitted batches have been sent. */
  endTurn(): void {
    for (const node of this.#nodes.values()) {
      node.plannedBytes = 0
      // The admitted batches may have been settled before they were sent, so that no request will end.
      if (node.bytes === 0) this.#release(node)
    }
  }

  begin(address: string, bytes: number): void {
    this.#nodeAt(address).bytes += bytes
  }

  /**
   * Returns true if records for this node wait because of the rate. On a slow path, the window can hold them back although
   * the node makes no request wait.
   */
  isSlowed(address: string, nowMs: number): boolean {
    const isCrowded = nowMs - this.#nodeAt(address).crowdedMs < slowedForMs
    return isCrowded || this.#quotas.isSlowing('produce', address)
  }

  /** `results` is undefined if the request has had no answer. */
  end(
    address: string,
    bytes: number,
    results: readonly WriteResult[] | undefined,
    nowMs: number,
  ): void {
    const node = this.#nodeAt(address)
    // Failed attempts hold records back because of an outage, so the timeouts of those records must keep running.
    const isCrowded = node.waiting.size > 0 && results?.some(({ error }) => error === undefined)
    if (isCrowded) node.crowdedMs = nowMs
    const isOverloaded = results?.[0]?.error === 'QUORATE_OVERLOADED'
    node.bytes -= bytes
    const lacksRoom = isOverloaded && this.#quotas.isSlowing('produce', address)
    node.bytesMax = lacksRoom ? 0 : node.bytesMax + bytes * growth
    this.#release(node)
  }

  #release(node: NodeWindow): void {
    if (node.waiting.size === 0) return
    for (const lane of node.waiting) this.#wake(lane)
    node.waiting.clear()
  }

  #nodeAt(address: string): NodeWindow {
    let node = this.#nodes.get(address)
    if (node === undefined) {
      node = {
        bytes: 0,
        plannedBytes: 0,
        crowdedMs: Number.NEGATIVE_INFINITY,
        bytesMax: Number.POSITIVE_INFINITY,
        waiting: new Set(),
      }
      this.#nodes.set(address, node)
    }
    return node
  }
}
