// `quorate group ls`, `describe` and `stacks` show groups, their members and the records in flight.
// In a table, `?` is a figure that no node could report, and `-` is one that does not apply.
import { setTimeout as sleep } from 'node:timers/promises'
import type {
  CallSettings,
  Client,
  GroupDescription,
  GroupPartition,
  GroupSummary,
  InFlightRecord,
  MemberDescription,
  RunningHandler,
} from '@quorate/client'
import { sumOfCounts } from '@quorate/node/partition/cursors/endings'
import { counted, durationText, roughDurationText, roughSizeText } from '@quorate/node/text/units'
import { type MemberSettings, QuorateError } from '@quorate/protocol'
import { checkAnyGroup, oneOf, optionalWholeNumber } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, interruption, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import {
  formatRows,
  type OutputFormat,
  type OutputRow,
  printList,
  table,
} from '../common/output.ts'
import { errorLine, keyText, printable, spanText, timeText } from '../common/text.ts'

const watchMs = 1000
const clearScreen = '\u001b[H\u001b[J'

export function addViews(group: CliCommand): void {
  group
    .command('ls')
    .clientOptions()
    .description('list groups with their lag; ? marks a value that is unknown')
    .example('quorate group ls -o json')
    .action(runList)
  group
    .command('describe <group>')
    .clientOptions()
    .description(
      "show a group's lag and record states per partition, its members, and whether it holds back retention",
    )
    .option(
      '--members',
      "show each member's handler times, event loop delay and recent errors instead",
    )
    .option(
      '--inflight',
      'show the records that are leased to a member or waiting for a retry instead',
    )
    .option('--sort <order>', 'with --inflight: sort by attempts or age (default: attempts)')
    .option(
      '--limit <count>',
      'with --inflight: show at most this many records, up to 500 (default: 100)',
    )
    .option('--watch', 'refresh every second until Ctrl-C')
    .example('quorate group describe billing --watch')
    .action(runDescribe)
  group
    .command('stacks <group>')
    .clientOptions()
    .description('show the current step, file and line of each running handler')
    .example('quorate group stacks billing')
    .action(runStacks)
}

async function runList(options: ClientOptions): Promise<void> {
  const groups = await withClient(options, (client) => client.admin.listGroups())
  const nowMs = Date.now()
  const hasKafka = groups.some(({ protocol }) => protocol === 'kafka')
  printList(options.output, groups, (group) => ({
    ...summaryRow(group, nowMs),
    ...(hasKafka && { protocol: group.protocol ?? 'native' }),
  }))
  if (groups.length === 0) {
    process.stderr.write(
      'there are no groups; consuming creates one: quorate consume orders --group audit\n',
    )
  }
}

interface DescribeOptions extends ClientOptions {
  readonly watch?: boolean
  readonly members?: boolean
  readonly inflight?: boolean
  readonly sort?: string
  readonly limit?: string
}

/** Fetches and formats the output. `--watch` calls it repeatedly. */
type View = (client: Client, settings: CallSettings) => Promise<string>

