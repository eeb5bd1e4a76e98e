// Builds the pages that standard NATS tools request: /varz describes the node, and /connz its NATS and Kafka
// clients. They contain the nats-server fields that apply to quorate.
import { QuorateError } from '@quorate/protocol'
import type { OpenConnection } from '../../api/open-connection.ts'
import type { ClientConversation } from './client-conversation.ts'
import { type ConnectionFacts, hostOf } from './connection.ts'
import type { DoorContext } from './door-context.ts'

export interface MonitoredClient {
  readonly facts: ConnectionFacts
  readonly conversation: ClientConversation
}

export interface MonitoredDoor {
  readonly context: DoorContext
  readonly clients: readonly MonitoredClient[]
  readonly startedMs: number
  /** The current time on the monotonic clock, which all other times here use. `wallMs` is the wall-clock equivalent. */
  readonly nowMs: number
  readonly wallMs: number
}

const nanosecondsPerMs = 1_000_000
const connectionsMax = 1024

export function generalPage(door: MonitoredDoor): object {
  const { context, clients, startedMs, nowMs } = door
  const { counts, info, limits } = context
  const { server_id, server_name, version, quorate_version, proto, host, port } = info
  const { messagesIn, messageBytesIn, messagesOut, messageBytesOut } = counts
  return {
    ...{ server_id, server_name, version, quorate_version, proto, host, port },
    connect_urls: info['connect_urls'] ?? [],
    ...(context.guard.current.mode === 'open' ? {} : { auth_required: true }),
    ...(context.guard.current.isStrict ? { tls_required: true } : {}),
    max_connections: limits.clientsMax,
    ping_interval: limits.pingIntervalMs * nanosecondsPerMs,
    ping_max: limits.pingsMissedMax,
    max_control_line: limits.maxControlLineBytes,
    max_payload: limits.maxPayloadBytes,
    max_pending: limits.backlogBytesMax,
    write_deadline: limits.writeDeadlineMs * nanosecondsPerMs,
    cluster: { name: info['cluster'] },
    start: timeOf(door, startedMs),
    now: timeOf(door, nowMs),
    uptime: durationText(nowMs - startedMs),
    connections: clients.length,
    total_connections: counts.accepted,
    routes: context.peers,
    in_msgs: messagesIn,
    in_bytes: messageBytesIn,
    out_msgs: messagesOut,
    out_bytes: messageBytesOut,
    slow_consumers: counts.ended['slow-consumer'],
    stale_connections: counts.ended.stale,
    subscriptions: context.router.subscriptions,
  }
}

export function natsConnections({ context, clients }: MonitoredDoor): OpenConnection[] {
  return clients.map(({ facts, conversation }) => {
    const { caller, options, traffic, subscriptionCount } = conversation
    const { clientId: cid, from, acceptedMs, heardMs, backlogBytes } = facts
    // Whoever knows the token of an inbox can subscribe to it, so a locked node hides the tokens.
    const shown = (pattern: string): string =>
      context.guard.enforcesRights(caller)
        ? pattern.replace(/^_INBOX\.[^.]{2,}/, '_INBOX.***')
        : pattern
    return {
      cid,
      protocol: 'nats',
      from,
      user: caller.login?.user,
      name: options.name,
      software: options.lang,
      version: options.version,
      tlsVersion: facts.tls?.version,
      acceptedMs,
      heardMs,
      backlogBytes,
      traffic,
      subscriptionCount,
      subjects: () => [...conversation.subscriptions].map(({ pattern }) => shown(pattern)),
    }
  })
}

/**
 * Builds /connz from the door's clients and from `others`, which are connected to other doors. Throws
 * QUORATE_INVALID_ARGUMENT if a query parameter is invalid.
 */
