// The limits on what one Kafka connection, and all of them together, may cost the node. The field comments generate a
// table in docs/reference/config.md.

import type { MemoryShares } from '../../limits/memory-shares.ts'

export interface KafkaDoorLimits {
  /** Size of one request. Above it, the node closes the connection. */
  readonly frameBytesMax: number
  /**
   * Size up to which a request is read without a reservation in `requestBytesMax`. A locked node accepts no larger
   * request before the login.
   */
  readonly smallFrameBytes: number
  /** Time in which a larger request must arrive once its size is reserved, or the node closes the connection. */
  readonly frameDeadlineMs: number
  /**
   * Size of all connections' requests that are arriving or in progress. At the limit, larger requests wait unread,
   * and each connection runs one small request at a time. It is lower on a node with little memory.
   */
  readonly requestBytesMax: number
  /** The part of `requestBytesMax` that one user can reserve. At the limit, only that user's large requests wait. */
  readonly requestBytesPerUserMax: number
  /** Produce requests in progress for one connection. At the limit, further requests wait. */
  readonly producesMax: number
  /** Size of one connection's Produce requests in progress. At the limit, further requests wait. */
  readonly produceBytesMax: number
  /** Size of one connection's unsent responses above which its further requests wait. */
  readonly backlogBytesMax: number
  /**
   * Size of all connections' unsent responses. At the limit, the node closes a connection instead of queueing a
   * response that is larger than `backlogBytesMax`. From a quarter of the limit on, Fetch responses are kept small. It is
   * lower on a node with little memory.
   */
  readonly responseBytesMax: number
  /** Time in which a client must read its responses while `responseBytesMax` is reached, or be disconnected. */
  readonly writeDeadlineMs: number
  /** Open connections, not counting those that wait to log in. The node closes further ones. */
  readonly connectionsMax: number
  /** Connections that wait to log in. At the limit, the node closes the oldest one from the busiest address. */
  readonly loginsWaitingMax: number
  /**
   * Time that a new connection has for the TLS handshake and, on a locked node, for its login. It is long because
   * Java's consumer takes only one step of the login in each call of `poll`.
   */
  readonly connectDeadlineMs: number
  /** Time without a request after which the node closes a connection, like Kafka's `connections.max.idle.ms`. */
  readonly idleMs: number
  /** Time allowed for answering the requests in progress when a connection is closed or the node stops. */
  readonly closeDeadlineMs: number
}

const kibibyte = 1024
const mebibyte = 1024 * kibibyte

export const defaultKafkaDoorLimits: KafkaDoorLimits = {
  frameBytesMax: 100 * mebibyte,
  smallFrameBytes: 64 * kibibyte,
  frameDeadlineMs: 30_000,
  requestBytesMax: 256 * mebibyte,
  requestBytesPerUserMax: 128 * mebibyte,
  producesMax: 64,
  produceBytesMax: 8 * mebibyte,
  backlogBytesMax: 64 * kibibyte,
  responseBytesMax: 512 * mebibyte,
  writeDeadlineMs: 10_000,
  connectionsMax: 10_000,
  loginsWaitingMax: 1024,
  connectDeadlineMs: 600_000,
  idleMs: 600_000,
  closeDeadlineMs: 2_000,
}

/** Returns the limits that depend on the node's memory. */
export function kafkaLimitsWithin(memory: MemoryShares): Partial<KafkaDoorLimits> {
  const requestBytesMax = Math.min(defaultKafkaDoorLimits.requestBytesMax, memory.requestBytes)
  return {
    requestBytesMax,
    requestBytesPerUserMax: Math.floor(requestBytesMax / 2),
    responseBytesMax: memory.responseBytes,
  }
}
