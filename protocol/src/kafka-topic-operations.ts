// The rows of the table of operations with which the Kafka door finds brokers and administers topics. They name topics
// as Kafka clients do. Only the metadata knows which topic such a name or a UUID stands for, so the handlers authorize.
import { nothing } from './changes.ts'
import type { ErrorCode } from './error.ts'
import { kafkaLevel } from './feature-levels.ts'
import { encoded, operation } from './operation.ts'
import { perItem } from './rights.ts'

/** Identifies a topic by the name that Kafka clients see, or by its UUID in 32 hexadecimal digits. */
export type KafkaTopicReference = { readonly name: string } | { readonly uuid: string }

export interface KafkaBroker {
  readonly brokerId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

/** Says where a partition is. Nodes are given by their broker ids. */
export interface KafkaPartitionRoute {
  readonly partitionIndex: number
  /** It is -1 if no broker is known to lead the partition. */
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly replicaNodes: readonly number[]
  readonly isrNodes: readonly number[]
  readonly offlineReplicas: readonly number[]
}

export type KafkaTopicRoute =
  | {
      readonly name: string
      readonly uuid: string
      readonly isInternal: boolean
      readonly partitions: readonly KafkaPartitionRoute[]
    }
  | { readonly asked: KafkaTopicReference; readonly error: ErrorCode }

export const kafkaTopicOperations = {
  'kafka-metadata': operation({
    meaning: 'Returns the brokers, and the leaders of the given topics or of all topics.',
    request: encoded<{
      readonly topics: readonly KafkaTopicReference[] | 'all'
      readonly create: boolean
    }>('internal'),
    reply: encoded<{
      readonly clusterId: string
      readonly controllerId: number
      readonly brokers: readonly KafkaBroker[]
      readonly topics: readonly KafkaTopicRoute[]
    }>('internal'),
    needs: perItem,
    // The handler audits the topics that it creates.
    changes: nothing,
    level: kafkaLevel,
    retry: 'safe',
    servedBy: 'any',
    withoutQuorum: true,
  }),
}
