// Lists the adapter of each Kafka API. The connection itself answers ApiVersions and the SASL requests.

import { groupAdapters } from '../../doors/kafka/apis/groups.ts'
import { describeCluster, metadata } from '../../doors/kafka/apis/metadata.ts'
import { recordAdapters } from '../../doors/kafka/apis/records.ts'
import { topicAdapters } from '../../doors/kafka/apis/topics.ts'
import { transactionAdapters } from '../../doors/kafka/apis/transactions.ts'
import type { KafkaAdapters } from '../../doors/kafka/exchange.ts'

export const adapters: KafkaAdapters = {
  ...recordAdapters,
  Metadata: metadata,
  DescribeCluster: describeCluster,
  ...topicAdapters,
  ...groupAdapters,
  ...transactionAdapters,
}
