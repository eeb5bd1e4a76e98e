// Decides when a Kafka producer that a partition does not know may begin at a sequence number other than 0.
//
// Such a batch has one of two causes. The partition may have lost the producer's history, because the producer was idle
// for long or the topic was created again. Most clients cannot recover from an error then. Or the batch has overtaken an
// earlier one, which could never be stored if this one were accepted. The partition cannot tell these cases apart, but
// the client can: after a retriable error, it resends its batches in order, beginning with the oldest unacknowledged one.
// So the first attempt is refused with such an error, and the batch to which the client goes back is accepted.

import type { BatchHeader, Chunks } from '@quorate/protocol'
import type { KafkaPartition } from './partitions.ts'

export interface KafkaWrite extends KafkaPartition {
  readonly topic: { readonly name: string }
  readonly batch: Chunks
}

export interface KafkaWritten {
  readonly errorCode: number
  readonly errorMessage?: string
  readonly baseOffset: number
  readonly logStartOffset?: number
  readonly logAppendTimeMs?: number
}

/** Bounds the memory of one connection. A producer whose stream is displaced needs one more attempt. */
const streamsMax = 4096

/** Identifies a stream, which is the batches of one producer and epoch for one partition. */
export function streamKey({ topic, partition }: KafkaWrite, header: BatchHeader): string {
  return [header.producerId, header.producerEpoch, partition, topic.name.slice(0, 256)].join(' ')
}

/** The streams of one connection that have been refused as unknown. */
export class UnknownProducers {
  /**
   * The sequence number of the latest batch for each stream, which is one producer's writes to one partition. The entries
   * are in the order in which their streams were first refused.
   */
  readonly #latest = new Map<string, number>()

  /**
   * Notes the arrival of a batch, and returns true if a refused producer has gone back to it. It must be called for all
   * batches of the connection, in their order.
   */
  noteArrival(write: KafkaWrite, header: BatchHeader): boolean {
    if (this.#latest.size === 0) return false
    const key = streamKey(write, header)
    const latest = this.#latest.get(key)
    if (latest === undefined) return false
    this.#latest.set(key, header.baseSequence)
    // Sequence numbers have 31 bits, and wrap around.
    return ((latest - header.baseSequence) & 0x7fff_ffff) < 2 ** 30
  }

  /** Notes that a batch was refused because its partition does not know the producer. */
  noteUnknown(write: KafkaWrite, header: BatchHeader): void {
    const key = streamKey(write, header)
    if (this.#latest.has(key)) return
    if (this.#latest.size >= streamsMax) this.#latest.delete(this.#latest.keys().next().value!)
    this.#latest.set(key, header.baseSequence)
  }

  /** Notes that a batch was stored, so that its partition knows the producer. */
  noteStored(write: KafkaWrite, header: BatchHeader): void {
    if (this.#latest.size > 0) this.#latest.delete(streamKey(write, header))
  }
}
