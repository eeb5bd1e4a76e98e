// The fabric of a fault plan, as plain data. With it, the nodes and clients reach each other through a simulated NATS
// cluster. plan.ts validates it, fabric-plans.ts adds it to random plans, and cluster/fabric.ts builds it.

import { type Shape, s } from '@quorate/protocol/private'
import { omittable } from './checked.ts'

const mib = 1024 * 1024

export const fabricFields = {
  /** The number of NATS servers. Nodes and clients use them in turn. */
  servers: s.between(1, 5),
  /** The servers' `max_payload`. */
  payloadBytesMax: s.between(256, 64 * mib),
  /** A server disconnects a paused process when more than this waits for one of its connections. */
  pendingBytesMax: omittable(s.between(1024, 1024 * mib)),
  /** The number of bytes that one end of a stream may send ahead of what the other has consumed. */
  windowBytes: s.between(1024, 2 * mib),
  /** A node sends a probe on a control channel on which it has sent nothing for this long. */
  controlProbeMs: s.between(1, 1_000),
  /** With 1, nodes require TLS and a login. With 0, they run as with `--insecure`. */
  tls: s.between(0, 1),
  /** With 1, nodes also have their own port, and dial each other directly first. Clients still use the fabric. */
  listen: s.between(0, 1),
}

export interface PlanFabric extends Shape<typeof fabricFields> {}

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
