// Translates the topic options that Kafka clients set into quorate's own. A topic also stores the text of each such
// option, including those that have no effect, because tools such as Terraform compare what they read with what they
// have set. The Kafka door validates the texts.

import {
  s,
  type TopicOption,
  type TopicOptionValues,
  topicOptions,
  unlimited,
} from '@quorate/protocol/private'

/** Options by their Kafka names, each with the text that a client has set. */
export type KafkaOptions = Readonly<Record<string, string>>
/** Changes of `KafkaOptions`. The value null deletes an option. */
export type KafkaOptionChanges = Readonly<Record<string, string | null>>

export const kafkaOptionsSchema = s.dictionary(s.text)
export const kafkaOptionChangesSchema = s.dictionary(s.orNull(s.text))

const nativeNames = new Map<string, TopicOption['name']>([
  ['cleanup.policy', 'cleanupPolicy'],
  ['delete.retention.ms', 'deleteRetentionMs'],
  ['max.message.bytes', 'maxMessageBytes'],
  ['message.timestamp.type', 'timestampType'],
  ['min.compaction.lag.ms', 'minCompactionLagMs'],
  ['retention.bytes', 'retentionBytes'],
  ['retention.ms', 'retentionMs'],
  ['segment.bytes', 'segmentBytes'],
  ['segment.ms', 'segmentMs'],
  ['unsettled', 'unsettled'],
])

/** Returns the option of quorate that a Kafka option sets, or undefined if the Kafka option has no effect. */
export function nativeOptionOf(kafkaName: string): TopicOption | undefined {
  const name = nativeNames.get(kafkaName)
  return name && { name, ...topicOptions[name] }
}

/** Returns the distinct items of a comma-separated list. */
export function listItems(text: string): string[] {
  return text.trim() === '' ? [] : [...new Set(text.split(',').map((item) => item.trim()))]
}

/** Returns the value that a valid text stands for. It may lie outside the range of quorate's option. */
export function requestedValue(option: TopicOption, text: string): string | number {
  if (option.kind === 'choice') return listItems(text).sort().join(',')
  const value = Number(text)
  return option.allowsUnlimited && value < 0 ? unlimited : value
}

/**
 * Returns the values that Kafka options give to quorate's options. Numbers are clamped to their ranges, but a
 * retention above its range is unlimited, so that no record is deleted earlier than the client expects.
 */
export function nativeValuesOf(options: KafkaOptions): TopicOptionValues {
  const entries = Object.entries(options).flatMap(([name, text]) => {
    const option = nativeOptionOf(name)
    if (option === undefined) return []
    const value = requestedValue(option, text)
    if (option.kind === 'choice' || value === unlimited) return [[option.name, value]]
    if (option.allowsUnlimited && Number(value) > option.max) return [[option.name, unlimited]]
    return [[option.name, Math.min(Math.max(Number(value), option.min), option.max)]]
  })
  return Object.fromEntries(entries)
}

/** Applies changes to Kafka options. The result is sorted by name, so that equal options have equal bytes. */
export function changedKafkaOptions(
  before: KafkaOptions,
  changes: KafkaOptionChanges,
): KafkaOptions {
  const entries = Object.entries({ ...before, ...changes })
    .filter((entry): entry is [string, string] => entry[1] !== null)
    .sort(([one], [other]) => (one < other ? -1 : 1))
  return Object.fromEntries(entries)
}
