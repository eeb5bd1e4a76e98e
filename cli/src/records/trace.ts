// `quorate trace` shows when and by whom a record was sent, and what each group has done with it.
// The record is named by its partition and offset, its id, its key, its idempotency key or the name of its timer.
import type { GroupTrace, RecordTrace, TraceOptions } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import { checkText, checkTopic, givenOnly, optionalWholeNumber } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, searchSettings, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { printRows } from '../common/output.ts'
import { scheduleText } from '../common/schedules.ts'
import { errorLine, keyText, printable, timeText } from '../common/text.ts'

interface TraceFlags extends ClientOptions {
  readonly key?: string
  readonly limit?: string
  readonly idempotencyKey?: string
  readonly timer?: string
}

type Words = readonly [name: string, partition: string | undefined, offset: string | undefined]

export function define(trace: CliCommand): void {
  trace
    .description(
      'show who sent a record and what each group did with it; also takes an id such as orders/3/17',
    )
    .clientOptions()
    .option('-k, --key <key>', 'trace the latest records with this key')
    .option('--limit <count>', 'with --key: trace at most this many records (default: 10)')
    .option('--idempotency-key <key>', 'trace the record that was sent with this idempotency key')
    .option('--timer <name>', 'trace the pending timer or the schedule with this name')
    .example('quorate trace orders --key customer-7')
    .action((name, partition, offset, options) => runTrace([name, partition, offset], options))
}

async function runTrace(words: Words, options: TraceFlags): Promise<void> {
  const [name = '', ...place] = words.flatMap((word) => word?.split('/') ?? [])
  const wanted = wantedOf(name, place, options)
  await checkTopic(name)
  const traces = await withClient(options, ({ admin }) =>
    admin.trace(name, { ...wanted, ...searchSettings() }),
  )
  if (options.output !== 'table') printRows(options.output, traces)
  else process.stdout.write(traces.map(traceText).join('\n'))
  if (traces.length > 0) return
  process.stderr.write(`${name} ${absenceText(wanted)}\n`)
}

function absenceText({ id, key, timer }: TraceOptions): string {
  if (timer !== undefined)
    return 'has no pending timer or schedule with this name; --key finds the records that it has delivered'
  if (id !== undefined)
    return 'has no delayed record with this id; it may have been delivered or cancelled'
  return key === undefined
    ? 'does not remember this idempotency key'
    : 'has no record with this key'
}

function wantedOf(
  name: string,
  place: readonly string[],
  { key, idempotencyKey, timer, limit }: TraceFlags,
): TraceOptions {
  const [partitionText, offset] = place
  const ways = [offset, key, idempotencyKey, timer].filter((way) => way !== undefined)
  const placeMax = (idempotencyKey ?? timer) === undefined ? 2 : 0
  if (ways.length !== 1 || place.length > placeMax)
    throw new UsageError(
      'name the record by TOPIC PARTITION OFFSET, by its id, by --key, by --idempotency-key or by --timer',
    )
  if (limit !== undefined && key === undefined) throw new UsageError('--limit needs --key')
  // The id of a delayed record has an `h` and a number where the id of a message has its offset.
  if (offset !== undefined && /^h\d/.test(offset)) return { id: [name, ...place].join('/') }
  checkText('--key', key)
  checkText('--idempotency-key', idempotencyKey)
  checkText('--timer', timer)
  return givenOnly({
    partition: optionalWholeNumber('the partition', partitionText, 0, 1023),
    offset: optionalWholeNumber('the offset', offset, 0),
    limit: optionalWholeNumber('--limit', limit, 1, 1000),
    key,
    idempotencyKey,
    timer,
  })
}

/** Describes a delayed record or a schedule. Neither has an offset, so no group has seen it. */
export function pendingText({ id, timer, schedule }: RecordTrace, dueMs: number): string {
  const name = timer === undefined ? '' : `, ${schedule ? 'schedule' : 'timer'} ${printable(timer)}`
  if (schedule === undefined) return `${id}${name}: delayed until ${timeText(dueMs)}\n`
  const { lastTickMs } = schedule
  const last = lastTickMs === undefined ? '' : `, last tick ${timeText(lastTickMs)}`
  const next = schedule.paused ? 'paused' : `next tick ${timeText(dueMs)}`
  return `${id}${name}: ${scheduleText(schedule)}\n  ${next}${last}\n`
}

