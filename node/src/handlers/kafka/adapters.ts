// Lists the adapter of each Kafka API, and the peer methods that they call. The connection itself answers ApiVersions
// and the SASL requests.

import { handlerModule } from '../common/context.ts'
import { aclAdapters } from './acls.ts'
import { clientQuotaAdapters } from './client-quotas.ts'
import { consumerGroupAdapters } from './consumer-groups.ts'
import { deletedTopicsMethod } from './current-topics.ts'
import { fetchAdapters } from './fetch.ts'
import { groupAdminMethods } from './group-admin.ts'
import { groupOffsetAdapters } from './group-offsets.ts'
import { groupAdapters } from './groups.ts'
import { listOffsetsAdapters } from './list-offsets.ts'
import { logDirAdapters } from './log-dirs.ts'
import { metadataAdapters } from './metadata.ts'
import { mirrorMethod } from './mirror.ts'
import { nativeOffsetsMethod } from './native-offsets.ts'
import { produceAdapters } from './produce.ts'
import { reassignmentAdapters } from './reassignments.ts'
import { scramAdapters } from './scram-users.ts'
import type { KafkaAdapters } from './session.ts'
import { topicAdapters } from './topics.ts'
import { transactionAdminAdapters } from './transaction-admin.ts'
import { transactionLookupMethod } from './transaction-lookup.ts'
import { transactionProgressMethod } from './transaction-progress.ts'
import { transactionAdapters } from './transactions.ts'

export const adapters: KafkaAdapters = {
  ...produceAdapters,
  ...fetchAdapters,
  ...listOffsetsAdapters,
  ...metadataAdapters,
  ...logDirAdapters,
  ...topicAdapters,
  ...reassignmentAdapters,
  ...groupAdapters,
  ...consumerGroupAdapters,
  ...groupOffsetAdapters,
  ...transactionAdapters,
  ...transactionAdminAdapters,
  ...aclAdapters,
  ...scramAdapters,
  ...clientQuotaAdapters,
}

export const kafkaModule = handlerModule<never>({}, [
  ...groupAdminMethods,
  deletedTopicsMethod,
  mirrorMethod,
  nativeOffsetsMethod,
  transactionLookupMethod,
  transactionProgressMethod,
])
