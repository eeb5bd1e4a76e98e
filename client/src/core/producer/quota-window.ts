// Limits the bytes that a producer has in flight at each node while its user has a produce rate. The other records stay
// in the producer's buffer, where they cause backpressure, instead of waiting in the node's memory. Without a rate,
// nothing is limited.
import type { NodeQuotas } from '../cluster/node-quotas.ts'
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

  /** `isOverloaded` says that the node has refused the bytes for lack of room. */
  end(address: string, bytes: number, isOverloaded: boolean): void {
    const node = this.#nodeAt(address)
    node.bytes -= bytes
    const isCrowded = isOverloaded && this.#quotas.isSlowing('produce', address)
    node.bytesMax = isCrowded ? 0 : node.bytesMax + bytes * growth
    this.#release(node)
  }

  #release(node: NodeWindow): void {
    for (const lane of node.waiting) this.#wake(lane)
    node.waiting.clear()
  }

  #nodeAt(address: string): NodeWindow {
    let node = this.#nodes.get(address)
    if (node === undefined) {
      node = { bytes: 0, plannedBytes: 0, bytesMax: Number.POSITIVE_INFINITY, waiting: new Set() }
      this.#nodes.set(address, node)
    }
    return node
  }
}
