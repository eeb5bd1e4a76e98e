// Builds the description of one replica that `topic describe` shows.
import type { ReplicaState } from '@quorate/protocol'
import type { RaftHost } from '../../replication/raft-host.ts'
import type { ShardNodes } from '../../replication/shard-nodes.ts'
import { chainText } from '../../storage/log/chain.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { kept } from '../parts/kept.ts'

/** The state as the API shows it, with the shard it belongs to. */
export type ShardReplicaState = ReplicaState & ShardId

export interface DescribedReplica {
  readonly shard: ShardId
  readonly node: string
  /** The host is undefined while the replica is recovering from disk. */
  readonly host: RaftHost | undefined
  readonly machine: PartitionMachine | undefined
  readonly halted: string | undefined
  readonly heldBy: string | undefined
  readonly nodes: ShardNodes
}

export function describeReplica(replica: DescribedReplica): ShardReplicaState {
  const { shard, node, host, machine, halted, heldBy, nodes } = replica
  const startOffset = startOffsetOf(machine, host)
  const point = host?.log.pointAt(host.commit)
  return {
    ...shard,
    node,
    replicaId: host?.replicaId ?? 0,
    role: halted !== undefined ? 'halted' : (host?.role ?? 'recovering'),
    term: host?.term ?? 0,
    logStart: host?.log.firstIndex ?? 0,
    lastIndex: host?.log.lastIndex ?? 0,
    commitIndex: host?.commit ?? 0,
    appliedIndex: machine?.applied.index ?? 0,
    chainAtCommit: point === undefined ? '' : chainText(point.chain),
    startOffset,
    endOffset: machine?.nextOffset ?? 0,
    ...machine?.gaps.asField(),
    ...(machine?.part(kept).end ? { records: machine.recordsFrom(startOffset) } : {}),
    sizeBytes: host?.log.sizeBytes ?? 0,
    ...(halted === undefined ? {} : { halted }),
    ...(heldBy === undefined ? {} : { retentionHeldBy: heldBy }),
    ...(host === undefined ? {} : standingOf(host, nodes)),
  }
}

/** Returns the first offset that a replica can serve. */
export function startOffsetOf(
  machine: PartitionMachine | undefined,
  host: RaftHost | undefined,
): number {
  if (machine?.part(kept).end) return machine.readableFrom
  // A checkpoint may be older than what retention has removed since.
  return Math.max(machine?.readableFrom ?? 0, host?.log.start.endOffset ?? 0)
}

/** Returns the fields that show how a replica differs from a voter with a complete log. */
function standingOf(
  host: RaftHost,
  nodes: ShardNodes,
): Pick<ReplicaState, 'learner' | 'condition' | 'waitsFor'> {
  const { configuration, condition, waitsFor } = host.inspect()
  const isLearner = configuration.learners?.includes(host.replicaId) === true
  return {
    ...(isLearner ? { learner: true } : {}),
    ...(condition === 'clean' ? {} : { condition }),
    ...(waitsFor.length === 0
      ? {}
      : { waitsFor: waitsFor.map((id) => nodes.nodeOf(id) ?? `replica ${id}`) }),
  }
}
