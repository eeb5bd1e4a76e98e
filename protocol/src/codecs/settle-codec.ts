// Encodes and decodes `settle`, which reports the outcome of delivered records and is answered once they are
// committed. A request without settlements only updates the members' prefetch credit. A failed request gets a JSON
// `ErrorBody` instead of the reply below. Integers are big-endian.
//
//   settle-request = head *settlement                                  ; head: session-head.ts
//   settlement     = member:uint32 partition:uint32 term:uint32 token:uint64 offset:uint64
//                    kind:uint8(0 ack, 1 give-back, 2 fail, 3 terminal, 4 give-back of an abandoned record)
//                    [after-ms:int64 error:string]                     ; of 2 and 3; -1: the back-off
//   settle-reply   = version:uint8(1) answers:uint64 *result           ; in request order
//   result         = uint8(0 done, 1 lost, 2 retry)
import { type Chunks, chunksOf, joinChunks } from '../bytes/chunks.ts'
import { FieldReader, FieldWriter } from '../bytes/fields.ts'
import {
  invalid,
  readHead,
  readVersion,
  type SessionHead,
  writeHead,
  writeVersion,
} from './session-head.ts'
import type { RunName } from './take-codec.ts'

/**
 * What a member did with a record. Every kind except `ack` ends the record's run (see `RunName`), which cancels the
 * later records with the same key, including any still in transit. `give-back` does not count as an attempt, and
 * the run's earlier records stay in flight. `terminal` makes the record a dead letter immediately.
 */
export type SettlementKind = 'ack' | 'give-back' | 'fail' | 'terminal'

export interface Settlement extends RunName {
  readonly offset: number
  readonly kind: SettlementKind
  /**
   * Set on a `give-back` if the application left a `for await` loop without settling the record. It may be sent
   * only to a node whose `SessionReply` has `countsAbandoned`.
   */
  readonly abandoned?: boolean | undefined
  /** For `fail`, the delay to use instead of the group's backoff. */
  readonly afterMs?: number | undefined
  /** For `fail` and `terminal`, the error text. It is truncated to 512 bytes. */
  readonly error?: string | undefined
}

/**
 * The node's answer to one settlement. A *run* is a sequence of records with one key (see `RunName`).
 * - `done`: the settlement is committed.
 * - `lost`: the member no longer has this record or any later one of its run. The record is delivered
 *   again, unless this settlement or an earlier copy of it reached the log.
 * - `retry`: nothing has changed. Send it again, after the settlements of the run's earlier records.
 */
export type SettlementResult = 'done' | 'lost' | 'retry'

export interface SettleReply {
  /**
   * The number of replies to `take` so far. Later `take` replies contain no records that this `settle` request has
   * cancelled.
   */
  readonly answers: number
  readonly results: readonly SettlementResult[]
}

const kinds: readonly SettlementKind[] = ['ack', 'give-back', 'fail', 'terminal']
const abandonedKind = 4
const results: readonly SettlementResult[] = ['done', 'lost', 'retry']
const errorBytes = new Uint8Array(512)
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** Truncates an error text to the 512 bytes that are kept, without splitting a character. */
export function keptError(text: string): string {
  return decoder.decode(errorBytes.subarray(0, encoder.encodeInto(text, errorBytes).written))
}

/** Encodes a `settle` request. Each acknowledgement takes 29 bytes, and each failure at most 551. */
export function encodeSettleRequest(
  head: SessionHead,
  settlements: readonly Settlement[],
): Uint8Array {
  return encodeSettleRanges(head, settlements)
}

/** Works like `encodeSettleRequest`, but an item stands for `count` records with consecutive tokens and offsets. */
export function encodeSettleRanges(
  head: SessionHead,
  ranges: readonly (Settlement & { readonly count?: number })[],
): Uint8Array {
  const records = ranges.reduce((sum, { count = 1 }) => sum + count, 0)
  const fields = new FieldWriter(64 + 16 * head.credits.length + 29 * records)
  writeHead(fields, head)
  for (const range of ranges) writeRange(fields, range, range.count ?? 1)
  return fields.finish()
}

function writeRange(fields: FieldWriter, first: Settlement, count: number): void {
  const { member, partition, term, token, offset, kind } = first
  const number = first.abandoned ? abandonedKind : kinds.indexOf(kind)
  for (let at = 0; at < count; at += 1) {
    fields.uint32(member)
    fields.uint32(partition)
    fields.uint32(term)
    fields.uint64(token + at)
    fields.uint64(offset + at)
    fields.uint8(number)
    if (!isFailure(kind)) continue
    fields.int64(first.afterMs ?? -1)
    fields.string(keptError(first.error ?? ''))
  }
}

function isFailure(kind: SettlementKind): boolean {
  return kind === 'fail' || kind === 'terminal'
}

/**
 * Iterates over the settlements of a `settle` request. `next` loads each one into the reader's own fields, which
 * avoids allocating an object per settlement.
 */
export class SettleRequestReader implements Settlement {
  readonly head: SessionHead
  member = 0
  partition = 0
  term = 0
  token = 0
  offset = 0
  kind: SettlementKind = 'ack'
  abandoned: true | undefined
  afterMs: number | undefined
  error: string | undefined
  #fields: FieldReader

  /** Validates the whole request first, so QUORATE_INVALID_REQUEST means that nothing has changed. */
  constructor(request: Chunks) {
    const bytes = joinChunks(request)
    this.#fields = new FieldReader(bytes)
    this.head = readHead(this.#fields)
    const settlements = bytes.subarray(bytes.byteLength - this.#fields.remaining)
    while (this.#fields.remaining > 0) this.next()
    this.#fields = new FieldReader(settlements)
  }

  /** Moves to the next settlement. Returns false if there is none. */
  next(): boolean {
    const fields = this.#fields
    if (fields.remaining === 0) return false
    this.member = fields.uint32()
    this.partition = fields.uint32()
    this.term = fields.uint32()
    this.token = fields.uint64()
    this.offset = fields.uint64()
    const number = fields.uint8()
    this.abandoned = number === abandonedKind || undefined
    const kind = this.abandoned ? 'give-back' : kinds[number]
    if (kind === undefined) throw invalid('unknown kind of settlement')
    this.kind = kind
    const afterMs = isFailure(kind) ? fields.int64() : -1
    this.afterMs = afterMs < 0 ? undefined : afterMs
    this.error = isFailure(kind) ? fields.string() : undefined
    return true
  }
}

export function encodeSettleReply(reply: SettleReply): Chunks {
  const fields = new FieldWriter(9 + reply.results.length)
  writeVersion(fields)
  fields.uint64(reply.answers)
  for (const result of reply.results) fields.uint8(result === 'done' ? 0 : results.indexOf(result))
  return chunksOf(fields.finish())
}

/** Decodes the reply to `settle`. Throws QUORATE_INVALID_REQUEST if it is malformed. */
export function decodeSettleReply(bytes: Uint8Array): SettleReply {
  const fields = new FieldReader(bytes)
  readVersion(fields)
  const answers = fields.uint64()
  const read: SettlementResult[] = []
  while (fields.remaining > 0) {
    const result = results[fields.uint8()]
    if (result === undefined) throw invalid('unknown result of a settlement')
    read.push(result)
  }
  return { answers, results: read }
}
