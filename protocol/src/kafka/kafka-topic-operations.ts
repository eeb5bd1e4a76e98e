// The operations with which the Kafka door finds brokers and administers topics. They are part of the table in
// operations.ts. Their handlers check the caller's rights themselves, because a Kafka name or a UUID must first be
// resolved to a topic.

import { nothing, theTopic, unlessDryRun } from '../operations/changes.ts'
import { kafkaLevel } from '../operations/feature-levels.ts'
import type { Operation } from '../operations/operation.ts'
import { encoded } from '../operations/operation.ts'
import { login, monitor, perItem } from '../operations/rights.ts'

function reading(meaning: string): Operation<unknown, unknown> {
  return {
    meaning,
    request: encoded('internal'),
    reply: encoded('internal'),
    needs: perItem,
    changes: nothing,
    level: kafkaLevel,
    retry: 'safe',
    servedBy: 'any',
  }
}

function changing<Request>(
  meaning: string,
  changes: Operation<Request, unknown>['changes'],
): Operation<Request, unknown> {
  return { ...reading(meaning), request: encoded('internal'), changes, retry: 'unsafe' }
}

const theTopicUnlessDryRun = unlessDryRun<{ readonly dryRun: boolean }>(theTopic)

export const kafkaTopicOperations = {
  // The handler audits the topics that it creates.
  'kafka-metadata': {
    ...reading('Returns the brokers, and the leaders of the given topics or of all topics.'),
    withoutQuorum: true as const,
  },
  'kafka-log-dirs': {
    ...reading("Returns the sizes of this node's replicas, and its free disk space."),
    needs: monitor,
    withoutQuorum: true as const,
  },
  'kafka-create-topic': changing('Creates a topic.', theTopicUnlessDryRun),
  'kafka-create-partitions': changing('Adds partitions to a topic.', theTopicUnlessDryRun),
  'kafka-delete-topic': changing('Deletes a topic.', theTopic),
  'kafka-delete-records': changing<{
    readonly partition: number
    readonly below: number | 'latest'
  }>(
    'Deletes the records of a partition below an offset.',
    ({ topic, body }) => `topic ${topic}, partition ${body.partition}, below ${body.below}`,
  ),
  'kafka-topic-configs': reading('Returns the options of a topic by their Kafka names.'),
  'kafka-broker-configs': {
    ...reading('Returns the settings of a broker that Kafka clients ask for.'),
    needs: login,
  },
  'kafka-alter-configs': changing('Changes the options of a topic.', theTopicUnlessDryRun),
}
