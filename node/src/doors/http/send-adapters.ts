// Decodes the JSON records of `sendRecord` and `sendBatch`, and encodes their results. The field that holds a value
// says whether it is text, JSON or Base64, so the format is never guessed. `valueJson` is stored as it was written,
// because parsing and serializing it would round numbers such as 64-bit ids.

import {
  chunksOf,
  errorOfBody,
  expiryHeader,
  originHeader,
  QuorateError,
  type RecordHeader,
} from '@quorate/protocol'
import {
  duration,
  errorReply,
  type JsonSchema,
  type RecordContent,
  type ReplyOf,
  type Schema,
  type SendRecord,
  type SendRequest,
  sendRecordsMax,
  sent,
  validated,
} from '@quorate/protocol/private'
import { namesOf } from '../../api/json-steps.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { bytesOfBase64 } from '../../text/encoding.ts'
import { isJsonObject, mustBe } from '../../text/shown-json.ts'
import type { Adapter } from './adapter.ts'
import type { ReceivedRequest } from './json-body.ts'
import { checkName, invalid, type RequestFields, shown } from './parameters.ts'
import { type ApiAnswer, bodyOfError, errorAnswer } from './statuses.ts'

interface GivenRecord extends Partial<RecordContent> {
  readonly tombstone?: boolean
  readonly partition?: number
  readonly delay?: string | number
  readonly ttl?: string | number
  readonly idempotencyKey?: string
  readonly timer?: string
  readonly cron?: string
  readonly every?: string | number
  readonly timeZone?: string
  readonly producer?: string
  readonly sequence?: number
  readonly retry?: boolean
}

const text: JsonSchema = { type: 'string', nullable: true }
const texts: JsonSchema = {
  type: 'object',
  additionalProperties: { type: 'string' },
  nullable: true,
}
const numberingFields = {
  producer: { ...text, description: 'a string that createProducer has returned' },
  sequence: {
    type: 'integer',
    minimum: 0,
    maximum: 32_767,
    description: "an integer from 0 to 32767 that rises with each of the producer's requests",
    nullable: true,
  },
  retry: {
    type: 'boolean',
    description: 'true if an earlier attempt with this sequence may have stored the record',
    nullable: true,
  },
} satisfies Record<string, JsonSchema>
const checkedFields = {
  key: text,
  keyBase64: text,
  partition: { type: 'integer', minimum: 0, nullable: true },
  headers: texts,
  headersBase64: texts,
  value: text,
  valueBase64: text,
  tombstone: {
    type: 'boolean',
    description: 'true for a record with a key and no value',
    nullable: true,
  },
  delay: {
    ...duration,
    description: 'a duration such as "30s", a number of milliseconds or an RFC 3339 time',
    nullable: true,
  },
  ttl: { ...duration, nullable: true },
  idempotencyKey: text,
  timer: {
    ...text,
    description: 'a string that names the timer or schedule to set or replace',
  },
  cron: { ...text, description: 'a cron expression with five fields, such as "30 2 * * *"' },
  every: { ...duration, nullable: true },
  timeZone: { ...text, description: 'the IANA name of the time zone of cron; the default is UTC' },
  ...numberingFields,
} satisfies Record<string, JsonSchema>
const givenRecord: Schema<GivenRecord> = { type: 'object', properties: checkedFields }
const givenNumbering: Schema<NonNullable<SendRequest['numbering']>> = {
  type: 'object',
  properties: numberingFields,
}
const batchFields = ['records', ...Object.keys(numberingFields)]
const valueFields = ['value', 'valueJson', 'valueBase64']
const recordFields = [...Object.keys(checkedFields), 'valueJson']
/** The fields that describe where a record was read. They are ignored, so that such a record can be sent as it is. */
const positionFields = [
  'id',
  'topic',
  'offset',
  'timestamp',
  'timestampMs',
  'headerList',
  'valueBytes',
  'attempt',
  'lease',
]

const newRecord: JsonSchema = {
  title: 'NewRecord',
  description: 'a tombstone, or a record with exactly one of value, valueJson and valueBase64',
  type: 'object',
  properties: { ...checkedFields, valueJson: { description: 'any JSON value' } },
}
const results: JsonSchema = { type: 'array', items: { anyOf: [sent, errorReply] } }

