// `quorate dlq` lists, shows, replays and removes the dead letters of a group.
import type { Client, DeadLetter, DeadLetterFilter } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import { checkGroup, checkText, givenOnly, optionalTime, wholeNumber } from '../common/arguments.ts'
import { type CliCommand, collect } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, searchSettings, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputRow, printList, printResult, rowFormats } from '../common/output.ts'
import { errorLine, keyText, printable, shortened, timeText } from '../common/text.ts'

interface FilterOptions extends ClientOptions {
  readonly topic?: string
  readonly key?: string
  readonly error?: string
  readonly errorLine?: string
  readonly since?: string
  readonly until?: string
  readonly id?: readonly string[]
}

interface ListOptions extends FilterOptions {
  readonly limit: string
}

interface TakeOptions extends FilterOptions {
  readonly all?: boolean
  readonly dryRun?: boolean
  readonly yes?: boolean
}

export function define(dlq: CliCommand): void {
  dlq
    .description(
      'list, show, replay and remove dead letters: messages that failed their last attempt',
    )
    .example('quorate dlq ls shipping')
  filtered(dlq.command('ls <group>').clientOptions())
    .description(
      'list the dead letters of a group, newest first; -o json includes the values and full errors',
    )
    .option('--limit <count>', 'list at most this many', '100')
    .example("quorate dlq ls shipping --error 'no such country' -o jsonl")
    .action(runList)
  dlq
    .command('show <group> <id>')
    .clientOptions([...rowFormats, 'raw'])
    .description(
      'show one dead letter with its headers, error and value; -o raw prints only the value',
    )
    .example('quorate dlq show shipping parcels/3/17')
    .action(runShow)
  filtered(dlq.command('replay <group>').clientOptions())
    .description(
      'deliver dead letters to their group again, in their original order and with their attempts reset',
    )
    .option('--dry-run', 'count the dead letters and change nothing')
    .option('--yes', 'do not ask for confirmation')
    .example("quorate dlq replay shipping --error 'no such country' --dry-run")
    .action(runReplay)
  filtered(dlq.command('rm <group>').clientOptions())
    .description(
      'remove dead letters from a group; their copies stay in the topic $dlq.<group> until retention deletes them',
    )
    .option('--all', 'remove all dead letters; required if no filter is given')
    .option('--dry-run', 'count the dead letters and change nothing')
    .option('--yes', 'do not ask for confirmation')
    .example('quorate dlq rm shipping --id parcels/3/17 --yes')
    .action(runRemove)
}

function filtered(command: CliCommand): CliCommand {
  return command
    .option('--topic <topic>', 'only dead letters from this topic')
    .option('-k, --key <key>', 'only dead letters with this key')
    .option('--error <text>', 'only dead letters whose error contains this text')
    .option(
      '--error-line <text>',
      'only dead letters whose error has exactly this first line; write * for every id and number to select a group of errors',
    )
    .option(
      '--since <time>',
      'only dead letters that failed at or after this time, such as -1h (an hour ago) or 2026-12-18T09:00:00Z',
    )
    .option('--until <time>', 'only dead letters that failed before this time')
    .option(
      '--id <id>',
      'only the dead letter with this id, such as parcels/3/17; can be repeated',
      collect,
    )
}

async function runList(name: string, options: ListOptions): Promise<void> {
  const limit = wholeNumber('--limit', options.limit, 1, 100_000)
  checkGroup(name)
  const filter = filterOf(options)
  // Allow more time for a long list or a search by key or error, because both read many dead letters from the log.
  const timeout =
    limit > 1000 || (filter.key ?? filter.error ?? filter.errorLine) !== undefined ? '2m' : '10s'
  const found = await withClient(options, ({ admin }) =>
    admin.listDeadLetters(name, { ...filter, limit: limit + 1, ...searchSettings(timeout) }),
  )
  printList(options.output, found.slice(0, limit), deadLetterRow)
  if (found.length > limit)
    process.stderr.write('there are older dead letters; raise --limit to see them\n')
  if (found.length === 0) {
    const such = Object.keys(filter).length > 0 ? 'matching ' : ''
    process.stderr.write(`${name} has no ${such}dead letters\n`)
  }
}

async function runShow(name: string, id: string, options: ClientOptions): Promise<void> {
  const format = options.output
  checkGroup(name)
  if (!/^[^/]+\/\d+\/\d+$/.test(id)) {
    throw new UsageError(`the id must be TOPIC/PARTITION/OFFSET, such as parcels/3/17, not ${id}`)
  }
  const [deadLetter] = await withClient(options, ({ admin }) =>
    admin.listDeadLetters(name, { ids: [id], limit: 1 }),
  )
  if (deadLetter === undefined) {
    process.stderr.write(`${name} has no dead letter ${id}\nnext: quorate dlq ls ${name}\n`)
    process.exitCode = 1
  } else if (format === 'table') process.stdout.write(deadLetterText(deadLetter))
  else if (format === 'raw') process.stdout.write(valueBytes(deadLetter) ?? '')
  else printResult(format, deadLetter)
}

function runReplay(name: string, options: TakeOptions): Promise<void> {
  return take(name, options, 'replayDeadLetters', ['replay', 'replayed'])
}

function runRemove(name: string, options: TakeOptions): Promise<void> {
  const hasFilter = Object.keys(filterOf(options)).length > 0
  if (hasFilter === (options.all === true)) {
    throw new UsageError(
      'dlq rm takes either --all or at least one of --id, --topic, --key, --error, --error-line, --since and --until',
    )
  }
  return take(name, options, 'deleteDeadLetters', ['remove', 'removed'])
}

