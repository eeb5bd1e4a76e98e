// The operations with which the Kafka door finds brokers and administers topics. They are part of the table in
// operations.ts. Their handlers check the caller's rights themselves, because a Kafka name or a UUID must first be
// resolved to a topic.

import type { ErrorCode } from '../errors/error.ts'
import { nothing, theTopic, unlessDryRun } from '../operations/changes.ts'
import { kafkaLevel } from '../operations/feature-levels.ts'
import { empty, encoded, operation } from '../operations/operation.ts'
import { login, perItem } from '../operations/rights.ts'

/** Identifies a topic by the name that Kafka clients see, or by its UUID in 32 hexadecimal digits. */
export type KafkaTopicReference = { readonly name: string } | { readonly uuid: string }

export interface KafkaBroker {
  readonly brokerId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

/** The leader and the replicas of a partition, as broker ids. */
export interface KafkaPartitionRoute {
  readonly partitionIndex: number
  /** The leader's broker id, or -1 if no broker is known to lead the partition. */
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

/** A change of one option, by its Kafka name. `append` and `subtract` change an option that is a list. */
export interface KafkaConfigChange {
  readonly name: string
  readonly operation: 'set' | 'delete' | 'append' | 'subtract'
  readonly value: string | null
}

export interface KafkaConfigEntry {
  readonly name: string
  readonly type: 'boolean' | 'string' | 'int' | 'long' | 'double' | 'list'
  readonly value: string
  readonly defaultValue: string
}

const common = { needs: perItem, level: kafkaLevel, servedBy: 'any' } as const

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
      /** True if the node cannot reach a majority of the metadata voters, so that another broker may know more. */
      readonly isInMinority: boolean
      readonly brokers: readonly KafkaBroker[]
      readonly topics: readonly KafkaTopicRoute[]
    }>('internal'),
    ...common,
    // The handler audits the topics that it creates.
    changes: nothing,
    retry: 'safe',
    withoutQuorum: true,
  }),
  'kafka-create-topic': operation({
    meaning: 'Creates a topic. A count of -1 stands for the default.',
    request: encoded<{
      readonly partitions: number
      readonly replicas: number
      readonly isPlacedManually: boolean
      readonly changes: readonly KafkaConfigChange[]
      readonly dryRun: boolean
    }>('internal'),
    reply: encoded<{
      readonly uuid: string | undefined
      readonly partitions: number
      readonly replicas: number
      readonly configs: readonly KafkaConfigEntry[]
    }>('internal'),
    ...common,
    changes: unlessDryRun(theTopic),
    retry: 'unsafe',
  }),
  'kafka-create-partitions': operation({
    meaning: 'Adds partitions to a topic, until it has the given number.',
    request: encoded<{
      readonly partitions: number
      readonly isPlacedManually: boolean
      readonly dryRun: boolean
    }>('internal'),
    reply: empty,
    ...common,
    changes: unlessDryRun(theTopic),
    retry: 'unsafe',
  }),
  'kafka-delete-topic': operation({
    meaning: 'Deletes a topic, provided that it has the UUID if one is given.',
    request: encoded<{ readonly uuid: string | undefined }>('internal'),
    reply: encoded<{ readonly uuid: string }>('internal'),
    ...common,
    changes: theTopic,
    retry: 'unsafe',
  }),
  'kafka-delete-records': operation({
    meaning: 'Deletes the records of a partition below an offset, and returns its earliest offset.',
    request: encoded<{ readonly partition: number; readonly below: number | 'latest' }>('internal'),
    reply: encoded<number>('internal'),
    ...common,
    changes: ({ topic, body }) =>
      `topic ${topic}, partition ${body.partition}, below ${body.below}`,
    retry: 'unsafe',
  }),
  'kafka-topic-configs': operation({
    meaning: 'Returns the options of a topic by their Kafka names.',
    request: empty,
    reply: encoded<readonly KafkaConfigEntry[]>('internal'),
    ...common,
    changes: nothing,
    retry: 'safe',
  }),
  'kafka-broker-configs': operation({
    meaning: 'Returns the settings of a broker that Kafka clients ask for.',
    request: encoded<{ readonly broker: string }>('internal'),
    reply: encoded<readonly KafkaConfigEntry[]>('internal'),
    ...common,
    needs: login,
    changes: nothing,
    retry: 'safe',
  }),
  'kafka-alter-configs': operation({
    meaning:
      'Changes the options of a topic. With `resetsOthers`, its other Kafka options get their defaults.',
    request: encoded<{
      readonly changes: readonly KafkaConfigChange[]
      readonly resetsOthers: boolean
      readonly dryRun: boolean
    }>('internal'),
    reply: empty,
    ...common,
    changes: unlessDryRun(theTopic),
    retry: 'unsafe',
  }),
}