async function runDescribe(name: string, options: DescribeOptions): Promise<void> {
  checkAnyGroup(name)
  const view = viewOf(name, options, options.output)
  if (options.watch !== true) {
    process.stdout.write(await withClient(options, (client) => view(client, {})))
    return
  }
  const signal = interruption()
  try {
    await withClient(options, (client) => watch(client, view, options.output, signal), signal)
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

function viewOf(name: string, options: DescribeOptions, format: OutputFormat): View {
  const { members, inflight } = options
  if (members && inflight) throw new UsageError('give --members or --inflight, not both')
  if (!inflight && (options.sort ?? options.limit) !== undefined)
    throw new UsageError('--sort and --limit need --inflight')
  const sort = oneOf('--sort', options.sort ?? 'attempts', ['attempts', 'age'])
  const limit = optionalWholeNumber('--limit', options.limit, 1, 500) ?? 100
  if (members) return membersView(name, format, membersText)
  if (!inflight)
    return async ({ admin }, settings) =>
      described(name, await admin.describeGroup(name, settings), format)
  return async ({ admin }, settings) => {
    const records = await admin.listInFlight(name, { ...settings, sort, limit })
    if (format === 'table' && records.length === 0) return `${name} has no records in flight\n`
    return formatRows(format, format === 'table' ? records.map(inFlightRow) : records, records)
  }
}

function membersView(name: string, format: OutputFormat, textOf: typeof membersText): View {
  return async ({ admin }, settings) => {
    const members = await admin.describeMembers(name, settings)
    if (format !== 'table') return formatRows(format, members, members)
    return members.length === 0 ? `${name} has no members\n` : textOf(members, Date.now())
  }
}

async function runStacks(name: string, options: ClientOptions): Promise<void> {
  const view = membersView(name, options.output, stacksText)
  checkAnyGroup(name)
  process.stdout.write(await withClient(options, (client) => view(client, {})))
}

/** Prints the view every second. It continues after retriable errors, because people often watch during an outage. */
async function watch(
  client: Client,
  view: View,
  format: OutputFormat,
  signal: AbortSignal,
): Promise<never> {
  for (;;) {
    try {
      const text = await view(client, { signal })
      const head = `${process.stdout.isTTY ? clearScreen : ''}${new Date().toISOString()}\n`
      process.stdout.write(format === 'table' ? `${head}${text}\n` : text)
    } catch (error) {
      if (!(error instanceof QuorateError && error.retriable)) throw error
      process.stderr.write(`${error.code}: ${error.message}\n`)
    }
    await sleep(watchMs, undefined, { signal })
  }
}

function described(
  name: string,
  topics: readonly GroupDescription[],
  format: OutputFormat,
): string {
  if (format !== 'table') return formatRows(format, topics, topics)
  if (topics.length === 0)
    return `${name} has no topics: those that it consumes were deleted or have not been created yet\n`
  return topics.map((topic) => descriptionText(topic, Date.now())).join('\n')
}

const unknown = '?'

export function summaryRow(summary: GroupSummary, nowMs: number): OutputRow {
  const { group, topic, orderBy, paused } = summary
  const members = knowsMembers(summary) ? summary.members : unknown
  const { lag = unknown, deadLetters = unknown, lost = unknown, parked = unknown } = summary
  return {
    group,
    topic,
    orderBy,
    paused,
    members,
    lag,
    age: age(summary, nowMs),
    deadLetters,
    lost,
    parked,
  }
}

export function descriptionText(description: GroupDescription, nowMs: number): string {
  const { partitions, connected, members, orderBy } = description
  const isKafka = description.protocol === 'kafka'
  const partitionRows = partitions.map((state) => ({
    ...(isKafka ? kafkaPartitionRow : partitionRow)(state, nowMs),
    ...(orderBy === 'partition' ? { member: printable(state.member ?? '') } : {}),
  }))
  const disagree = connected.some(({ settings }) => settings !== undefined)
  const memberRows = connected.map(({ member, process, working, concurrency, settings }) => ({
    member,
    process,
    ...(!isKafka && { working, concurrency }),
    ...(disagree && { settings: settings ? settingsText(settings) : 'those of the group' }),
  }))
  const more = members > connected.length ? `\nand ${members - connected.length} more` : ''
  const parts = [
    heading(description, nowMs),
    table(partitionRows),
    members === 0 ? '' : table(memberRows) + more,
    unhandledText(description),
    [...settingsNotes(description), ...notes(description), ...noCommitNotes(description)].join(
      '\n',
    ),
  ]
  return `${parts.filter((part) => part !== '').join('\n\n')}\n`
}

function heading(description: GroupDescription, nowMs: number): string {
  const { group, topic, members, lag, orderBy } = description
  const oldest = lag ? `, oldest ${age(description, nowMs)}` : ''
  const who = knowsMembers(description) ? counted(members, 'member') : 'members unknown'
  const state = `${who}, lag ${lag ?? 'unknown'}${oldest}`
  const settings =
    description.protocol === 'kafka'
      ? 'Kafka group; its lag is measured from the committed offsets'
      : `order by ${orderBy}, ${settingsText(description)}`
  return `${printable(group)} at ${topic}: ${state}\n${settings}`
}

function settingsText({ retry, rate, filter }: MemberSettings): string {
  return [
    `attempts ${retry.attempts}`,
    `back-off ${retry.backoffMs.map(durationText).join(' ')}`,
    ...(rate === undefined ? [] : [`rate ${rate}`]),
    ...(filter === undefined ? [] : [`filter ${printable(JSON.stringify(filter))}`]),
  ].join(', ')
}

function settingsNotes({ connected, protectedFilters = [] }: GroupDescription): string[] {
  const others = connected.filter(({ settings }) => settings !== undefined).length
  const asks = `${counted(others, 'member')} ${others === 1 ? 'asks' : 'ask'}`
  const parks = protectedFilters.map((filter) =>
    Object.keys(filter).length === 0
      ? 'records that the filter does not match will be parked, because the group has recently had members without a filter'
      : `records that only the earlier filter ${printable(JSON.stringify(filter))} matches will be parked, because that filter is still protected`,
  )
  const all = [
    ...(others > 0 ? [`${asks} for settings that differ from the group's`] : []),
    ...parks,
  ]
  return all.map((line) => `! ${line}`)
}

/**
 * Whether the member count is reliable. A count of 0 with an unknown lag is not, because members may be
 * connected to the nodes that did not answer.
 */
function knowsMembers({ members, lag }: GroupSummary): boolean {
  return members > 0 || lag !== undefined
}

function kafkaPartitionRow(state: GroupPartition, nowMs: number): OutputRow {
  const hasNoCommit = state.offset === undefined && state.lag !== undefined
  const noLag = state.lag === 0 && { lag: '-', lagBytes: '-' }
  return { ...lagRow(state, nowMs), ...(hasNoCommit && { offset: '-', ...noLag }) }
}

function lagRow(state: GroupPartition, nowMs: number): OutputRow {
  return {
    partition: state.partition,
    offset: state.offset ?? unknown,
    lag: state.lag ?? unknown,
    lagBytes: state.lagBytes === undefined ? unknown : roughSizeText(state.lagBytes),
    age: age(state, nowMs),
  }
}

function partitionRow(state: GroupPartition, nowMs: number): OutputRow {
  return {
    ...lagRow(state, nowMs),
    leased: state.leased ?? unknown,
    waiting: state.waiting ?? unknown,
    blocked: state.blocked ?? unknown,
    deadLetters: state.deadLetters ?? unknown,
  }
}

/**
 * Formats the counts of unhandled records by reason. If a partition has no leader, the counts cover only the other
 * partitions and are prefixed with "at least".
 */
function unhandledText({ unhandled, partitions }: GroupDescription): string {
  const known = unhandled ?? sumOfCounts(partitions.map((state) => state.unhandled ?? {}))
  const counts = Object.entries(known).filter(([, count]) => count > 0)
  if (counts.length === 0) return ''
  const list = counts.map(([reason, count]) => `${count} ${reason}`).join(', ')
  return `not handled: ${unhandled === undefined ? 'at least ' : ''}${list}`
}

/** Returns a line for each problem that needs attention. Some lines also suggest a command to run. */
function notes({ group, paused, partitions, replayed }: GroupDescription): string[] {
  const sum = (name: 'deadLetters' | 'parked' | 'lost' | 'heldBytes'): number =>
    partitions.reduce((total, state) => total + (state[name] ?? 0), 0)
  const silent = partitions.filter(({ lag }) => lag === undefined).length
  const lines: string[] = []
  if (paused) lines.push(`paused: quorate group resume ${group}`)
  if (silent > 0) {
    lines.push(`no leader answers for ${counted(silent, 'partition')}: quorate cluster status`)
  }
  for (const { partition, stopped } of partitions) {
    if (stopped !== undefined) lines.push(`partition ${partition}: ${printable(stopped)}`)
  }
  if (sum('deadLetters') > 0) {
    lines.push(`${counted(sum('deadLetters'), 'dead letter')}: quorate dlq ls ${group}`)
  }
  if (sum('parked') > 0) lines.push(`${sum('parked')} parked: quorate park ls ${group}`)
  if (replayed !== undefined) lines.push(...replayNotes(group, replayed))
  if (sum('lost') > 0) lines.push(`retention deleted ${counted(sum('lost'), 'unsettled record')}`)
  if (sum('heldBytes') > 0) {
    const size = roughSizeText(sum('heldBytes'))
    lines.push(
      `${printable(group)} holds ${size} of log past its retention, ${mostHeld(partitions)}`,
    )
  }
  return lines.map((line) => `! ${line}`)
}

function noCommitNotes({ partitions }: GroupDescription): string[] {
  const counts = partitions.flatMap(({ recordsWithoutCommit }) => recordsWithoutCommit || [])
  if (counts.length === 0) return []
  const records = counts.reduce((total, count) => total + count)
  return [
    `~ the lag leaves out ${counted(records, 'record')} in ${counted(counts.length, 'partition')} without a commit; this is normal if the consumers started at the end of the log`,
  ]
}

function replayNotes(group: string, state: Partial<GroupPartition>): string[] {
  const { lag, leased, waiting, lost, stopped } = state
  if (lag === undefined) return [`no leader answers for $dlq.${group}: quorate cluster status`]
  const open = `${counted(lag, 'replayed record')} unsettled: ${leased} leased, ${waiting} waiting`
  return [
    ...(lag > 0 ? [open] : []),
    ...(stopped === undefined ? [] : [`$dlq.${group}: ${printable(stopped)}`]),
    ...(lost ? [`retention deleted ${counted(lost, 'replayed record')}`] : []),
  ]
}

function mostHeld(partitions: readonly GroupPartition[]): string {
  const { partition, offset, lag, deadLetters, parked } = partitions.reduce((most, state) =>
    (state.heldBytes ?? 0) > (most.heldBytes ?? 0) ? state : most,
  )
  const causes = [
    ...(lag ? [`unsettled records from offset ${offset} on`] : []),
    ...(parked ? ['parked records'] : []),
    ...(deadLetters ? ['any dead letters not yet moved to the dead-letter queue'] : []),
  ]
  return `most in partition ${partition}${causes.length > 0 ? `, for ${causes.join(' and ')}` : ''}`
}

function age(state: Pick<GroupPartition, 'lag' | 'oldestTimestampMs'>, nowMs: number): string {
  if (state.lag === 0) return '-'
  if (state.oldestTimestampMs === undefined) return unknown
  return roughDurationText(Math.max(0, nowMs - state.oldestTimestampMs))
}

/** `group stacks` flags a member as silent if it has sent no report for this long. Members report every 3 seconds. */
const silentMsMax = 5000

function membersText(members: readonly MemberDescription[], nowMs: number): string {
  const rows = members.map(
    ({ member, process, working, concurrency, handler, loop, silentMs, paused }) => ({
      member,
      process,
      working,
      concurrency,
      p50: spanText(handler?.p50Ms),
      p99: spanText(handler?.p99Ms),
      loopDelay: spanText(loop?.delayMs),
      heard: spanText(silentMs),
      paused: paused === true,
    }),
  )
  const errors = members.flatMap(({ member, errors = [] }) =>
    errors.map(({ error, count, id, timestampMs }) => {
      const ago = spanText(Math.max(0, nowMs - timestampMs))
      return `! ${printable(member)}: ${counted(count, 'time')}, last at ${printable(id)} ${ago} ago\n${indented(error, 4)}`
    }),
  )
  return `${[table(rows), ...errors].join('\n\n')}\n`
}

function stacksText(members: readonly MemberDescription[], nowMs: number): string {
  return `${members.map((member) => stackLines(member, nowMs).join('\n')).join('\n\n')}\n`
}

function stackLines(description: MemberDescription, nowMs: number): string[] {
  const {
    member,
    process,
    working,
    concurrency,
    silentMs = 0,
    loop,
    running = [],
    startStack,
  } = description
  const lines = [
    `${printable(member)} in ${printable(process)}: ${working} of ${counted(concurrency, 'handler')} at work`,
  ]
  if (loop === undefined)
    lines.push(
      '  it sends no reports, because it is a Kafka client, a plain NATS client or an older quorate client',
    )
  if (silentMs > silentMsMax) {
    lines.push(
      `  ! silent for ${spanText(silentMs)}: blocked, frozen or cut off; this is its last report`,
    )
  }
  if (loop?.blocked !== undefined) {
    const { timestampMs, stack } = loop.blocked
    lines.push(
      `  ! its event loop was blocked ${spanText(Math.max(0, nowMs - timestampMs))} ago`,
      indented(stack, 6),
    )
  }
  if (startStack) lines.push('  the consumer was started', indented(startStack, 6))
  lines.push(...running.flatMap(handlerLines))
  if (running.length > 0 && working > running.length)
    lines.push(`  and ${working - running.length} more`)
  return lines
}

function handlerLines({
  id,
  attempt,
  runningMs,
  step,
  stepMs,
  stepStack,
  aborted,
}: RunningHandler): string[] {
  const since = stepMs === undefined ? '' : ` for ${spanText(stepMs)}`
  const where = step === undefined ? '' : `, in step ${printable(JSON.stringify(step))}${since}`
  const line = `  ${printable(id)}, attempt ${attempt}: running for ${spanText(runningMs)}${aborted ? ', aborted' : ''}${where}`
  return stepStack ? [line, indented(stepStack, 6)] : [line]
}

export function inFlightRow(record: InFlightRecord): OutputRow {
  const {
    topic,
    partition,
    offset,
    state,
    attempt,
    ageMs,
    nextAttemptTimestampMs: nextMs,
    member = '?',
    error = '',
    replayed,
  } = record
  return {
    topic,
    partition,
    offset,
    key: keyText(record),
    state: replayed ? `${state},replayed` : state,
    attempt,
    age: spanText(ageMs),
    nextAttempt: nextMs === undefined ? '' : timeText(nextMs),
    member,
    error: errorLine(error),
  }
}

function indented(text: string, columns: number): string {
  return text
    .split('\n')
    .map((line, at) => ' '.repeat(columns) + printable(at === 0 ? line.trim() : line))
    .join('\n')
}
