// The table of topic options. The client, the command line, the request handlers, the metadata and the
// reference docs are all driven by it. `partitions` and `replicas` are not options in this sense: they
// describe where a topic is placed, and each has rules of its own.
import { maxKafkaBatchBytes, maxLargeBatchBytes } from '../common/limits.ts'
import {
  backlogLevel,
  firstLevel,
  groupsLevel,
  heldLevel,
  kafkaLevel,
  sizeLevel,
} from '../operations/feature-levels.ts'
import { anyOf, count, type Fields, integer, type JsonSchema, oneOf } from '../schema/schema.ts'
import { type Intake, importances } from './intake.ts'
import { durationText, sizeText } from './units.ts'

/** The options of a topic, by the names that they have in requests, replies and the metadata. */
export interface TopicOptionValues extends Intake {
  /** Records that are older than this may be deleted. With -1 they are kept forever. */
  readonly retentionMs?: number
  /** When a partition exceeds this size, its oldest segments can be deleted. -1 means no limit. */
  readonly retentionBytes?: number
  /** A new segment is started when the current one reaches this size. */
  readonly segmentBytes?: number
  /** A new segment is started when the current one has been written to for this long. */
  readonly segmentMs?: number
  /** Decides whether retention may delete records that a group has not settled. */
  readonly unsettled?: 'keep' | 'expire'
  /** How long a partition remembers an idempotency key, and so recognises a repeated send. */
  readonly idempotencyWindowMs?: number
  /**
   * Says how old records are removed. `delete` applies the retention limits, `compact` removes each record that has a
   * newer one with the same key, and `compact,delete` does both.
   */
  readonly cleanupPolicy?: 'delete' | 'compact' | 'compact,delete'
  /** How long compaction keeps a tombstone, which is a record with a key and no value. */
  readonly deleteRetentionMs?: number
  /** How old a record must be before compaction may remove it. */
  readonly minCompactionLagMs?: number
  /** The size of the largest batch that the topic accepts. A large record is a batch of its own. */
  readonly maxMessageBytes?: number
  /** Says whether records keep the producer's timestamp, or get the time at which their partition accepts them. */
  readonly timestampType?: 'CreateTime' | 'LogAppendTime'
}

/** The options in a topic's summary. The options of feature level 1 are always present. */
export interface SummaryOptions extends TopicOptionValues {
  /** Says how long records are kept. -1 means that there is no time limit. */
  readonly retentionMs: number
  /** Says how many bytes of records are kept. -1 means that there is no size limit. */
  readonly retentionBytes: number
  readonly segmentBytes: number
  readonly segmentMs: number
}

export type TopicOptionName = keyof TopicOptionValues

interface OptionRow {
  /** The option's name in `createTopic` and `alterTopic`. It is `flag` in camel case. */
  readonly clientName: string
  readonly flag: string
  /** The feature level that a cluster needs before a topic may have the option. */
  readonly level: number
  /** The text in the command line's help and in the reference. */
  readonly description: string
}

interface NumberOption extends OptionRow {
  /** A duration is in milliseconds, and a size is in bytes. */
  readonly kind: 'duration' | 'size' | 'count'
  /** The minimum value. Both `min` and `max` are inclusive. */
  readonly min: number
  readonly max: number
  /** Set if the option also accepts the value `unlimited`. */
  readonly allowsUnlimited?: true
  /** Set if a lower value deletes data. `topic alter` then asks for confirmation before it lowers the option. */
  readonly lowerDeletes?: true
  readonly default: number
}

interface ChoiceOption extends OptionRow {
  readonly kind: 'choice'
  readonly choices: readonly string[]
  /** Switching from one of these choices to any other can delete data, so `topic alter` asks for confirmation. */
  readonly keepingChoices?: readonly string[]
  readonly default: string
}

/** The value that stands for "no limit" in requests, replies and the metadata. */
export const unlimited = -1

const dayMs = 86_400_000
const kib = 1024
const gib = 1024 ** 3

const defaultRetentionMs = 7 * dayMs
const defaultSegmentMs = dayMs
/** The default idempotency window. It outlasts all retries of a message under the default retry policy. */
const defaultIdempotencyWindowMs = 3_600_000

/**
 * The table of topic options. Its order and some of its defaults are part of the stored format. Topics store their
 * options in the order of the rows, so a new row goes last. An option above the first feature level is stored only
 * if it was given, so its default must never change.
 */
