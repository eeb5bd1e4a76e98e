// Defines what all connections of the NATS door share: the node's INFO fields, the router, the handlers, the limits
// and the counters. listener.ts builds it.

import type { Guard } from '../../access/guard.ts'
import type { Logins } from '../../access/logins.ts'
import type { Quotas } from '../../access/quotas.ts'
import type { LocalSubscriptions } from '../../core-messaging/local-subscriptions.ts'
import type { CoreRouter } from '../../core-messaging/router.ts'
import type { MeshAcceptor } from '../../mesh/inbox.ts'
import type { Certificate } from '../../mesh/network.ts'
import type { EventLog } from '../../observe/log.ts'
import type { FairQueue } from '../../scheduling/fair-queue.ts'
import type { TimeShares } from '../../scheduling/time-shares.ts'
import type { FetchBuffers } from '../common/fetch-buffers.ts'
import type { NatsDoorLimits } from './limits.ts'
import type { WaitingRoom } from './waiting-room.ts'
import type { WireHandler } from './wire.ts'

export function zeroCounts() {
  return {
    accepted: 0,
    messagesIn: 0,
    messageBytesIn: 0,
    messagesOut: 0,
    messageBytesOut: 0,
    requests: 0,
    /** Counts the requests that were dropped because they need a reply and have no reply subject. */
    requestsDropped: 0,
    requestsOverloaded: 0,
    /** Counts the connections that have lost messages which waited for the produce rate. */
    throttledDrops: 0,
    permissionViolations: 0,
    ended: {
      'protocol-error': 0,
      'slow-consumer': 0,
      stale: 0,
      /** The connection did not finish its TLS handshake or its login in time. */
      'connect-timeout': 0,
      'tls-required': 0,
      'login-refused': 0,
      /** The login was not checked, because of the throttle, too many other logins, or a missing access table. */
      'login-unjudged': 0,
      /** Too many connections were waiting to log in. */
      'login-crowded': 0,
      /** The credential was removed, the user lost a right, or the cluster was locked. */
      'access-changed': 0,
      /** The token of the login has expired. */
      'login-expired': 0,
      'connections-full': 0,
      /** The user has more connections than its quota allows. */
      'user-connections-full': 0,
      'peer-refused': 0,
      'peer-violation': 0,
      'peer-replaced': 0,
      failed: 0,
      shutdown: 0,
    },
  }
}

export type DoorCounts = ReturnType<typeof zeroCounts>
/** The reason why the door closed a connection. It is the label `reason` of `quorate_door_ended_total`. */
export type EndReason = keyof DoorCounts['ended']

export interface DoorContext {
  readonly limits: NatsDoorLimits
  /** The INFO fields that are the same for all connections. */
  readonly info: Readonly<Record<string, unknown>>
  readonly router: CoreRouter
  /** The subscriptions to `$Q.` subjects. This node serves them locally and never announces them to peers. */
  readonly events: LocalSubscriptions
  readonly api: WireHandler
  readonly acceptor: MeshAcceptor | undefined
  readonly guard: Guard
  readonly logins: Logins
  readonly quotas: Quotas
  readonly waitingRoom: WaitingRoom
  readonly shares: TimeShares
  /** The connections that are limited because they have not logged in. Each is represented by a way to close it. */
  readonly strangers: FairQueue<() => void>
  /** Returns the certificate for new TLS connections, or undefined if the node has none. */
  certificate(): Certificate | undefined
  readonly log: EventLog
  /** The log for warnings that a connection without a login can cause. */
  readonly strangerLog: Pick<EventLog, 'warn'>
  readonly counts: DoorCounts
  /** The number of unanswered requests across all clients, and the total size of their payloads. */
  readonly requestsInWork: { count: number; bytes: number }
  readonly fetchBuffers: FetchBuffers
  monotonicMs(): number
  after(delayMs: number, run: () => void): void
  /** The number of open client connections. */
  clients: number
  peers: number
}
