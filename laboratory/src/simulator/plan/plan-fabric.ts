// The fabric of a fault plan, as plain data. With it, the nodes and clients reach each other through a simulated NATS
// cluster. plan.ts validates it, fabric-plans.ts adds it to random plans, and cluster/fabric.ts builds it.

export interface PlanFabric {
  /** The number of NATS servers. Nodes and clients use them in turn. */
  readonly servers: number
  /** The servers' `max_payload`. */
  readonly payloadBytesMax: number
  /** A server disconnects a paused process when more than this waits for one of its connections. */
  readonly pendingBytesMax: number
  /** The number of bytes that one end of a stream may send ahead of what the other has consumed. */
  readonly windowBytes: number
  /** A node sends a probe on a control channel on which it has sent nothing for this long. */
  readonly controlProbeMs: number
  /** With 1, nodes require TLS and a login. With 0, they run as with `--insecure`. */
  readonly tls: number
  /** With 1, nodes also have their own port, and dial each other directly first. Clients still use the fabric. */
  readonly listen: number
}

const mib = 1024 * 1024

export const fabricRanges: { readonly [Name in keyof PlanFabric]: readonly [number, number] } = {
  servers: [1, 5],
  payloadBytesMax: [256, 64 * mib],
  pendingBytesMax: [1024, 1024 * mib],
  windowBytes: [1024, 2 * mib],
  controlProbeMs: [1, 1_000],
  tls: [0, 1],
  listen: [0, 1],
}

/** The usual values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameFabric: PlanFabric = {
  servers: 3,
  payloadBytesMax: mib,
  pendingBytesMax: 64 * mib,
  windowBytes: 2 * mib,
  controlProbeMs: 25,
  tls: 0,
  listen: 0,
}
