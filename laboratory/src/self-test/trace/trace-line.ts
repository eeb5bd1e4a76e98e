// Formats an event of a simulated cluster (see `Trace` in cluster.ts) as a trace line with a time,
// a place, a kind and a short text. The events for messages and disk operations come from
// traced-environment.ts.
import type { TraceKind } from './trace-kinds.ts'

export interface TraceLine {
  /** The simulated time since the start of the run. */
  readonly ms: number
  /** A node, a client, `n2>n1` for a message from n2 to n1, or `-` for the run as a whole. */
  readonly where: string
  readonly kind: TraceKind
  readonly what: string
  /** All nodes and clients that the line concerns. */
  readonly nodes: readonly string[]
}

type Fields = Readonly<Record<string, unknown>>

/** Says how to format an event. Events without such a rule get the kind `log`. */
interface Telling {
  readonly kind: TraceKind
  /** Returns the text of the line. By default, it is the event's name followed by its fields. */
  readonly words?: (fields: Fields) => unknown
}

const tellings: Readonly<Record<string, Telling>> = {
  phase: { kind: 'phase', words: ({ name }) => `if it stops here: ${name || 'no failure'}` },
  away: {
    kind: 'phase',
    words: ({ nodes }) => (`${nodes}` === '' ? 'all nodes come back' : 'stays down permanently'),
  },
  fault: { kind: 'fault', words: ({ fault, forMs }) => `${fault} for ${forMs} ms` },
  'fault.over': { kind: 'fault', words: ({ fault }) => `${fault} is over` },
  'raft.leader-elected': {
    kind: 'elect',
    words: ({ group: shard, term }) => `leads ${shard} in t${term}`,
  },
  commit: { kind: 'commit', words: ({ text }) => text },
  msg: { kind: 'msg', words: ({ text }) => text },
  disk: { kind: 'disk', words: ({ text }) => text },
  send: { kind: 'send', words: ({ value }) => value },
  'send.acked': { kind: 'ack', words: (sent) => `${sent['value']} acked at ${placeText(sent)}` },
  'send.unknown': { kind: 'ack', words: ({ value, error }) => `${value} unknown: ${error}` },
  'send.not-applied': {
    kind: 'ack',
    words: ({ value, error }) => `${value} not applied: ${error}`,
  },
}

/** The rules for whole families of events, by the part of the name before the first dot. */
const families: Readonly<Record<string, Telling>> = {
  fault: { kind: 'fault' },
  damage: { kind: 'fault' },
  call: { kind: 'call' },
  membership: { kind: 'call' },
}

const whereColumns = 7
const kindColumns = 6
const msColumns = 10

export const traceHeading: string = columns('ms', 'where', 'kind', 'what')

export function traceLine(ms: number, event: string, fields: object): TraceLine {
  const { node, client, nodes, ...rest } = fields as Fields
  const from = event === 'msg' ? rest['from'] : undefined
  const named = [node ?? client, from, nodes].flat().filter((each) => each !== undefined)
  const { kind, words } = tellingOf(event, node) ?? { kind: 'log' }
  return {
    ms,
    where: from === undefined ? named.join() || '-' : `${from}>${node}`,
    kind,
    what: words === undefined ? fieldsText(event, rest) : String(words({ ...rest, nodes })),
    nodes: named.map(String),
  }
}

export function checkLine(ms: number, violation: string): TraceLine {
  return { ms, where: '-', kind: 'check', what: violation, nodes: [] }
}

/** Formats a line as four columns, of which only the last may contain spaces. */
export function traceText({ ms, where, kind, what }: TraceLine): string {
  return columns(ms.toFixed(3), where, kind, what)
}

function tellingOf(event: string, node: unknown): Telling | undefined {
  const family = event.slice(0, event.indexOf('.'))
  // A `membership.*` event that comes from a node is a log event, not a client's call.
  const ofFamily = family === 'membership' && node !== undefined ? undefined : families[family]
  return tellings[event] ?? ofFamily ?? families[event]
}

function columns(ms: string, where: string, kind: string, what: string): string {
  return `${ms.padStart(msColumns)} ${where.padEnd(whereColumns)} ${kind.padEnd(kindColumns)} ${what}`
}

function placeText({ partition, offset }: Fields): string {
  return `${partition}@${Number(offset) < 0 ? '?' : offset}`
}

function fieldsText(event: string, fields: Fields): string {
  const named = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${key}=${valueText(value)}`)
  return [event, ...named].join(' ')
}

function valueText(value: unknown): string {
  if (value instanceof Error) return value.message
  return typeof value === 'string' ? value : JSON.stringify(value)
}
