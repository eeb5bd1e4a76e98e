// What a producer is made with. Types only: producer.ts checks the options, client-core.ts gives the parts,
// and producer-core.ts works with both.
import type { Compression } from '@quorate/protocol'
import type { CoreParts } from './delivery.ts'
import type { ClusterClock } from './transact/cluster-clock.ts'
import type { TransactLine } from './transact/transact-line.ts'

export interface ProducerSettings {
  readonly lingerMs: number
  readonly deliveryTimeoutMs: number
  readonly compression: Compression
  readonly maxBatchBytes: number
  readonly maxBufferedBytes: number
  /** How long a send may wait for its place in the buffer. Default: without end. */
  readonly bufferTimeoutMs?: number
}

export interface ProducerParts extends CoreParts {
  readonly clock: ClusterClock
  readonly line: TransactLine
}
