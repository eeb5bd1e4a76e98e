// Describes a node's place on a fabric, which is an external NATS system that carries the node's connections. main.ts
// provides real NATS connections, and the simulator provides its own.
import type { Bus, FabricLimits, FabricStream, StreamHandlers } from '@quorate/protocol/private'
import type { LinkHandlers, NetworkLink } from '../mesh/network.ts'

/** A node has three NATS connections, so that neither appends nor a flood of requests delay its heartbeats. */
export interface FabricBuses {
  /** Carries the control channels between nodes, the opening of streams, and discovery. */
  readonly control: Bus
  /** Carries all other streams. */
  readonly bulk: Bus
  /** Carries the requests of stock NATS clients. */
  readonly plain: Bus
}

/** A stream as a link for the mesh or the NATS listener. */
export interface StreamLink {
  readonly link: NetworkLink
  /** Returns the stream's handlers, which report to those of the link. It must be called exactly once. */
  attach(handlers: LinkHandlers): StreamHandlers
}

export interface FabricOptions {
  readonly buses: FabricBuses
  /** The value of `--fabric-name`. */
  readonly name?: string | undefined
  /** The user as whom the requests of stock NATS clients run, if the node requires a login. */
  readonly user?: string | undefined
  /** True if the node also has a port of its own, and dials its peers directly first. */
  readonly isDirectToo: boolean
  /** Makes a link that can use TLS out of a stream. `peer` names the other end in logs. */
  linkOf(stream: FabricStream, peer: string): StreamLink
  readonly limits?: Partial<FabricLimits>
}
