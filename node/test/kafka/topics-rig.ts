// A Kafka connection to a simulated node, with short forms of the requests about topics.

import { type KafkaErrorName, kafkaErrors } from '../../src/api/kafka-errors.ts'
import type { SentKafkaRequest } from '../../src/doors/kafka/wire/messages.ts'
import { KafkaTestClient } from './support.ts'

type Configs = Readonly<Record<string, string | null>>
export type NewTopic = Partial<SentKafkaRequest<'CreateTopics'>['topics'][number]>

export function configsOf(configs: Configs) {
  return Object.entries(configs).map(([name, value]) => ({ name, value }))
}

/** Returns the name of the first error anywhere in a response, or NONE. */
export function errorIn(response: unknown): KafkaErrorName {
  const code = Number(/"errorCode":(-?[1-9]\d*)/.exec(JSON.stringify(response))?.[1] ?? 0)
  return (Object.keys(kafkaErrors) as KafkaErrorName[]).find((name) => kafkaErrors[name] === code)!
}

export class TopicsClient extends KafkaTestClient {
  topic(name: string, allowAutoTopicCreation = false) {
    return this.request('Metadata', { topics: [{ name }], allowAutoTopicCreation }).topics[0]!
  }

  names() {
    return this.request('Metadata', {}).topics.map(({ name }) => name)
  }

  create(name: string, configs: Configs = {}, more: NewTopic = {}, validateOnly = false) {
    const topic = {
      name,
      numPartitions: 1,
      replicationFactor: -1,
      assignments: [],
      configs: configsOf(configs),
      ...more,
    }
    return this.request('CreateTopics', { topics: [topic], validateOnly }).topics[0]!
  }

  grow(name: string, count: number, { validateOnly = false, brokerIds = [] as number[] } = {}) {
    const topics = [{ name, count, assignments: brokerIds.length > 0 ? [{ brokerIds }] : null }]
    return this.request('CreatePartitions', { topics, validateOnly }).results[0]!
  }

  remove(name: string | null, topicId = '0'.repeat(32)) {
    return this.request('DeleteTopics', { topics: [{ name, topicId }], timeoutMs: 0 }).responses[0]!
  }

  describe(resourceName: string, resourceType = 2, configurationKeys: string[] | null = null) {
    const resources = [{ resourceType, resourceName, configurationKeys }]
    return this.request('DescribeConfigs', { resources, includeSynonyms: true }).results[0]!
  }

  /** Returns the options that Kafka's tools show as set for the topic. */
  overrides(topic: string): Configs {
    const own = this.describe(topic).configs.filter(({ configSource }) => configSource === 1)
    return Object.fromEntries(own.map(({ name, value }) => [name, value]))
  }

  replaceConfigs(resourceName: string, configs: Configs, validateOnly = false) {
    const resources = [{ resourceType: 2, resourceName, configs: configsOf(configs) }]
    return this.request('AlterConfigs', { resources, validateOnly }).responses[0]!
  }

  alter(resourceName: string, operation: string, given: Configs, resourceType = 2) {
    const configOperation = ['set', 'delete', 'append', 'subtract'].indexOf(operation)
    const configs = configsOf(given).map((config) => ({ ...config, configOperation }))
    const resources = [{ resourceType, resourceName, configs }]
    return this.request('IncrementalAlterConfigs', { resources, validateOnly: false }).responses[0]!
  }

  deleteRecords(name: string, offset: number, partitionIndex = 0) {
    const topics = [{ name, partitions: [{ partitionIndex, offset }] }]
    return this.request('DeleteRecords', { topics, timeoutMs: 0 }).topics[0]!.partitions[0]!
  }

  fetchAt(named: { topic: string } | { topicId: string }, fetchOffset = 0) {
    const topics = [{ ...named, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 }] }]
    return this.request('Fetch', { maxWaitMs: 0, minBytes: 0, topics }, 'topic' in named ? 12 : 13)
  }
}
