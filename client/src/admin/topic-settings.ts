// Converts the topic settings that a program gives into a request, and compares them with those of an existing
// topic. admin.ts and topics.ts send the requests.
import { type CreateRequest, QuorateError, type TopicSummary } from '@quorate/protocol'
import {
  backlogLevel,
  collectTopicOptions,
  durationUnits,
  type TopicOption,
  topicOptionList,
  unlimited,
} from '@quorate/protocol/private'
import { checkOneOf, invalid, isGiven, shown, wholeNumber } from '../common/arguments.ts'
import { type Duration, durationMs, durationText } from '../common/duration.ts'
import type { KnownOptions } from '../common/options.ts'

/** The settings of a topic, as `createTopic`, `declareTopic` and `alterTopic` take them. */
export interface TopicSettings {
  /** The number of partitions, from 1 to 1,024. It can be raised later, but not lowered. Default: 6. */
  readonly partitions?: number
  /**
   * The number of copies of each partition, from 1 to 5. Default: 3, or the number of nodes if there are
   * fewer than three.
   */
  readonly replicas?: number
  /** How long records are kept before retention may delete them. Default: `'7d'`. */
  readonly retention?: Duration | 'unlimited'
  /**
   * The size of a partition in bytes above which retention may delete its oldest records. Default:
   * `'unlimited'`.
   */
  readonly retentionBytes?: number | 'unlimited'
  /**
   * The size in bytes at which a partition starts a new segment file. Retention deletes whole files.
   * Default: 64 MiB, but at most a quarter of `retentionBytes`.
   */
  readonly segmentBytes?: number
  /**
   * The age at which a partition starts a new segment file. Default: `'1d'`, but at most a quarter of
   * `retention`.
   */
  readonly segmentTime?: Duration
  /**
   * What retention does with records that a group has not settled yet. `'keep'`, the default, keeps
   * them, so a stalled group can fill the disk. `'expire'` deletes them, as Kafka does, and the group
   * counts the records that it lost.
   */
  readonly unsettled?: 'keep' | 'expire'
  /**
   * How long the topic remembers an idempotency key. For a delayed record, the time counts from the end
   * of its delay. A change also applies to keys that are already remembered. Default: `'1h'`, and at
   * most `'24h'`.
   */
  readonly idempotencyWindow?: Duration
  /**
   * The topic's priority under load: a degraded cluster refuses sends to less important topics.
   * Default: `'normal'`.
   */
  readonly importance?: 'low' | 'normal' | 'high'
  /**
   * How many unsettled records the slowest group may have before `whenFull` applies. Each partition
   * gets an equal share of the limit, and accepts a whole batch as long as its backlog is below that share.
   * Default: `'unlimited'`.
   */
  readonly maxBacklog?: number | 'unlimited'
  /**
   * What happens to sends when the topic has reached `maxBacklog`. With `'refuse'`, the default, they
   * reject with QUORATE_BACKLOG_FULL. With `'slow'`, they wait for room until their `deliveryTimeout`
   * (backpressure).
   */
  readonly whenFull?: 'refuse' | 'slow'
  /**
   * How old records are removed, like Kafka's `cleanup.policy`. With `'delete'`, the default, retention deletes them.
   * With `'compact'`, compaction removes each record that has a newer one with the same key, and retention does not
   * apply. With `'compact,delete'`, both apply.
   */
  readonly cleanupPolicy?: 'delete' | 'compact' | 'compact,delete'
  /** How long compaction keeps a tombstone, which is a record with a key and no value. Default: `'1d'`. */
  readonly deleteRetention?: Duration
  /** How old a record must be before compaction may remove it. Default: 0. */
  readonly minCompactionLag?: Duration
  /**
   * The size in bytes of the largest batch that the topic accepts, up to 17 MiB. Raise it to send records of more than
   * 960 KiB. A record takes about 100 bytes more than its key, value and headers. A lower value than the default of
   * 1,048,588 bytes applies only to Kafka producers.
   */
  readonly maxMessageBytes?: number
  /**
   * With `'CreateTime'`, a record keeps the timestamp that its producer has given it. With `'LogAppendTime'`, it gets the
   * time at which its partition accepts it. Default: `'CreateTime'`.
   */
  readonly timestampType?: 'CreateTime' | 'LogAppendTime'
}

export const alterable = {
  partitions: true,
  replicas: true,
  ...Object.fromEntries(topicOptionList.map(({ clientName }) => [clientName, true])),
} as KnownOptions<TopicSettings>

export function topicRequest(settings: TopicSettings): CreateRequest {
  const { partitions, replicas } = settings
  return {
    ...(isGiven(partitions) ? { partitions: wholeNumber('partitions', partitions, 1) } : {}),
    ...(isGiven(replicas) ? { replicas: wholeNumber('replicas', replicas, 1) } : {}),
    ...collectTopicOptions((option) => requestValue(option, settings[option.clientName])),
  }
}

