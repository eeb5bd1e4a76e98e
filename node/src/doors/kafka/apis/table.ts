// Lists the adapter of each Kafka API. The connection itself answers ApiVersions and the SASL requests.

import type { ApiName } from '../wire/messages.ts'
import type { KafkaAdapter } from './context.ts'
import { groupAdapters } from './groups.ts'
import { metadata } from './metadata.ts'
import {
  fetchRecords,
  initProducerId,
  listOffsets,
  offsetForLeaderEpoch,
  produce,
} from './records.ts'
import {
  alterConfigs,
  createTopics,
  deleteRecords,
  deleteTopics,
  describeConfigs,
  incrementalAlterConfigs,
} from './topics.ts'

export type AdaptedApi = Exclude<ApiName, 'ApiVersions' | 'SaslHandshake' | 'SaslAuthenticate'>

export const adapters: { readonly [Api in AdaptedApi]: KafkaAdapter<Api> } = {
  // Records
  Produce: produce,
  InitProducerId: initProducerId,
  Fetch: fetchRecords,
  ListOffsets: listOffsets,
  OffsetForLeaderEpoch: offsetForLeaderEpoch,
  // Topics
  Metadata: metadata,
  CreateTopics: createTopics,
  DeleteTopics: deleteTopics,
  DeleteRecords: deleteRecords,
  DescribeConfigs: describeConfigs,
  AlterConfigs: alterConfigs,
  IncrementalAlterConfigs: incrementalAlterConfigs,
  // Groups
  ...groupAdapters,
}
