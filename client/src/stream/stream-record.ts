// Builds the record object that a program receives. The caller has already decoded and validated the value.
import type { DecodedRecord, RecordHeader } from '@quorate/protocol'
import {
  decodeHeaders,
  EncodedHeaders,
  type StoredForm,
  storedForm,
} from '@quorate/protocol/private'
import { lastTimeMs } from '../common/arguments.ts'
import { noteReadHeaders } from '../records/passed-on-headers.ts'

/** A record that was read from a topic. */
export interface StreamRecord<Value> {
  /**
   * The value, decoded by the topic's codec and schema. It is `null` if the record was stored without a value, as a
   * tombstone is. Use `withTombstones` to make the type and the schema accept that.
   */
  readonly value: Value
  /** The key decoded as UTF-8, or `null` if the record has no key. */
  readonly key: string | null
  /** The key as it is stored, or `null` if the record has no key. */
  readonly keyBytes: Uint8Array | null
  /** The headers decoded as UTF-8. If a name occurs more than once, this has its last value. */
  readonly headers: Readonly<Record<string, string>>
  /** All headers as they are stored, in order and with their values as bytes. */
  readonly rawHeaders: readonly RecordHeader[]
  /** The partition that holds the record. */
  readonly partition: number
  /** The record's position in its partition. */
  readonly offset: number
  /** The timestamp that the producer gave the record, clamped to the range of a `Date`. */
  readonly timestamp: Date
}

/** A record with the name of its topic, as streams and consumers deliver it. */
export interface TopicRecord<Value> extends StreamRecord<Value> {
  /** The name of the record's topic. It is useful when you read several topics with `topics()`. */
  readonly topic: string
}

const decoder = new TextDecoder()
const noHeaders: Readonly<Record<string, string>> = Object.freeze({})

export function streamRecord<Value>(
  record: DecodedRecord,
  topic: string,
  partition: number,
  value: Value,
): TopicRecord<Value> {
  const { key, headers, offset, timestampMs } = record
  if (headers.length === 1 && headers[0] instanceof EncodedHeaders)
    return withLazyHeaders(
      streamRecord({ ...record, headers: [] }, topic, partition, value),
      headers[0],
    )
  return {
    value,
    key: key === null ? null : textOf(key),
    keyBytes: key,
    headers: headers.length === 0 ? noHeaders : headerTexts(headers),
    rawHeaders: headers,
    topic,
    partition,
    offset,
    timestamp: dateOf(timestampMs),
  }
}

function dateOf(timestampMs: number): Date {
  if (Math.abs(timestampMs) <= lastTimeMs) return new Date(timestampMs)
  const value: StoredForm = { timestampMs }
  return Object.defineProperty(new Date(Math.sign(timestampMs) * lastTimeMs), storedForm, { value })
}

/** Gives a record its millions of headers, which are decoded only if the program asks for them. */
function withLazyHeaders<Read extends object>(record: Read, encoded: EncodedHeaders): Read {
  let raw: RecordHeader[] | undefined
  let texts: Readonly<Record<string, string>> | undefined
  const rawHeaders = (): RecordHeader[] => {
    raw ??= decodeHeaders(encoded)
    return raw
  }
  const headers = (): Readonly<Record<string, string>> => {
    texts ??= headerTexts(rawHeaders())
    return texts
  }
  const value: StoredForm = { headers: [encoded] }
  return Object.defineProperties(record, {
    headers: { get: headers },
    rawHeaders: { get: rawHeaders },
    [storedForm]: { value },
  })
}

function headerTexts(headers: readonly RecordHeader[]): Readonly<Record<string, string>> {
  const texts = Object.fromEntries(
    (headers.length > fewHeaders ? lastOfEachName(headers) : headers).map(({ key, value }) => [
      key,
      value === null ? '' : textOf(value),
    ]),
  )
  noteReadHeaders(texts)
  return texts
}

/** Beyond this many headers, repeated names are removed before their values are decoded. */
const fewHeaders = 64

function lastOfEachName(headers: readonly RecordHeader[]): RecordHeader[] {
  const last = new Map<string, RecordHeader>()
  for (const header of headers) last.set(header.key, header)
  return [...last.values()]
}

/**
 * The size up to which `textOf` decodes ASCII without a TextDecoder. V8 keeps such small arrays on its heap,
 * and a TextDecoder would first have to copy them out.
 */
const smallBytes = 64

function textOf(bytes: Uint8Array): string {
  if (bytes.length > smallBytes) return decoder.decode(bytes)
  // An ordinary array is much faster as a list of arguments than a typed one.
  const codes = new Array<number>(bytes.length)
  for (let at = 0; at < codes.length; at += 1) {
    if (bytes[at]! >= 0x80) return decoder.decode(bytes)
    codes[at] = bytes[at]!
  }
  return String.fromCharCode.apply(undefined, codes)
}