async function take(
  name: string,
  options: TakeOptions,
  call: 'replayDeadLetters' | 'deleteDeadLetters',
  [verb, done]: readonly [string, string],
): Promise<void> {
  const { dryRun = false, yes = false } = options
  checkGroup(name)
  const filter = filterOf(options)
  const { count } = await withClient(options, async ({ admin }) => {
    const first = await admin[call](name, { ...filter, dryRun: dryRun || !yes })
    if (first.count === 0 && verb === 'replay') await noteUndecodable(admin, name, filter)
    if (dryRun || yes || first.count === 0) return first
    const question = `${verb} ${counted(first.count, 'dead letter')} of group ${name}?`
    await confirmByName(question, name, `nothing was ${done}`)
    return admin[call](name, filter)
  })
  const text = `${dryRun ? `would ${verb}` : done} ${counted(count, 'dead letter')} of ${name}`
  printResult(options.output, { group: name, count, dryRun }, text)
}

/** Explains a replay that has found nothing, although the filter selects a dead letter. */
async function noteUndecodable(
  admin: Client['admin'],
  group: string,
  filter: DeadLetterFilter,
): Promise<void> {
  // The note is optional, so a failure to list the dead letters must not fail the command.
  const [left] = await admin.listDeadLetters(group, { ...filter, limit: 1 }).catch(() => [])
  if (!left?.error.startsWith('undecodable:')) return
  process.stderr.write(
    `a dead letter that could not be decoded, such as ${left.id}, cannot be replayed; quorate dlq show prints the reason\n`,
  )
}

function filterOf(options: FilterOptions): DeadLetterFilter & { since?: Date; until?: Date } {
  const { id: ids, topic, key, error, errorLine } = options
  checkText('--key', key)
  const since = optionalTime('--since', options.since, Date.now())
  const until = optionalTime('--until', options.until, Date.now())
  return givenOnly({ ids, topic, key, error, errorLine, since, until })
}

export function deadLetterRow(deadLetter: DeadLetter): OutputRow {
  const { id, failedTimestampMs, attempts, error } = deadLetter
  return {
    id,
    failed: timeText(failedTimestampMs),
    attempts,
    key: keyText(deadLetter),
    error: errorLine(error),
  }
}

const valueLengthMax = 8_192
const fieldLengthMax = 512
const dumpBytesMax = 256
const dumpBytesPerLine = 16

/**
 * Formats one dead letter for `dlq show`. Its key, headers, error and value come from other programs, so
 * control characters are escaped and multi-line texts are indented.
 */
export function deadLetterText(deadLetter: DeadLetter): string {
  const { id, group, timestampMs, failedTimestampMs, attempts, error } = deadLetter
  const headers = Object.entries(deadLetter.headers).map(([name, text]) => {
    const coded = Object.hasOwn(deadLetter.headersBase64 ?? {}, name)
      ? deadLetter.headersBase64?.[name]
      : undefined
    return `  ${fieldText(name)}: ${fieldText(text, coded)}`
  })
  const lines = [
    `id         ${id}`,
    `group      ${group}`,
    `timestamp  ${timeText(timestampMs)}`,
    `failed     ${timeText(failedTimestampMs)}`,
    `attempts   ${attempts}`,
    `key        ${fieldText(deadLetter.key ?? '-', deadLetter.keyBase64)}`,
    ...(headers.length === 0 ? [] : ['', 'headers', ...headers]),
    ...['', 'error', ...indented(error)],
    ...['', ...valueLines(deadLetter)],
  ]
  return `${lines.join('\n')}\n`
}

/** The bytes that were stored. Undefined if the record has no value. */
export function valueBytes({ value, valueBase64 }: DeadLetter): Buffer | undefined {
  if (valueBase64 !== undefined) return Buffer.from(valueBase64, 'base64')
  return value === undefined ? undefined : Buffer.from(value)
}

function valueLines(deadLetter: DeadLetter): string[] {
  const bytes = valueBytes(deadLetter)
  if (bytes === undefined) return ['no value']
  const size = counted(bytes.byteLength, 'byte')
  const cut = (isCut: boolean): string[] =>
    isCut ? ['Only the start is shown; -o raw prints the whole value.'] : []
  if (deadLetter.value === undefined) {
    const dump = hexDump(bytes.subarray(0, dumpBytesMax))
    return [`value (${size}, binary)`, ...dump, ...cut(bytes.byteLength > dumpBytesMax)]
  }
  const shown = shortened(deadLetter.value, valueLengthMax)
  return [`value (${size})`, ...indented(shown), ...cut(shown !== deadLetter.value)]
}

function fieldText(text: string, base64?: string): string {
  return printable(shortened(base64 === undefined ? text : `base64:${base64}`, fieldLengthMax))
}

function indented(text: string): string[] {
  return text === '' ? [] : text.split('\n').map((line) => `  ${printable(line)}`)
}

function hexDump(bytes: Buffer): string[] {
  const lines: string[] = []
  for (let start = 0; start < bytes.byteLength; start += dumpBytesPerLine) {
    const row = bytes.subarray(start, start + dumpBytesPerLine)
    const hex = row.toString('hex').replace(/../g, '$& ')
    const ascii = row.toString('latin1').replace(/[^ -~]/g, '.')
    lines.push(`  ${hex.padEnd(3 * dumpBytesPerLine)} ${ascii}`)
  }
  return lines
}