export const topicOptions = {
  retentionMs: {
    clientName: 'retention',
    flag: '--retention',
    kind: 'duration',
    min: 1000,
    max: 3650 * dayMs,
    allowsUnlimited: true,
    lowerDeletes: true,
    default: defaultRetentionMs,
    level: firstLevel,
    description: 'delete records that are older than this, such as 12h',
  },
  retentionBytes: {
    clientName: 'retentionBytes',
    flag: '--retention-bytes',
    kind: 'size',
    min: 64 * kib,
    max: 1024 * 1024 * gib,
    allowsUnlimited: true,
    lowerDeletes: true,
    default: unlimited,
    level: firstLevel,
    description: 'delete the oldest records of a partition above this size, such as 10GiB',
  },
  segmentBytes: {
    clientName: 'segmentBytes',
    flag: '--segment-bytes',
    kind: 'size',
    min: 16 * kib,
    max: gib,
    default: 64 * 1024 * kib,
    level: firstLevel,
    description: 'size at which a new segment file is started; retention deletes whole segments',
  },
  segmentMs: {
    clientName: 'segmentTime',
    flag: '--segment-time',
    kind: 'duration',
    min: 250,
    max: 30 * dayMs,
    default: defaultSegmentMs,
    level: firstLevel,
    description: 'age at which a new segment file is started',
  },
  unsettled: {
    clientName: 'unsettled',
    flag: '--unsettled',
    kind: 'choice',
    choices: ['keep', 'expire'],
    keepingChoices: ['keep'],
    default: 'keep',
    level: groupsLevel,
    description: 'whether retention keeps or deletes records that a group has not finished with',
  },
  idempotencyWindowMs: {
    clientName: 'idempotencyWindow',
    flag: '--idempotency-window',
    kind: 'duration',
    min: 1000,
    max: dayMs,
    lowerDeletes: true,
    default: defaultIdempotencyWindowMs,
    level: heldLevel,
    description: 'how long an idempotency key is remembered, up to 24h',
  },
  importance: {
    clientName: 'importance',
    flag: '--importance',
    kind: 'choice',
    choices: importances,
    default: 'normal',
    level: backlogLevel,
    description:
      'priority for load shedding: a degraded cluster refuses sends to less important topics',
  },
  maxBacklog: {
    clientName: 'maxBacklog',
    flag: '--max-backlog',
    kind: 'count',
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    allowsUnlimited: true,
    default: unlimited,
    level: backlogLevel,
    description: 'maximum number of unsettled records in the slowest group',
  },
  whenFull: {
    clientName: 'whenFull',
    flag: '--when-full',
    kind: 'choice',
    choices: ['refuse', 'slow'],
    default: 'refuse',
    level: backlogLevel,
    description: 'whether sends fail (refuse) or wait (slow) when --max-backlog is reached',
  },
  cleanupPolicy: {
    clientName: 'cleanupPolicy',
    flag: '--cleanup-policy',
    kind: 'choice',
    choices: ['delete', 'compact', 'compact,delete'],
    keepingChoices: ['delete', 'compact'],
    default: 'delete',
    level: kafkaLevel,
    description:
      'delete applies retention, and compact removes records that have a newer one with the same key',
  },
  deleteRetentionMs: {
    clientName: 'deleteRetention',
    flag: '--delete-retention',
    kind: 'duration',
    min: 0,
    max: 3650 * dayMs,
    lowerDeletes: true,
    default: dayMs,
    level: kafkaLevel,
    description: 'how long compaction keeps a tombstone, which is a record with a key and no value',
  },
  minCompactionLagMs: {
    clientName: 'minCompactionLag',
    flag: '--min-compaction-lag',
    kind: 'duration',
    min: 0,
    max: 3650 * dayMs,
    lowerDeletes: true,
    default: 0,
    level: kafkaLevel,
    description: 'age below which compaction keeps every record',
  },
  maxMessageBytes: {
    clientName: 'maxMessageBytes',
    flag: '--max-message-bytes',
    kind: 'size',
    min: 1,
    max: maxLargeBatchBytes,
    default: maxKafkaBatchBytes,
    level: sizeLevel,
    description: 'size of the largest record or batch that the topic accepts, up to 17MiB',
  },
  timestampType: {
    clientName: 'timestampType',
    flag: '--timestamp-type',
    kind: 'choice',
    choices: ['CreateTime', 'LogAppendTime'],
    default: 'CreateTime',
    level: sizeLevel,
    description: "whether records keep the producer's timestamp or get the cluster's time",
  },
} as const satisfies {
  readonly [Name in TopicOptionName]: (NumberOption | ChoiceOption) & {
    readonly default: Required<TopicOptionValues>[Name]
  }
}