export const sendRecord: Adapter = {
  summary: 'Stores one record at once, after a delay or on a schedule.',
  body: newRecord,
  reply: sent,
  takesIdempotencyKey: true,
  verbatim: { name: 'valueJson', depth: 1 },
  *decodeInSteps(received): Steps<SendRequest> {
    return { records: [yield* recordOf(received.body, headerKey(received))] }
  },
  encode: ({ results: [result] }: ReplyOf<'send'>): ApiAnswer => {
    const error = errorOfBody(result)
    return error === undefined ? { status: 200, body: result as object } : errorAnswer(error, true)
  },
}

export const sendBatch: Adapter = {
  summary: 'Stores several records, and returns a result for each.',
  body: {
    title: 'NewRecords',
    type: 'object',
    properties: {
      records: { type: 'array', items: newRecord, minItems: 1, maxItems: sendRecordsMax },
      ...numberingFields,
    },
    required: ['records'],
    additionalProperties: false,
  },
  reply: { title: 'SentRecords', type: 'object', properties: { results }, required: ['results'] },
  error: { ...errorReply, title: 'BatchError', properties: { ...errorReply.properties, results } },
  takesIdempotencyKey: true,
  verbatim: { name: 'valueJson', depth: 3 },
  decodeInSteps: decodeBatch,
  encode: encodeBatch,
}

function* decodeBatch(received: ReceivedRequest): Steps<SendRequest> {
  const fields = received.body
  for (const name of Object.keys(fields)) checkName('body field', name, batchFields)
  const { records, ...others } = fields
  const numbering = validated(givenNumbering, others, 'the body')
  if (!Array.isArray(records)) throw invalid(mustBe('records', 'a list of records', records))
  if (records.length < 1 || records.length > sendRecordsMax) {
    throw invalid(`records must have 1 to ${sendRecordsMax} items, not ${records.length}`)
  }
  const key = headerKey(received)
  // `quorate produce` derives the keys of its lines in the same way, so either can repeat what the other has sent.
  const keyAt = (at: number): string | undefined =>
    key === undefined || at === 0 ? key : `${key}\nline ${at + 1}`
  const decodedRecords: SendRecord[] = []
  for (const [at, record] of records.entries()) {
    try {
      decodedRecords.push(yield* recordOf(record, keyAt(at)))
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      throw new QuorateError(error.code, `records[${at}]: ${error.detail}`)
    }
    yield
  }
  return { records: decodedRecords, numbering }
}

/** Answers with the worst failure, so that a client which checks only the status notices that a record is missing. */
function encodeBatch(reply: ReplyOf<'send'>): ApiAnswer {
  const errors = reply.results.map(errorOfBody)
  const failures = errors.filter((error) => error !== undefined)
  const worst =
    failures.find(({ outcome }) => outcome === 'unknown') ??
    failures.find(({ retriable }) => !retriable) ??
    failures[0]
  if (worst === undefined) return { status: 200, body: reply }
  const detail = `${failures.length} of ${errors.length} records failed, and results says which`
  // `not-applied` would invite the client to send the whole batch again, including the records that were stored.
  const isPartial = failures.length < errors.length && worst.outcome !== 'unknown'
  const { error } = bodyOfError(worst)
  const overall = {
    ...error,
    message: `${detail}: ${error.message}`,
    ...(isPartial && { outcome: 'none' }),
  }
  return { ...errorAnswer(worst, true), body: { error: overall, results: reply.results } }
}

/** Returns the value of the `Idempotency-Key` header, which the standard writes in quotes and most programs do not. */
function headerKey({ idempotencyKey: header }: ReceivedRequest): string | undefined {
  if (header === undefined) return undefined
  const quoted = /^"((?:[^"\\]|\\["\\])*)"$/.exec(header)?.[1]
  const key = quoted?.replaceAll(/\\(.)/g, '$1') ?? header
  // Clients encode other characters in different ways, so one key could become two.
  if (/^[ -~]+$/.test(key)) return key
  throw invalid(
    'Idempotency-Key must be printable ASCII and not empty; put any other key in the field idempotencyKey',
  )
}

