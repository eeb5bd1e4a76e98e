// Decodes `receive` and the routes below /leases. Those are the operation `ack` for one lease, and `http-settle` for several.

import { emptyChunks, joinChunks, keptError, nextHeaders } from '@quorate/protocol'
import {
  duration,
  errorReply,
  type JsonSchema,
  operationOf,
  type PlainAck,
  type PlainLease,
  type PlainMessage,
  type PlainSettle,
  type PlainSettleKind,
  parseLease,
  quietDurationMs,
  type ReplyOf,
  type Schema,
  validated,
} from '@quorate/protocol/private'
import { ReceivedMessages } from '../../api/received-messages.ts'
import { limits } from '../../limits/limits.ts'
import { durationText } from '../../text/units.ts'
import type { Adapter } from './adapter.ts'
import { checkName, invalid, type RequestFields, shown } from './parameters.ts'

interface Failure {
  readonly reason?: string
  readonly delay?: string | number
  readonly terminal?: boolean
}

const failure: Schema<Failure> = {
  title: 'Failure',
  type: 'object',
  properties: {
    reason: { type: 'string', nullable: true },
    delay: { ...duration, nullable: true },
    terminal: { type: 'boolean', nullable: true },
  },
  additionalProperties: false,
}

export const acknowledge = withoutBody(
  'ack',
  'Acknowledges a message, so that its group does not receive it again.',
)
export const extend = withoutBody('renew', 'Extends the lease of a message to 30 seconds from now.')

/** The most messages that one request receives or settles. A NATS reply has room for the subjects of only 100. */
const batchMax = 1000

const { request: receiveRequest } = operationOf('receive')

export const receive: Adapter = {
  request: {
    ...receiveRequest,
    properties: {
      ...receiveRequest.properties,
      max: { ...receiveRequest.properties?.['max'], maximum: batchMax },
    },
  },
  encode: (reply: ReplyOf<'receive'>) => {
    if (!(reply instanceof ReceivedMessages)) return { status: 200, body: reply }
    const headers = reply.hasRawValues ? { 'content-type': rawValuesType } : {}
    return { status: 200, headers, body: reply.toBytes() }
  },
}

/** The media type of a reply to `receive` whose values follow its JSON as bytes. */
const rawValuesType = 'application/vnd.quorate.messages'

/** Returns true if the header `Accept` names that type. A wildcard does not count, because most clients send one. */
export function acceptsRawValues(accept = ''): boolean {
  return accept.split(',').some((range) => {
    const [type = '', ...parameters] = range.toLowerCase().split(';')
    const isRefused = parameters.some((each) => /^q=0(\.0*)?$/.test(each.trim()))
    return type.trim() === rawValuesType && !isRefused
  })
}

const leaseList: Schema<{ readonly leases: readonly string[] }> = {
  title: 'LeaseList',
  type: 'object',
  properties: {
    leases: { type: 'array', items: { type: 'string' }, minItems: 1, maxItems: batchMax },
  },
  required: ['leases'],
  additionalProperties: false,
}

const ackResults: JsonSchema = {
  title: 'AckResults',
  type: 'object',
  properties: {
    results: { type: 'array', items: { anyOf: [operationOf('ack').reply, errorReply] } },
  },
  required: ['results'],
}

export const acknowledgeBatch = ofSeveral(
  'ack',
  'Acknowledges several messages, and returns a result for each.',
)
export const giveBack = ofSeveral(
  'give-back',
  'Ends the leases of messages that have not been started, without counting an attempt.',
)

function ofSeveral(kind: PlainSettleKind, summary: string): Adapter {
  return {
    summary,
    body: leaseList,
    reply: ackResults,
    decode: (_path, { body }): PlainSettle => {
      for (const name of Object.keys(body)) checkName('body field', name, ['leases'])
      const { leases } = validated(leaseList, body, 'the body')
      return { kind, leases: leases.map((lease) => leaseIn({ lease })) }
    },
  }
}

export const leasedValue: Adapter = {
  ...withoutBody(
    'value',
    'Returns the raw value of a leased message. Use it for a message that is marked `large`.',
  ),
  reply: 'bytes',
  encode: ({ value }: PlainMessage) => ({
    status: 200,
    headers: {
      'content-type': 'application/octet-stream',
      ...(value === null && { [nextHeaders.tombstone]: 'true' }),
    },
    body: joinChunks(value ?? emptyChunks),
  }),
}

export const fail: Adapter = {
  summary: 'Fails a message, so that it is retried or, with `terminal`, becomes a dead letter.',
  body: failure,
  decode: (path, { body: fields }): PlainAck => {
    for (const name of Object.keys(fields))
      checkName('body field', name, Object.keys(failure.properties ?? {}))
    const { reason, delay, terminal } = validated(failure, fields, 'the body')
    const failed = { lease: leaseIn(path), error: keptError(reason || 'no reason was given') }
    if (delay === undefined) return { ...failed, kind: terminal ? 'terminal' : 'fail' }
    if (terminal) throw invalid('a terminal failure is not retried, so it cannot have a delay')
    const afterMs = quietDurationMs('delay', delay)
    if (afterMs <= limits.backoffMsMax) return { ...failed, kind: 'fail', afterMs }
    throw invalid(`delay may be at most ${durationText(limits.backoffMsMax)}`)
  },
}

function withoutBody(kind: 'ack' | 'renew' | 'value', summary: string): Adapter {
  return {
    summary,
    decode: (path, { body }): PlainAck => {
      for (const name of Object.keys(body)) checkName('body field', name, [])
      return { lease: leaseIn(path), kind }
    },
  }
}

function leaseIn({ lease: name }: RequestFields): PlainLease {
  const lease = parseLease(String(name))
  if (lease !== undefined) return lease
  throw invalid(
    `${shown(String(name))} is not a lease; use the field lease of a message that receive has returned`,
  )
}
