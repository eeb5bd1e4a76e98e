// The adapters of the APIs that administer topics and their options. Each topic of a request is a separate operation,
// which succeeds or fails by itself. The timeouts in these requests are ignored, because the operations have their own.

import { QuorateError } from '@quorate/protocol'
import {
  groupBy,
  type KafkaConfigChange,
  type KafkaConfigEntry,
  type KafkaTopicReference,
} from '@quorate/protocol/private'
import {
  KafkaArgumentError,
  type KafkaTranslations,
  kafkaErrorOf,
  kafkaErrors,
} from '../../../api/kafka-errors.ts'
import { type CallResult, invalidRequest } from '../../../api/request.ts'
import { limits } from '../../../limits/limits.ts'
import type { Task } from '../../../scheduling/task.ts'
import { attempt, type KafkaAdapters, type KafkaExchange, serveEach } from '../exchange.ts'
import type { KafkaRequest, KafkaResponse } from '../wire/messages.ts'
import { referencesOf } from './metadata.ts'

const resourceTypes = { topic: 2, broker: 4 }
const configSources = { topic: 1, default: 5 }
const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 }
/** The operations of IncrementalAlterConfigs, by their codes. */
const configOperations = ['set', 'delete', 'append', 'subtract'] as const

/** Returns one item for each key, and says whether the key occurs more than once. */
function distinct<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): (Item & { isRepeated: boolean })[] {
  return [...groupBy(items, keyOf).values()].map((same) => ({
    ...same[0]!,
    isRepeated: same.length > 1,
  }))
}

function resourceKey(resource: {
  readonly resourceType: number
  readonly resourceName: string
}): string {
  return `${resource.resourceType} ${resource.resourceName}`
}

function refused(detail: string): CallResult<never> {
  return { error: invalidRequest(detail) }
}

function statusOf(
  outcome: CallResult<unknown>,
  overrides?: KafkaTranslations,
): { errorCode: number; errorMessage: string | null } {
  if ('value' in outcome) return { errorCode: kafkaErrors.NONE, errorMessage: null }
  const { error } = outcome
  // QUORATE_NO_LEADER means that the metadata log has no leader. Kafka reports a missing controller as a timeout.
  const usual = kafkaErrorOf(error, { QUORATE_NO_LEADER: 'REQUEST_TIMED_OUT', ...overrides })
  return {
    errorCode: error instanceof KafkaArgumentError ? error.kafkaCode : usual,
    errorMessage: error.message,
  }
}

function configOf({ name, type, value, defaultValue }: KafkaConfigEntry, includeSynonyms = false) {
  const byDefault = { name, value: defaultValue, source: configSources.default }
  const own = value === defaultValue ? undefined : { name, value, source: configSources.topic }
  return {
    name,
    value,
    readOnly: false,
    isSensitive: false,
    configSource: (own ?? byDefault).source,
    configType: configTypes[type],
    synonyms: includeSynonyms ? [...(own ? [own] : []), byDefault] : [],
  }
}

function* deleteTopic(
  exchange: KafkaExchange,
  asked: KafkaTopicReference,
): Task<KafkaResponse<'DeleteTopics'>['responses'][number]> {
  const uuid = 'uuid' in asked ? asked.uuid : undefined
  const name = yield* nameOf(exchange, asked)
  const outcome =
    'error' in name
      ? name
      : yield* attempt(exchange, 'kafka-delete-topic', { topic: name.value, body: { uuid } })
  return {
    name: 'value' in name ? name.value : null,
    topicId: 'value' in outcome ? outcome.value.uuid : uuid,
    ...statusOf(outcome, uuid === undefined ? {} : { QUORATE_UNKNOWN_TOPIC: 'UNKNOWN_TOPIC_ID' }),
  }
}

/** Looks up the name of a topic that is given by its UUID, so that the audit log shows that name. */
function* nameOf(exchange: KafkaExchange, asked: KafkaTopicReference): Task<CallResult<string>> {
  if ('name' in asked) return { value: asked.name }
  const outcome = yield* attempt(exchange, 'kafka-metadata', {
    body: { topics: [asked], create: false },
  })
  if ('error' in outcome) return outcome
  const route = outcome.value.topics[0]!
  return 'error' in route ? { error: new QuorateError(route.error) } : { value: route.name }
}

function* entriesOf(
  exchange: KafkaExchange,
  type: number,
  name: string,
): Task<CallResult<readonly KafkaConfigEntry[]>> {
  if (type === resourceTypes.topic)
    return yield* attempt(exchange, 'kafka-topic-configs', { topic: name, body: undefined })
  if (type === resourceTypes.broker)
    return yield* attempt(exchange, 'kafka-broker-configs', { body: { broker: name } })
  return refused(`quorate describes only topics and brokers, not resources of type ${type}`)
}

function* alterAll(
  exchange: KafkaExchange,
  { resources, validateOnly: dryRun }: KafkaRequest<'IncrementalAlterConfigs'>,
  { resetsOthers }: { readonly resetsOthers: boolean },
): Task<KafkaResponse<'AlterConfigs'>> {
  const wanted = distinct(resources, resourceKey)
  const responses = yield* serveEach(exchange, wanted, function* (resource) {
    const { resourceType, resourceName } = resource
    const changes = resource.isRepeated
      ? refused('the topic is named more than once')
      : changesOf(resource)
    if ('error' in changes) return { resourceType, resourceName, ...statusOf(changes) }
    const body = { changes: changes.value, resetsOthers, dryRun }
    const outcome = yield* attempt(exchange, 'kafka-alter-configs', { topic: resourceName, body })
    return { resourceType, resourceName, ...statusOf(outcome) }
  })
  return { responses }
}