/** Converts a setting to its value in a request. */
function requestValue(option: TopicOption, given: unknown): unknown {
  if (!isGiven(given)) return undefined
  const name = option.clientName
  if (option.kind === 'choice') {
    checkOneOf(name, given, option.choices)
    return given
  }
  if (option.allowsUnlimited && given === 'unlimited') return unlimited
  if (option.kind === 'duration') return inRange(option, given, durationMs(name, given as Duration))
  // Accept -1 for unlimited too. A `TopicSummary` reports that value, and programs copy it to create new topics.
  if (option.allowsUnlimited && given === unlimited) return unlimited
  if (option.kind === 'count') return wholeNumber(name, given, option.min)
  return inRange(option, given, wholeNumber(name, given, option.allowsUnlimited ? unlimited : 1))
}

/** Checks the range before the node does, because the node knows neither the option's name here nor the given unit. */
function inRange(
  option: Extract<TopicOption, { min: number }>,
  given: unknown,
  value: number,
): number {
  const { clientName, kind, min, max, allowsUnlimited } = option
  if (value >= min && value <= max) return value
  const text = (bound: number): string =>
    kind === 'duration' ? `'${durationText(bound)}'` : `${bound} bytes`
  const orUnlimited = allowsUnlimited ? ", or 'unlimited'" : ''
  throw invalid(
    `${clientName} is ${shown(given)}, but must be from ${text(min)} to ${text(max)}${orUnlimited}`,
  )
}

/** A setting in which a topic differs from a request. Both values are written as in a program. */
interface Difference {
  readonly name: string
  readonly wanted: string
  readonly actual: string
}

/** `settings` is what the request was made from, so that the result can use the program's own names and units. */
function differencesOf(
  found: TopicSummary,
  request: CreateRequest,
  settings: TopicSettings,
): Difference[] {
  const has = { unsettled: 'keep', ...found }
  return (Object.keys(request) as (keyof CreateRequest)[])
    .filter((field) => has[field] !== request[field])
    .map((field) => {
      const option = topicOptionList.find(({ name }) => name === field)
      const name = option?.clientName ?? (field as 'partitions' | 'replicas')
      const given = settings[name]
      return {
        name,
        wanted: literal(given),
        actual: literal(writtenLike(given, has[field], option)),
      }
    })
}

/** Says how the topic differs from the request, or returns undefined if it does not. */
export function differenceText(
  found: TopicSummary,
  request: CreateRequest,
  settings: TopicSettings,
): string | undefined {
  const differences = differencesOf(found, request, settings)
  const list = differences.map(({ name, actual, wanted }) => `${name} ${actual}, not ${wanted}`)
  return list.length === 0 ? undefined : `${found.topic} has ${list.join('; ')}`
}

/** Throws QUORATE_TOPIC_EXISTS if the existing topic differs from the request. */
export function checkSame(
  found: TopicSummary,
  request: CreateRequest,
  settings: TopicSettings,
): void {
  const text = differenceText(found, request, settings)
  if (text === undefined) return
  const differences = differencesOf(found, request, settings)
  const changes = differences.map(({ name, wanted }) => `${name}: ${wanted}`).join(', ')
  const next =
    request.partitions !== undefined && request.partitions < found.partitions
      ? 'Partitions cannot be removed, so leave that option out or choose another name'
      : `To change that, call admin.alterTopic('${found.topic}', { ${changes} })`
  throw new QuorateError('QUORATE_TOPIC_EXISTS', `${text}. ${next}`)
}

/** Returns a topic's value in the form in which the program has given its own, and in the same unit if it fits. */
function writtenLike(given: unknown, value: unknown, option: TopicOption | undefined): unknown {
  if (value === unlimited) return 'unlimited'
  if (option?.kind !== 'duration' || typeof value !== 'number' || typeof given !== 'string')
    return value
  const unit = /[a-z]+$/.exec(given)?.[0] ?? ''
  const amount = value / (durationUnits.get(unit) ?? Number.NaN)
  return Number.isInteger(amount) ? `${amount}${unit}` : durationText(value)
}

function literal(value: unknown): string {
  return typeof value === 'string' ? `'${value}'` : String(value)
}

/**
 * Throws QUORATE_UNSUPPORTED if the node ignored a setting. Older nodes silently ignore settings that they do
 * not know.
 */
export function checkUnderstood(created: TopicSummary, request: CreateRequest): void {
  // Find the backlog settings that are missing from the reply. Older settings are checked separately:
  // `unsettled` below, and `idempotencyWindow` by `awaitUpgrade` before the request is sent.
  const ignored = topicOptionList
    .filter(({ name, level }) => level >= backlogLevel && name in request && !(name in created))
    .map(({ clientName }) => clientName)
  if (ignored.length > 0) {
    const detail = `${created.topic} has no ${ignored.join(' and no ')} until all nodes are upgraded`
    throw new QuorateError('QUORATE_UNSUPPORTED', detail, { outcome: 'applied' })
  }
  if (request.unsettled !== 'expire' || created.unsettled === 'expire') return
  const { topic } = created
  const next = `when all nodes are upgraded, run: quorate topic alter ${topic} --unsettled expire`
  const detail = `${topic} was created, but keeps unsettled records; ${next}`
  throw new QuorateError('QUORATE_UNSUPPORTED', detail, { outcome: 'applied' })
}
