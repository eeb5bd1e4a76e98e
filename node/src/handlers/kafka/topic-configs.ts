// The table of Kafka's topic options, and their translation to and from quorate's. An option that only tunes Kafka is
// accepted and ignored, because tools such as MirrorMaker and Kafka Streams set many of them. DescribeConfigs reports a
// fixed value for such an option, whatever was set.

import {
  type TopicOption,
  type TopicOptionValues,
  topicOption,
  topicOptionList,
  topicOptions,
  unlimited,
} from '@quorate/protocol/private'
import { KafkaArgumentError } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { segmentDefault, type TopicConfig, topicConfig } from '../../metadata/topic-config.ts'

const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 }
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
}

type ConfigType = keyof typeof configTypes
type OptionName = TopicOption['name']
type ConfigRow = { readonly type: ConfigType } & (
  | { readonly option: TopicOption }
  | { readonly valueFor: (replicas: number) => string }
)

function mapped(type: ConfigType, name: OptionName): ConfigRow {
  return { type, option: { name, ...topicOptions[name] } }
}

function fixed(type: ConfigType, value: string | number | boolean): ConfigRow {
  return { type, valueFor: () => String(value) }
}

const longMax = '9223372036854775807'

const table: ReadonlyMap<string, ConfigRow> = new Map(
  Object.entries<ConfigRow>({
    'cleanup.policy': mapped('list', 'cleanupPolicy'),
    'delete.retention.ms': mapped('long', 'deleteRetentionMs'),
    'max.message.bytes': mapped('int', 'maxMessageBytes'),
    'min.compaction.lag.ms': mapped('long', 'minCompactionLagMs'),
    'retention.bytes': mapped('long', 'retentionBytes'),
    'retention.ms': mapped('long', 'retentionMs'),
    'segment.bytes': mapped('int', 'segmentBytes'),
    'segment.ms': mapped('long', 'segmentMs'),
    unsettled: mapped('string', 'unsettled'),

    'compression.gzip.level': fixed('int', -1),
    'compression.lz4.level': fixed('int', 9),
    'compression.type': fixed('string', 'producer'),
    'compression.zstd.level': fixed('int', 3),
    'file.delete.delay.ms': fixed('long', 0),
    'flush.messages': fixed('long', 1),
    'flush.ms': fixed('long', 0),
    'follower.replication.throttled.replicas': fixed('list', ''),
    'index.interval.bytes': fixed('int', 4096),
    'leader.replication.throttled.replicas': fixed('list', ''),
    'local.retention.bytes': fixed('long', -2),
    'local.retention.ms': fixed('long', -2),
    'max.compaction.lag.ms': fixed('long', longMax),
    'message.downconversion.enable': fixed('boolean', false),
    'message.format.version': fixed('string', '3.0-IV1'),
    'message.timestamp.after.max.ms': fixed('long', longMax),
    'message.timestamp.before.max.ms': fixed('long', longMax),
    'message.timestamp.difference.max.ms': fixed('long', longMax),
    'message.timestamp.type': fixed('string', 'CreateTime'),
    'min.cleanable.dirty.ratio': fixed('double', 0.5),
    'min.insync.replicas': {
      type: 'int',
      valueFor: (replicas) => String(Math.floor(replicas / 2) + 1),
    },
    preallocate: fixed('boolean', false),
    'remote.log.copy.disable': fixed('boolean', false),
    'remote.log.delete.on.disable': fixed('boolean', false),
    'remote.storage.enable': fixed('boolean', false),
    'segment.index.bytes': fixed('int', 10_485_760),
    'segment.jitter.ms': fixed('long', 0),
    'unclean.leader.election.enable': fixed('boolean', false),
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

export function describedConfigs(config: TopicConfig, replicas: number): KafkaConfigEntry[] {
  return [...table].map(([name, row]) => {
    const value =
      'option' in row ? String(topicOption(config, row.option.name)) : row.valueFor(replicas)
    const defaultValue = 'option' in row ? String(defaultOf(config, row.option.name)) : value
    return { name, type: row.type, value, defaultValue }
  })
}

/** Returns an option as CreateTopics and DescribeConfigs report it. */
export function configOf(
  { name, type, value, defaultValue }: KafkaConfigEntry,
  includeSynonyms = false,
) {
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
    return { name, type, value: String(value), defaultValue: String(value) }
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
function defaultOf(options: TopicOptionValues, name: OptionName): string | number {
  if (name === 'segmentBytes') return segmentDefault(name, topicOption(options, 'retentionBytes'))
  if (name === 'segmentMs') return segmentDefault(name, topicOption(options, 'retentionMs'))
  return name === 'unsettled' ? topicOption(options, name) : topicOptions[name].default
}

/**
 * Translates changes of Kafka options into quorate's options. An option above the cluster's feature level is ignored.
 * Throws a KafkaArgumentError if a change is refused.
 */
export function changedOptions(
  before: TopicOptionValues,
  changes: readonly KafkaConfigChange[],
  level: number,
): TopicOptionValues {
  /** The new value of each option that is changed, or undefined for its default. */
  const values = new Map<OptionName, string | number | undefined>()
  for (const change of changes) {
    const row = table.get(change.name)
    if (change.configOperation !== configOperations.delete) check(change, row)
    if (row !== undefined && 'option' in row && row.option.level <= level)
      values.set(row.option.name, valueAfter(change, row.option, before))
  }
  let options: TopicOptionValues = {}
  // Follow the order of `topicOptionList`. It has the retention limits before the segment limits, whose
  // defaults depend on them.
  for (const { name } of topicOptionList) {
    if (values.has(name))
      options = {
        ...options,
        [name]: values.get(name) ?? defaultOf({ ...before, ...options }, name),
      }
  }
  // Unlike Kafka, quorate refuses a `segmentBytes` above `retentionBytes`, so an explicit value is lowered to fit.
  // A default value needs no such care, because it is derived from `retentionBytes` again.
  const isDerived = before.segmentBytes === defaultOf(before, 'segmentBytes')
  const segmentBytes = options.segmentBytes ?? (isDerived ? 0 : (before.segmentBytes ?? 0))
  const limitBytes = topicOption({ ...before, ...options }, 'retentionBytes')
  return limitBytes !== unlimited && segmentBytes > limitBytes
    ? { ...options, segmentBytes: limitBytes }
    : options
}

const wholeNumber = { pattern: /^[+-]?\d{1,19}$/, text: 'a whole number' }
const syntax: { readonly [Type in ConfigType]?: typeof wholeNumber } = {
  boolean: { pattern: /^(true|false)$/i, text: 'true or false' },
  int: wholeNumber,
  long: wholeNumber,
  double: { pattern: /^(\d+(\.\d*)?|\.\d+)(e-?\d+)?$/i, text: 'a number' },
}

function check(change: KafkaConfigChange, row: ConfigRow | undefined): void {
  const { name, configOperation = configOperations.set, value } = change
  if (row === undefined) throw invalidConfig(`there is no topic option ${quoted(name)}`)
  if (value === null) throw invalidConfig(`${name} needs a value`)
  if (configOperation !== configOperations.set && row.type !== 'list')
    throw invalidConfig(`${name} is not a list, so it can only be set or deleted`)
  const expected = syntax[row.type]
  if (expected?.pattern.test(value.trim()) === false) throw mustBe(change, expected.text)
  if (name === 'message.timestamp.type' && value.trim() !== 'CreateTime')
    throw mustBe(change, "CreateTime, because quorate keeps the producer's timestamps")
}

/** Returns the value that a change gives an option, clamped to its range, or undefined for the default. */
function valueAfter(
  change: KafkaConfigChange,
  option: TopicOption,
  before: TopicOptionValues,
): string | number | undefined {
  if (change.configOperation === configOperations.delete) return undefined
  if (option.kind === 'choice') {
    const value = listAfter(change, String(topicOption(before, option.name)))
    if (option.choices.includes(value)) return value
    throw mustBe({ ...change, value }, option.choices.map(quoted).join(' or '))
  }
  const value = Number(change.value)
  if (option.allowsUnlimited && (value === unlimited || value > option.max)) return unlimited
  if (value < 0)
    throw mustBe(change, option.allowsUnlimited ? 'at least 0, or -1 for unlimited' : 'at least 0')
  return Math.min(Math.max(value, option.min), option.max)
}

/** Applies a change to a list of comma-separated words, and sorts the result. */
function listAfter(
  { configOperation = configOperations.set, value }: KafkaConfigChange,
  before: string,
): string {
  const words = new Set(configOperation === configOperations.set ? [] : before.split(','))
  for (const word of value?.split(',') ?? []) {
    if (configOperation === configOperations.subtract) words.delete(word.trim())
    else words.add(word.trim())
  }
  return [...words].sort().join(',')
}

function mustBe({ name, value }: KafkaConfigChange, expected: string): KafkaArgumentError {
  return invalidConfig(`${name} cannot be ${quoted(value ?? '')}; it must be ${expected}`)
}

function invalidConfig(detail: string): KafkaArgumentError {
  return new KafkaArgumentError('INVALID_CONFIG', detail)
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 100))
}