export function connectionsPage(
  door: MonitoredDoor,
  query: URLSearchParams,
  others: readonly OpenConnection[] = [],
): object {
  const limit = numberIn(query, 'limit') || connectionsMax
  const offset = numberIn(query, 'offset')
  const wanted = numberIn(query, 'cid')
  const value = sortOf(query.get('sort') || 'cid')
  const withSubjects = !['', '0', 'false'].includes(query.get('subs') ?? '')
  const all = [...natsConnections(door), ...others]
  const found = all.filter(({ cid }) => wanted === 0 || cid === wanted)
  const sorted = found.toSorted((one, other) => value(one) - value(other))
  const shown = sorted.slice(offset, offset + limit)
  return {
    server_id: door.context.info['server_id'],
    now: timeOf(door, door.nowMs),
    num_connections: shown.length,
    total: found.length,
    offset,
    limit,
    connections: shown.map((client) => describe(door, client, withSubjects)),
  }
}

function describe(door: MonitoredDoor, client: OpenConnection, withSubjects: boolean): object {
  const { acceptedMs, heardMs, from, traffic } = client
  return {
    cid: client.cid,
    kind: 'Client',
    type: client.protocol,
    ip: hostOf(from),
    port: Number(from.slice(from.lastIndexOf(':') + 1)),
    start: timeOf(door, acceptedMs),
    last_activity: timeOf(door, heardMs),
    uptime: durationText(door.nowMs - acceptedMs),
    idle: durationText(door.nowMs - heardMs),
    pending_bytes: client.backlogBytes,
    in_msgs: traffic.messagesIn,
    out_msgs: traffic.messagesOut,
    in_bytes: traffic.bytesIn,
    out_bytes: traffic.bytesOut,
    subscriptions: client.subscriptionCount,
    ...{ name: client.name, lang: client.software, version: client.version },
    tls_version: client.tlsVersion?.replace('TLSv', ''),
    authorized_user: client.user,
    ...(withSubjects ? { subscriptions_list: client.subjects() } : {}),
  }
}

/**
 * The sort keys, named as in nats-server. This file always sorts in ascending order, so keys that nats-server sorts in
 * descending order are negated.
 */
const sorts: Readonly<Record<string, (client: OpenConnection) => number>> = {
  cid: ({ cid }) => cid,
  start: ({ acceptedMs }) => acceptedMs,
  uptime: ({ acceptedMs }) => -acceptedMs,
  last: ({ heardMs }) => -heardMs,
  idle: ({ heardMs }) => heardMs,
  subs: ({ subscriptionCount }) => -subscriptionCount,
  pending: ({ backlogBytes }) => -backlogBytes,
  msgs_to: ({ traffic }) => -traffic.messagesOut,
  msgs_from: ({ traffic }) => -traffic.messagesIn,
  bytes_to: ({ traffic }) => -traffic.bytesOut,
  bytes_from: ({ traffic }) => -traffic.bytesIn,
}

function sortOf(name: string): (client: OpenConnection) => number {
  const sort = Object.hasOwn(sorts, name) ? sorts[name] : undefined
  if (sort !== undefined) return sort
  const detail = `sort must be one of ${Object.keys(sorts).join(', ')}, not ${JSON.stringify(name.slice(0, 100))}`
  throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

function numberIn(query: URLSearchParams, name: string): number {
  const text = query.get(name) || '0'
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `${name} must be a whole number of at most 9 digits, not ${JSON.stringify(text.slice(0, 100))}`,
  )
}

function timeOf({ nowMs, wallMs }: MonitoredDoor, monotonicMs: number): string {
  return new Date(wallMs - nowMs + monotonicMs).toISOString()
}

/** Formats a duration as `1d2h3m4s`, omitting leading units that are zero. */
function durationText(durationMs: number): string {
  let left = Math.floor(durationMs / 1000)
  const parts: string[] = []
  for (const [unit, seconds] of [
    ['d', 86_400],
    ['h', 3600],
    ['m', 60],
    ['s', 1],
  ] as const) {
    const count = Math.floor(left / seconds)
    left -= count * seconds
    if (count > 0 || parts.length > 0 || unit === 's') parts.push(`${count}${unit}`)
  }
  return parts.join('')
}
