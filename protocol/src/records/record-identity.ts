// A record's identity names it independently of its offset. A restored cluster releases held records and writes ticks
// again, at other offsets than the lost cluster did, and a consumer's store recognises them by their identity. Stores
// keep a hash of it, so the forms below must never change. Ordinary records have none, because they keep their offsets.
//
//   tick                               the record's key and timestamp are the schedule's name and time
//   held/<number>/<index>              a delayed record; <index> is its position in its batch
//   held/<id>/<part>/<index>           a record of a transaction or a half message
//   tag/<tag>/<index>                  a record of a tagged batch
//   dead/<message id>/<resets>/<time>  a record of `$dlq.<group>`, when that is consumed as a topic
//
// A tag identifies a batch that has no lasting number or id. It has 47 bits, and is stored in the producer epoch and
// the sequence number, which every version ignores in a batch without a producer.
import { createHash } from 'node:crypto'
import { viewOf } from '../bytes/bytes.ts'
import type { TakenRecord } from '../codecs/take-codec.ts'
import { decodeLetterCopy, isLetterTopic, messageIdOf, replayPartition } from './letter-copy.ts'
import { type BatchHeader, sealBatch, writeProducerFields } from './record-batch.ts'

export const tickIdentity = 'tick'
/** The number of epochs that mark a tagged batch. They are those below -1, which no producer uses. */
const tagEpochs = 0x7fff

/** Gives a batch the tag that is derived from `name`. The batch must have no producer, and the caller must own it. */
export function tagBatch(batch: Uint8Array, name: string): void {
  const hash = viewOf(createHash('sha256').update(name).digest())
  const producerEpoch = -2 - (hash.getUint32(0) % tagEpochs)
  const baseSequence = hash.getInt32(4)
  writeProducerFields(viewOf(batch), { producerId: -1, producerEpoch, baseSequence })
  sealBatch(batch)
}

/** Returns the identity of a tagged batch, or undefined if the batch has no tag. */
export function tagOf(header: BatchHeader): string | undefined {
  const { producerId, producerEpoch, baseSequence } = header
  if (producerId !== -1 || producerEpoch >= -1) return undefined
  return `tag/${-producerEpoch}.${baseSequence >>> 0}`
}

/** Whether an identity is unique only within its partition. A tagged batch may be sent again to another partition. */
export function isOfPartition(identity: string): boolean {
  return identity.startsWith('held/')
}

/** Returns the identity of a delivered record, if it has one. A replayed dead letter has that of the original record. */
export function identityOf(topic: string, taken: TakenRecord): string | undefined {
  if (taken.partition === replayPartition) return decodeLetterCopy(taken.record).identity
  if (!isLetterTopic(topic)) return taken.identity
  // A move that the restore has interrupted is repeated under a new transaction id, so the failure identifies the copy.
  const copy = decodeLetterCopy(taken.record)
  return `dead/${messageIdOf(copy)}/${copy.resets}/${copy.failedTimestampMs}`
}
