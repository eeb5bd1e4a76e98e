// Holds the state that all partition leaders of a node share for compaction: the queue for running a pass, the cache of
// key maps between passes, and the counters. One pass runs at a time, which bounds the memory and the disk space that
// passes need.

import { limits } from '../../limits/limits.ts'
import type { KeyMap } from './key-map.ts'

export interface Compactor {
  /** Called when it is this leader's turn. It must call `leave` when it has finished. */
  takeTurn(): void
}

export class NodeCompaction {
  /** The bytes that compaction has read from logs and appended to them since this node started. */
  readonly counts = { readBytes: 0, copiedBytes: 0 }
  /** The leaders that want to run a pass, in order. The first has the turn. */
  readonly #queue = new Set<Compactor>()
  /** The maps that are not in use, least recently used first. */
  readonly #maps = new Map<Compactor, KeyMap>()
  #mapBytes = 0

  /** Queues a leader for its turn, which may begin during the call. */
  enter(compactor: Compactor): void {
    if (this.#queue.add(compactor).size === 1) compactor.takeTurn()
  }

  /** Ends a leader's turn, or its wait for one. */
  leave(compactor: Compactor): void {
    const [first, next] = this.#queue
    this.#queue.delete(compactor)
    if (first === compactor) next?.takeTurn()
  }

  hasMap(compactor: Compactor): boolean {
    return this.#maps.has(compactor)
  }

  /** Removes and returns the map that a leader has stored, unless it has been evicted. */
  takeMap(compactor: Compactor): KeyMap | undefined {
    const map = this.#maps.get(compactor)
    this.#maps.delete(compactor)
    this.#mapBytes -= map?.byteLength ?? 0
    return map
  }

  storeMap(compactor: Compactor, map: KeyMap): void {
    this.#maps.set(compactor, map)
    this.#mapBytes += map.byteLength
    for (const oldest of this.#maps.keys()) {
      if (this.#mapBytes <= limits.compactionMapBytes) break
      this.takeMap(oldest)
    }
  }
}
