// Parses and validates the replies of nodes, without trusting that they are well formed.
import {
  errorOfBody,
  headerNames,
  isLetterTopic,
  type LeaderEvent,
  QuorateError,
  type Route,
} from '@quorate/protocol'
import { matches, operations, s } from '@quorate/protocol/private'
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

const leaderEvent = s.object<LeaderEvent>({
  topicId: s.count,
  partition: s.count,
  term: s.count,
  node: s.text,
  address: s.text,
})

export function isLeaderEvent(value: unknown): value is LeaderEvent {
  return matches(leaderEvent, value)
}

export function isRoute(value: unknown): value is Route {
  if (!matches(operations.route.reply, value)) return false
  const { partitions, partitionCounts: counts = [partitions.length] } = value
  if (
    counts.at(-1) !== partitions.length ||
    counts.some((count, at) => count <= (counts[at - 1] ?? 0))
  )
    return false
  return partitions.length > 0 && partitions.every(({ partition }, index) => partition === index)
}
