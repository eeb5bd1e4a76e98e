// The error codes of the Kafka protocol that quorate uses, and the translation of quorate's own errors into them.

import {
  type ErrorCode,
  errorByCode,
  type Outcome,
  QuorateError,
  topicNameRule,
  validTopicName,
} from '@quorate/protocol'
import { deadLetterQueueOf } from '@quorate/protocol/private'

export const kafkaErrors = {
  UNKNOWN_SERVER_ERROR: -1,
  NONE: 0,
  OFFSET_OUT_OF_RANGE: 1,
  UNKNOWN_TOPIC_OR_PARTITION: 3,
  LEADER_NOT_AVAILABLE: 5,
  NOT_LEADER_OR_FOLLOWER: 6,
  REQUEST_TIMED_OUT: 7,
  MESSAGE_TOO_LARGE: 10,
  OFFSET_METADATA_TOO_LARGE: 12,
  COORDINATOR_LOAD_IN_PROGRESS: 14,
  COORDINATOR_NOT_AVAILABLE: 15,
  NOT_COORDINATOR: 16,
  INVALID_TOPIC_EXCEPTION: 17,
  NOT_ENOUGH_REPLICAS: 19,
  INVALID_REQUIRED_ACKS: 21,
  ILLEGAL_GENERATION: 22,
  INCONSISTENT_GROUP_PROTOCOL: 23,
  INVALID_GROUP_ID: 24,
  UNKNOWN_MEMBER_ID: 25,
  INVALID_SESSION_TIMEOUT: 26,
  REBALANCE_IN_PROGRESS: 27,
  INVALID_COMMIT_OFFSET_SIZE: 28,
  TOPIC_AUTHORIZATION_FAILED: 29,
  GROUP_AUTHORIZATION_FAILED: 30,
  CLUSTER_AUTHORIZATION_FAILED: 31,
  UNSUPPORTED_SASL_MECHANISM: 33,
  ILLEGAL_SASL_STATE: 34,
  UNSUPPORTED_VERSION: 35,
  TOPIC_ALREADY_EXISTS: 36,
  INVALID_PARTITIONS: 37,
  INVALID_REPLICATION_FACTOR: 38,
  INVALID_REPLICA_ASSIGNMENT: 39,
  INVALID_CONFIG: 40,
  INVALID_REQUEST: 42,
  POLICY_VIOLATION: 44,
  OUT_OF_ORDER_SEQUENCE_NUMBER: 45,
  INVALID_PRODUCER_EPOCH: 47,
  INVALID_TXN_STATE: 48,
  INVALID_PRODUCER_ID_MAPPING: 49,
  INVALID_TRANSACTION_TIMEOUT: 50,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: 53,
  SECURITY_DISABLED: 54,
  OPERATION_NOT_ATTEMPTED: 55,
  KAFKA_STORAGE_ERROR: 56,
  SASL_AUTHENTICATION_FAILED: 58,
  UNKNOWN_PRODUCER_ID: 59,
  NON_EMPTY_GROUP: 68,
  GROUP_ID_NOT_FOUND: 69,
  FETCH_SESSION_ID_NOT_FOUND: 70,
  MEMBER_ID_REQUIRED: 79,
  GROUP_MAX_SIZE_REACHED: 81,
  FENCED_INSTANCE_ID: 82,
  GROUP_SUBSCRIBED_TO_TOPIC: 86,
  INVALID_RECORD: 87,
  UNSTABLE_OFFSET_COMMIT: 88,
  THROTTLING_QUOTA_EXCEEDED: 89,
  PRODUCER_FENCED: 90,
  RESOURCE_NOT_FOUND: 91,
  DUPLICATE_RESOURCE: 92,
  UNACCEPTABLE_CREDENTIAL: 93,
  UNKNOWN_TOPIC_ID: 100,
  TRANSACTIONAL_ID_NOT_FOUND: 105,
  FENCED_MEMBER_EPOCH: 110,
  UNRELEASED_INSTANCE_ID: 111,
  UNSUPPORTED_ASSIGNOR: 112,
  STALE_MEMBER_EPOCH: 113,
  MISMATCHED_ENDPOINT_TYPE: 114,
  INVALID_REGULAR_EXPRESSION: 128,
} as const

export type KafkaErrorName = keyof typeof kafkaErrors
export type KafkaTranslations = { readonly [Code in ErrorCode]?: KafkaErrorName }

/** An invalid argument for which Kafka has a more specific error than quorate. */
export class KafkaArgumentError extends QuorateError {
  readonly kafkaCode: number

  constructor(name: KafkaErrorName, detail: string) {
    super('QUORATE_INVALID_ARGUMENT', detail)
    this.kafkaCode = kafkaErrors[name]
  }
}

/** Returns an error unless the name is a valid topic name, or has the form `__dlq.<group>` of a dead-letter queue. */
export function invalidKafkaName(name: string): QuorateError | undefined {
  if (deadLetterQueueOf(name) || validTopicName(name)) return undefined
  const detail = `${JSON.stringify(name.slice(0, 300))}; a topic name must have ${topicNameRule}`
  return new QuorateError('QUORATE_INVALID_TOPIC', detail)
}

