// Decodes the routes below /leases, which are all the operation `ack`.

import { emptyChunks, joinChunks, keptError, nextHeaders } from '@quorate/protocol'
import {
  duration,
  errorReply,
  operationOf,
  type PlainAck,
  type PlainLease,
  type PlainMessage,
  parseLease,
  quietDurationMs,
  type Schema,
  validated,
} from '@quorate/protocol/private'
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

/** A batch can acknowledge as many messages as one `receive` returns. */
const leaseList: Schema<{ readonly leases: readonly string[] }> = {
  title: 'LeaseList',
  type: 'object',
  properties: { leases: { type: 'array', items: { type: 'string' }, minItems: 1, maxItems: 100 } },
  required: ['leases'],
  additionalProperties: false,
}

export const acknowledgeBatch: Adapter = {
  summary: 'Acknowledges several messages, and returns a result for each.',
  body: leaseList,
  reply: {
    title: 'AckResults',
    type: 'object',
    properties: {
      results: { type: 'array', items: { anyOf: [operationOf('ack').reply, errorReply] } },
    },
    required: ['results'],
  },
  runsEach: true,
  decode: (_path, { body }): PlainAck[] => {
    for (const name of Object.keys(body)) checkName('body field', name, ['leases'])
    const { leases } = validated(leaseList, body, 'the body')
    return leases.map((lease) => ({ lease: leaseIn({ lease }), kind: 'ack' }))
  },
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