function changesOf(
  resource: KafkaRequest<'IncrementalAlterConfigs'>['resources'][number],
): CallResult<KafkaConfigChange[]> {
  if (resource.resourceType !== resourceTypes.topic)
    return refused(
      'only the options of topics can be changed; a node takes its settings from its flags',
    )
  const changes = new Map<string, KafkaConfigChange>()
  for (const { name, value, configOperation } of resource.configs) {
    const operation = configOperations[configOperation]
    if (operation === undefined)
      return refused(`the config operation ${configOperation} is unknown; use 0 to 3`)
    if (changes.has(name)) return refused('an option is named more than once')
    changes.set(name, { name, operation, value })
  }
  return { value: [...changes.values()] }
}

export const topicAdapters = {
  *CreateTopics(exchange, request) {
    const wanted = distinct(request.topics, ({ name }) => name)
    // Limit the number of topics, to bound the size of the response. With `validateOnly`, any number of topics could
    // succeed, and each result lists all options of its topic.
    if (wanted.length > limits.topicsMax) {
      const status = statusOf(refused(`a request can create at most ${limits.topicsMax} topics`))
      return { topics: wanted.map(({ name }) => ({ name, ...status, configs: [] })) }
    }
    const topics = yield* serveEach(exchange, wanted, function* ({ name, ...topic }) {
      const body = {
        partitions: topic.numPartitions,
        replicas: topic.replicationFactor,
        isPlacedManually: topic.assignments.length > 0,
        changes: topic.configs.map((config) => ({ ...config, operation: 'set' as const })),
        dryRun: request.validateOnly,
      }
      const outcome = topic.isRepeated
        ? refused('the topic is named more than once')
        : yield* attempt(exchange, 'kafka-create-topic', { topic: name, body })
      const created = 'value' in outcome ? outcome.value : undefined
      return {
        name,
        ...statusOf(outcome),
        topicId: created?.uuid,
        numPartitions: created?.partitions,
        replicationFactor: created?.replicas,
        configs: created?.configs.map((entry) => configOf(entry)) ?? [],
      }
    })
    return { topics }
  },

  *CreatePartitions(exchange, { topics, validateOnly: dryRun }) {
    const wanted = distinct(topics, ({ name }) => name)
    const results = yield* serveEach(exchange, wanted, function* ({ name, ...topic }) {
      const isPlacedManually = (topic.assignments?.length ?? 0) > 0
      const body = { partitions: topic.count, isPlacedManually, dryRun }
      const outcome = topic.isRepeated
        ? refused('the topic is named more than once')
        : yield* attempt(exchange, 'kafka-create-partitions', { topic: name, body })
      return { name, ...statusOf(outcome) }
    })
    return { results }
  },

  *DeleteTopics(exchange, request) {
    const named = [...new Set(request.topicNames)].map((name) => ({ name }))
    const wanted = [...named, ...referencesOf(request.topics)]
    return {
      responses: yield* serveEach(exchange, wanted, (asked) => deleteTopic(exchange, asked)),
    }
  },

  *DeleteRecords(exchange, request) {
    const topics = yield* serveEach(
      exchange,
      request.topics,
      function* ({ name, partitions: wanted }) {
        const partitions = yield* serveEach(
          exchange,
          wanted,
          function* ({ partitionIndex, offset }) {
            const body = {
              partition: partitionIndex,
              below: offset === -1 ? ('latest' as const) : offset,
            }
            const outcome = yield* attempt(exchange, 'kafka-delete-records', { topic: name, body })
            return {
              partitionIndex,
              lowWatermark: 'value' in outcome ? outcome.value : -1,
              ...statusOf(outcome),
            }
          },
        )
        return { name, partitions }
      },
    )
    return { topics }
  },

  *DescribeConfigs(exchange, request) {
    const resources = distinct(request.resources, resourceKey)
    const results = yield* serveEach(exchange, resources, function* (resource) {
      const { resourceType, resourceName } = resource
      const outcome = yield* entriesOf(exchange, resourceType, resourceName)
      // A resource that is named more than once is answered once, with all its options.
      const keys = new Set(resource.isRepeated ? [] : resource.configurationKeys)
      const readOnly = resourceType === resourceTypes.broker
      const configs = ('value' in outcome ? outcome.value : [])
        .filter(({ name }) => keys.size === 0 || keys.has(name))
        .map((entry) => ({ ...configOf(entry, request.includeSynonyms), readOnly }))
      return { resourceType, resourceName, configs, ...statusOf(outcome) }
    })
    return { results }
  },

  *AlterConfigs(exchange, request) {
    const resources = request.resources.map((resource) => ({
      ...resource,
      configs: resource.configs.map((config) => ({
        ...config,
        configOperation: configOperations.indexOf('set'),
      })),
    }))
    return yield* alterAll(exchange, { ...request, resources }, { resetsOthers: true })
  },

  *IncrementalAlterConfigs(exchange, request) {
    return yield* alterAll(exchange, request, { resetsOthers: false })
  },
} satisfies Partial<KafkaAdapters>
