// Follows this node's metadata replica, and tells the other parts of the node what has changed.

import type { MetadataEvents } from '../metadata/metadata-actor.ts'
import { metadataKey, metadataShard } from '../storage/log/log-entry.ts'
import type { OpenedStorage } from '../storage/storage.ts'
import type { NodeParts } from './node-parts.ts'
import type { Registrar } from './node-registration.ts'

/**
 * Returns the id of this node's newest metadata replica whose state was lost. Returns undefined if there is none,
 * or if a new replica has already replaced it.
 */
export function lostMetadataReplica({ shards, amnesiac }: OpenedStorage): number | undefined {
  if (shards.has(metadataKey)) return undefined
  const ids = amnesiac
    .filter(({ shard }) => shard.topicId === metadataShard.topicId)
    .map(({ replicaId }) => replicaId)
  return ids.length === 0 ? undefined : Math.max(...ids)
}

export function metadataEvents(
  parts: NodeParts,
  registrar: Registrar,
  reconcile: () => void,
): MetadataEvents {
  const { health } = parts
  // When the metadata actor restarts, its state machine briefly goes back to the last checkpoint. Track the highest
  // applied index, so that replicas are not created or dropped based on that older state.
  let highest = 0
  let isBehind = false
  return {
    applied: (machine, topicsChanged) => {
      const { index } = machine.applied
      const wasBehind = isBehind
      isBehind = index < highest
      highest = Math.max(highest, index)
      parts.machine = machine
      parts.level.applied(machine)
      parts.access.followMetadata()
      parts.shared.groups.follow()
      if (isBehind) return
      registrar.followRecord()
      const nodes = machine.nodes()
      // A new address is saved too, because a command with `--data` finds the nodes in the saved list.
      const hasMoved = nodes.some(
        (node) => parts.members.get(node.nodeId)?.address !== node.address,
      )
      if (topicsChanged || wasBehind || hasMoved) parts.members.learn({ index, nodes })
      if (!(topicsChanged || wasBehind)) return
      parts.leadership.topicsChanged()
      parts.changes.topicsChanged()
      reconcile()
    },
    leaderChanged: (node, term) => {
      health.metadataLeader = { node, term }
      parts.changes.metadataLeader(node, term)
    },
    retentionHeld: (reason) => health.retentionHeld(metadataKey, reason),
    halted: () => {
      health.halted(metadataKey)
      health.metadataLeader = { node: undefined, term: 0 }
    },
  }
}
