// The client's fixed limits and intervals, which users cannot configure. The defaults of options are
// next to the calls that take them, and limits that the nodes share are in the protocol package.
import { maxPayloadBytes } from '@quorate/protocol'

export interface ClientLimits {
  /** The number of nodes that the client stays connected to, so that it can switch to another node without delay. */
  readonly keptLinks: number
  /** The time after which an attempt to open a connection fails. */
  readonly openTimeoutMs: number
  /** The time that an attempt has for the TLS handshake and the login, once the node has greeted. */
  readonly loginTimeoutMs: number
  /** How long `connect` keeps trying a node that closes connections without checking their login. */
  readonly firstLoginMs: number
  /** The interval between the warnings of a running client whose login is refused, or whose TLS fails. */
  readonly loginWarningMs: number
  /** After a request times out, its connection is closed if no data has arrived on that connection for this long. */
  readonly deadLinkMs: number
  /** The client emits a process warning when it has been unable to connect to a leader for this long. */
  readonly inVainMs: number
  /** The first and the maximum pause before a reconnect. The pause doubles each time, with jitter. */
  readonly reopenMs: readonly [first: number, last: number]
  /**
   * The first and the maximum pause before a refused request or a leader lookup is retried. The pause doubles
   * each time, with jitter.
   */
  readonly retryMs: readonly [first: number, last: number]
  /** When a request has had no reply for this long, the client asks another node who the leader is. */
  readonly silenceMs: number
  /**
   * The maximum number of unresponsive partitions whose leaders the client looks up one by one. With more, it
   * fetches the leaders of the whole topic in one request.
   */
  readonly probedPartitions: number
  /** The timeout of a small request's first attempt. The client then tries another node, with twice the timeout. */
  readonly callAttemptMs: number
  /**
   * Replaces `callAttemptMs` for slow requests, such as those that a node answers by asking all other
   * nodes.
   */
  readonly gatheringAttemptMs: number
  /** Replaces `callAttemptMs` for changes of users, the lock and the cluster secret, which wait for every node. */
  readonly confirmingAttemptMs: number
  /** The timeout of one attempt to look up a topic's leaders (its route), after which the client asks another node. */
  readonly routeAttemptMs: number
  /** A route that is in use is read again at this age, in case the client has missed that partitions were added. */
  readonly routeAgeMs: number
  /** The default time limit for all attempts of a small request, after which it fails with QUORATE_TIMEOUT. */
  readonly callDeadlineMs: number
  /** A write request is sent again when it has had no reply for this long. */
  readonly writeTimeoutMs: number
  /**
   * How long the producer keeps resending a batch that a leader may already have stored. Nodes are only
   * guaranteed to detect duplicates for an hour, so a much later resend could be stored twice.
   */
  readonly resendMs: number
  /** The maximum size of one write request. It leaves room for headers and framing within `maxPayloadBytes`. */
  readonly writeRequestBytes: number
  /**
   * The maximum number of batches in flight per producer and partition. A partition remembers the offsets of
   * the same number of batches, so a resent batch gets its original offset.
   */
  readonly batchesInFlight: number
  /**
   * When a producer has this many write requests in flight to a node, batches that are not full wait
   * for a reply. One request then carries the batches of many partitions.
   */
  readonly requestsPerNode: number
  /**
   * The highest producer epoch, which is an int16 on the wire. After that, the producer takes a new id for
   * the partition.
   */
  readonly lastEpoch: number
  /**
   * The sequence number at which the producer starts a new epoch for a partition, well before the int32 on
   * the wire overflows.
   */
  readonly lastSequence: number
  /**
   * The number of bytes that is added to the size of each buffered record, to account for its objects and its
   * promise.
   */
  readonly recordOverheadBytes: number
  /** A batch accepts new records for at most this long, so that its records can share one deadline. */
  readonly gatherMs: number
  /**
   * The maximum number of sends per producer that may wait for buffer space. Further ones fail with
   * QUORATE_OVERLOADED.
   */
  readonly waitingSends: number
  /** A producer warns once when the sends that wait for buffer space hold this many bytes, including their overhead. */
  readonly waitingWarningBytes: number
  /** How long a node may hold a fetch open while there are no new records. */
  readonly fetchWaitMs: number
  /** The number of bytes that one fetch asks for. A node always returns at least one batch, however large. */
  readonly fetchBytes: number
  /** How often a stream that reads a topic pattern looks for new topics. */
  readonly listTopicsMs: number
  /** The time that a stream has to find its topic and start position before it fails. */
  readonly streamStartMs: number
  /**
   * How long after creating a topic the client retries requests that fail because a node does not know the
   * topic yet.
   */
  readonly createdTopicMs: number
}

export const defaultLimits: ClientLimits = {
  keptLinks: 2,
  openTimeoutMs: 3_000,
  loginTimeoutMs: 6_000,
  firstLoginMs: 10_000,
  loginWarningMs: 60_000,
  deadLinkMs: 4_000,
  inVainMs: 5_000,
  reopenMs: [25, 1_000],
  retryMs: [25, 500],
  silenceMs: 300,
  probedPartitions: 8,
  callAttemptMs: 2_000,
  gatheringAttemptMs: 4_000,
  confirmingAttemptMs: 15_000,
  routeAttemptMs: 1_000,
  routeAgeMs: 30_000,
  callDeadlineMs: 10_000,
  writeTimeoutMs: 5_000,
  resendMs: 1_800_000,
  writeRequestBytes: maxPayloadBytes - 16 * 1024,
  batchesInFlight: 5,
  requestsPerNode: 8,
  lastEpoch: 32_767,
  lastSequence: 2_000_000_000,
  recordOverheadBytes: 256,
  gatherMs: 1_000,
  waitingSends: 1_000_000,
  waitingWarningBytes: 128 * 1024 * 1024,
  fetchWaitMs: 5_000,
  fetchBytes: 512 * 1024,
  listTopicsMs: 1_000,
  streamStartMs: 30_000,
  createdTopicMs: 3_000,
}
