// Checks whether the metadata has this node's current zone and Kafka address. If it does not, node-registration.ts
// reports them, and node-health.ts keeps the node unready until they are stored.
import { kafkaLevel, zonesLevel } from '../limits/level.ts'
import { planNode } from '../storage/folder/plan.ts'
import type { NodeParts } from './node-parts.ts'

type ZoneParts = Pick<NodeParts, 'opened' | 'options' | 'machine'>

export function ownZone({ opened: { identity }, options }: ZoneParts): string | undefined {
  const planned = planNode(identity.plan, identity.nodeId)
  return options.zone ?? (planned !== undefined && 'zone' in planned ? planned.zone : undefined)
}

/** Returns true if the metadata can store this node's zone, but has another one or none. */
export function isZoneUnreported(parts: ZoneParts): boolean {
  const { nodeId, incarnation } = parts.opened.identity
  const { nodes, level } = parts.machine.state
  const node = nodes.get(nodeId)
  return level >= zonesLevel && node?.incarnation === incarnation && node.zone !== ownZone(parts)
}

/** Returns true if the metadata can store this node's Kafka address, but has another one or none. */
export function isKafkaAddressUnreported(
  parts: Pick<NodeParts, 'open' | 'opened' | 'machine'>,
): boolean {
  const { nodeId, incarnation } = parts.opened.identity
  const { nodes, level } = parts.machine.state
  const node = nodes.get(nodeId)
  if (level < kafkaLevel || node?.incarnation !== incarnation) return false
  return (node.kafka?.address ?? '') !== (parts.open.kafkaAddress() ?? '')
}
