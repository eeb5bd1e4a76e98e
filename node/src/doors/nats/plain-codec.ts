// Encodes `produce`, `next`, `receive` and `ack` for standard NATS clients. A record's value is the payload, and everything else
// is in headers. Record keys and headers are arbitrary bytes, but NATS headers are lines of text. Anything that would
// not arrive unchanged, or could be mistaken for one of quorate's headers, is therefore sent as base64.
// Acknowledgements use JetStream's syntax.

import {
  ackSubject,
  type Chunks,
  chunksOf,
  emptyChunks,
  headerNames,
  joinChunks,
  keptError,
  nearestName,
  nextHeaders,
  parseApiSubject,
  QuorateError,
  type RecordHeader,
} from '@quorate/protocol'
import {
  EncodedHeaders,
  headerCount,
  invalid,
  Mismatch,
  type NextRequest,
  type PlainAck,
  type PlainAckReply,
  type PlainLease,
  type PlainMessage,
  parseLease,
  type ReplyOf,
  type RequestOf,
  readValue,
  s,
  shown,
} from '@quorate/protocol/private'
import { invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { utf8Text } from '../../text/encoding.ts'
import { counted } from '../../text/units.ts'
import { jsonBodyInSteps, jsonReply, type WireReply, type WireRequest } from './wire.ts'

export type Header = readonly [name: string, value: string]

/** Matches an HTTP token, which every standard client accepts as a header name. */
const plainName = /^[\w!#$%&'*+.^`|~-]+$/
/** Matches quorate's own header names, and those under which standard clients store the status of a reply. */
const reservedName = /^(?:q-|status$|description$)/i
/** Matches values that are unsafe as text: clients trim whitespace, and terminals interpret control characters. */
const fragile = /^\s|\s$|[\p{Cc}\p{Zl}\p{Zp}]/u
/**
 * The overhead in bytes that is counted for each header, in addition to its text, against the size limit of a reply's
 * headers. It keeps the number of headers below `maxHeaders`.
 */
const lineBytes = 64
const forwardedNext = s.inline({ groupId: s.count, waitMs: s.count })

/** Decodes `next`. A peer that forwards it names the group and the time to wait. A client's body is ignored. */
export function* decodeNext({ payload, caller }: WireRequest): Steps<NextRequest> {
  const body = yield* jsonBodyInSteps(payload)
  if (caller.door !== 'mesh') return undefined
  const next = readValue(forwardedNext, body)
  if (next instanceof Mismatch) throw invalidRequest('a forwarded next needs groupId and waitMs')
  return next
}

/**
 * Maps each message that came from another node to its original reply, so that the reply reaches the client unchanged.
 * Decoding and re-encoding could reorder the values of a repeated header, because only base64-encoded headers carry
 * their position.
 */
const receivedAs = new WeakMap<PlainMessage, WireReply>()

export function encodeMessage(message: PlainMessage | undefined): WireReply {
  if (message === undefined)
    return { status: { code: 404, text: 'No Messages' }, payload: emptyChunks }
  return receivedAs.get(message) ?? replyOf(message)
}

/** Returns a reply to `next` in which the record's headers with these names are encoded as base64. */
export function withBase64Headers(reply: WireReply, names: RegExp): WireReply {
  const hasAny = Object.keys(reply.headers ?? {}).some((name) => names.test(name))
  const message = hasAny ? decodeMessage(reply) : undefined
  return message === undefined ? reply : replyOf(message, names)
}

function replyOf(message: PlainMessage, base64Names?: RegExp): WireReply {
  const headers: Header[] = [
    [nextHeaders.topic, message.topic],
    [nextHeaders.partition, String(message.partition)],
    [nextHeaders.offset, String(message.offset)],
    [nextHeaders.timestamp, String(message.timestampMs)],
    [nextHeaders.attempt, String(message.attempt)],
    [nextHeaders.ack, ackSubject(message.lease.node, message.lease.id)],
  ]
  if (message.value === null) headers.push([nextHeaders.tombstone, 'true'])
  let roomBytes: number = limits.plainHeaderBytesMax
  let omitted = headerCount(message.headers) + (message.key === null ? 0 : 1)
  for (const header of headersOf(message, base64Names)) {
    if (roomBytes < lineBytes) break
    const byteLength = lineBytes + header[0].length + Buffer.byteLength(header[1])
    if (byteLength > roomBytes) continue
    headers.push(header)
    roomBytes -= byteLength
    omitted -= 1
  }
  if (omitted > 0) headers.push([nextHeaders.omitted, String(omitted)])
  return { headers: Object.fromEntries(headers), payload: message.value ?? emptyChunks }
}

/**
 * Decodes another node's reply to `next`, reversing `encodeMessage`. The 404 status is not sent between nodes, so a
 * reply without headers means that there is no message.
 */
export function decodeMessage({ headers, payload: value }: WireReply): PlainMessage | undefined {
  if (headers === undefined) return undefined
  const { [nextHeaders.key]: key, [nextHeaders.keyBase64]: keyBase64 } = headers
  const given = Object.entries(headers)
  const plain = given.filter(([name]) => !reservedName.test(name))
  const encoded = given.filter(([name]) => name.startsWith(nextHeaders.header))
  let left = plain.length + encoded.length
  const decoded = new Array<RecordHeader | undefined>(
    left + Number(headers[nextHeaders.omitted] ?? 0),
  )
  // Restore the order of the record's headers. A base64-encoded header has its position in its name, and the
  // plain-text headers fill the remaining positions in order.
  for (let at = 0; left > 0 && at < decoded.length; at += 1) {
    const parts = headers[`${nextHeaders.header}${at}`]
      ?.match(/^(.*):(.*)$/)
      ?.slice(1)
      .map((part) => Buffer.from(part, 'base64'))
    const [name, text = ''] = parts ?? plain.shift() ?? []
    if (name === undefined) continue
    decoded[at] = { key: name.toString(), value: Buffer.from(text) }
    left -= 1
  }
  const message: PlainMessage = {
    topic: required(headers[nextHeaders.topic], 'a node names the topic of each message'),
    partition: Number(headers[nextHeaders.partition]),
    offset: Number(headers[nextHeaders.offset]),
    timestampMs: Number(headers[nextHeaders.timestamp]),
    attempt: Number(headers[nextHeaders.attempt]),
    lease: leaseOf(parseApiSubject(headers[nextHeaders.ack] ?? '')?.lease),
    key:
      keyBase64 === undefined
        ? key === undefined
          ? null
          : Buffer.from(key)
        : Buffer.from(keyBase64, 'base64'),
    headers: decoded,
    value: headers[nextHeaders.tombstone] === undefined ? value : null,
  }
  receivedAs.set(message, { headers, payload: value })
  return message
}

function* headersOf({ key, headers }: PlainMessage, base64Names?: RegExp): Generator<Header> {
  if (key !== null) {
    const text = plainText(key)
    yield text === undefined ? [nextHeaders.keyBase64, base64(key)] : [nextHeaders.key, text]
  }
  const seen = new Set<string>()
  for (const [at, header] of headers.entries()) {
    if (header === undefined) continue
    if (header instanceof EncodedHeaders) return
    const { key: name, value } = header
    const text = value === null ? '' : plainText(value)
    const isPlain = plainName.test(name) && !reservedName.test(name) && !seen.has(name)
    seen.add(name)
    if (isPlain && text !== undefined && !base64Names?.test(name)) yield [name, text]
    else yield [`${nextHeaders.header}${at}`, `${base64(name)}:${base64(value ?? '')}`]
  }
}

function plainText(bytes: Uint8Array): string | undefined {
  const text = utf8Text(bytes)
  return text === undefined || fragile.test(text) ? undefined : text
}

function base64(given: Uint8Array | string): string {
  return Buffer.from(given).toString('base64')
}

const decoder = new TextDecoder()

const ours: readonly string[] = [headerNames.key, headerNames.partition, headerNames.tombstone]
/** Matches names with quorate's prefix. It includes `q_`, because some protocols turn `-` into `_`. */
export const looksLikeOurs: RegExp = /^q[-_]/i

/**
 * Decodes a `produce` request. It refuses likely misspellings of quorate's headers, because ignoring `q-kye` would
 * store a record without a key.
 */
export function decodeRecord(request: WireRequest): RequestOf<'produce'> {
  const { headers } = request
  if (headers?.malformed !== undefined)
    throw invalidRequest(`header ${headers.malformed} is not UTF-8`)
  const kept = (headers?.entries ?? []).filter(([name]) => {
    if (!looksLikeOurs.test(name)) return true
    if (ours.includes(name.toLowerCase())) return false
    const meant = nearestName(name, ours)
    if (meant !== undefined) throw invalidRequest(`unknown header ${name}; did you mean ${meant}?`)
    return true
  })
  return {
    key: headers?.get(headerNames.key),
    partition: partitionOf(headers),
    headers: kept,
    value: recordValueOf(request),
  }
}

/** Returns the payload of a `produce` or `send` request, or null if the header `q-tombstone` is `true`. */
export function recordValueOf({ headers, payload }: WireRequest): Chunks | null {
  const name = headerNames.tombstone
  const text = headers?.get(name) ?? 'false'
  if (text === 'false') return payload
  if (text !== 'true') throw invalid(`${name} must be true or false, not ${shown(text)}`)
  if (payload.byteLength === 0) return null
  throw invalid(
    `a tombstone has no value, but the payload has ${counted(payload.byteLength, 'byte')}; leave out the payload or ${name}`,
  )
}

/** Parses the header `q-partition`. */
export function partitionOf(headers: WireRequest['headers']): number | undefined {
  const partition = headers?.get(headerNames.partition)
  if (partition !== undefined && !/^\d{1,9}$/.test(partition)) {
    const detail = `${headerNames.partition} must be the number of a partition, not ${JSON.stringify(partition)}`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  return partition === undefined ? undefined : Number(partition)
}

export function encodeRecord({ key, partition, headers, value }: RequestOf<'produce'>): {
  headers: Header[]
  payload: Chunks
} {
  const all: Header[] = [...headers]
  if (key !== undefined) all.push([headerNames.key, key])
  if (partition !== undefined) all.push([headerNames.partition, String(partition)])
  if (value === null) all.push([headerNames.tombstone, 'true'])
  return { headers: all, payload: value ?? emptyChunks }
}

export function* decodeAck({ lease: name, payload, caller }: WireRequest): Steps<PlainAck> {
  const lease = leaseOf(name)
  const body = decoder.decode(joinChunks(payload)).trim()
  if (body === '' || body === '+ACK') return { lease, kind: 'ack' }
  if (body === '+WPI') return { lease, kind: 'renew' }
  if (body === '-NAK') return { lease, kind: 'fail', error: body }
  if (body.startsWith('-NAK ')) return { lease, kind: 'fail', ...(yield* failureOf(body.slice(5))) }
  if (body === '+GET') return { lease, kind: 'value' }
  if (body === '+TERM') return { lease, kind: 'terminal', error: body }
  if (body.startsWith('+TERM ')) return { lease, kind: 'terminal', error: keptError(body.slice(6)) }
  if (body === 'give-back' && caller.isTrustedPeer) return { lease, kind: body }
  throw invalidRequest(
    'the body of an ack must be +ACK, -NAK, -NAK {"reason":text,"delay":nanoseconds}, +WPI, +GET or +TERM reason',
  )
}

export function encodeAck(ack: PlainAck): { subject: string; payload: Chunks } {
  return {
    subject: ackSubject(ack.lease.node, ack.lease.id),
    payload: chunksOf(Buffer.from(wordsOf(ack))),
  }
}

function wordsOf(ack: PlainAck): string {
  if (!('error' in ack))
    return { ack: '+ACK', renew: '+WPI', value: '+GET', 'give-back': 'give-back' }[ack.kind]
  if (ack.kind === 'terminal') return ack.error === '+TERM' ? ack.error : `+TERM ${ack.error}`
  const reason = ack.error === '-NAK' ? undefined : ack.error
  const delay = ack.afterMs === undefined ? undefined : ack.afterMs * 1e6
  return (reason ?? delay) === undefined ? '-NAK' : `-NAK ${JSON.stringify({ reason, delay })}`
}

/** Encodes the reply to `+GET` as that to `next`, and every other reply as JSON. */
export function encodeAckReply(reply: PlainAckReply): WireReply {
  return 'ok' in reply ? jsonReply(reply) : encodeMessage(reply)
}

export function decodeAckReply(reply: WireReply): PlainAckReply {
  if (reply.headers?.[nextHeaders.ack] === undefined) return { ok: true }
  return required(decodeMessage(reply), 'a reply with an ack subject has a message')
}

/** Encodes the reply to `receive`. Each message has the fields of `consume -o jsonl`, and the subject of its lease. */
export function encodeReceived({ messages, ...rest }: ReplyOf<'receive'>): WireReply {
  return jsonReply({
    ...rest,
    messages: messages.map(({ lease, ...message }) => {
      const { node, id } = leaseOf(lease)
      const { key, keyBase64, value, valueBase64, large } = message
      return {
        ...message,
        // This is null for a timestamp that is outside the range of Date.
        timestamp: new Date(message.timestampMs).toJSON(),
        ...((key ?? keyBase64 ?? large) === undefined && { key: null }),
        ...((value ?? valueBase64 ?? large) === undefined && { value: null }),
        ack: ackSubject(node, id),
      }
    }),
  })
}

function leaseOf(name = ''): PlainLease {
  const lease = parseLease(name)
  if (lease !== undefined) return lease
  throw invalidRequest(
    'an ack must be sent to the subject in the q-ack header of the reply to `next`, or in the ack field of a message from `receive`',
  )
}

/** Parses the argument of `-NAK`, which has a reason, a delay or both. */
function* failureOf(json: string): Steps<{ readonly error: string; readonly afterMs?: number }> {
  const isObject = json.trimStart().startsWith('{')
  const { reason, delay } = isObject ? yield* jsonBodyInSteps(chunksOf(Buffer.from(json))) : {}
  if (reason !== undefined && delay === undefined) {
    if (typeof reason === 'string') return { error: keptError(reason) }
    throw invalidRequest('the reason of -NAK must be a string')
  }
  // Earlier versions ignore every field beside the delay, so a reason that is not a string must not fail the request.
  const error = typeof reason === 'string' ? keptError(reason) : '-NAK'
  const mostNs = limits.backoffMsMax * 1e6
  if (typeof delay === 'number' && delay >= 0 && delay <= mostNs)
    return { error, afterMs: Math.ceil(delay / 1e6) }
  throw invalidRequest(
    `the argument of -NAK must be {"reason":text}, {"delay":nanoseconds} or both, with a delay from 0 to ${mostNs}`,
  )
}
