// A mark is the entry that a handled message leaves in a store. This file defines its key and its value,
// which are both stored formats, and finds the mark that applies to a message.
//   quorate/mark/<group>/<topic>/<partition>/<offset>/<resets>/<record>     for a message
//   quorate/mark/<group>/<topic>/key/<hash>                                 for an idempotency key
//   quorate/mark/<group>/<topic>/alias/<hash>                               for an identity; see `findMark`
// The names in a key only make it readable. A re-created topic, group or cluster has the same name as before,
// so `<record>` and `<hash>` also include the `markScope` that `join` returned, which distinguishes them.
import { createHash } from 'node:crypto'
import { messageIdOf, resetsOf } from '@quorate/protocol'
import { identityOf, isOfPartition, tickIdentity } from '@quorate/protocol/private'
import { invalid, shown } from '../../common/arguments.ts'
import type { Lease } from '../../core/group/lease.ts'
import { isDelayed, type TransactionRecord } from '../../core/transact/shares.ts'
import { markKeyPrefix } from '../../stores/table.ts'

/** Identifies the message whose handler created a mark. */
export interface Maker {
  readonly id: string
  /**
   * A hash of the record's position and content. The position alone is not unique, because a cluster that goes
   * back to copies of its data directories reuses offsets.
   */
  readonly record: string
  readonly resets: number
}

interface Mark extends Maker {
  readonly sends: readonly TransactionRecord[]
}

export interface MarkNames {
  readonly maker: Maker
  /** A hash of the record's value, to detect a different value under the same idempotency key. */
  readonly signature: string
  readonly prefix: string
  readonly ofKey: string | undefined
  /** The key of the record's alias, or undefined if the record has no identity. */
  readonly ofIdentity: string | undefined
  readonly isTick: boolean
}

/** A record that the handler sent, in the form in which a mark stores it, with all bytes in base64. */
interface KeptRecord extends Pick<TransactionRecord, 'topic' | 'partition' | 'timestampMs'> {
  readonly ttlMs: number | undefined
  /** The due time in cluster time, so that sending the record again does not restart its delay. */
  readonly dueMs: number | undefined
  readonly timer: string | undefined
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly (readonly [string, string | null])[]
}

/**
 * The JSON value of a mark. Clients of version 0.2.0 would ignore `dueMs` and send the record early. A mark with a
 * delayed record therefore keeps its records in `records`, and has a string in `sends`. Those clients then fail the
 * attempt, and quote the string in their error.
 */
type KeptMark = Maker &
  (
    | { readonly sends: readonly KeptRecord[] }
    | { readonly sends: string; readonly records: readonly KeptRecord[] }
  )

export function markNames(group: string, lease: Lease, key: string | undefined): MarkNames {
  const { original } = lease
  const { markScope } = lease.run.member.joined
  const { value, key: recordKey } = original.record
  const id = messageIdOf(original)
  const signature = value === null ? '' : hashOf(value)
  // A copy in the dead-letter topic cannot have a negative timestamp. Clamp the timestamp to 0 here too, so
  // that a record and its copy have the same hash.
  const timestampMs = Math.max(0, original.record.timestampMs)
  const record = hashOf(JSON.stringify([markScope, id, timestampMs, signature]))
  const resets = resetsOf(lease.taken)
  const prefix = `${markKeyPrefix}${group}`
  const identity = identityOf(lease.topic, lease.taken)
  const isTick = identity === tickIdentity
  const aliasKey = (name: string): string => {
    const partition = isOfPartition(name) ? original.partition : null
    // A tick is the same one even if its schedule had another value in the lost cluster.
    const content = [base64Of(recordKey), timestampMs, isTick ? null : signature]
    const hash = hashOf(JSON.stringify([markScope, name, partition, ...content]))
    return `${prefix}/${original.topic}/alias/${hash}`
  }
  return {
    maker: { id, record, resets },
    signature,
    prefix,
    isTick,
    ofIdentity: identity && aliasKey(identity),
    ofKey: key && `${prefix}/${original.topic}/key/${hashOf(JSON.stringify([markScope, key]))}`,
  }
}

function positionKey({ prefix }: MarkNames, { id, resets, record }: Maker): string {
  return `${prefix}/${id}/${resets}/${record}`
}

/** Encodes a mark. Each delayed record must have its `dueMs`. */
export function encodeMark({ sends, ...maker }: Mark): string {
  const kept = (record: TransactionRecord): KeptRecord => ({
    topic: record.topic,
    partition: record.partition,
    timestampMs: record.timestampMs,
    ttlMs: record.terms?.ttlMs,
    dueMs: record.dueMs,
    timer: record.terms?.timer,
    key: base64Of(record.key),
    value: base64Of(record.value),
    headers: record.headers.map(({ key, value }) => [key, base64Of(value)]),
  })
  const records = sends.map(kept)
  const mark: KeptMark = sends.some(isDelayed)
    ? { sends: 'upgrade the client', ...maker, records }
    : { ...maker, sends: records }
  return JSON.stringify(mark)
}

