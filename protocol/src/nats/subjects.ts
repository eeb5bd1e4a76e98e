// Maps the quorate API to NATS: the grammar of subjects, patterns and topic names, and the names of
// headers. The verbs are defined in operations.ts.
//
//   api-subject = "$Q.1." verb [ "." group ] [ "." topic ]  /  "$Q.1.ack." lease
//   group       = 1*64( ALPHA / DIGIT / "_" / "-" ), or the percent-encoded name of a Kafka group
//   topic       = 1*200( ALPHA / DIGIT / "." / "_" / "-" ), no leading, trailing or double dot
//   subject     = token *( "." token )          token: no white space, not empty
//   pattern     = subject whose tokens may be "*" (one token) or, last, ">" (one or more)

import { maxTopicNameLength } from '../common/limits.ts'
import { groupOfToken, groupToken } from '../kafka/kafka-names.ts'
import { type Verb, type VerbRow, verbTable } from '../operations/operations.ts'

/** The field of a node's INFO that holds its cluster id. */
export const clusterIdField = 'cluster'

/** First tokens of every subject of the API; `1` is the version of the API. */
export const apiPrefix = '$Q.1.'

/** Nodes publish a JSON LeaderEvent here when the leader of a partition changes. */
export const leaderEventSubject = '$Q.1.event.leaders'

/**
 * The NATS headers with a special meaning in `produce` requests and error replies. Any other header of a request
 * becomes a record header.
 */
export const headerNames: {
  readonly key: string
  readonly partition: string
  readonly tombstone: string
  readonly error: string
} = {
  /** In a request: the record's key, as UTF-8. */
  key: 'q-key',
  /** In a request: the partition, as a decimal number. It overrides the partition that the key would choose. */
  partition: 'q-partition',
  /** In a request: `true` makes the record a tombstone, which has a key and no value. */
  tombstone: 'q-tombstone',
  /** In a reply: the QUORATE_* code of an error. */
  error: 'q-error',
}

/** The NATS headers that the reply to `next` has in addition to the record's own headers. */
export const nextHeaders = {
  topic: 'q-topic',
  partition: 'q-partition',
  offset: 'q-offset',
  /** The record's timestamp, in milliseconds since 1970. */
  timestamp: 'q-timestamp',
  attempt: 'q-attempt',
  /** The subject to send the acknowledgement to. The NATS listener also sets it as the reply subject. */
  ack: 'q-ack',
  key: 'q-key',
  /** Holds the key in Base64. It is used instead of `key` if the key cannot be sent as one line of text. */
  keyBase64: 'q-key-base64',
  /**
   * The name prefix for a record header that NATS cannot carry as it is. The prefix is followed by the header's
   * index, and the value is `name:value`, with both parts in Base64.
   */
  header: 'q-header-',
  /** The number of headers that were left out because they did not fit. An omitted key counts as one header. */
  omitted: 'q-omitted',
  /** `true` if the record has no value. The header is absent if the record has a value, even an empty one. */
  tombstone: 'q-tombstone',
} as const

const verbs: ReadonlyMap<string, VerbRow> = new Map(verbTable.map((row) => [row.verb, row]))

export interface ApiSubject {
  readonly verb: Verb
  /** The decoded group name. It is not validated. */
  readonly group?: string
  /** The topic name, which is the rest of the subject. The caller must check it with `validTopicName`. */
  readonly topic?: string
  /** The name of the lease. It is not validated. */
  readonly lease?: string
}

/** Returns `undefined` if the subject is not a request subject of this version of the API. */
export function parseApiSubject(subject: string): ApiSubject | undefined {
  if (!subject.startsWith(apiPrefix)) return undefined
  const dot = subject.indexOf('.', apiPrefix.length)
  const row = verbs.get(subject.slice(apiPrefix.length, dot === -1 ? undefined : dot))
  if (row?.lease)
    return dot === -1 ? { verb: row.verb } : { verb: row.verb, lease: subject.slice(dot + 1) }
  if (row?.group && dot !== -1) return parseGroup(row, subject.slice(dot + 1))
  if (row === undefined || row.group || row.topic !== (dot !== -1)) return undefined
  return row.topic ? { verb: row.verb, topic: subject.slice(dot + 1) } : { verb: row.verb }
}

function parseGroup({ verb, topic }: VerbRow, rest: string): ApiSubject | undefined {
  if (!topic) return { verb, group: groupOfToken(rest) }
  const dot = rest.indexOf('.')
  return dot === -1
    ? undefined
    : { verb, group: groupOfToken(rest.slice(0, dot)), topic: rest.slice(dot + 1) }
}

