// Lists the adapter of each Kafka API. The connection itself answers ApiVersions and the SASL requests.

import type { KafkaAdapters } from './context.ts'
import { groupAdapters } from './groups.ts'
import { describeCluster, metadata } from './metadata.ts'
import { recordAdapters } from './records.ts'
import { topicAdapters } from './topics.ts'
import { transactionAdapters } from './transactions.ts'

export const adapters: KafkaAdapters = {
  ...recordAdapters,
  Metadata: metadata,
  DescribeCluster: describeCluster,
  ...topicAdapters,
  ...groupAdapters,
  ...transactionAdapters,
}
