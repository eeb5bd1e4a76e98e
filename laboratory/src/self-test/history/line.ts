// Formats and parses one line of a history file. Parsing validates the shape, so that the checkers
// can rely on it, and its errors name the line and the field. operations.ts checks that the events
// are consistent with each other.

import { mustBe } from '@quorate/node/text/shown-json'
import { type JsonSchema, type Schema, s } from '@quorate/protocol/private'
import {
  HistoryError,
  type HistoryEvent,
  type HistoryFunction,
  type HistoryHeader,
} from '../../simulator/history/event.ts'
import { anyNumber, checked, nameIn } from '../../simulator/plan/checked.ts'

export function headerLine(header: HistoryHeader): string {
  return `${JSON.stringify(header)}\n`
}

export function eventLine({ index, process, timeMs, ...rest }: HistoryEvent): string {
  return `${JSON.stringify({ index, process, timeMs, ...rest })}\n`
}

/** Parses the header. `number` is the line number, from 1, which a `HistoryError` reports. */
export function parseHeader(line: string, number: number): HistoryHeader {
  return checkedLine(headerSchema, jsonOf(line, number), number)
}

/** Parses an event. `number` is the line number, from 1, which a `HistoryError` reports. */
export function parseEvent(line: string, number: number): HistoryEvent {
  const event = checkedLine(eventSchema, jsonOf(line, number), number)
  const { type, f } = event
  checkedLine(type === 'invoke' || type === 'ok' ? values[f][type] : unanswered, event, number)
  return event as HistoryEvent
}

function jsonOf(line: string, number: number): unknown {
  try {
    return JSON.parse(line)
  } catch (cause) {
    throw new HistoryError(`line ${number}: not JSON: ${(cause as Error).message}`, { cause })
  }
}

/** Returns the parsed line itself, so that it keeps the fields that another recorder has added. */
function checkedLine<Value>(schema: Schema<Value>, parsed: unknown, number: number): Value {
  const error = (message: string): Error => new HistoryError(`line ${number}: ${message}`)
  checked(schema, parsed, { name: 'a line', describe: mustBe, error })
  return parsed as Value
}

const { count, flag, inline, list, oneOf, optional, text } = s

const headerSchema = s.object<HistoryHeader>({
  history: s.refined(oneOf(1), { description: '1 (the format version)' }),
  source: text,
  idempotent: flag,
  retention: flag,
  seed: optional(anyNumber),
  topics: list(inline({ topic: text, partitions: count, dense: optional(flag) })),
})

const nothing = inline({})
const partition = { topic: text, partition: count }
const records = list(inline({ ...partition, offset: count, value: text, key: optional(text) }))
const positions = list(inline({ ...partition, offset: s.orNull(count) }))
const sent = inline({
  topic: text,
  value: text,
  key: optional(text),
  partition: optional(count),
  producer: optional(inline({ id: text, epoch: count, sequence: count })),
})
const stored = inline({ partition: count, offset: optional(count) })
const registerValue = s.refined(s.anyOf(text, anyNumber, flag, oneOf(null)), {
  description: 'a string, a number, true, false or null',
})
const registerCall = s.tagged('do', [
  inline({ register: text, do: oneOf('read') }),
  inline({ register: text, do: oneOf('write'), to: registerValue }),
  inline({ register: text, do: oneOf('compare-and-set'), to: registerValue, from: registerValue }),
])

type EventSchemas = Readonly<Record<'invoke' | 'ok', JsonSchema>>

/** Builds the schemas of an operation's two events from those of their field `value`. */
function operation(invoke: JsonSchema, ok: JsonSchema = nothing): EventSchemas {
  return { invoke: inline({ value: invoke }), ok: inline({ value: ok }) }
}

const values: Readonly<Record<HistoryFunction, EventSchemas>> = {
  send: operation(sent, stored),
  poll: operation(nothing, inline({ group: optional(text), records })),
  assign: operation(inline({ final: optional(flag), positions })),
  end: operation(inline(partition), inline({ offset: count })),
  register: operation(registerCall, inline({ value: optional(registerValue) })),
  ack: operation(inline({ ...partition, group: text, offset: count })),
  transaction: operation(
    inline({ sends: list(sent) }),
    inline({ sends: list(stored), records: optional(records) }),
  ),
  excuse: operation(inline({ why: text, partitions: list(inline(partition)) })),
}
const unanswered: JsonSchema = inline({ value: inline({ code: optional(text) }) })

/** The names that the field `f` of an event can have. */
export const historyFunctions = Object.keys(values) as readonly HistoryFunction[]

const eventSchema = inline({
  index: count,
  process: text,
  timeMs: anyNumber,
  f: nameIn(historyFunctions),
  of: optional(count),
  value: nothing,
  type: nameIn(['invoke', 'ok', 'fail', 'info']),
})
