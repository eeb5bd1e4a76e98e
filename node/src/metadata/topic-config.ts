// Fills in, validates and reports the options that the metadata stores for a topic. The options themselves are defined
// in protocol/src/options/topic-options.ts. This file adds the rules that derive the size and age limits of segments from the
// retention limits, and those that keep the options of Kafka clients consistent with quorate's own.
import { QuorateError } from '@quorate/protocol'
import {
  collectTopicOptions,
  levelOfOptions,
  type Schema,
  s,
  type TopicOption,
  type TopicOptionValues,
  topicOption,
  topicOptionList,
  topicOptions,
  unlimited,
} from '@quorate/protocol/private'
import { firstLevel, groupsLevel, sizeLevel } from '../limits/level.ts'
import {
  changedKafkaOptions,
  type KafkaOptionChanges,
  type KafkaOptions,
  kafkaOptionsSchema,
  nativeOptionOf,
  nativeValuesOf,
} from './kafka-topic-configs.ts'

/**
 * The stored options of a topic, as an immutable object. The four options listed here are always stored, so that a
 * later change of their defaults does not affect existing topics. Read the others with `topicOption`.
 */
export interface TopicConfig extends TopicOptionValues {
  readonly retentionMs: number
  readonly retentionBytes: number
  readonly segmentBytes: number
  readonly segmentMs: number
  /**
   * The options that Kafka clients have set. Invariant: it is never empty, it is absent below `sizeLevel`, and the other
   * fields have the values that follow from it.
   */
  readonly kafkaOptions?: KafkaOptions
}

/**
 * Builds a schema of topic options that checks only their types. `topicConfigProblem` checks the ranges, because it
 * gives better error messages.
 */
function schemaOf<Values>(isRequired: (option: TopicOption) => boolean, more = {}): Schema<Values> {
  const fields = topicOptionList.map((option) => {
    const value = option.kind === 'choice' ? s.oneOf(...option.choices) : s.integer
    return [option.name, isRequired(option) ? value : { optional: value }]
  })
  return s.closed(s.object<Values>({ ...Object.fromEntries(fields), ...more }))
}

export const topicOptionsSchema = schemaOf<TopicOptionValues>(() => false)
export const topicConfigSchema = schemaOf<TopicConfig>(({ level }) => level === firstLevel, {
  kafkaOptions: s.optional(kafkaOptionsSchema),
})

/** Returns the feature level that a cluster needs to store these options. */
export function levelOfConfig(config: Partial<TopicConfig>): number {
  return Math.max(levelOfOptions(config), config.kafkaOptions ? sizeLevel : firstLevel)
}

/** Returns quorate's own options, without the texts that Kafka clients have set. */
export function nativeConfig({ kafkaOptions, ...config }: TopicConfig): TopicConfig {
  return config
}

export function isSameConfig(one: TopicConfig, other: TopicConfig): boolean {
  return (
    topicOptionList.every(({ name }) => topicOption(one, name) === topicOption(other, name)) &&
    JSON.stringify(one.kafkaOptions) === JSON.stringify(other.kafkaOptions)
  )
}

export function idempotencyWindowOf(config: TopicConfig): number {
  return config.idempotencyWindowMs ?? topicOptions.idempotencyWindowMs.default
}

/** Returns true if the topic is known and its cleanup policy includes `compact`. */
export function compacts(
  config: TopicConfig | undefined,
): config is TopicConfig & { cleanupPolicy: `compact${string}` } {
  return config?.cleanupPolicy === 'compact' || config?.cleanupPolicy === 'compact,delete'
}

/** Returns the retention limits that are in effect. There are none if the topic is unknown or its policy is `compact`. */
export function retentionOf(
  config: TopicConfig | undefined,
): Pick<TopicConfig, 'retentionMs' | 'retentionBytes'> {
  const keepsAll = config === undefined || config.cleanupPolicy === 'compact'
  return keepsAll ? { retentionMs: unlimited, retentionBytes: unlimited } : config
}

/**
 * Fills in the defaults for a new topic's options. Throws QUORATE_INVALID_ARGUMENT with the name of any invalid option.
 */
export function topicConfig(given: TopicOptionValues): TopicConfig {
  const retentionMs = topicOption(given, 'retentionMs')
  const retentionBytes = topicOption(given, 'retentionBytes')
  const config: TopicConfig = {
    ...given,
    retentionMs,
    retentionBytes,
    segmentBytes: given.segmentBytes ?? segmentDefault('segmentBytes', retentionBytes),
    segmentMs: given.segmentMs ?? segmentDefault('segmentMs', retentionMs),
  }
  const problem = topicConfigProblem(config)
  if (problem !== undefined) throw new QuorateError('QUORATE_INVALID_ARGUMENT', problem)
  return config
}

