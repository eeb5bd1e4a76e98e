// Warns about nodes that do not serve Kafka clients although others do. Nodes do not forward Kafka requests, so every
// node needs its own port. `quorate cluster status` and `quorate doctor` print these lines.
import type { ClusterStatus } from '@quorate/client'

export function kafkaWarnings({ nodes }: Pick<ClusterStatus, 'nodes'>): string[] {
  if (!nodes.some((node) => node.up && node.kafka !== undefined)) return []
  return nodes
    .filter((node) => node.up && node.kafka === undefined)
    .map(
      ({ node }) =>
        `! ${node} has no Kafka port, so Kafka clients cannot use the partitions that it leads; restart it with --kafka-listen`,
    )
}
