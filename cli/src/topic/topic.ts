// `quorate topic` creates, alters, lists, describes and removes topics.

import type {
  AlterTopicOptions,
  CallSettings,
  Client,
  CreateTopicOptions,
  PartitionDescription,
  ReplicaDescription,
  TopicDescription,
  TopicSummary,
} from '@quorate/client'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { counted, roughSizeText, topicOptionText } from '@quorate/node/text/units'
import {
  deletesData,
  isIgnoredOption,
  OffsetGaps,
  type TopicOption,
  topicOptionList,
  topicOptions,
  unlimited,
} from '@quorate/protocol/private'
import {
  checkTopic,
  durationMs,
  oneOf,
  optionalWholeNumber,
  sizeBytes,
  wholeNumber,
} from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, targetFlags, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputFormat, type OutputRow, printResult, printRows } from '../common/output.ts'

type TopicSettings = Omit<CreateTopicOptions, keyof CallSettings>

type TopicFlags = { readonly [Name in TopicOption['clientName']]?: string }

interface CreateOptions extends ClientOptions, TopicFlags {
  readonly partitions?: string
  readonly replicas?: string
  readonly ifNotExists?: boolean
}

export function define(topic: CliCommand): void {
  topic.example('quorate topic ls')
  const create = topic
    .command('create <topic>')
    .clientOptions()
    .description('create a topic')
    .option(
      '--partitions <count>',
      'number of partitions, 1 to 1024; it can be raised later, but not lowered (default: 6)',
    )
    .option(
      '--replicas <count>',
      'replicas per partition, 1 to 5 (default: 3, or the number of nodes if there are fewer)',
    )
  addTopicOptions(create, true)
    .option('--if-not-exists', 'succeed if the topic already exists with the given options')
    .example('quorate topic create orders --partitions 6 --replicas 3 --retention 30d')
    .action(runCreate)
  const alter = topic
    .command('alter <topic>')
    .clientOptions()
    .description('change the given options of a topic; the others keep their values')
    .option('--replicas <count>', 'replicas per partition, 1 to 5')
  addTopicOptions(alter, false)
    .option(
      '--partitions <count>',
      'add partitions until the topic has this many, at most 1024; keys move to other partitions',
    )
    .option(
      '--force',
      'add partitions even if the topic remembers idempotency keys or is used by clients of an earlier release',
    )
    .option(
      '--yes',
      'do not ask for confirmation of a change that deletes data or replicas, or adds partitions',
    )
    .example('quorate topic alter orders --retention 30d')
    .action(runAlter)
  topic
    .command('ls')
    .clientOptions()
    .description('list topics')
    .example('quorate topic ls -o json')
    .action(runList)
  topic
    .command('describe <topic>')
    .clientOptions()
    .description('show the partitions of a topic and the state of every replica')
    .example('quorate topic describe orders')
    .action(runDescribe)
  topic
    .command('rm <topic>')
    .clientOptions()
    .description('remove a topic with all its records')
    .option(
      '--force',
      'remove the topic even if it is stuck in the closing state; its transactions may lose records in other topics',
    )
    .option('--yes', 'do not ask for confirmation')
    .example('quorate topic rm orders --yes')
    .action(runRemove)
}

/**
 * Adds a flag for each topic option. Only `create` shows defaults, because in `alter` an omitted option keeps
 * its value.
 */
function addTopicOptions(command: CliCommand, showDefaults: boolean): CliCommand {
  for (const option of topicOptionList) {
    const value = option.kind === 'choice' ? option.choices.join('|') : option.kind
    const orUnlimited = option.kind !== 'choice' && option.allowsUnlimited ? ', or unlimited' : ''
    const byDefault = showDefaults ? ` (default: ${topicOptionText(option, option.default)})` : ''
    command.option(`${option.flag} <${value}>`, `${option.description}${orUnlimited}${byDefault}`)
  }
  return command
}

const twoReplicasWarning =
  'warning: with 2 replicas, a partition stops as soon as either of its nodes is down; 3 survive one failure\n'

async function runCreate(name: string, options: CreateOptions): Promise<void> {
  const settings = createSettings(options)
  await checkTopic(name)
  const created = await withClient(options, (client) => client.admin.createTopic(name, settings))
  printSummary(options.output, created)
  if (settings.replicas === 2) process.stderr.write(twoReplicasWarning)
}

export function createSettings(options: Omit<CreateOptions, keyof ClientOptions>): TopicSettings {
  const settings = [
    ['partitions', optionalWholeNumber('--partitions', options.partitions, 1, 1024)],
    ['replicas', optionalWholeNumber('--replicas', options.replicas, 1, 5)],
    ...topicOptionList.map((each) => [each.clientName, flagValue(each, options[each.clientName])]),
    ['ifNotExists', options.ifNotExists],
  ]
  return Object.fromEntries(settings.filter(([, value]) => value !== undefined))
}

