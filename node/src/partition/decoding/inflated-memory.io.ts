// Bounds the garbage that large batches leave behind. Their readers share the inflated bytes and nobody knows when the
// last one is done, so only a full garbage collection frees them. V8 would let them grow to several times the live
// memory first. The next batch therefore waits for a collection once enough has been inflated since the last one.

import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { kindOf, startCollection } from '../../observe/memory-meter.io.ts'

/** The bytes that make a collection due. A larger heap allows its own size, because collecting it takes longer. */
const dueBytesMin = 48 * 1024 * 1024
/** The longest that a batch waits, in case the collection does not come. */
const waitMsMax = 1000

export class InflatedMemory {
  /** The bytes that have been inflated, and not freed, since the last full collection. */
  #bytes = 0
  #isCollecting = false
  #observer: PerformanceObserver | undefined
  readonly #waiting = new Set<() => void>()

  async run(inflate: () => Promise<Uint8Array>): Promise<Uint8Array> {
    this.#observer ??= this.#observe()
    if (this.#bytes >= dueBytesMin && this.#bytes >= getHeapStatistics().used_heap_size)
      await this.#collection()
    const plain = await inflate()
    this.#bytes += plain.byteLength
    return plain
  }

  freed(plain: Uint8Array): void {
    this.#bytes = Math.max(0, this.#bytes - plain.byteLength)
  }

  #collection(): Promise<void> {
    // A request during a collection would make V8 finish that collection in one long pause.
    if (!this.#isCollecting) startCollection()
    this.#isCollecting = true
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer)
        this.#waiting.delete(end)
        resolve()
      }
      const timer = setTimeout(end, waitMsMax)
      this.#waiting.add(end)
    })
  }

  #observe(): PerformanceObserver {
    const observer = new PerformanceObserver((list) => {
      for (const kind of list.getEntries().map(kindOf)) {
        if (kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL) this.#isCollecting = true
        if (kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue
        this.#isCollecting = false
        this.#bytes = 0
        for (const end of this.#waiting) end()
      }
    })
    observer.observe({ type: 'gc' })
    return observer
  }
}