/** `key` is the idempotency key that the header gives the record. */
function* recordOf(fields: unknown, key: string | undefined): Steps<SendRecord> {
  if (!isJsonObject(fields)) throw invalid(mustBe('a record', 'an object', fields))
  const wasRead = typeof fields['offset'] === 'number'
  if (fields['truncated'] || fields['large']) {
    throw invalid('this record was read without its whole value, so it cannot be sent as it is')
  }
  for (const name of Object.keys(fields)) {
    if (!wasRead || !positionFields.includes(name)) checkName('record field', name, recordFields)
  }
  if (typeof (fields['value'] ?? '') !== 'string') {
    throw invalid('value must be a string; to send any other JSON value, use valueJson')
  }
  const given = validated(givenRecord, fields, 'a record')
  const isJson = Object.hasOwn(fields, 'valueJson')
  const values = valueFields.filter((name) => (name === 'valueJson' ? isJson : name in given))
  // Many JSON libraries write null for a field that is not set, so a missing value alone must not delete a key. A
  // tombstone therefore needs the flag, unless the record was read from a topic and is being sent again.
  const isTombstone = given.tombstone ?? (wasRead && values.length === 0)
  if (isTombstone && values.length > 0)
    throw invalid(`a tombstone has no value, but this record has ${values.join(' and ')}`)
  if (!isTombstone && values.length !== 1) {
    const found =
      values.length === 0 ? 'none; to delete a key, set tombstone to true' : values.join(' and ')
    throw invalid(
      `a record needs exactly one of value, valueJson and valueBase64, but has ${found}`,
    )
  }
  if (given.key !== undefined && given.keyBase64 !== undefined) {
    throw invalid('a record cannot have both key and keyBase64')
  }
  if (key !== undefined && (given.idempotencyKey ?? key) !== key) {
    throw invalid('give either the header Idempotency-Key or the field idempotencyKey')
  }
  const value = isJson ? String(fields['valueJson']) : given.value
  const hasHeaders = 'headers' in given || 'headersBase64' in given
  return {
    key: bytesOf('key', given.key, given.keyBase64),
    // The partition of a record that was read belongs to its old topic.
    partition: wasRead ? undefined : given.partition,
    headers: hasHeaders ? yield* headersOf(fields, wasRead) : [],
    value: isTombstone ? null : chunksOf(bytesOf('value', value, given.valueBase64) as Uint8Array),
    delay: given.delay,
    ttl: given.ttl,
    idempotencyKey: given.idempotencyKey ?? key,
    timer: given.timer,
    cron: given.cron,
    every: given.every,
    timeZone: given.timeZone,
    producer: given.producer,
    sequence: given.sequence,
    retry: given.retry,
  }
}

function describesOldRecord(header: string): boolean {
  return header === expiryHeader || header === originHeader || header.startsWith('q-dead-')
}

/**
 * A header in `headersBase64` replaces the one with the same name in `headers`. The schema has checked that both are
 * objects, but it has seen only the first few thousand of their members.
 */
function* headersOf(record: RequestFields, wasRead: boolean): Steps<RecordHeader[]> {
  const plain = (record['headers'] ?? {}) as RequestFields
  const coded = (record['headersBase64'] ?? {}) as RequestFields
  const headers: RecordHeader[] = []
  for (const listed of [plain, coded]) {
    for (const key of namesOf(listed)) {
      yield
      if (listed === coded && Object.hasOwn(plain, key)) continue
      const name = `the header ${shown(key)}`
      const isCoded = Object.hasOwn(coded, key)
      const given = isCoded ? coded[key] : plain[key]
      if (typeof given !== 'string') throw invalid(mustBe(name, 'a string', given))
      checkUnicode(name, key)
      const value = isCoded ? decoded(name, given) : encoded(name, given)
      if (!wasRead || !describesOldRecord(key)) headers.push({ key, value })
    }
  }
  return headers
}

function bytesOf(
  name: string,
  plain: string | undefined,
  base64: string | undefined,
): Uint8Array | undefined {
  if (plain !== undefined) return encoded(name, plain)
  return base64 === undefined ? undefined : decoded(`${name}Base64`, base64)
}

function encoded(name: string, plain: string): Uint8Array {
  checkUnicode(name, plain)
  return Buffer.from(plain)
}

function decoded(name: string, base64: string): Uint8Array {
  const bytes = bytesOfBase64(base64)
  if (bytes === undefined) throw invalid(mustBe(name, 'Base64', base64))
  return bytes
}

/** UTF-8 cannot encode an unpaired surrogate, so it would be stored as U+FFFD. */
function checkUnicode(name: string, plain: string): void {
  if (!plain.isWellFormed())
    throw invalid(`${name} contains an unpaired surrogate, which is not valid Unicode`)
}
