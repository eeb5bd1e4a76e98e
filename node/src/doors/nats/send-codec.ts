// Encodes `send` for standard NATS clients. A request has one record: its value is the payload, and its options are
// headers. Unlike `produce`, `send` refuses every `q-` header that it does not know, so no option is ever ignored.

import {
  apiSubject,
  errorOfBody,
  headerNames,
  nearestName,
  type RecordHeader,
} from '@quorate/protocol'
import { type ReplyOf, type SendRequest, sendHeaders, shown } from '@quorate/protocol/private'
import { invalidRequest } from '../../api/request.ts'
import { looksLikeOurs, partitionOf, recordValueOf } from './plain-codec.ts'
import { errorReply, jsonReply, type WireReply, type WireRequest } from './wire.ts'

const options: readonly string[] = [
  headerNames.key,
  headerNames.partition,
  headerNames.tombstone,
  ...Object.values(sendHeaders).filter((name) => name !== sendHeaders.messageId),
]
const encoder = new TextEncoder()

export function decodeSend(request: WireRequest): SendRequest {
  const { headers } = request
  if (headers?.malformed !== undefined)
    throw invalidRequest(`header ${headers.malformed} is not UTF-8`)
  const given = new Map<string, string>()
  const kept: RecordHeader[] = []
  for (const [name, text] of headers?.entries ?? []) {
    const lowerName = name.toLowerCase()
    const isOption = options.includes(lowerName)
    if (!isOption && looksLikeOurs.test(name)) throw unknownHeader(name)
    if (!isOption) kept.push({ key: name, value: encoder.encode(text) })
    if (!isOption && lowerName !== sendHeaders.messageId) continue
    if (given.has(lowerName)) throw invalidRequest(`header ${name} is given more than once`)
    given.set(lowerName, text)
  }
  const key = given.get(headerNames.key)
  const record = {
    key: key === undefined ? undefined : encoder.encode(key),
    partition: partitionOf(headers),
    headers: kept,
    value: recordValueOf(request),
    delay: numberIfDigits(given.get(sendHeaders.delay)),
    ttl: numberIfDigits(given.get(sendHeaders.ttl)),
    idempotencyKey: given.get(sendHeaders.idempotencyKey) ?? given.get(sendHeaders.messageId),
    timer: given.get(sendHeaders.timer),
    cron: given.get(sendHeaders.cron),
    every: numberIfDigits(given.get(sendHeaders.every)),
    timeZone: given.get(sendHeaders.timeZone),
  }
  return { records: [record] }
}

function unknownHeader(name: string): Error {
  const meant = nearestName(name, options)
  const advice = meant === undefined ? `send knows ${options.join(', ')}` : `did you mean ${meant}?`
  return invalidRequest(`unknown header ${shown(name)}; ${advice}`)
}

/** Converts a duration without a unit to a number of milliseconds, because the value of a header is always text. */
function numberIfDigits(text: string | undefined): string | number | undefined {
  return text !== undefined && /^\d{1,16}$/.test(text) ? Number(text) : text
}

/** Replies with the result of the request's only record. */
export function encodeSent({ results: [result] }: ReplyOf<'send'>): WireReply {
  const error = errorOfBody(result)
  return error === undefined ? jsonReply(result) : errorReply(error)
}

const sendOnly: ReadonlySet<string> = new Set(Object.values(sendHeaders))

/** Encodes the reply to `produce`, with a warning if the request has a header that only `send` interprets. */
export function encodeProduced(
  reply: ReplyOf<'produce'>,
  { headers, topic }: WireRequest,
): WireReply {
  const [name] = headers?.entries.find(([each]) => sendOnly.has(each.toLowerCase())) ?? []
  if (name === undefined) return jsonReply(reply)
  const warning = `produce stores ${name} as an ordinary header; to make it take effect, use ${apiSubject('send', topic)}`
  return jsonReply({ ...reply, warning })
}
