// The producer spans. Each send gets one, and its context travels in the record's headers. The headers are added
// after the record is encoded, so they cannot change its key, its partition or its idempotency hashes.
import type { RecordHeader } from '@quorate/protocol'
import { sizeOf } from '@quorate/protocol/private'
import { isLargeRecord } from '../core/cluster/record-sizes.ts'
import type { Attributes } from '../tracing/api.ts'
import type { StartedSpan, Thrown, Tracing } from '../tracing/tracing.ts'
import type { DelayedSendResult, EncodedRecord, Send, SendResult } from './send.ts'

/** Traces a `producer.send` until it is acknowledged or fails. The send must not have started. */
export function traceSend(tracing: Tracing, send: Send): void {
  const started = tracing.start('send', send.topic)
  if (started === undefined) return
  replaceHeaders(send, tracing.inject(started, send.headers), Number.POSITIVE_INFINITY)
  send.observe(
    (result) => tracing.end(started, undefined, resultAttributes(send.topic, result)),
    (thrown) => tracing.end(started, { thrown }),
  )
}

/**
 * Traces a send whose arguments were refused. A span's name contains the topic's name, so there is no span if `topic`
 * has none.
 */
export function traceRefusal(tracing: Tracing, topic: unknown, thrown: unknown): void {
  const { name } = Object(topic) as { readonly name?: unknown }
  const started = typeof name === 'string' ? tracing.start('send', name) : undefined
  if (started !== undefined) tracing.end(started, { thrown })
}

interface OpenSend {
  readonly started: StartedSpan
  readonly record: EncodedRecord
  /** The record's headers with the span's context. */
  readonly headers: readonly RecordHeader[] | undefined
}

/** The spans of the sends in one attempt of a transaction. They all end with its outcome. */
export class TransactionSpans {
  readonly #tracing: Tracing
  #open: OpenSend[] = []

  constructor(tracing: Tracing) {
    this.#tracing = tracing
  }

  add(record: EncodedRecord): void {
    const started = this.#tracing.start('send', record.topic)
    if (started === undefined) return
    this.#open.push({ started, record, headers: this.#tracing.inject(started, record.headers) })
  }

  refused(topic: unknown, thrown: unknown): void {
    traceRefusal(this.#tracing, topic, thrown)
  }

  /**
   * Adds each span's trace context to its record's headers. `roomBytes` is how much the transaction may still grow, and
   * a record whose context does not fit keeps its headers. Call it after the last send, when that size is known.
   */
  writeHeaders(roomBytes: number): void {
    let leftBytes = roomBytes
    for (const { record, headers } of this.#open) {
      leftBytes -= replaceHeaders(record, headers, leftBytes)
    }
  }

  /** Ends the open spans, as successful unless there is a `failure`. */
  end(failure?: Thrown): void {
    for (const { started } of this.#open) this.#tracing.end(started, failure)
    this.#open = []
  }

  /** Ends the spans when the transaction's promise settles. Returns a promise that then settles in the same way. */
  async endWith<Result>(outcome: Promise<Result>): Promise<Result> {
    try {
      const result = await outcome
      this.end()
      return result
    } catch (thrown) {
      this.end({ thrown })
      throw thrown
    }
  }
}

/** Returns the spans for a new transaction, or undefined if tracing is off. */
export function transactionSpans(tracing: Tracing | undefined): TransactionSpans | undefined {
  return tracing && new TransactionSpans(tracing)
}

/**
 * Replaces the record's headers, unless it would become too large or grow by more than `roomBytes`. For a large record
 * the core decides, once it knows the topic's limit. Returns by how many bytes the record may have grown.
 */
function replaceHeaders(
  record: EncodedRecord,
  headers: readonly RecordHeader[] | undefined,
  roomBytes: number,
): number {
  if (headers === undefined) return 0
  const sizeBytes = sizeOf({ ...record, headers })
  const addedBytes = sizeBytes - sizeOf(record)
  if (addedBytes > roomBytes) return 0
  if (!isLargeRecord(sizeBytes)) {
    record.headers = headers
    return addedBytes
  }
  // No group can receive a record whose headers alone are large.
  const hasLargeHeaders = isLargeRecord(sizeOf({ ...record, key: null, value: null, headers }))
  if (hasLargeHeaders || !isLargeRecord(sizeOf(record))) return 0
  record.tracedHeaders = headers
  return Math.max(0, addedBytes)
}

function resultAttributes(topic: string, result: SendResult | DelayedSendResult): Attributes {
  const duplicate = result.duplicate && { 'messaging.quorate.duplicate': true }
  if (!('offset' in result)) return { ...duplicate }
  const { partition, offset } = result
  return {
    ...duplicate,
    'messaging.destination.partition.id': String(partition),
    ...(offset >= 0 && { 'messaging.message.id': `${topic}/${partition}/${offset}` }),
  }
}