export function apiSubject(verb: Verb, topic?: string, group?: string): string {
  if ((verbs.get(verb)!.group === true) !== (group !== undefined)) {
    throw new Error(`subject of ${verb} ${group === undefined ? 'needs a' : 'takes no'} group`)
  }
  if (verbs.get(verb)!.topic !== (topic !== undefined)) {
    throw new Error(`subject of ${verb} ${topic === undefined ? 'needs a' : 'takes no'} topic`)
  }
  const start = group === undefined ? apiPrefix + verb : `${apiPrefix}${verb}.${groupToken(group)}`
  return topic === undefined ? start : `${start}.${topic}`
}

export function ackSubject(node: string, lease: string): string {
  return `${apiSubject('ack')}.${node}.${lease}`
}

/** Returns true for quorate's own subjects, which a node answers and never routes to subscribers. */
export function isReserved(subject: string): boolean {
  return subject === '$Q' || subject.startsWith('$Q.')
}

const topicName = /^(?!\.)(?!.*\.\.)[A-Za-z0-9._-]+(?<!\.)$/

/** Describes a valid topic name, for error messages. */
export const topicNameRule: string = `1 to ${maxTopicNameLength} characters from A-Z a-z 0-9 . _ -, without a leading, trailing or double dot`

/** Checks a topic name that a user gives. Internal topics start with `$` and do not pass. */
export function validTopicName(name: string): boolean {
  return name.length <= maxTopicNameLength && topicName.test(name)
}

/** Describes a valid topic pattern, for error messages. */
export const topicPatternRule: string =
  'a topic name in which * matches one dot-separated part, and a final > matches all remaining parts'

/** Checks a topic pattern: a name in which any part may be `*`, and the last part may be `>`. */
export function validTopicPattern(pattern: string): boolean {
  return validTopicName(pattern.replace(/(?<=^|\.)(?:\*(?=\.|$)|>$)/g, '_'))
}

/** Checks a subject for publishing: no empty token, white space, control character or wildcard. */
export function validSubject(subject: string): boolean {
  const { length } = subject
  let start = 0
  for (let position = 0; position <= length; position++) {
    const character = position === length ? dotCode : subject.charCodeAt(position)
    if (character <= spaceCode || character === deleteCode) return false
    if (character !== dotCode) continue
    if (position === start) return false
    if (position === start + 1) {
      const only = subject.charCodeAt(start)
      if (only === starCode || only === moreCode) return false
    }
    start = position + 1
  }
  return true
}

/** Checks a subject for subscribing, in which any token may be `*` and the last may be `>`. */
export function validPattern(pattern: string): boolean {
  return !patternMistake.test(`.${pattern}`) && pattern !== '' && !pattern.endsWith('.')
}

/**
 * Matches a space, a control character, an empty token, or a token `>` that is not the last. A node may receive megabytes
 * of patterns from a peer at once, and a loop over their characters is ten times slower until V8 has optimized it.
 */
const patternMistake = /[^!-~\u0080-\uffff]|\.>?\./

const spaceCode = 0x20
const starCode = 0x2a
const dotCode = 0x2e
const moreCode = 0x3e
const deleteCode = 0x7f

/**
 * Returns true if a pattern matches a subject. Both must be valid. `a.*.c` matches `a.b.c`, and `a.>` matches `a.b`
 * and `a.b.c` but not `a`.
 */
export function subjectMatches(pattern: string, subject: string): boolean {
  let patternStart = 0
  let subjectStart = 0
  for (;;) {
    const patternDot = pattern.indexOf('.', patternStart)
    const subjectDot = subject.indexOf('.', subjectStart)
    const patternEnd = patternDot === -1 ? pattern.length : patternDot
    const subjectEnd = subjectDot === -1 ? subject.length : subjectDot
    const size = patternEnd - patternStart
    const first = pattern.charCodeAt(patternStart)
    if (size === 1 && first === moreCode) return true
    const wild = size === 1 && first === starCode
    if (!wild) {
      if (size !== subjectEnd - subjectStart) return false
      if (!subject.startsWith(pattern.slice(patternStart, patternEnd), subjectStart)) return false
    }
    if (patternDot === -1 || subjectDot === -1) return patternDot === subjectDot
    patternStart = patternDot + 1
    subjectStart = subjectDot + 1
  }
}
