// The limits and timeouts of the links between nodes. It holds every mesh setting that matters to
// an operator. The field comments generate a table in docs/reference/config.md.
import { maxLargeFrameBytes } from '@quorate/protocol/private'
import type { MeshChannel } from './handshake.ts'

export interface MeshLimits {
  /**
   * Maximum size of one frame, which the peer's `max_payload` also limits. A larger request fails
   * with QUORATE_PAYLOAD_TOO_LARGE, and any other larger message is dropped and counted.
   */
  readonly frameBytesMax: number
  /**
   * Maximum size of the send queue of one control link. When it is full, Raft messages are dropped
   * and counted. An empty queue accepts one message of any size.
   */
  readonly controlQueueBytesMax: number
  /**
   * Maximum size of the send queue of one bulk link. When it is full, appends and replies are
   * dropped and counted, and requests fail with QUORATE_OVERLOADED. An empty queue accepts one
   * message of any size.
   */
  readonly bulkQueueBytesMax: number
  /**
   * Maximum size of the queue of core messages for one peer. Publishers are slowed down when it is
   * half full, and wait when it is 7/8 full. Above the limit, messages are dropped and counted.
   */
  readonly coreQueueBytesMax: number
  /** Maximum number of messages in the mailbox of one link. A full mailbox refuses requests. Raft messages bypass it. */
  readonly linkMailboxMessages: number
  /** Maximum number of unanswered requests to all peers together. Further requests fail with QUORATE_OVERLOADED. */
  readonly outstandingRequestsMax: number
  /** Time that a peer has to authenticate, from the first byte of the connection. */
  readonly handshakeMs: number
  /** Time between PINGs on a control link. */
  readonly controlPingMs: number
  /** Time without incoming data after which a control link is closed. A multiple of `controlPingMs`. */
  readonly controlSilentMs: number
  /**
   * Shortest silence after which a peer that was sending log entries is suspected to be frozen or
   * cut off. The partitions that it leads then start elections. The time grows after slow answers.
   * A node on which an election timeout is set suspects no peer.
   */
  readonly suspectAfterMs: number
  /** Time between PINGs on a bulk or core link. */
  readonly bulkPingMs: number
  /**
   * Time without incoming data after which a bulk or core link is closed. It is longer than for a
   * control link, because a busy peer may stop reading these links for a while.
   */
  readonly bulkSilentMs: number
  /** Initial delay between attempts to connect. It doubles after each attempt. */
  readonly redialMinMs: number
  /** Maximum delay between attempts to connect. */
  readonly redialMaxMs: number
}

/** The limits that depend on the channel. */
export interface ChannelLimits {
  readonly queueBytesMax: number
  readonly pingMs: number
  readonly silentMs: number
}

export function limitsOfChannel(limits: MeshLimits, channel: MeshChannel): ChannelLimits {
  const { controlPingMs, controlSilentMs, bulkPingMs, bulkSilentMs } = limits
  const { controlQueueBytesMax, bulkQueueBytesMax, coreQueueBytesMax } = limits
  if (channel === 'control') {
    return { queueBytesMax: controlQueueBytesMax, pingMs: controlPingMs, silentMs: controlSilentMs }
  }
  const queueBytesMax = channel === 'core' ? coreQueueBytesMax : bulkQueueBytesMax
  return { queueBytesMax, pingMs: bulkPingMs, silentMs: bulkSilentMs }
}

export const defaultMeshLimits: MeshLimits = {
  frameBytesMax: maxLargeFrameBytes,
  controlQueueBytesMax: 4 * 1024 * 1024,
  bulkQueueBytesMax: 32 * 1024 * 1024,
  coreQueueBytesMax: 64 * 1024 * 1024,
  linkMailboxMessages: 100_000,
  outstandingRequestsMax: 10_000,
  handshakeMs: 2_000,
  controlPingMs: 500,
  controlSilentMs: 2_000,
  suspectAfterMs: 250,
  bulkPingMs: 5_000,
  bulkSilentMs: 20_000,
  redialMinMs: 50,
  redialMaxMs: 1_000,
}