export type TopicOption = (NumberOption | ChoiceOption) & {
  readonly name: TopicOptionName
  readonly clientName: (typeof topicOptions)[TopicOptionName]['clientName']
}

/** The rows of the table in their order, each with its name. */
export const topicOptionList: readonly TopicOption[] = Object.entries(topicOptions).map(
  ([name, row]) => ({ name: name as TopicOptionName, ...row }),
)

/** Collects what `read` returns for each option, in the table's order, and leaves out `undefined`. */
export function collectTopicOptions(read: (option: TopicOption) => unknown): TopicOptionValues {
  const entries = topicOptionList.map((option) => [option.name, read(option)])
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}

/** Returns the value that is in effect for a topic: its own value, or else the default. */
export function topicOption<Name extends TopicOptionName>(
  values: TopicOptionValues,
  name: Name,
): Required<TopicOptionValues>[Name] {
  return (values[name] ?? topicOptions[name].default) as Required<TopicOptionValues>[Name]
}

/** Returns true if changing the option from one value to the other may delete data. */
export function deletesData(
  option: TopicOption,
  from: string | number,
  to: string | number,
): boolean {
  if (option.kind === 'choice')
    return from !== to && option.keepingChoices?.includes(String(from)) === true
  const limit = (value: string | number): number =>
    value === unlimited ? Number.POSITIVE_INFINITY : Number(value)
  return option.lowerDeletes === true && limit(to) < limit(from)
}

/** Returns those of `changes` that cannot delete data from a topic that has the options `current`. */
export function withoutDataLoss(
  current: TopicOptionValues,
  changes: TopicOptionValues,
): TopicOptionValues {
  return collectTopicOptions((option) => {
    const to = changes[option.name]
    const from = topicOption(current, option.name)
    return to === undefined || deletesData(option, from, to) ? undefined : to
  })
}

/** Returns the feature level that a cluster needs for these options. */
export function levelOfOptions(values: TopicOptionValues): number {
  // Keeping unsettled records is supported at every feature level, so only `expire` needs a higher one.
  const isAsked = (name: TopicOptionName): boolean =>
    name === 'unsettled' ? values.unsettled === 'expire' : values[name] !== undefined
  const asked = topicOptionList.filter(({ name }) => isAsked(name))
  return Math.max(firstLevel, ...asked.map(({ level }) => level))
}

/** The schema fields for the options in `create` and `alter`. The metadata leader checks their exact ranges. */
export const requestOptionFields = fieldsOf<TopicOptionValues>((option) => {
  if (option.kind === 'choice') return { optional: oneOf(...option.choices) }
  const number = option.kind === 'count' ? { ...integer, minimum: option.min } : count
  // For compatibility, the schema accepts -1 for every option of the first feature level. Where -1 is not allowed,
  // the metadata leader's range check refuses it.
  const takesUnlimited = option.allowsUnlimited || option.level === firstLevel
  return { optional: takesUnlimited ? anyOf(number, oneOf(unlimited)) : number }
})

/** The schema fields for the options in a topic's summary. The options of feature level 1 are always present. */
export const summaryOptionFields = fieldsOf<SummaryOptions>((option) => {
  const schema =
    option.kind === 'choice' ? oneOf(...option.choices) : option.allowsUnlimited ? integer : count
  return option.level === firstLevel ? schema : { optional: schema }
})

function fieldsOf<Values>(
  field: (option: TopicOption) => JsonSchema | { readonly optional: JsonSchema },
): Fields<Values> {
  return Object.fromEntries(
    topicOptionList.map((option) => [option.name, field(option)]),
  ) as Fields<Values>
}

/** Returns true if the option has no effect under the cleanup policy. The policy `compact` applies no retention limit. */
export function isIgnoredOption({ name }: TopicOption, cleanupPolicy: string | undefined): boolean {
  return cleanupPolicy === 'compact' && (name === 'retentionMs' || name === 'retentionBytes')
}

/** Formats the value of a topic option in the syntax that its command-line flag accepts. */
export function topicOptionText(
  { kind }: Pick<TopicOption, 'kind'>,
  value: number | string,
): string {
  if (value === unlimited) return 'unlimited'
  if (typeof value === 'string' || kind === 'count') return String(value)
  return kind === 'size' ? sizeText(value) : durationText(value)
}
