// The mark that a handled message leaves in a store: its key, and what is kept with it. Both are stored
// formats. Knows no store; used by find-mark.ts.
//
//   quorate/mark/<group>/<topic>/<partition>/<offset>/<resets>/<record>     of a message
//   quorate/mark/<group>/<topic>/key/<hash>                                 of an idempotency key
//
// The names in a key are for people. They come back with a topic, group or cluster that is made again, so
// both hashes also cover the scope that `join` gave.
import { createHash } from 'node:crypto'
import { messageIdOf, resetsOf } from '@quorate/protocol'
import { invalid, shown } from '../arguments.ts'
import type { Lease } from '../core/group/lease.ts'
import type { TransactionRecord } from '../core/transact/shares.ts'

/** The message whose handler has made a mark. */
export interface Maker {
  readonly id: string
  /** A hash, also of its content: a cluster that is restored from a backup gives out offsets again. */
  readonly record: string
  readonly resets: number
}

export interface Mark extends Maker {
  readonly sends: readonly TransactionRecord[]
}

export interface MarkNames {
  readonly maker: Maker
  /** Of the value as it is stored. */
  readonly signature: string
  readonly ofMessage: string
  readonly ofKey: string | undefined
}

/** Bytes are base64. */
interface KeptRecord extends Pick<TransactionRecord, 'topic' | 'partition' | 'timestampMs'> {
  readonly ttlMs: number | undefined
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly (readonly [string, string | null])[]
}

export function markNames(group: string, lease: Lease, key: string | undefined): MarkNames {
  const { original } = lease
  const { markScope } = lease.run.member.joined
  const { value, timestampMs } = original.record
  const id = messageIdOf(original)
  const signature = value === null ? '' : hashOf(value)
  // The copy of a dead letter has no time before 1970.
  const record = hashOf(JSON.stringify([markScope, id, Math.max(0, timestampMs), signature]))
  const resets = resetsOf(lease.taken)
  const prefix = `quorate/mark/${group}`
  return {
    maker: { id, record, resets },
    signature,
    ofMessage: `${prefix}/${id}/${resets}/${record}`,
    ofKey: key && `${prefix}/${original.topic}/key/${hashOf(JSON.stringify([markScope, key]))}`,
  }
}

export function encodeMark(mark: Mark): string {
  const kept = (record: TransactionRecord): KeptRecord => ({
    topic: record.topic,
    partition: record.partition,
    timestampMs: record.timestampMs,
    ttlMs: record.terms?.ttlMs,
    key: base64Of(record.key),
    value: base64Of(record.value),
    headers: record.headers.map(({ key, value }) => [key, base64Of(value)]),
  })
  return JSON.stringify({ ...mark, sends: mark.sends.map(kept) })
}

export function decodeMark(text: string): Mark {
  const sent = ({ ttlMs, ...kept }: KeptRecord): TransactionRecord => ({
    ...kept,
    terms: ttlMs === undefined ? undefined : { ttlMs },
    key: bytesOf(kept.key),
    value: bytesOf(kept.value),
    headers: kept.headers.map(([key, value]) => ({ key, value: bytesOf(value) })),
  })
  try {
    const mark = JSON.parse(text) as Maker & { readonly sends: readonly KeptRecord[] }
    return { ...mark, sends: mark.sends.map(sent) }
  } catch (error) {
    throw invalid(`the store has kept ${shown(text)}, not the text that the work gave it`, error)
  }
}

/** 132 bits. */
function hashOf(content: string | Uint8Array): string {
  return createHash('sha256').update(content).digest('base64url').slice(0, 22)
}

function base64Of(bytes: Uint8Array | null): string | null {
  return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
}

function bytesOf(base64: string | null): Uint8Array | null {
  return base64 === null ? null : Buffer.from(base64, 'base64')
}
