// Decides which requests a node still serves while it stops, or while its data directory is out of date.

import { QuorateError } from '@quorate/protocol'
import type { WireRequest } from '../doors/nats/wire.ts'
import type { NodeParts } from './node-parts.ts'

type AdmissionParts = Pick<NodeParts, 'open' | 'health' | 'shared'>
type Arrival = Pick<WireRequest, 'verb' | 'hasShortTimeout'>

/** Throws unless the node serves this request. A node that is out of date still lets an operator find that out. */
export function admit(parts: AdmissionParts, request: Arrival): void {
  if (refuses(parts, request)) throw new QuorateError('QUORATE_SHUTTING_DOWN')
  const { standing } = parts.health
  if (standing.isFenced && request.verb !== 'status' && request.verb !== 'explain')
    throw new QuorateError('QUORATE_NO_QUORUM', standing.conflict)
}

/**
 * Returns true if the node is stopping and no longer serves this request. quorate's own client and HTTP clients are
 * served until the consumers have finished their records in flight, because their handlers may still send. Standard
 * NATS clients (`hasShortTimeout`) are served until they are disconnected.
 */
function refuses({ open, shared }: AdmissionParts, { verb, hasShortTimeout }: Arrival): boolean {
  if (verb === 'status') return false
  return hasShortTimeout ? open.deserted() : open.stopping() && !shared.groups.isDraining
}