function flagValue(option: TopicOption, text: string | undefined): number | string | undefined {
  if (text === undefined) return undefined
  if (option.kind === 'choice') {
    // As in Kafka, the words of a list such as `compact,delete` may be in any order.
    const sorted = text.split(',').sort().join(',')
    return oneOf(option.flag, option.choices.includes(sorted) ? sorted : text, option.choices)
  }
  if (option.allowsUnlimited && text === 'unlimited') return text
  if (option.kind === 'count') return wholeNumber(option.flag, text, option.min, option.max)
  return option.kind === 'size' ? sizeBytes(option.flag, text) : durationMs(option.flag, text)
}

async function runList(options: ClientOptions): Promise<void> {
  const format = options.output
  const topics = await withClient(options, async (client) => {
    const found = await client.admin.listTopics()
    const sizes = await sizesOf(client, found)
    return found.map((topic) => ({ ...topic, ...sizes.get(topic.topic) }))
  })
  const rows = topics.map((topic) => {
    const { records, bytes } = topic
    const size = { records, bytes: bytes === undefined ? undefined : roughSizeText(bytes) }
    return {
      ...summaryRow(format, topic),
      ...(format === 'table' ? size : {}),
      ...lastColumns(format, topic),
    }
  })
  printRows(format, rows, topics)
  for (const each of topics) printNotes(format, each)
  if (rows.length === 0)
    process.stderr.write(
      `there are no topics; to create one: quorate topic create orders${targetFlags(options)}\n`,
    )
}

/** Builds a topic's row, with units in a table and plain numbers in JSON. */
function summaryRow(format: OutputFormat, topic: TopicSummary): OutputRow {
  if (format !== 'table') return { ...topic }
  const { topic: name, topicId, partitions, replicas } = topic
  const columns = optionColumns(topic, topicOptionList.slice(0, optionsBeforeSize))
  return { topic: name, id: topicIndexOf(topicId), partitions, replicas, ...columns }
}

/**
 * The number of option columns before the size column in `topic ls`. New options go after the size, because scripts
 * select columns by position.
 */
const optionsBeforeSize = 3
/** These options have no column, because the table is wide and few topics use them. `otherOptionsNote` names them. */
const optionsWithoutColumn = [
  'deleteRetentionMs',
  'minCompactionLagMs',
  'maxMessageBytes',
  'timestampType',
]

function lastColumns(format: OutputFormat, topic: TopicSummary): OutputRow {
  if (format !== 'table') return {}
  const { unsettled = 'keep', maxBacklog = unlimited } = topic
  const options = topicOptionList
    .slice(optionsBeforeSize)
    .filter(({ name }) => !optionsWithoutColumn.includes(name))
  const { whenFull, ...columns } = optionColumns({ ...topic, unsettled, maxBacklog }, options)
  // `whenFull` has no column of its own. It is appended to `maxBacklog`, the limit at which it applies.
  return maxBacklog === unlimited
    ? columns
    : { ...columns, maxBacklog: `${maxBacklog},${whenFull}` }
}

function optionColumns(topic: TopicSummary, options: readonly TopicOption[]): OutputRow {
  const columns = options.map((option) => {
    if (isIgnoredOption(option, topic.cleanupPolicy)) return [option.clientName, 'ignored']
    const value = topic[option.name]
    return [option.clientName, value === undefined ? undefined : topicOptionText(option, value)]
  })
  return Object.fromEntries(columns)
}

/** Returns a line with the options that have no column and differ from their defaults, or an empty string. */
export function otherOptionsNote(topic: TopicSummary): string {
  const flags = topicOptionList.flatMap((option) => {
    const value = topic[option.name] ?? option.default
    if (!optionsWithoutColumn.includes(option.name) || value === option.default) return []
    return `${option.flag} ${topicOptionText(option, value)}`
  })
  return flags.length === 0 ? '' : `${topic.topic} also has ${flags.join(' ')}\n`
}

function printNotes(format: OutputFormat, topic: TopicSummary): void {
  const { topic: name, closing } = topic
  if (format === 'table') process.stderr.write(otherOptionsNote(topic))
  if (!closing) return
  process.stderr.write(`${name} is closing; see what it waits for: quorate topic rm '${name}'\n`)
}

function printSummary(format: OutputFormat, topic: TopicSummary): void {
  printRows(format, [{ ...summaryRow(format, topic), ...lastColumns(format, topic) }], topic)
  printNotes(format, topic)
}

