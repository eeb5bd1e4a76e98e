// The limits of the HTTP door. docs/reference/http-api.md states them.

import { tokenLengthMax } from '../../access/external-identity.ts'

export const httpLimits = {
  /**
   * The connections without an accepted API request. It leaves room for a burst that fills both of the next two limits.
   * At this limit, the door turns away the oldest of them from the busiest address, so that health checks still get in.
   */
  idleConnectionsMax: 2048,
  /**
   * How long an idle connection stays open once its client has logged in. Common proxies reuse a connection for 60
   * seconds, and answer 502 if the node closes it just as they send a request.
   */
  keepAliveMs: 75_000,
  /** The API requests in progress, without long polls and event streams. */
  requestsMax: 1000,
  /** The long polls and event streams. They have their own limit, so that they cannot crowd out acknowledgements. */
  waitingMax: 1000,
  /** It leaves room for a `Last-Event-ID` that has a position for each of 1,024 partitions. */
  headerBytesMax: 16 * 1024,
  /** It leaves room for the largest record in Base64. */
  bodyBytesMax: 2 * 1024 * 1024,
  /** The body of a login, which anybody may send. */
  loginBytesMax: 8 * 1024,
  /** The bodies of all requests in progress together. */
  bodiesBytesMax: 64 * 1024 * 1024,
  /** How long a request may take in addition to its `waitMs`. */
  answerMs: 30_000,
  /** The interval between the comments that keep an event stream open through proxies. */
  heartbeatMs: 15_000,
  /** How long a client may take to read a response, or one event of a stream. */
  slowReaderMs: 30_000,
  /** How long a request waits for its user's quota before it is refused. The Python client waits 6 s for a response. */
  quotaWaitMs: 3000,
  /** The requests of one user that wait for one limit of its quota. */
  quotaWaitersMax: 256,
} as const

export type HttpLimits = { readonly [Name in keyof typeof httpLimits]: number }

/** The limits that are higher on a node with an OpenID Connect issuer. In Basic authentication, a token grows by a third. */
export const limitsWithIssuer: Partial<HttpLimits> = {
  headerBytesMax: httpLimits.headerBytesMax + tokenLengthMax * 1.5,
  loginBytesMax: httpLimits.loginBytesMax + tokenLengthMax,
}
