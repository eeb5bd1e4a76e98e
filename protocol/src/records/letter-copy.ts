// Encodes and decodes a dead letter as a record of `$dlq.<group>`: the original record with eight
// extra headers. These are identified by their position at the end, so they cannot be confused with
// the record's own. Nodes create the copies, and the receiver of a replay extracts the original.
// If the original has an identity, one more header precedes the eight. Earlier versions treat that header as
// one of the record's own.

import type { TakenRecord } from '../codecs/take-codec.ts'
import { validGroupName } from '../options/group-settings.ts'
import type { DecodedRecord, RecordHeader, RecordInput } from './record-codec.ts'

const topicPrefix = '$dlq.'

/**
 * The partition number that marks replayed dead letters in `take` and `settle`. Their offsets refer to
 * `$dlq.<group>`.
 */
export const replayPartition: number = 65_535

/**
 * Why a record became a dead letter. `crashed` means that its consumer died during the last
 * attempt. With `undecodable`, the value of the dead letter is the stored batch.
 */
export type DeathCause = 'exhausted' | 'terminal' | 'crashed' | 'undecodable'

/** A record with the topic and partition to which it was originally sent. */
export interface PlacedRecord {
  readonly topic: string
  readonly partition: number
  readonly record: DecodedRecord
}

export interface LetterCopy extends PlacedRecord {
  /** The group's id for the original topic. It differs for a later topic with the same name. */
  readonly groupId: number
  /**
   * The public topic id of `$dlq.<group>`. If a handler acknowledges this replayed message in a transaction, that
   * topic's partition is the coordinator.
   */
  readonly homeId: number
  /**
   * How many times a group reset had caused the original record to be redelivered. A replay needs this count to
   * find the record's mark, the row in the consumer's store that says that it was handled.
   */
  readonly resets: number
  /** The identity of the original record, which record-identity.ts defines. A replay needs it to find the mark. */
  readonly identity?: string | undefined
  readonly cause: DeathCause
  readonly attempts: number
  readonly failedTimestampMs: number
  readonly error: string
}

const names = ['id', 'group-id', 'home', 'resets', 'cause', 'attempts', 'timestamp', 'error'].map(
  (name) => `q-dead-${name}`,
)
/** The header's value is the message id, a space and the identity. The id shows that no sender has copied the header. */
const identityHeader = 'q-dead-identity'
/** The largest number of headers that a dead letter has after those of the original record. */
export const addedHeadersMax: number = names.length + 1
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export function letterTopicName(group: string): string {
  return topicPrefix + group
}

/** Translates `__dlq.<group>`, as Kafka clients spell it, to `$dlq.<group>`. Returns undefined for any other name. */
export function deadLetterQueueOf(kafkaName: string): string | undefined {
  if (!kafkaName.startsWith('__')) return undefined
  const queue = `$${kafkaName.slice(2)}`
  return isLetterTopic(queue) ? queue : undefined
}

export function isLetterTopic(name: string): boolean {
  return name.startsWith(topicPrefix) && validGroupName(name.slice(topicPrefix.length))
}

export function messageIdOf({
  topic,
  partition,
  record,
}: Omit<PlacedRecord, 'record'> & { readonly record: Pick<DecodedRecord, 'offset'> }): string {
  return `${topic}/${partition}/${record.offset}`
}

export function encodeLetterCopy(copy: LetterCopy): RecordInput {
  const { groupId, homeId, resets, cause, attempts, failedTimestampMs, error } = copy
  const { key, value, headers, timestampMs } = copy.record
  const added = [
    messageIdOf(copy),
    groupId,
    homeId,
    resets,
    cause,
    attempts,
    failedTimestampMs,
    error,
  ].map((field, at) => ({ key: names[at]!, value: encoder.encode(`${field}`) }))
  if (copy.identity !== undefined) {
    added.unshift({
      key: identityHeader,
      value: encoder.encode(`${messageIdOf(copy)} ${copy.identity}`),
    })
  }
  return { key, value, headers: headers.concat(added), timestampMs: Math.max(0, timestampMs) }
}

/** Decodes a record of `$dlq.<group>`. It needs no validation, because only nodes write there. */
export function decodeLetterCopy(stored: DecodedRecord): LetterCopy {
  const [id = '', groupId, homeId, resets, cause, attempts, failed, error = ''] = stored.headers
    .slice(-names.length)
    .map(({ value }) => decoder.decode(value ?? undefined))
  const [topic = '', partition, offset] = id.split('/')
  const identity = identityIn(stored.headers.at(-names.length - 1), id)
  const headers = stored.headers.slice(0, -names.length - (identity === undefined ? 0 : 1))
  return {
    topic,
    partition: Number(partition),
    record: { ...stored, offset: Number(offset), headers },
    identity,
    groupId: Number(groupId),
    homeId: Number(homeId),
    resets: Number(resets),
    cause: cause as DeathCause,
    attempts: Number(attempts),
    failedTimestampMs: Number(failed),
    error,
  }
}

function identityIn(header: RecordHeader | undefined, id: string): string | undefined {
  if (header?.key !== identityHeader) return undefined
  const [owner, identity] = decoder.decode(header.value ?? undefined).split(' ')
  return owner === id ? identity : undefined
}

/** Returns a delivered record as its handler sees it. For a replay, that is the original record. */
export function originalOf(topic: string, partition: number, record: DecodedRecord): PlacedRecord {
  return partition === replayPartition ? decodeLetterCopy(record) : { topic, partition, record }
}

/**
 * Returns how many times a group reset has caused a record to be redelivered. A replayed dead letter has the count
 * of the original record.
 */
export function resetsOf(taken: Pick<TakenRecord, 'partition' | 'record' | 'resets'>): number {
  return (taken.partition === replayPartition ? decodeLetterCopy(taken.record) : taken).resets ?? 0
}