/**
 * Returns the default size or age limit of a segment. `kept` is the topic's corresponding retention limit. Retention
 * deletes whole segments, so the default is at most a quarter of `kept`, but never below the option's minimum.
 */
export function segmentDefault(name: 'segmentBytes' | 'segmentMs', kept: number): number {
  const { default: normal, min } = topicOptions[name]
  return kept === unlimited ? normal : Math.min(normal, Math.max(min, Math.floor(kept / 4)))
}

/**
 * Returns a topic's options with `changes` and then `kafkaChanges` applied. If `segmentBytes` or `segmentMs` still has
 * the default that was derived from the old retention limit, it is derived again from the new one. Throws
 * QUORATE_INVALID_ARGUMENT if the result is invalid.
 */
export function alteredConfig(
  before: TopicConfig,
  changes: TopicOptionValues,
  kafkaChanges?: KafkaOptionChanges,
): TopicConfig {
  const { segmentBytes, segmentMs, kafkaOptions: _texts, ...others } = before
  const given: TopicOptionValues = {
    ...others,
    ...(segmentBytes !== segmentDefault('segmentBytes', before.retentionBytes) && { segmentBytes }),
    ...(segmentMs !== segmentDefault('segmentMs', before.retentionMs) && { segmentMs }),
    ...changes,
  }
  if (before.kafkaOptions === undefined && kafkaChanges === undefined) return topicConfig(given)
  const texts = changedKafkaOptions(textsThatHold(before, changes), kafkaChanges ?? {})
  const config = topicConfig(withKafkaValues(given, texts, kafkaChanges))
  return Object.keys(texts).length === 0 ? config : { ...config, kafkaOptions: texts }
}

/** Returns the Kafka options of a topic, except those whose values are replaced by `changes`. */
function textsThatHold(
  { kafkaOptions = {} }: TopicConfig,
  changes: TopicOptionValues,
): KafkaOptions {
  const values = nativeValuesOf(kafkaOptions)
  const entries = Object.entries(kafkaOptions).filter(([kafkaName]) => {
    const name = nativeOptionOf(kafkaName)?.name
    return name === undefined || (changes[name] ?? values[name]) === values[name]
  })
  return Object.fromEntries(entries)
}

/** Returns `given` with the values of the Kafka options `texts`, and without the options that `changes` deletes. */
function withKafkaValues(
  given: TopicOptionValues,
  texts: KafkaOptions,
  changes: KafkaOptionChanges | undefined,
): TopicOptionValues {
  const reset = new Set(Object.keys(changes ?? {}).map((name) => nativeOptionOf(name)?.name))
  // Kafka's tools do not know `unsettled`, and must not change it when they reset all options.
  reset.delete('unsettled')
  const set = nativeValuesOf(texts)
  const values = collectTopicOptions(
    ({ name }) => set[name] ?? (reset.has(name) ? undefined : given[name]),
  )
  // Unlike Kafka, quorate refuses a `segmentBytes` above `retentionBytes`, so it is lowered for Kafka clients.
  const limitBytes = topicOption(values, 'retentionBytes')
  const isAbove = limitBytes !== unlimited && (values.segmentBytes ?? 0) > limitBytes
  const isLowered = isAbove && (changes !== undefined || set.segmentBytes !== undefined)
  return isLowered ? { ...values, segmentBytes: limitBytes } : values
}

/** Says what is wrong with the options of a topic, or returns `undefined` if they are valid. */
export function topicConfigProblem(config: TopicConfig): string | undefined {
  for (const option of topicOptionList) {
    const value = config[option.name]
    if (option.kind === 'choice' || typeof value !== 'number') continue
    const { name, min, max, allowsUnlimited } = option
    if (allowsUnlimited && value === unlimited) continue
    if (!Number.isSafeInteger(value) || value < min || value > max) {
      const orUnlimited = allowsUnlimited ? ', or -1 for unlimited' : ''
      return `${name} is ${value}, allowed is ${min} to ${max}${orUnlimited}`
    }
  }
  if (config.retentionBytes !== unlimited && config.segmentBytes > config.retentionBytes) {
    return `segmentBytes ${config.segmentBytes} is above retentionBytes ${config.retentionBytes}`
  }
  return undefined
}

/** Returns a topic's options, with defaults for all options that exist at the cluster's feature level. */
export function reportedOptions(config: TopicConfig, level: number): TopicConfig {
  // The option `unsettled` belongs to `groupsLevel`, but is reported at lower feature levels too.
  const known = Math.max(level, groupsLevel)
  const reported = collectTopicOptions(
    (option) => config[option.name] ?? (option.level <= known ? option.default : undefined),
  )
  return { ...nativeConfig(config), ...reported }
}