export function decodeMark(text: string): Mark {
  const sent = ({ ttlMs, timer, ...kept }: KeptRecord): TransactionRecord => ({
    ...kept,
    terms: termsOf(ttlMs, kept.dueMs, timer),
    key: bytesOf(kept.key),
    value: bytesOf(kept.value),
    headers: kept.headers.map(([key, value]) => ({ key, value: bytesOf(value) })),
  })
  try {
    const mark = JSON.parse(text) as KeptMark
    const { id, record, resets } = mark
    return { id, record, resets, sends: ('records' in mark ? mark.records : mark.sends).map(sent) }
  } catch (error) {
    throw invalid(
      `the store returned ${shown(text)}, not the string that it was given to save`,
      error,
    )
  }
}

function termsOf(ttlMs?: number, dueMs?: number, timer?: string): TransactionRecord['terms'] {
  if (dueMs !== undefined) return { ttlMs, delay: { atMs: dueMs }, timer }
  return ttlMs === undefined ? undefined : { ttlMs }
}

/** Returns the first 132 bits of the SHA-256 hash. */
export function hashOf(content: string | Uint8Array): string {
  return createHash('sha256').update(content).digest('base64url').slice(0, 22)
}

function base64Of(bytes: Uint8Array | null): string | null {
  return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
}

function bytesOf(base64: string | null): Uint8Array | null {
  return base64 === null ? null : Buffer.from(base64, 'base64')
}

export interface StoredMark extends Mark {
  readonly key: string
  readonly signature: string
}

export interface Marks {
  find(key: string): Promise<StoredMark | undefined>
  /** Returns the mark with this key. If it does not exist, runs the handler and creates the mark for `maker`. */
  findOrMake(key: string, maker: Maker): Promise<StoredMark>
  /** Returns the alias with this key. If it does not exist, stores `maker` under it, and does not run the handler. */
  findOrAlias(key: string, maker: Maker): Promise<Maker>
}

type Finding =
  | { readonly mark: StoredMark }
  /** The id of an earlier message that had the same idempotency key, and whether it also had the same value. */
  | { readonly earlierId: string; readonly isSameValue: boolean }

/**
 * Finds or creates the mark of a message. The mark decides whether the handler runs, and which records are sent
 * with the acknowledgement.
 *
 * A record with an identity may be delivered at several positions, because a restore gives it a new one. Before its
 * handler first runs, an alias therefore stores its position under its identity, and every later delivery uses the
 * mark of that position. The mark itself stays under the position, where clients of version 0.2.0 look for it.
 */
export async function findMark(marks: Marks, names: MarkNames): Promise<Finding> {
  const { maker, ofIdentity } = names
  const first = ofIdentity === undefined ? maker : await marks.findOrAlias(ofIdentity, maker)
  if (first.record === maker.record) return findMarkOf(maker, marks, names)
  // A client that does not know aliases may have handled the record at its new position.
  const mark = await marks.find(positionKey(names, maker))
  if (mark !== undefined) return { mark }
  // If a group reset has caused this delivery, the handler must run again.
  const resets = maker.resets > 0 ? maker.resets : first.resets
  return findMarkOf({ id: first.id, record: first.record, resets }, marks, names)
}

/**
 * Finds or creates the mark of the message that `maker` identifies. Only the message that created a mark sends the
 * records saved in it, because that message is redelivered until they are sent.
 *
 * A mark is stored under either the message's position or its idempotency key. The first form includes the
 * number of group resets, so that a reset makes the handler run again. The second does not, because records
 * with one idempotency key may be in partitions that were reset a different number of times. After a reset, the
 * message that created an idempotency key's mark is handled again, and gets a second mark under its position.
 */
async function findMarkOf(maker: Maker, marks: Marks, names: MarkNames): Promise<Finding> {
  const { signature, ofKey } = names
  const ofMessage = positionKey(names, maker)
  if (ofKey === undefined) return { mark: await marks.findOrMake(ofMessage, maker) }
  // After a group reset, look for the message's own mark first, because the mark of its idempotency key is
  // older and may have expired.
  const repeated = maker.resets > 0 ? await marks.find(ofMessage) : undefined
  if (repeated !== undefined) return { mark: repeated }
  const first = await marks.findOrMake(ofKey, maker)
  const isSameValue = first.signature === signature
  const isSameRecord = first.record === maker.record || first.record === names.maker.record
  if (!isSameValue || !isSameRecord) return { earlierId: first.id, isSameValue }
  if (first.resets > maker.resets) return { mark: { ...first, sends: [] } }
  return { mark: first.resets === maker.resets ? first : await marks.findOrMake(ofMessage, maker) }
}

/** Returns the records that a mark holds, with names that are the same each time they are sent. */
export function sendsOf({ record, resets, sends }: Mark): TransactionRecord[] {
  return sends.map((sent, index) => ({ ...sent, name: `${record}/${resets}/${index}` }))
}
