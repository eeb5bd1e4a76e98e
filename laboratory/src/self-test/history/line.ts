// Formats and parses one line of a history file. Parsing validates the shape, so that the checkers
// can rely on it, and its errors name the line and the field. operations.ts checks that the events
// are consistent with each other.
import { isJsonObject, mustBe, shownJson } from '@quorate/node/text/shown-json'
import {
  HistoryError,
  type HistoryEvent,
  type HistoryFunction,
  type HistoryHeader,
} from '../../simulator/history/event.ts'

type Fields = Readonly<Record<string, unknown>>

export function headerLine(header: HistoryHeader): string {
  return `${JSON.stringify(header)}\n`
}

export function eventLine({ index, process, timeMs, ...rest }: HistoryEvent): string {
  return `${JSON.stringify({ index, process, timeMs, ...rest })}\n`
}

/** Parses the header. `number` is the line number, from 1, which a `HistoryError` reports. */
export function parseHeader(line: string, number: number): HistoryHeader {
  const header = new Shape(line, number)
  const { history } = header.fields
  if (history !== 1) header.refuse('history', '1 (the format version)', history)
  header.text(header.fields, 'source')
  header.flag(header.fields, 'idempotent')
  header.flag(header.fields, 'retention')
  header.optional(header.fields, 'seed', 'number')
  for (const topic of header.list(header.fields, 'topics')) {
    header.text(topic, 'topic')
    header.count(topic, 'partitions')
    header.optional(topic, 'dense', 'boolean')
  }
  return header.fields as unknown as HistoryHeader
}

/** Parses an event. `number` is the line number, from 1, which a `HistoryError` reports. */
export function parseEvent(line: string, number: number): HistoryEvent {
  const event = new Shape(line, number)
  const { fields } = event
  event.count(fields, 'index')
  event.text(fields, 'process')
  event.number(fields, 'timeMs')
  const { type, f } = fields
  const check =
    typeof f === 'string' && Object.hasOwn(values, f) ? values[f as HistoryFunction] : undefined
  if (check === undefined) return event.refuse('f', `one of ${historyFunctions.join(', ')}`, f)
  if (fields['of'] !== undefined) event.count(fields, 'of')
  const value = event.object(fields, 'value')
  if (type === 'invoke') check.invoke(event, value)
  else if (type === 'ok') check.ok(event, value)
  else if (type === 'fail' || type === 'info') event.optional(value, 'code', 'string')
  else return event.refuse('type', 'one of invoke, ok, fail, info', type)
  return fields as unknown as HistoryEvent
}

type Check = (event: Shape, value: Fields) => void

const registerValue = 'a string, a number, true, false or null'

const nothing: Check = () => {}

const placed: Check = (event, value) => {
  event.text(value, 'topic')
  event.count(value, 'partition')
}

const record: Check = (event, value) => {
  placed(event, value)
  event.count(value, 'offset')
  event.text(value, 'value')
  event.optional(value, 'key', 'string')
}

const sent: Check = (event, value) => {
  event.text(value, 'topic')
  event.text(value, 'value')
  event.optional(value, 'key', 'string')
  if (value['partition'] !== undefined) event.count(value, 'partition')
  if (value['producer'] === undefined) return
  const producer = event.object(value, 'producer')
  event.text(producer, 'id')
  event.count(producer, 'epoch')
  event.count(producer, 'sequence')
}

const stored: Check = (event, value) => {
  event.count(value, 'partition')
  if (value['offset'] !== undefined) event.count(value, 'offset')
}

const positions: Check = (event, value) => {
  event.optional(value, 'final', 'boolean')
  for (const position of event.list(value, 'positions')) {
    placed(event, position)
    if (position['offset'] !== null) event.count(position, 'offset')
  }
}

const call: Check = (event, value) => {
  event.text(value, 'register')
  const { do: verb, from, to } = value
  if (verb !== 'read' && verb !== 'write' && verb !== 'compare-and-set') {
    event.refuse('do', 'one of read, write, compare-and-set', verb)
  }
  if (verb !== 'read' && !isRegisterValue(to)) event.refuse('to', registerValue, to)
  if (verb === 'compare-and-set' && !isRegisterValue(from)) {
    event.refuse('from', registerValue, from)
  }
}