async function runDescribe(name: string, options: ClientOptions): Promise<void> {
  await checkTopic(name)
  const topic = await withClient(options, (client) => client.admin.describeTopic(name))
  const rows = topic.partitionStates.flatMap(({ partition, replicas }) =>
    replicas.map((replica) =>
      options.output === 'table' ? replicaRow(partition, replica) : { partition, ...replica },
    ),
  )
  printRows(options.output, rows, topic)
  printNotes(options.output, topic)
  process.stderr.write(kafkaOptionsNote(topic))
  const copied = topic.partitionStates.filter(({ replicas }) =>
    replicas.some((replica) => 'learner' in replica),
  )
  if (copied.length > 0) {
    process.stderr.write(
      `${copied.length} of ${topic.partitions} partitions are still being copied\n`,
    )
  }
  const waiting = topic.partitionStates.filter(
    ({ replicas, removing }) => replicas.length !== topic.replicas && removing.length === 0,
  )
  if (waiting.length === 0) return
  const count = `${waiting.length} of ${topic.partitions} partitions`
  process.stderr.write(
    `${count} do not have ${counted(topic.replicas, 'replica')} yet; they are waiting for their turn or for a node\n`,
  )
}

/** Names the options of Kafka clients that have no effect, or whose values are adjusted. Returns whole lines. */
export function kafkaOptionsNote({
  kafkaOptions = [],
}: Pick<TopicDescription, 'kafkaOptions'>): string {
  const lines = kafkaOptions.flatMap(({ name, value, effect, usedValue }) => {
    if (effect === 'full') return []
    const used = usedValue === String(unlimited) ? 'unlimited' : usedValue
    const outcome =
      effect === 'none'
        ? 'is kept, but has no effect'
        : `takes effect as ${used}, the nearest supported value`
    return `the Kafka option ${name}=${value.trim()} ${outcome}\n`
  })
  return lines.join('')
}

/** Builds a replica's table row, which has only the main fields. The JSON output has all of them. */
function replicaRow(partition: number, replica: ReplicaDescription): OutputRow {
  const state: Partial<Exclude<ReplicaDescription, { role: 'unreachable' }>> =
    replica.role === 'unreachable' ? {} : replica
  return {
    partition,
    node: replica.node,
    role: state.halted === undefined ? replica.role : 'halted',
    term: state.term,
    logStart: state.logStart,
    lastIndex: state.lastIndex,
    commitIndex: state.commitIndex,
    chainAtCommit: state.chainAtCommit,
    startOffset: state.startOffset,
    endOffset: state.endOffset,
  }
}

interface RemoveOptions extends ClientOptions {
  readonly yes?: boolean
  readonly force?: boolean
}

async function runRemove(name: string, options: RemoveOptions): Promise<void> {
  await checkTopic(name)
  const undone = `topic ${name} was not removed`
  const { force = false } = options
  const risk = force ? ', even if its transactions lose records in other topics' : ''
  const question = `remove topic ${name} and all its records${risk}?`
  if (options.yes !== true) await confirmByName(question, name, undone)
  const removed = await withClient(options, (client) => client.admin.deleteTopic(name, { force }))
  // The table shows the topic's short id, which `topic create` and `topic ls` also print.
  // The client library has printed the warning already.
  const { topic, topicId } = removed
  const isShort = options.output === 'table' && topicId !== undefined
  printResult(options.output, isShort ? { topic, topicId: topicIndexOf(topicId) } : removed)
}

interface AlterOptions extends CreateOptions {
  readonly force?: boolean
  readonly yes?: boolean
}

/**
 * Changes a topic's settings. Without `--yes`, it asks for confirmation if the change deletes data or replicas,
 * because deleted data cannot be restored and a user may mistake `30m` for 30 months. It also asks before it adds
 * partitions, which cannot be removed again.
 */
