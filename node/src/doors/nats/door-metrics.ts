// Registers the metrics of the NATS door and of the core NATS router. They are read at scrape time.
import type { Audit } from '../../access/audit.ts'
import type { CoreRouter } from '../../core-messaging/router.ts'
import type { Metrics } from '../../observe/metrics.ts'
import type { NatsDoor } from './listener.ts'

export function registerDoorMetrics(metrics: Metrics, door: NatsDoor): void {
  const { counts } = door
  metrics.gauge(
    'quorate_door_connections',
    'Open NATS connections, by kind (client, peer or unknown).',
    () => [
      { value: door.clients, labels: { kind: 'client' } },
      { value: door.peers, labels: { kind: 'peer' } },
      { value: door.connections - door.clients - door.peers, labels: { kind: 'unknown' } },
    ],
  )
  metrics.counterRead(
    'quorate_door_accepted_total',
    'NATS connections accepted.',
    () => counts.accepted,
  )
  metrics.counterRead(
    'quorate_door_ended_total',
    'Connections closed by this node, by reason.',
    () => Object.entries(counts.ended).map(([reason, value]) => ({ value, labels: { reason } })),
  )
  metrics.counterRead(
    'quorate_door_messages_total',
    'NATS messages received from and sent to clients, by direction.',
    () => [
      { value: counts.messagesIn, labels: { direction: 'in' } },
      { value: counts.messagesOut, labels: { direction: 'out' } },
    ],
  )
  metrics.counterRead(
    'quorate_door_message_bytes_total',
    'Header and payload bytes received from and sent to clients, by direction.',
    () => [
      { value: counts.messageBytesIn, labels: { direction: 'in' } },
      { value: counts.messageBytesOut, labels: { direction: 'out' } },
    ],
  )
  metrics.counterRead(
    'quorate_door_requests_total',
    'API requests from clients (on `$Q.` subjects), by result.',
    () => [
      { value: counts.requests, labels: { result: 'taken' } },
      { value: counts.requestsDropped, labels: { result: 'no-reply-subject' } },
      { value: counts.requestsOverloaded, labels: { result: 'overloaded' } },
    ],
  )
  metrics.gauge('quorate_door_requests_in_work', 'API requests not yet answered.', () => {
    return door.requestsInWork.count
  })
  metrics.gauge(
    'quorate_door_request_bytes',
    'Payload bytes of API requests not yet answered.',
    () => {
      return door.requestsInWork.bytes
    },
  )
  registerThrottleMetrics(metrics, door)
  metrics.counterRead(
    'quorate_door_permission_violations_total',
    'Publishes and subscriptions refused because they used a reserved subject.',
    () => counts.permissionViolations,
  )
}

function registerThrottleMetrics(metrics: Metrics, door: NatsDoor): void {
  metrics.gauge(
    'quorate_door_throttled_bytes',
    'Bytes of NATS messages that wait because their user is over its produce rate.',
    () => door.context.waitingRoom.bytes,
  )
  metrics.counterRead(
    'quorate_door_throttled_drops_total',
    'NATS connections that ended while messages without a reply still waited for the produce rate.',
    () => door.counts.throttledDrops,
  )
}

export function registerAccessMetrics(metrics: Metrics, { counts }: Audit): void {
  metrics.counterRead(
    'quorate_logins_total',
    'Logins at all doors, by result (accepted or failed).',
    () => [
      { value: counts['audit.login'], labels: { result: 'accepted' } },
      { value: counts['audit.login-failed'], labels: { result: 'failed' } },
    ],
  )
  metrics.counterRead(
    'quorate_access_refusals_total',
    'Requests that lacked a right. An open cluster with users counts them, but serves them.',
    () => counts['audit.refused'],
  )
}

export function registerRouterMetrics(metrics: Metrics, router: CoreRouter): void {
  const { counts } = router
  metrics.counterRead(
    'quorate_core_messages_total',
    'Core NATS (publish and subscribe) messages, by event.',
    () => [
      { value: counts.published, labels: { event: 'published' } },
      { value: counts.delivered, labels: { event: 'delivered' } },
      { value: counts.sentToPeers, labels: { event: 'sent-to-peer' } },
      { value: counts.receivedFromPeers, labels: { event: 'received-from-peer' } },
      { value: counts.withoutInterest, labels: { event: 'without-interest' } },
      { value: counts.malformed, labels: { event: 'malformed' } },
      { value: router.held, labels: { event: 'publisher-held' } },
      { value: counts.returned, labels: { event: 'returned' } },
    ],
  )
  metrics.gauge(
    'quorate_core_subscriptions',
    'Core NATS subscriptions of the clients of this node.',
    () => {
      return router.subscriptions
    },
  )
  metrics.gauge(
    'quorate_core_peer_interest',
    'Core NATS subscriptions on other nodes, counted once for each node, subject and queue group.',
    () => {
      return router.remoteWishes
    },
  )
  metrics.counterRead(
    'quorate_core_peer_interest_dropped_total',
    'Core NATS subscriptions on other nodes that were ignored because a node had too many.',
    () => {
      return router.droppedWishes
    },
  )
}
