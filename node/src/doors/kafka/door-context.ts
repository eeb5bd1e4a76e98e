// Defines what all connections of the Kafka door share, and the reasons for which the door closes one.

import type { Host } from '@quorate/actors'
import type { Guard } from '../../access/guard.ts'
import type { Logins } from '../../access/logins.ts'
import type { Quotas } from '../../access/quotas.ts'
import type { Certificate } from '../../mesh/network.ts'
import type { EventLog } from '../../observe/log.ts'
import type { FairQueue } from '../../scheduling/fair-queue.ts'
import type { TaskHost } from '../../scheduling/task.ts'
import type { TimeShares } from '../../scheduling/time-shares.ts'
import type { FetchBuffers } from '../common/fetch-buffers.ts'
import type { FrameBudget } from './budget.ts'
import type { KafkaRequestCounts } from './door-metrics.ts'
import type { ServeKafkaApi } from './exchange.ts'
import type { FetchThrottle } from './fetch-throttle.ts'
import type { KafkaDoorLimits } from './limits.ts'

/** What the Kafka door needs from its node. */
export interface KafkaDoorServices {
  readonly host: Pick<Host, 'monotonicMs' | 'setTimer' | 'clearTimer' | 'nextTurn'>
  /** The clock and timers that the code serving a Kafka request uses for its waits and deadlines. */
  readonly taskHost: TaskHost
  /** Returns the number of a new connection, which is higher than all earlier ones. */
  nextConnectionId(): number
  /** Returns the function that serves the requests of a new connection. */
  readonly openSession: () => ServeKafkaApi
  readonly guard: Guard
  readonly logins: Logins
  readonly quotas: Quotas
  readonly shares: TimeShares
  readonly log: EventLog
  /** Returns the certificate for new TLS connections, or undefined if the node has none. */
  certificate(): Certificate | undefined
  /** Returns why the node cannot serve Kafka clients now, or undefined if it can. */
  whyUnavailable(): string | undefined
}

export interface KafkaDoorContext extends KafkaDoorServices {
  readonly limits: KafkaDoorLimits
  readonly budget: FrameBudget
  readonly fetchBuffers: FetchBuffers
  readonly fetchThrottle: FetchThrottle
  readonly requestCounts: KafkaRequestCounts
  /**
   * The connections that have not logged in yet, on a node that requires a login. Each is represented by
   * a function that closes it.
   */
  readonly strangers: FairQueue<() => void>
  /** The size of all connections' responses that the operating system has not accepted yet. */
  unsentBytes: number
  /** Returns true if there are more than `connectionsMax` connections, not counting those in `strangers`. */
  isOverfull(): boolean
  logClosed(cause: CloseCause, client: { readonly from: string; readonly clientId: string }): void
}

/** Why a connection is closed. The Kafka protocol cannot tell that to the client, so the node logs it. */
export interface CloseCause {
  readonly reason:
    | 'access-changed'
    | 'connect-timeout'
    | 'connections-full'
    | 'frame-timeout'
    | 'frame-too-large'
    | 'idle'
    | 'login-crowded'
    | 'login-expired'
    | 'login-refused'
    | 'login-unjudged'
    | 'produce-failed'
    | 'protocol-error'
    | 'responses-full'
    | 'shutdown'
    | 'slow-consumer'
    | 'tls-required'
    | 'unavailable'
    | 'unsupported'
    | 'user-connections-full'
  /** The details, where the reason alone does not tell an operator what to do. */
  readonly text?: string | undefined
}
