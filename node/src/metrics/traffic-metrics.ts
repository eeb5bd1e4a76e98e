// Registers the metrics of traffic: the records, bytes and size of each topic, and the latency of requests, commits and
// fsyncs. Topics are read from the metadata at each scrape, so the series of a deleted topic end with it.

import type { NodeParts } from '../duties/node-parts.ts'
import { longPolls } from '../handlers/request-times.ts'
import type { TopicMetadata } from '../metadata/state.ts'
import type { Metrics, ReadSamples } from '../observe/metrics.ts'

export type TrafficSources = Pick<
  NodeParts,
  'nodeId' | 'machine' | 'directory' | 'shared' | 'storage' | 'requestTimes'
>

export function registerTopicMetrics(metrics: Metrics, sources: TrafficSources): void {
  const { traffic } = sources.shared
  const byTopic =
    (read: (topic: TopicMetadata) => number | undefined): ReadSamples =>
    () =>
      [...sources.machine.clientTopics()].flatMap((topic) => {
        const value = read(topic)
        return value === undefined ? [] : [{ value, labels: { topic: topic.name } }]
      })
  metrics.counterRead(
    'quorate_topic_produced_records_total',
    'Records that became readable in a topic while this node led their partition. Sum the rates of all nodes.',
    byTopic(({ id }) => traffic.producedIn(id).records),
  )
  metrics.counterRead(
    'quorate_topic_produced_bytes_total',
    'Stored size of the records that became readable in a topic while this node led their partition. Sum the rates of all nodes.',
    byTopic(({ id }) => traffic.producedIn(id).bytes),
  )
  metrics.gauge(
    'quorate_topic_size_bytes',
    "Size of the logs of a topic's partitions that this node leads. Sum the values of all nodes for the size of the topic without its replicas.",
    byTopic((topic) => ledSizeBytes(sources, topic)),
  )
}

/** Returns undefined if this node leads no partition of the topic. */
function ledSizeBytes(
  { directory, nodeId }: TrafficSources,
  topic: TopicMetadata,
): number | undefined {
  let sizeBytes: number | undefined
  for (const { partition } of topic.partitions) {
    const host = directory.get({ topicId: topic.id, partition })?.host
    if (host?.leaderNode === nodeId) sizeBytes = (sizeBytes ?? 0) + host.log.sizeBytes
  }
  return sizeBytes
}

export function registerLatencyMetrics(metrics: Metrics, sources: TrafficSources): void {
  metrics.histogramRead(
    'quorate_request_duration_seconds',
    'Time to answer an API request from a client, at any door, by `verb`. For latency, select `long_poll="false"`. Sum the buckets of all nodes.',
    () =>
      [...sources.requestTimes.byVerb].map(([verb, histogram]) => ({
        histogram,
        labels: { verb, long_poll: `${longPolls.has(verb)}` },
      })),
  )
  metrics.histogramRead(
    'quorate_commit_duration_seconds',
    'Time from proposing log entries until a quorum has fsynced them and the leader has applied them, in the partitions that this node leads. Sum the buckets of all nodes.',
    () => [{ histogram: sources.shared.traffic.commitSeconds }],
  )
  metrics.histogramRead(
    'quorate_wal_fsync_duration_seconds',
    'Time to write and fsync one batch of the WAL. Each node has its own disk, so compare the nodes instead of summing them.',
    () => [{ histogram: sources.storage.metrics().walWriteSeconds }],
  )
}