const values: Readonly<Record<HistoryFunction, { readonly invoke: Check; readonly ok: Check }>> = {
  send: {
    invoke: sent,
    ok: stored,
  },
  poll: {
    invoke: nothing,
    ok: (event, value) => {
      event.optional(value, 'group', 'string')
      for (const each of event.list(value, 'records')) record(event, each)
    },
  },
  assign: { invoke: positions, ok: nothing },
  end: { invoke: placed, ok: (event, value) => event.count(value, 'offset') },
  register: {
    invoke: call,
    ok: (event, { value }) => {
      if (value !== undefined && !isRegisterValue(value))
        event.refuse('value', registerValue, value)
    },
  },
  ack: {
    invoke: (event, value) => {
      placed(event, value)
      event.text(value, 'group')
      event.count(value, 'offset')
    },
    ok: nothing,
  },
  transaction: {
    invoke: (event, value) => {
      for (const each of event.list(value, 'sends')) sent(event, each)
    },
    ok: (event, value) => {
      for (const each of event.list(value, 'sends')) stored(event, each)
      if (value['records'] === undefined) return
      for (const each of event.list(value, 'records')) record(event, each)
    },
  },
  excuse: {
    invoke: (event, value) => {
      event.text(value, 'why')
      for (const partition of event.list(value, 'partitions')) placed(event, partition)
    },
    ok: nothing,
  },
}

/** The names that the field `f` of an event can have. */
export const historyFunctions: readonly string[] = Object.keys(values)

function isRegisterValue(value: unknown): boolean {
  return value === null || ['string', 'number', 'boolean'].includes(typeof value)
}

/** Parses the JSON object on one line and validates its fields. */
class Shape {
  readonly fields: Fields
  readonly #number: number

  constructor(line: string, number: number) {
    this.#number = number
    let parsed: unknown
    try {
      parsed = JSON.parse(line)
    } catch (cause) {
      throw new HistoryError(`line ${number}: not JSON: ${(cause as Error).message}`, { cause })
    }
    if (!isJsonObject(parsed)) {
      throw new HistoryError(`line ${number}: expected an object, but found ${shownJson(parsed)}`)
    }
    this.fields = parsed
  }

  refuse(name: string, expected: string, found: unknown): never {
    throw new HistoryError(`line ${this.#number}: ${mustBe(name, expected, found)}`)
  }

  text(fields: Fields, name: string): void {
    if (typeof fields[name] !== 'string') this.refuse(name, 'a string', fields[name])
  }

  flag(fields: Fields, name: string): void {
    if (typeof fields[name] !== 'boolean') this.refuse(name, 'true or false', fields[name])
  }

  number(fields: Fields, name: string): void {
    if (typeof fields[name] !== 'number') this.refuse(name, 'a number', fields[name])
  }

  count(fields: Fields, name: string): void {
    const value = fields[name]
    if (!Number.isSafeInteger(value) || (value as number) < 0) {
      this.refuse(name, 'a whole number of at least 0', value)
    }
  }

  optional(fields: Fields, name: string, type: 'string' | 'number' | 'boolean'): void {
    const value = fields[name]
    if (value !== undefined && typeof value !== type)
      this.refuse(name, `a ${type} or absent`, value)
  }

  object(fields: Fields, name: string): Fields {
    const value = fields[name]
    return isJsonObject(value) ? value : this.refuse(name, 'an object', value)
  }

  list(fields: Fields, name: string): readonly Fields[] {
    const value = fields[name]
    if (!Array.isArray(value)) this.refuse(name, 'an array of objects', value)
    const odd = value.findIndex((each) => !isJsonObject(each))
    if (odd !== -1) this.refuse(`${name}[${odd}]`, 'an object', value[odd])
    return value as Fields[]
  }
}
