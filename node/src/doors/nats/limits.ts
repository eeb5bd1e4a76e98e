// The limits on what one NATS client, and all clients together, may cost the node. The door's
// metrics count how often they are hit. The field comments generate a table in
// docs/reference/config.md.

import type { MemoryShares } from '../../limits/memory-shares.ts'

export interface NatsDoorLimits {
  /**
   * Size of one message with its headers. Above it, the node closes the connection with 'Maximum
   * Payload Violation'.
   */
  readonly maxPayloadBytes: number
  /**
   * Length of one protocol line. Above it, the node closes the connection with 'maximum control
   * line exceeded'.
   */
  readonly maxControlLineBytes: number
  /**
   * Connected clients, not counting other nodes. Further clients are disconnected with 'maximum
   * connections exceeded'.
   */
  readonly clientsMax: number
  /** Extra connections beyond `clientsMax`, so that other nodes can always connect. Each node needs three. */
  readonly connectionsReserve: number
  /**
   * Time that a new connection has to log in, including the TLS handshake. After that, a locked node closes it, and
   * an open node treats it as a client rather than another node.
   */
  readonly connectDeadlineMs: number
  /** Connections that wait to log in. At the limit, the node closes the oldest one from the busiest address. */
  readonly loginsWaitingMax: number
  /** Time without incoming data after which the node sends a PING to a client. */
  readonly pingIntervalMs: number
  /**
   * Time without incoming data after which the node sends a PING to another node. Healthy nodes
   * send more often than this, so the PINGs only serve to detect a node that has lost power.
   */
  readonly peerPingIntervalMs: number
  /**
   * Unanswered PINGs after which the node closes the connection with 'Stale Connection'. Any
   * incoming data counts as an answer.
   */
  readonly pingsMissedMax: number
  /** Size of the send queue of one client. Above it, the node disconnects without an error message. */
  readonly backlogBytesMax: number
  /**
   * Size of all clients' send queues. Above it, a node that is short of memory disconnects the clients with the largest
   * queues. It is lower on a node with little memory.
   */
  readonly responseBytesMax: number
  /** Time in which a client must read its queued data, or be disconnected without an error message. */
  readonly writeDeadlineMs: number
  /** Subscriptions of one client. A further SUB is refused with 'maximum subscriptions exceeded'. */
  readonly subscriptionsMax: number
  /** Requests in progress for one client. At the limit, the node stops reading from that client. */
  readonly requestsPerClientMax: number
  /** Size of one client's requests in progress. At the limit, the node stops reading from it. */
  readonly requestBytesPerClientMax: number
  /**
   * Size of all clients' requests in progress. Further sends fail with QUORATE_OVERLOADED and
   * are not applied. Other requests may use an eighth more. It is lower on a node with little memory.
   */
  readonly requestBytesMax: number
  /** Time in which a client must finish sending a request with a large record, or be disconnected. */
  readonly largeRequestMs: number
  /** Time allowed for sending the remaining data and the error message when a connection is closed. */
  readonly closeDeadlineMs: number
  /** Period over which a stopping node spreads the closing of its client connections. */
  readonly dismissMs: number
}

const mebibyte = 1024 * 1024

export const defaultNatsDoorLimits: NatsDoorLimits = {
  maxPayloadBytes: mebibyte,
  maxControlLineBytes: 4096,
  clientsMax: 10_000,
  connectionsReserve: 256,
  connectDeadlineMs: 5_000,
  loginsWaitingMax: 1024,
  pingIntervalMs: 120_000,
  peerPingIntervalMs: 7_000,
  pingsMissedMax: 2,
  backlogBytesMax: 64 * mebibyte,
  responseBytesMax: 128 * mebibyte,
  writeDeadlineMs: 10_000,
  subscriptionsMax: 100_000,
  requestsPerClientMax: 16_384,
  requestBytesPerClientMax: 64 * mebibyte,
  requestBytesMax: 512 * mebibyte,
  largeRequestMs: 30_000,
  closeDeadlineMs: 2_000,
  dismissMs: 1_000,
}

/** Returns the limits that depend on the node's memory. */
export function natsLimitsWithin(memory: MemoryShares): Partial<NatsDoorLimits> {
  return {
    requestBytesMax: memory.requestBytes,
    // A single client reaches its own limit first, so that it is slowed down instead of refused.
    requestBytesPerClientMax: Math.min(
      defaultNatsDoorLimits.requestBytesPerClientMax,
      Math.floor((2 * memory.requestBytes) / 3),
    ),
    // The queues are limited only while memory is short, and should then free a good part of it.
    responseBytesMax: Math.floor(memory.responseBytes / 4),
  }
}
