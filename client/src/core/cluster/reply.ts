// Parses and validates the replies of nodes, without trusting that they are well formed.
import {
  errorOfBody,
  headerNames,
  isLetterTopic,
  type LeaderEvent,
  type LeaderReply,
  QuorateError,
  type Route,
} from '@quorate/protocol'
import type { LinkMessage } from '../../transport/link.ts'

const decoder = new TextDecoder()
const encoder = new TextEncoder()

/** Parses JSON, or returns undefined if the bytes are not valid JSON. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes)) as unknown
  } catch {
    return undefined
  }
}

export function jsonBytes(value: unknown): Uint8Array {
  return encoder.encode(JSON.stringify(value))
}

/** Returns the error in a reply, or undefined if the reply has no error header. */
export function errorOfReply(reply: LinkMessage): QuorateError | undefined {
  const code = reply.headers[headerNames.error]
  if (code === undefined) return undefined
  const error = errorOfBody(parseJson(reply.payload))
  return error ?? new QuorateError('QUORATE_INTERNAL', `error reply ${code} without a body`)
}

/** Matches the end of a refusal that names no single topic, or only says that the user has no right on it. */
const vagueLack =
  / lacks (?:any right on topic |[\w ]+ on (?:any topic;|a topic that the request uses))/

/**
 * Makes a vague refusal name the right that the call needs. A node knows only that a request for the route needs some
 * right, and names no topic that the user may not describe. Other errors are returned as they are.
 */
export function withNeededRight(
  error: QuorateError,
  right: 'produce' | 'consume',
  topic: string,
): QuorateError {
  const { code, detail = '' } = error
  const at = code === 'QUORATE_PERMISSION' && !isLetterTopic(topic) ? detail.search(vagueLack) : -1
  if (at === -1) return error
  const lack = `lacks ${right} on topic ${topic}; grant --${right} ${topic}`
  return new QuorateError(code, `${detail.slice(0, at)} ${lack}`)
}

const fields = (value: unknown): Record<string, unknown> | undefined =>
  typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined

const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && Number(value) >= 0

export function isLeaderEvent(value: unknown): value is LeaderEvent {
  const event = fields(value)
  return (
    event !== undefined &&
    isCount(event['topicId']) &&
    isCount(event['partition']) &&
    isCount(event['term']) &&
    typeof event['node'] === 'string' &&
    typeof event['address'] === 'string'
  )
}

export function isLeaderReply(value: unknown): value is LeaderReply {
  const reply = fields(value)
  if (reply === undefined || !isCount(reply['term'])) return false
  if (reply['leader'] === undefined) return true
  const leader = fields(reply['leader'])
  return typeof leader?.['node'] === 'string' && typeof leader['address'] === 'string'
}

export function isRoute(value: unknown): value is Route {
  const route = fields(value)
  if (route === undefined || !isCount(route['topicId'])) return false
  const { partitions, nodes } = route
  if (!Array.isArray(partitions) || partitions.length === 0 || !Array.isArray(nodes)) return false
  return (
    partitions.every((each, index) => {
      const row = fields(each)
      return row?.['partition'] === index && isCount(row['term'])
    }) &&
    nodes.every((each) => {
      const row = fields(each)
      return typeof row?.['id'] === 'string' && typeof row['address'] === 'string'
    })
  )
}