async function runAlter(name: string, options: AlterOptions): Promise<void> {
  const { force = false } = options
  if (force && options.partitions === undefined)
    throw new UsageError(
      '--force applies only to --partitions; to skip the confirmation, use --yes',
    )
  const settings = createSettings(options)
  if (Object.keys(settings).length === 0) {
    throw new UsageError('nothing to change: give an option, e.g. --retention 30d')
  }
  await checkTopic(name)
  if (options.yes !== true) {
    const before = await withClient(options, ({ admin }) => admin.describeTopic(name))
    const less = reductions(before, settings)
    const { partitions = 0 } = settings
    const grows = partitions > before.partitions
    if (grows) process.stderr.write(growthWarning(before, force))
    const changes = [
      ...less,
      ...(grows ? [`partitions from ${before.partitions} to ${partitions}`] : []),
    ].join(', ')
    const undone = `topic ${name} was not altered (${changes})`
    const loss = less.length > 0 ? ' Data beyond the new limits will be deleted.' : ''
    if (changes !== '')
      await confirmByName(
        `alter topic ${name} (${changes})?${loss}${compactionWarning(before, settings)}`,
        name,
        undone,
      )
  }
  printSummary(
    options.output,
    await withClient(options, ({ admin }) => admin.alterTopic(name, { ...settings, force })),
  )
  if (settings.replicas === undefined) return
  if (settings.replicas === 2) process.stderr.write(twoReplicasWarning)
  process.stderr.write(
    `the partitions are changed a few at a time; to see the progress: quorate topic describe ${name}\n`,
  )
}

function growthWarning(topic: TopicSummary, isForced: boolean): string {
  const option = topicOptions.idempotencyWindowMs
  const window = topicOptionText(option, topic.idempotencyWindowMs ?? option.default)
  const lines = [
    "Adding partitions moves keys, so a key's new records can overtake its old ones. Partitions cannot be removed.",
    'To keep the order, first stop the producers and wait until the lag of every group is 0.',
    topic.cleanupPolicy?.includes('compact') &&
      'This topic is compacted, and a moved key keeps its last value in its old partition. Readers that load the state ' +
        'can then get old values and deleted keys, so consider copying the records to a new topic instead.',
    isForced &&
      `Idempotency keys are remembered for ${window}. If a send from that period is repeated, it can be stored twice.`,
    isForced && 'Clients of an earlier release can no longer use the topic.',
  ]
  return `${lines.filter(Boolean).join('\n')}\n`
}

function compactionWarning(before: TopicSummary, { cleanupPolicy }: AlterTopicOptions): string {
  const begins = cleanupPolicy?.includes('compact') && !before.cleanupPolicy?.includes('compact')
  return begins
    ? ' Compaction will delete every record that has a newer one with the same key.'
    : ''
}

function reductions(before: TopicSummary, settings: AlterTopicOptions): string[] {
  const { replicas = before.replicas } = settings
  return [
    ...topicOptionList.flatMap((option) => reduction(option, before, settings) ?? []),
    ...(replicas < before.replicas ? [`replicas from ${before.replicas} to ${replicas}`] : []),
  ]
}

/** Describes the change to one option if that change deletes data. Otherwise returns undefined. */
function reduction(
  option: TopicOption,
  before: TopicSummary,
  settings: AlterTopicOptions,
): string | undefined {
  const from = before[option.name] ?? option.default
  const to = settings[option.clientName]
  if (to === undefined || to === from) return undefined
  if (option.kind !== 'choice' && !(option.name in before)) return undefined
  if (!deletesData(option, from, to === 'unlimited' ? unlimited : to)) return undefined
  const text = (value: number | string): string =>
    topicOptionText(option, value).replace(/(?<=\d)m$/, ' min')
  return `${option.flag.slice(2)} from ${text(from)} to ${text(to)}`
}

interface TopicSize {
  readonly records: number
  /** The size of the topic, counting one replica of each partition. */
  readonly bytes: number
}

const askedAtOnce = 16
const allMs = 5_000

/**
 * Returns each topic's records and bytes, summed over its partition leaders. It queries `askedAtOnce` topics at a
 * time, for at most `allMs` in total. A topic whose size is unknown is left out, never reported as 0.
 */
async function sizesOf(
  { admin }: Pick<Client, 'admin'>,
  topics: readonly TopicSummary[],
): Promise<ReadonlyMap<string, TopicSize>> {
  const signal = AbortSignal.timeout(allMs)
  const sizes = new Map<string, TopicSize>()
  const left = [...topics]
  const ask = async () => {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const { topic } = next
      const found = await admin.describeTopic(topic, { signal }).catch(() => undefined)
      const size = found === undefined ? undefined : sizeOf(found.partitionStates)
      if (size !== undefined) sizes.set(topic, size)
    }
  }
  await Promise.all(Array.from({ length: askedAtOnce }, ask))
  return sizes
}

export function sizeOf(partitions: readonly PartitionDescription[]): TopicSize | undefined {
  let records = 0
  let bytes = 0
  for (const { replicas } of partitions) {
    const leader = replicas.find(({ role }) => role === 'leader')
    if (leader === undefined || leader.role === 'unreachable') return undefined
    records +=
      leader.records ??
      new OffsetGaps(leader.gaps).recordsBetween(leader.startOffset, leader.endOffset)
    bytes += leader.sizeBytes
  }
  return { records, bytes }
}
