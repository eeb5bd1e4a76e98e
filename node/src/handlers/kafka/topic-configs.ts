// The table of Kafka's topic options. It validates their changes, and describes them as Kafka does. An option that only
// tunes Kafka is accepted and kept, because tools such as Terraform, MirrorMaker and Kafka Streams set many of them.
// metadata/kafka-topic-configs.ts says which options have an effect.

import {
  collectTopicOptions,
  type TopicOption,
  type TopicOptionValues,
  topicOption,
} from '@quorate/protocol/private'
import { KafkaArgumentError } from '../../api/kafka-errors.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import {
  type KafkaOptionChanges,
  listItems,
  nativeOptionOf,
} from '../../metadata/kafka-topic-configs.ts'
import {
  alteredConfig,
  segmentDefault,
  type TopicConfig,
  topicConfig,
} from '../../metadata/topic-config.ts'
import {
  anyText,
  type ConfigType,
  cleanupPolicies,
  configTypes,
  int,
  long,
  longMax,
  notNegative,
  oneOf,
  orMinusOne,
  ratio,
  replicaList,
  trueOrFalse,
  type ValueRule,
  valueLengthMax,
} from './config-values.ts'

const configSources = { topic: 1, default: 5 }
/** The operations of IncrementalAlterConfigs. `append` and `subtract` change an option that is a list. */
export const configOperations = { set: 0, delete: 1, append: 2, subtract: 3 }

/** A change of one option, by its Kafka name. Without an operation, it sets the option. */
export interface KafkaConfigChange {
  readonly name: string
  readonly configOperation?: number
  readonly value: string | null
}

export interface KafkaConfigEntry {
  readonly name: string
  readonly type: ConfigType
  readonly value: string
  readonly defaultValue: string
  /** True if the topic has its own value, which may equal the default. */
  readonly isSet: boolean
}

/** An option that has no effect also has the value that is described while it is not set. */
type ConfigRow = readonly [
  rule: ValueRule,
  unsetValue?: string | number | boolean | ((replicas: number) => number),
]

const table: ReadonlyMap<string, ConfigRow> = new Map(
  Object.entries<ConfigRow>({
    'cleanup.policy': [cleanupPolicies],
    'delete.retention.ms': [notNegative(long)],
    'max.message.bytes': [notNegative(int)],
    'message.timestamp.type': [oneOf('CreateTime', 'LogAppendTime')],
    'min.compaction.lag.ms': [notNegative(long)],
    'retention.bytes': [long],
    'retention.ms': [orMinusOne(notNegative(long), 'unlimited')],
    'segment.bytes': [notNegative(int)],
    'segment.ms': [notNegative(long)],
    unsettled: [oneOf('keep', 'expire')],

    'compression.gzip.level': [int, -1],
    'compression.lz4.level': [int, 9],
    'compression.type': [anyText, 'producer'],
    'compression.zstd.level': [int, 3],
    'file.delete.delay.ms': [long, 0],
    'flush.messages': [long, 1],
    'flush.ms': [long, 0],
    'follower.replication.throttled.replicas': [replicaList, ''],
    'index.interval.bytes': [int, 4096],
    'leader.replication.throttled.replicas': [replicaList, ''],
    'local.retention.bytes': [long, -2],
    'local.retention.ms': [long, -2],
    'max.compaction.lag.ms': [long, longMax],
    'message.downconversion.enable': [trueOrFalse, false],
    'message.format.version': [anyText, '3.0-IV1'],
    'message.timestamp.after.max.ms': [long, longMax],
    'message.timestamp.before.max.ms': [long, longMax],
    'message.timestamp.difference.max.ms': [long, longMax],
    'min.cleanable.dirty.ratio': [ratio, 0.5],
    'min.insync.replicas': [int, (replicas) => Math.floor(replicas / 2) + 1],
    preallocate: [trueOrFalse, false],
    'remote.copy.lag.bytes': [long, 0],
    'remote.copy.lag.ms': [long, 0],
    'remote.log.copy.disable': [trueOrFalse, false],
    'remote.log.delete.on.disable': [trueOrFalse, false],
    'remote.storage.enable': [trueOrFalse, false],
    'segment.index.bytes': [int, 10_485_760],
    'segment.jitter.ms': [long, 0],
    'unclean.leader.election.enable': [trueOrFalse, false],
  }),
)

/** The options with which Kafka clients create topics. As in Kafka, a group that stalls does not stop retention. */
export const kafkaDefaults: TopicOptionValues = { unsettled: 'expire' }

/** The changes that give every Kafka option its default. */
export const resetOfAll: readonly KafkaConfigChange[] = [...table.keys()].map((name) => ({
  name,
  configOperation: configOperations.delete,
  value: null,
}))

/**
 * Describes all options of a topic. One that a Kafka client has set has the text that was given. One that was changed in
 * another way counts as set if it differs from its default.
 */
export function describedConfigs(config: TopicConfig, replicas: number): KafkaConfigEntry[] {
  return [...table].map(([name, [{ type }, unsetValue]]) => {
    const option = nativeOptionOf(name)
    const fixed = typeof unsetValue === 'function' ? unsetValue(replicas) : unsetValue
    const defaultValue = String(option ? defaultOf(config, option) : fixed)
    const text = config.kafkaOptions?.[name]
    const value = text ?? (option ? String(topicOption(config, option.name)) : defaultValue)
    return { name, type, value, defaultValue, isSet: text !== undefined || value !== defaultValue }
  })
}

