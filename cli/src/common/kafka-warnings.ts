// Warns about what hinders or misleads Kafka clients, if a node has a Kafka port. `quorate doctor` prints all these
// lines, and `quorate cluster status` prints those about nodes.
import type { ClusterStatus } from '@quorate/client'
import { isKafkaInternalTopic, kafkaLevel } from '@quorate/protocol/private'

function servesKafka(nodes: ClusterStatus['nodes']): boolean {
  return nodes.some((node) => node.up && node.kafka !== undefined)
}

/** Warns about ordinary topics that have the name of one of Kafka's internal topics. */
export function internalTopicWarnings(
  { nodes }: Pick<ClusterStatus, 'nodes'>,
  topics: readonly string[],
): string[] {
  if (!servesKafka(nodes)) return []
  return [...new Set(topics.filter(isKafkaInternalTopic))].map(
    (topic) =>
      `! ${topic} is an ordinary topic, so Kafka tools that read the broker's state from it see no problems; unless it holds your own records, delete it with quorate topic rm ${topic}`,
  )
}

/** Warns if Kafka clients cannot use the whole cluster, because the feature level is too low or a node lacks the port. */
export function kafkaWarnings({
  nodes,
  level = 1,
}: Pick<ClusterStatus, 'nodes' | 'level'>): string[] {
  if (!servesKafka(nodes)) return []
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
