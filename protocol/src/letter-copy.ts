// A dead letter as a record of `$dlq.<group>`: the record as it was, with eight more headers. They are known
// by their place at the end, so whatever headers the record has itself stay its own. Nodes make copies;
// whoever is given a replayed one takes the original out of it.

import { validGroupName } from './group-settings.ts'
import type { DecodedRecord, RecordInput } from './record-codec.ts'
import type { TakenRecord } from './take-codec.ts'

const topicPrefix = '$dlq.'

/** In `take` and `settle` replayed records are of this partition, with their offsets in `$dlq.<group>`. */
export const replayPartition: number = 65_535

/** `crashed`: its consumer ended during the last attempt. `undecodable`: the value is its stored batch. */
export type DeathCause = 'exhausted' | 'terminal' | 'crashed' | 'undecodable'

/** A record, and where its producer has put it. */
export interface PlacedRecord {
  readonly topic: string
  readonly partition: number
  readonly record: DecodedRecord
}

export interface LetterCopy extends PlacedRecord {
  /** Tells the topic from a later one of its name. */
  readonly groupId: number
  /** Of `$dlq.<group>`, as clients know it: the home of what a handler sends with its ack. */
  readonly homeId: number
  /** As its deliveries told, so that a replay finds the mark that one of them has left in a store. */
  readonly resets: number
  readonly cause: DeathCause
  readonly attempts: number
  readonly failedTimestampMs: number
  readonly error: string
}

const names = ['id', 'group-id', 'home', 'resets', 'cause', 'attempts', 'timestamp', 'error'].map(
  (name) => `q-dead-${name}`,
)
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export function letterTopicName(group: string): string {
  return topicPrefix + group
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
  return { key, value, headers: headers.concat(added), timestampMs: Math.max(0, timestampMs) }
}

/** Of a record of `$dlq.<group>`, to which only nodes write. */
export function decodeLetterCopy(stored: DecodedRecord): LetterCopy {
  const [id = '', groupId, homeId, resets, cause, attempts, failed, error = ''] = stored.headers
    .slice(-names.length)
    .map(({ value }) => decoder.decode(value ?? undefined))
  const [topic = '', partition, offset] = id.split('/')
  return {
    topic,
    partition: Number(partition),
    record: { ...stored, offset: Number(offset), headers: stored.headers.slice(0, -names.length) },
    groupId: Number(groupId),
    homeId: Number(homeId),
    resets: Number(resets),
    cause: cause as DeathCause,
    attempts: Number(attempts),
    failedTimestampMs: Number(failed),
    error,
  }
}

/** What a member shows of a record that it was handed. */
export function originalOf(topic: string, partition: number, record: DecodedRecord): PlacedRecord {
  return partition === replayPartition ? decodeLetterCopy(record) : { topic, partition, record }
}

/** Of the original, also when it is replayed. */
export function resetsOf(taken: Pick<TakenRecord, 'partition' | 'record' | 'resets'>): number {
  return (taken.partition === replayPartition ? decodeLetterCopy(taken.record) : taken).resets ?? 0
}
