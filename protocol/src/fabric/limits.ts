// The fixed limits and intervals of streams over a fabric.

export interface FabricLimits {
  /**
   * The maximum size of one NATS message that a stream sends. The server's `max_payload` applies if it is lower. Servers
   * and clients read at most 64 KiB at a time, and copy a message that spans two reads, so most should fit into one.
   */
  readonly messageBytesMax: number
  /** The number of bytes that the other end of a stream may send ahead of what has been consumed. */
  readonly windowBytes: number
  /**
   * The sum of the windows of all client streams at one node. It is half of what a NATS server lets wait by default
   * before it disconnects a slow consumer.
   */
  readonly clientWindowsBytes: number
  /** The window of a stream that claims to come from a node, until it has proved that. */
  readonly unprovenWindowBytes: number
  /** The maximum number of client streams at one node. */
  readonly clientStreamsMax: number
  /**
   * A node sends a probe on a control channel on which it has sent nothing for this long. At the accepting end, the
   * interval doubles with each further probe, up to `probeMs`.
   */
  readonly controlProbeMs: number
  /** A client sends a probe on a stream on which it has sent nothing for this long. */
  readonly clientProbeMs: number
  /** A node sends a probe on any other stream on which it has sent nothing for this long. */
  readonly probeMs: number
  /** The time after which a dial without its own timeout fails. */
  readonly openTimeoutMs: number
  /** The time that a stream has to send its remaining bytes after it was ended. */
  readonly lingerMs: number
}

export const fabricLimits: FabricLimits = {
  messageBytesMax: 16 * 1024,
  windowBytes: 2 * 1024 * 1024,
  clientWindowsBytes: 32 * 1024 * 1024,
  unprovenWindowBytes: 16 * 1024,
  clientStreamsMax: 2_048,
  controlProbeMs: 25,
  clientProbeMs: 500,
  probeMs: 1_000,
  openTimeoutMs: 10_000,
  lingerMs: 30_000,
}