function traceText(trace: RecordTrace): string {
  const { id, deliverAtMs, storedTimestampMs, timestampMs, origin, groups } = trace
  if (deliverAtMs !== undefined) return pendingText(trace, deliverAtMs)
  const key = keyText(trace)
  const own = timestampMs === undefined ? '' : `, timestamp ${timeText(timestampMs)}`
  const lines = [
    key === '' ? id : `${id}, key ${key}`,
    `  stored ${timeText(storedTimestampMs!)}${own}`,
    `  ${senderText(trace)}`,
    ...(origin === undefined ? [] : [`  forwarded from ${printable(origin)}`]),
    ...(groups.length === 0 ? ['  no group consumes it'] : groups.flatMap(groupLines)),
  ]
  return `${lines.join('\n')}\n`
}

function senderText({ sender, producerId }: RecordTrace): string {
  const by = producerId === undefined ? 'sent' : `sent by producer ${producerId}`
  if (sender === undefined) return `${by} over an unknown connection`
  const { node, peer, connection } = sender
  if (connection === undefined) return `${by} to ${peer}, which passed it on to ${node}`
  return `${by} from ${printable(peer)}, connection ${connection} of ${node}`
}

/** Explanations of the states whose names are not clear enough. Other states are printed by name. */
const stateTexts: Partial<Record<NonNullable<GroupTrace['state']>, string>> = {
  filtered: "filtered, it did not match the group's filter",
  expired: 'expired, its ttl passed before it was handled',
  skipped: 'skipped by a reset',
  lost: 'lost to retention or to the limit on parked records',
  dropped: 'dropped by park drop or dlq rm',
  forwarded: 'forwarded to another topic',
  unreadable: 'unreadable, its batch cannot be decoded',
  'before-start': 'never delivered, the group began after it',
  unknown: 'the group has finished with it, but the outcome is no longer known',
}

function stateText(trace: Omit<GroupTrace, 'group' | 'failures'>): string {
  const { state, attempts, member, nextAttemptTimestampMs: nextMs } = trace
  const unknown =
    attempts === 0
      ? 'ready or blocked; the broker can tell which only while a member is asking for records'
      : 'state unknown'
  const name = state === undefined ? unknown : (stateTexts[state] ?? state)
  return [
    `${name}${member === undefined ? '' : ` to ${printable(member)}`}`,
    ...(attempts ? [`${counted(attempts, 'attempt')} failed`] : []),
    ...(nextMs === undefined ? [] : [`the next at ${timeText(nextMs)}`]),
  ].join(', ')
}

function blockerText(blocker: NonNullable<GroupTrace['blockedBy']>): string {
  const error = blocker.error ? `: ${errorLine(blocker.error)}` : ''
  return `${blocker.id} is ${stateText(blocker)}${error}`
}

export function groupLines(trace: GroupTrace): string[] {
  const { group, state, error, blockedBy, deadLetter, failures } = trace
  const facts = [
    blockedBy === undefined ? stateText(trace) : `blocked behind ${blockedBy.id}`,
    ...(deadLetter === undefined
      ? []
      : [`${state === 'dead-letter' ? 'at' : 'replayed from'} ${deadLetter}`]),
  ]
  return [
    `  ${printable(group)}: ${facts.join(', ')}`,
    ...(blockedBy === undefined ? [] : [`    ${blockerText(blockedBy)}`]),
    ...failures.map(({ attempt, timestampMs, member, process, error }) => {
      const who = printable(process === undefined ? member : `${member} in ${process}`)
      return `    attempt ${attempt}, ${timeText(timestampMs)}, ${who}: ${errorLine(error)}`
    }),
    ...(error && failures.length === 0 ? [`    last error: ${errorLine(error)}`] : []),
  ]
}
