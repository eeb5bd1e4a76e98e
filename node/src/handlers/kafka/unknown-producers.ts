// Decides when a Kafka producer that a partition does not know may begin at a sequence number other than 0.
//
// Such a batch has one of two causes. The partition may have lost the producer's history, because the producer was idle
// for long or the topic was created again. Most clients cannot recover from an error then. Or the batch has overtaken an
// earlier one, which could never be stored if this one were accepted. The partition cannot tell these cases apart, but
// the client can: after a retriable error, it resends its batches in order, beginning with the oldest unacknowledged one.
// So the first attempt is refused with such an error, and the batch to which the client goes back is accepted.

import type { BatchHeader, Chunks } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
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
}

/**
 * For each connection, the sequence number of the latest batch in each stream that has been refused as unknown. The
 * stream that was refused first comes first.
 */
const latestSequences = new WeakMap<Caller, Map<string, number>>()
/** Bounds the memory of one connection. A producer whose stream is displaced needs one more attempt. */
const streamsMax = 4096

/** Identifies a stream, which is the batches of one producer and epoch for one partition. */
export function streamKey({ topic, partition }: KafkaWrite, header: BatchHeader): string {
  return [header.producerId, header.producerEpoch, partition, topic.name.slice(0, 256)].join(' ')
}

/**
 * Notes the arrival of a batch, and returns true if a refused producer has gone back to it. It must be called for all
 * batches of a connection, in their order.
 */
export function noteArrival(caller: Caller, write: KafkaWrite, header: BatchHeader): boolean {
  const streams = latestSequences.get(caller)
  if (!streams?.size) return false
  const key = streamKey(write, header)
  const latest = streams.get(key)
  if (latest === undefined) return false
  streams.set(key, header.baseSequence)
  // Sequence numbers have 31 bits, and wrap around.
  return ((latest - header.baseSequence) & 0x7fff_ffff) < 2 ** 30
}

/** Notes that a batch was refused because its partition does not know the producer. */
export function noteUnknown(caller: Caller, write: KafkaWrite, header: BatchHeader): void {
  const streams = latestSequences.get(caller) ?? new Map<string, number>()
  latestSequences.set(caller, streams)
  const key = streamKey(write, header)
  if (streams.has(key)) return
  if (streams.size >= streamsMax) streams.delete(streams.keys().next().value!)
  streams.set(key, header.baseSequence)
}

/** Notes that a batch was stored, so that its partition knows the producer. */
export function noteStored(caller: Caller, write: KafkaWrite, header: BatchHeader): void {
  const streams = latestSequences.get(caller)
  if (streams?.size) streams.delete(streamKey(write, header))
}