const translations: KafkaTranslations = {
  QUORATE_NOT_LEADER: 'NOT_LEADER_OR_FOLLOWER',
  QUORATE_NO_LEADER: 'NOT_LEADER_OR_FOLLOWER',
  QUORATE_SHUTTING_DOWN: 'NOT_LEADER_OR_FOLLOWER',
  QUORATE_UNKNOWN_OUTCOME: 'REQUEST_TIMED_OUT',
  QUORATE_TIMEOUT: 'REQUEST_TIMED_OUT',
  QUORATE_INTERNAL: 'REQUEST_TIMED_OUT',
  QUORATE_NO_QUORUM: 'REQUEST_TIMED_OUT',
  QUORATE_OVERLOADED: 'NOT_ENOUGH_REPLICAS',
  QUORATE_DEGRADED: 'NOT_ENOUGH_REPLICAS',
  QUORATE_BACKLOG_FULL: 'NOT_ENOUGH_REPLICAS',
  QUORATE_PRODUCER_TABLE_FULL: 'NOT_ENOUGH_REPLICAS',
  QUORATE_DISK_FULL: 'KAFKA_STORAGE_ERROR',
  QUORATE_STORAGE_DAMAGED: 'KAFKA_STORAGE_ERROR',
  QUORATE_STORAGE_FAILED: 'KAFKA_STORAGE_ERROR',
  QUORATE_TOO_MANY_FILES: 'KAFKA_STORAGE_ERROR',
  QUORATE_UNKNOWN_TOPIC: 'UNKNOWN_TOPIC_OR_PARTITION',
  QUORATE_INVALID_TOPIC: 'INVALID_TOPIC_EXCEPTION',
  QUORATE_TOPIC_EXISTS: 'TOPIC_ALREADY_EXISTS',
  QUORATE_NOT_ENOUGH_NODES: 'INVALID_REPLICATION_FACTOR',
  QUORATE_BATCH_TOO_LARGE: 'MESSAGE_TOO_LARGE',
  QUORATE_CORRUPT_BATCH: 'INVALID_RECORD',
  QUORATE_OUT_OF_ORDER_SEQUENCE: 'OUT_OF_ORDER_SEQUENCE_NUMBER',
  QUORATE_UNKNOWN_PRODUCER: 'UNKNOWN_PRODUCER_ID',
  QUORATE_PRODUCER_FENCED: 'INVALID_PRODUCER_EPOCH',
  QUORATE_GROUPS_FULL: 'POLICY_VIOLATION',
  QUORATE_HELD_FULL: 'POLICY_VIOLATION',
  QUORATE_OFFSET_OUT_OF_RANGE: 'OFFSET_OUT_OF_RANGE',
  QUORATE_PERMISSION: 'TOPIC_AUTHORIZATION_FAILED',
  QUORATE_INVALID_ARGUMENT: 'INVALID_REQUEST',
  QUORATE_INVALID_REQUEST: 'INVALID_REQUEST',
  QUORATE_UNSUPPORTED: 'UNSUPPORTED_VERSION',
}

/**
 * Returns the Kafka error code for a failed request about a topic. `overrides` has the translations that are specific
 * to one API, and takes precedence. Otherwise, a request that may have taken effect gets REQUEST_TIMED_OUT, because
 * clients take the other codes to mean that nothing was stored.
 */
export function kafkaErrorOf(
  {
    code,
    outcome = errorByCode(code).outcome,
  }: { readonly code: ErrorCode; readonly outcome?: Outcome },
  overrides?: KafkaTranslations,
): number {
  const usual = outcome === 'unknown' ? 'REQUEST_TIMED_OUT' : translations[code]
  const unlisted = errorByCode(code).retriable ? 'REQUEST_TIMED_OUT' : 'UNKNOWN_SERVER_ERROR'
  return kafkaErrors[overrides?.[code] ?? usual ?? unlisted]
}

const groupTranslations: KafkaTranslations = {
  QUORATE_PERMISSION: 'GROUP_AUTHORIZATION_FAILED',
  QUORATE_INVALID_ARGUMENT: 'INVALID_GROUP_ID',
  QUORATE_GROUP_CONFIG_MISMATCH: 'INVALID_GROUP_ID',
  QUORATE_UNKNOWN_GROUP: 'GROUP_ID_NOT_FOUND',
  QUORATE_GROUP_IN_USE: 'NON_EMPTY_GROUP',
  QUORATE_GROUPS_FULL: 'POLICY_VIOLATION',
  QUORATE_OVERLOADED: 'COORDINATOR_LOAD_IN_PROGRESS',
}

/**
 * Returns the Kafka error code for a failed request about a group. An unlisted error becomes NOT_COORDINATOR, which
 * makes clients look up the coordinator and retry.
 */
export function groupErrorOf({ code }: QuorateError): number {
  return kafkaErrors[groupTranslations[code] ?? 'NOT_COORDINATOR']
}
