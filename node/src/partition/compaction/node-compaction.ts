// Holds the state that all partition leaders of a node share for compaction: the queue for running a pass, the cache of
// key maps between passes, and the counters. One pass runs at a time, which bounds the memory and the disk space that
// passes need.

import { limits } from '../../limits/limits.ts'
import { Mutex } from '../../scheduling/mutex.ts'
import type { KeyMap } from './key-map.ts'

/** The compaction service of one leader. */
type Compactor = object

export class NodeCompaction {
  /** The bytes that compaction has read from logs and appended to them since this node started. */
  readonly counts = { readBytes: 0, copiedBytes: 0 }
  /** A leader holds this mutex for the duration of its pass. */
  readonly turns = new Mutex()
  /** The maps that are not in use, least recently used first. */
  readonly #maps = new Map<Compactor, KeyMap>()
  #mapBytes = 0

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
