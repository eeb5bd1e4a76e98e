// What a producer is made with. Types only: producer.ts checks the options, and producer-core.ts
// works with them.
import type { Compression } from '@quorate/protocol'

export interface ProducerSettings {
  readonly lingerMs: number
  readonly deliveryTimeoutMs: number
  readonly compression: Compression
  readonly maxBatchBytes: number
  readonly maxBufferedBytes: number
  /** How long a send may wait for its place in the buffer. Default: without end. */
  readonly bufferTimeoutMs?: number
}
