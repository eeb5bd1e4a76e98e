// Warns if a node has a Kafka port, but Kafka clients cannot use the whole cluster. Either the feature level is too low,
// or another node lacks the port. `quorate cluster status` and `quorate doctor` print these lines.
import type { ClusterStatus } from '@quorate/client'
import { kafkaLevel } from '@quorate/protocol/private'

export function kafkaWarnings({
  nodes,
  level = 1,
}: Pick<ClusterStatus, 'nodes' | 'level'>): string[] {
  if (!nodes.some((node) => node.up && node.kafka !== undefined)) return []
  if (level < kafkaLevel)
    return [
      `! Kafka clients are refused until the cluster reaches feature level ${kafkaLevel}; upgrade all nodes, and run them without --level-max`,
    ]
  return nodes
    .filter((node) => node.up && node.kafka === undefined)
    .map(
      ({ node }) =>
        `! ${node} has no Kafka port, so Kafka clients cannot use the partitions that it leads; restart it with --kafka-listen`,
    )
}
