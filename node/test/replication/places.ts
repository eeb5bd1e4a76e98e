// Where replicas live in tests: replica n on node `n<n>`.
import { ShardNodes } from '../../src/replication/shard-nodes.ts'

export function nodesOf(...replicas: readonly number[]): ShardNodes {
  return new ShardNodes(() => replicas.map((replicaId) => ({ replicaId, nodeId: `n${replicaId}` })))
}
