// Says which APIs and versions the Kafka door serves, and names the APIs that it does not serve.

import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { RefusedApi } from './exchange.ts'
import { type ApiName, apiNames, type KafkaResponse, messages } from './wire/messages.ts'

/**
 * The names of the APIs that Kafka's clients use but quorate does not serve, by API key. Logs and metrics show them.
 */
export const unservedApis: Readonly<Record<number, string>> = {
  27: 'WriteTxnMarkers',
  34: 'AlterReplicaLogDirs',
  43: 'ElectLeaders',
  45: 'AlterPartitionReassignments',
  46: 'ListPartitionReassignments',
  55: 'DescribeQuorum',
  61: 'DescribeProducers',
  65: 'DescribeTransactions',
  66: 'ListTransactions',
  71: 'GetTelemetrySubscriptions',
  75: 'DescribeTopicPartitions',
  77: 'ShareGroupDescribe',
  78: 'ShareFetch',
  79: 'ShareAcknowledge',
  89: 'StreamsGroupDescribe',
}

/** The message with which each of the APIs in refused-messages.ts is refused. */
export const refusalTexts: Readonly<Record<RefusedApi, string>> = {
  ShareGroupHeartbeat:
    'quorate has no share groups; use KafkaConsumer, or a native group if you need acknowledgements for single records',
  StreamsGroupHeartbeat:
    'quorate has no streams groups; set group.protocol=classic in the Kafka Streams application',
}

export const servedVersions: KafkaResponse<'ApiVersions'> = {
  errorCode: kafkaErrors.NONE,
  apiKeys: apiNames.map(rangeOf),
}

/** The response to an unknown version of ApiVersions. It tells the client with which version to ask again. */
export const versionRefusal: KafkaResponse<'ApiVersions'> = {
  errorCode: kafkaErrors.UNSUPPORTED_VERSION,
  apiKeys: [rangeOf('ApiVersions')],
}

function rangeOf(api: ApiName): { apiKey: number; minVersion: number; maxVersion: number } {
  const { key, versions } = messages[api]
  // Advertise Produce from version 0, although versions 0 to 2 are not served. librdkafka before 2.12 compresses only
  // if version 0 is advertised, but never uses that version.
  return { apiKey: key, minVersion: api === 'Produce' ? 0 : versions.min, maxVersion: versions.max }
}