/** Returns an option as CreateTopics and DescribeConfigs report it. */
export function configOf(
  { name, type, value, defaultValue, isSet }: KafkaConfigEntry,
  includeSynonyms = false,
) {
  const byDefault = { name, value: defaultValue, source: configSources.default }
  const own = isSet ? { name, value, source: configSources.topic } : undefined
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

/** Maps topic options to the broker settings that hold their defaults in Kafka. */
const brokerNames = new Map([
  ['cleanup.policy', 'log.cleanup.policy'],
  ['max.message.bytes', 'message.max.bytes'],
  ['message.timestamp.type', 'log.message.timestamp.type'],
  ['min.insync.replicas', 'min.insync.replicas'],
  ['retention.bytes', 'log.retention.bytes'],
  ['retention.ms', 'log.retention.ms'],
  ['segment.bytes', 'log.segment.bytes'],
])

/** Returns the settings of a broker. `replicas` is the default for new topics. */
export function describedBroker(
  brokerId: number,
  replicas: number,
  { autoCreateTopics }: { readonly autoCreateTopics: boolean },
): KafkaConfigEntry[] {
  const settings = Object.entries({
    'auto.create.topics.enable': autoCreateTopics,
    'broker.id': brokerId,
    'default.replication.factor': replicas,
    'delete.topic.enable': true,
    'num.partitions': limits.autoCreatePartitions,
  }).map(([name, value]): KafkaConfigEntry => {
    const type = typeof value === 'number' ? 'int' : 'boolean'
    return { name, type, value: String(value), defaultValue: String(value), isSet: false }
  })
  const defaults = describedConfigs(topicConfig({}), replicas).flatMap((entry) => {
    const name = brokerNames.get(entry.name)
    return name === undefined ? [] : { ...entry, name }
  })
  return [...settings, ...defaults]
}

/**
 * Returns the default of an option. For `unsettled`, the current value counts as the default, so that Kafka tools
 * neither reset it nor copy it to a Kafka cluster, which would refuse it.
 */
function defaultOf(config: TopicConfig, { name, default: usual }: TopicOption): string | number {
  if (name === 'segmentBytes') return segmentDefault(name, config.retentionBytes)
  if (name === 'segmentMs') return segmentDefault(name, config.retentionMs)
  return name === 'unsettled' ? topicOption(config, name) : usual
}

export interface ConfigChange {
  /** The topic's options after the change. */
  readonly after: TopicConfig
  /** The fields of the metadata request that makes the change. */
  readonly request: { config: TopicOptionValues; kafkaOptions?: KafkaOptionChanges }
}

/**
 * Validates changes of Kafka options, and translates them for a cluster with this feature level. Throws a
 * KafkaArgumentError if a change is refused.
 */
export function configChange(
  before: TopicConfig,
  changes: readonly KafkaConfigChange[],
  level: number,
): ConfigChange {
  // As in Kafka, deleting an unknown option is no error.
  const texts = changes
    .filter(
      ({ name, configOperation }) => table.has(name) || configOperation !== configOperations.delete,
    )
    .map((change) => [change.name, textAfter(change, before)] as const)
  const kafkaOptions = Object.fromEntries(texts)
  const after = alteredConfig(before, {}, kafkaOptions)
  if (level >= sizeLevel) return { after, request: { config: {}, kafkaOptions } }
  if (after.timestampType === 'LogAppendTime')
    throw invalidConfig(
      `message.timestamp.type cannot be "LogAppendTime" until all nodes are upgraded to feature level ${sizeLevel}`,
    )
  // Older nodes know neither the texts nor the newer options, so only the other values are stored.
  const named = new Set(texts.map(([name]) => nativeOptionOf(name)?.name))
  const config = collectTopicOptions(({ name, level: needed }) => {
    const value = topicOption(after, name)
    const isChanged = named.has(name) || value !== topicOption(before, name)
    return isChanged && needed <= level ? value : undefined
  })
  return { after: alteredConfig(before, config), request: { config } }
}

/** Returns the text that a change gives an option, or null if it deletes the option. */
function textAfter(change: KafkaConfigChange, before: TopicConfig): string | null {
  const { name, configOperation = configOperations.set, value } = change
  if (configOperation === configOperations.delete) return null
  const rule = table.get(name)?.[0]
  if (rule === undefined) throw invalidConfig(`there is no topic option ${quoted(name)}`)
  if (value === null) throw invalidConfig(`${name} needs a value`)
  let text = value
  if (configOperation !== configOperations.set) {
    if (rule.type !== 'list')
      throw invalidConfig(`${name} is not a list, so it can only be set or deleted`)
    const current = describedConfigs(before, 1).find((entry) => entry.name === name)
    const items = new Set(listItems(current?.value ?? ''))
    for (const item of listItems(value)) {
      if (configOperation === configOperations.append) items.add(item)
      else items.delete(item)
    }
    text = [...items].join(',')
  }
  const { lengthMax = valueLengthMax } = rule
  if (text.length > lengthMax)
    throw invalidConfig(`${name} has ${text.length} characters; it can have at most ${lengthMax}`)
  if (rule.accepts(text.trim())) return text
  throw invalidConfig(`${name} cannot be ${quoted(text)}; it must be ${rule.expected}`)
}

function invalidConfig(detail: string): KafkaArgumentError {
  return new KafkaArgumentError('INVALID_CONFIG', detail)
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 100))
}
