// `quorate consume` prints the records that a topic holds when the command starts, and with
// `--follow` also later ones. With `--group` it reads as a member of that group. `-o raw` prints
// the stored bytes and a newline, and `-o jsonl` one object per record.
import type {
  Client,
  GroupDescription,
  GroupStreamOptions,
  Message,
  MessageStream,
  RecordHeader,
  StreamOptions,
  StreamRecord,
  Topic,
} from '@quorate/client'
import { printableJson } from '@quorate/node/observe/printable'
import { utf8Text } from '@quorate/node/text/encoding'
import { SearchText } from '@quorate/node/text/record-search'
import { counted } from '@quorate/node/text/units'
import { QuorateError, subjectMatches } from '@quorate/protocol'
import {
  binaryHeaders,
  hasWildcard,
  keepSettings,
  type StoredForm,
  storedForm,
} from '@quorate/protocol/private'
import {
  checkGroup,
  checkText,
  optionalWholeNumber,
  timePosition,
  wholeNumber,
} from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, interruption, targetFlags, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { Output, whenReaderGoes } from '../common/output.ts'
import { encodedIfLarge, isExact, storedHeadersOf } from './header-list.ts'
import { startsOfLast } from './last-records.ts'
import { isPiped, onReaderGone } from './reader-watch.ts'
import { separatorBytes } from './record-line.ts'
import { TakenRecords } from './taken-records.ts'

interface ConsumeOptions extends ClientOptions, PositionOptions {
  readonly output: 'raw' | 'jsonl'
  readonly group?: string
  readonly yes?: boolean
  readonly max?: string
  readonly keySeparator?: string
}

export function define(consume: CliCommand): void {
  consume
    .description(
      "print the records of a topic, or of all topics that match a pattern such as 'logs.*'",
    )
    .clientOptions(['raw', 'jsonl'])
    .option(
      '--from <position>',
      'where to start: earliest, latest, the records appended since an age such as -1h or a time such as 2026-12-18T09:00:00Z, -10 for the last ten records of each partition, or an offset with --partition',
      'earliest',
    )
    .option(
      '--by-timestamp',
      "compare the time in --from with each record's own timestamp, instead of the time at which it was appended",
    )
    .option('--partition <number>', 'read only this partition')
    .option('-k, --key <key>', 'print only the records with this key')
    .option('--contains <text>', 'print only the records with this text in the value or a header')
    .option(
      '--group <group>',
      'consume as a member of this group, and acknowledge each record that is printed',
    )
    .option('--yes', 'do not ask for confirmation before taking records from an existing group')
    .option('--max <count>', 'stop after this many records')
    .option(
      '--follow',
      'keep printing new records until Ctrl-C, instead of stopping at the current end',
    )
    .option('-K, --key-separator <text>', 'print the key and this text before each value')
    .example('quorate consume orders --max 10 -o jsonl')
    .action(runConsume)
}

async function runConsume(name: string, options: ConsumeOptions): Promise<void> {
  const max = optionalWholeNumber('--max', options.max, 1) ?? Number.MAX_SAFE_INTEGER
  const print = printer(options.output, options.keySeparator)
  const { topic, topics } = await import('@quorate/client')
  const source = hasWildcard(name)
    ? topics(name, { codec: 'bytes' })
    : topic(name, { codec: 'bytes' })
  const { group } = options
  if (group !== undefined) return consumeInGroup(source, { ...options, group }, { max, print })
  const position = streamOptions(options)
  checkText('--contains', options.contains)
  const text = options.contains === undefined ? undefined : new SearchText(options.contains)
  const signal = interruption()
  const output = new Output()
  const unwatch = onReaderGone(() => process.exit(0))
  try {
    await withClient(
      options,
      async (client) => {
        let count = 0
        const start = await withLastRecords(client, source, options.from, { ...position, signal })
        for await (const record of client.stream(source, start)) {
          if (text?.isInRecord(record.value, rawHeadersOf(record)) === false) continue
          await output.add(print(record))
          count += 1
          if (count >= max) break
        }
        if (count === 0) process.stderr.write(`found no records in ${name}\n`)
      },
      signal,
    )
  } catch (error) {
    if (!signal.aborted) throw error
    // Ctrl-C is the normal way to end `--follow`. Without that flag, the output is incomplete.
    if (options.follow !== true) process.exitCode = 1
  } finally {
    unwatch()
    await output.flush()
  }
}

type BytesRecord = StreamRecord<Uint8Array | null> & { readonly topic: string }

function printer(
  format: 'raw' | 'jsonl',
  keySeparator: string | undefined,
): (record: BytesRecord) => Uint8Array {
  if (keySeparator === undefined) {
    return format === 'raw' ? rawLine : (record) => jsonLine(record.topic, record)
  }
  if (format !== 'raw')
    throw new UsageError('-o jsonl already includes the key; leave out --key-separator')
  const separator = separatorBytes(keySeparator)
  return (record) => keyedLine(record, separator)
}

const newline = Uint8Array.of(10)
const nothing = new Uint8Array()

export function rawLine({ value }: Pick<BytesRecord, 'value'>): Uint8Array {
  return Buffer.concat([value ?? nothing, newline])
}

/** Formats a record as its key, the separator, its value and a newline. A missing key is printed as empty. */
export function keyedLine(
  { keyBytes, value }: Pick<BytesRecord, 'keyBytes' | 'value'>,
  separator: Uint8Array,
): Uint8Array {
  return Buffer.concat([keyBytes ?? nothing, separator, value ?? nothing, newline])
}

/**
 * Formats a record as one line of JSON. Bytes that are not UTF-8 become base64, in a field whose name ends in
 * `Base64`.
 */
export function jsonLine(
  name: string,
  record: Omit<BytesRecord, 'topic' | 'rawHeaders'> & Partial<Pick<BytesRecord, 'rawHeaders'>>,
): Uint8Array {
  const { partition, offset, timestamp, keyBytes, value } = record
  const body = {
    topic: name,
    partition,
    offset,
    // A producer can set a timestamp that is outside the range of Date, which is then printed as a number.
    timestamp: storedFormOf(timestamp)?.timestampMs ?? timestamp.toJSON(),
    ...textOrBase64('key', keyBytes),
    ...headerFields(record),
    ...textOrBase64('value', value),
  }
  return Buffer.from(`${printableJson(JSON.stringify(body))}\n`)
}

type WithHeaders = Pick<BytesRecord, 'headers'> & Partial<Pick<BytesRecord, 'rawHeaders'>>

function storedFormOf(read: object): StoredForm | undefined {
  return (read as { readonly [storedForm]?: StoredForm })[storedForm]
}

/** Returns a record's headers. If it has millions, they stay encoded. */
function rawHeadersOf(record: WithHeaders): readonly RecordHeader[] {
  return storedFormOf(record)?.headers ?? record.rawHeaders ?? []
}

function headerFields(record: WithHeaders): object {
  const raw = rawHeadersOf(record)
  const encoded = encodedIfLarge(raw)
  if (encoded !== undefined) return { headersEncoded: base64(encoded.value) }
  const { headers } = record
  const coded = binaryHeaders(raw)
  const fields = { headers, ...(coded.length === 0 ? {} : { headersBase64: codedHeaders(coded) }) }
  if (isExact(headers, raw)) return fields
  const headerList = storedHeadersOf(raw).map(({ name, value }) => ({
    ...textOrBase64('key', name),
    ...textOrBase64('value', value),
  }))
  return { ...fields, headerList }
}

function codedHeaders(headers: readonly RecordHeader[]): Record<string, string> {
  return Object.fromEntries(headers.map(({ key, value }) => [key, base64(value ?? nothing)]))
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
}

function textOrBase64(name: string, bytes: Uint8Array | null): Record<string, string | null> {
  if (bytes === null) return { [name]: null }
  const text = growsTooMuch(bytes) ? undefined : utf8Text(bytes)
  return text === undefined ? { [`${name}Base64`]: base64(bytes) } : { [name]: text }
}

const escapedBytesMax = 8 * 1024 * 1024

/** Returns true for a large field with so many control characters that it would take several times its size as JSON. */
function growsTooMuch(bytes: Uint8Array): boolean {
  if (bytes.length <= escapedBytesMax) return false
  let controls = 0
  for (let at = 0; at < bytes.length; at += 1)
    if (bytes[at]! < 0x20 || bytes[at] === 0x7f) controls += 1
  return controls > bytes.length / 8
}

interface PositionOptions {
  readonly from: string
  readonly byTimestamp?: boolean
  readonly partition?: string
  readonly key?: string
  readonly contains?: string
  readonly follow?: boolean
}

/** Matches `--from -10`, which means the last ten records of each partition. */
const lastRecords = /^-(\d+)$/
export function streamOptions(options: PositionOptions, nowMs: number = Date.now()): StreamOptions {
  const { key } = options
  checkText('--key', key)
  return { ...rangeOf(options, nowMs), ...(key === undefined ? {} : { key }) }
}

/** Turns the options into a range to read. A stream without `until` never ends. */
function rangeOf(options: PositionOptions, nowMs: number): StreamOptions {
  const { from, follow } = options
  const partition = optionalWholeNumber('--partition', options.partition, 0, 1023)
  const until = follow === true ? {} : { until: 'end' as const }
  const partitions = partition === undefined ? {} : { partitions: [partition] }
  if (/^-0+$/.test(from)) throw new UsageError(`--from ${from} selects no records`)
  const time = timePosition('--from', from, options.byTimestamp, nowMs)
  if (time !== undefined) return { from: time, ...until, ...partitions }
  if (from === 'earliest' || lastRecords.test(from)) {
    return { from: 'earliest', ...until, ...partitions }
  }
  if (from === 'latest') {
    if (follow !== true) throw new UsageError('--from latest finds nothing without --follow')
    return { from, ...partitions }
  }
  if (!/^\d+$/.test(from)) {
    throw new UsageError(
      `--from must be earliest, latest, an offset, an age such as -1h, a time such as 2026-12-18T09:00:00Z, or -10 for the last ten of each partition, not ${from}`,
    )
  }
  const offset = wholeNumber('--from', from, 0)
  if (partition === undefined) {
    throw new UsageError(
      `an offset in --from needs --partition; for the last ${from} of each partition: --from -${from}`,
    )
  }
  return { from: { partition, offset }, ...until }
}

/** Resolves `--from -10` to the offsets at which the stream starts. */
async function withLastRecords(
  client: Client,
  topic: Topic<never, unknown>,
  from: string,
  options: StreamOptions & { readonly signal: AbortSignal },
): Promise<StreamOptions> {
  const count = lastRecords.exec(from)?.[1]
  if (count === undefined) return options
  if (hasWildcard(topic.name) || options.key !== undefined) {
    throw new UsageError(
      `--from ${from} cannot be combined with a pattern or --key; give an age instead, such as --from -1h`,
    )
  }
  const { partitions, signal } = options
  const of = partitions === undefined ? { signal } : { partitions, signal }
  const offsets = await startsOfLast(client, topic, wholeNumber('--from -', count, 1), of)
  return { ...options, from: { offsets } }
}

interface MemberOptions extends ClientOptions, PositionOptions {
  readonly group: string
  readonly yes?: boolean
  readonly max?: string
}

interface Printing {
  readonly max: number
  print(record: Message<Uint8Array>): Uint8Array
}

type Settings = Pick<GroupStreamOptions, 'orderBy' | 'retry' | 'rate' | 'filter'>

const unsettledMax = 256
/**
 * Consumes as a member of a group, and acknowledges each message once it is printed. It joins with the
 * group's existing settings, so that it does not change them.
 */
async function consumeInGroup(
  source: Topic<never, Uint8Array>,
  options: MemberOptions,
  printing: Printing,
): Promise<void> {
  const { group, follow } = options
  const from = startOf(options)
  if (options.yes !== true) await askIfKnown(source.name, options)
  const interrupted = interruption()
  // When the output is closed, leave the group in an orderly way, which returns the prefetched messages. Just
  // exiting would cost each of them an attempt.
  const reader = new AbortController()
  whenReaderGoes(() => reader.abort())
  const unwatch = onReaderGone(() => reader.abort())
  const signal = AbortSignal.any([interrupted, reader.signal])
  const taken = new TakenRecords()
  const print = (client: Client, known: readonly GroupDescription[]): Promise<number> => {
    const stream = client.stream(source, {
      ...{ group, from, signal, ...sharedSettings(known), [keepSettings]: true },
      concurrency: Math.min(printing.max, unsettledMax),
      // Writing may block for any length of time if the output goes to a pager such as `less`.
      timeout: 'unlimited',
      ...(follow === true ? {} : { until: 'end' }),
    })
    return printAll(stream, printing, taken)
  }
  const use = async (client: Client): Promise<void> => {
    const known = await registered(client, group, source.name, signal)
    tellOf(known, options)
    const count = await print(client, known).catch(async (error) => {
      // If the group is new to this topic, it may have inherited a different `orderBy` from a pattern. The failed
      // join has registered the group for the topic, so read the group's settings and try again.
      if (known.length > 0 || error?.code !== 'QUORATE_GROUP_CONFIG_MISMATCH') throw error
      return print(client, await registered(client, group, source.name, signal))
    })
    if (count === 0) process.stderr.write(`no records ready for ${group} in ${source.name}\n`)
  }
  try {
    await withClient(options, use, signal)
  } catch (error) {
    if (!signal.aborted) throw error
    if (interrupted.aborted && follow !== true) process.exitCode = 1
  } finally {
    unwatch()
    // The reader may also close the pipe after this command has ended, so only `--max` makes the note unnecessary.
    const mayBeUnread = reader.signal.aborted || (options.max === undefined && isPiped())
    if (mayBeUnread) process.stderr.write(taken.note(group, targetFlags(options)))
  }
}

async function printAll(
  stream: MessageStream<Uint8Array>,
  printing: Printing,
  taken: TakenRecords,
): Promise<number> {
  const acks = new Set<Promise<unknown>>()
  let count = 0
  let lost = 0
  for await (const message of stream) {
    count += 1
    const failure = await new Promise((ended) =>
      process.stdout.write(printing.print(message), ended),
    )
    if (failure) break
    taken.add(message)
    const ack: Promise<unknown> = message
      .ack()
      .catch(() => {
        lost += 1
      })
      .finally(() => acks.delete(ack))
    acks.add(ack)
    if (count >= printing.max) break
  }
  await Promise.all(acks)
  if (lost > 0)
    process.stderr.write(
      `${counted(lost, 'ack')} failed, so the group may receive those records again\n`,
    )
  return count
}

function startOf(options: MemberOptions): NonNullable<GroupStreamOptions['from']> {
  const { group, from } = options
  checkGroup(group)
  for (const name of ['partition', 'key', 'contains'] as const) {
    if (options[name] !== undefined) {
      throw new UsageError(
        `--${name} cannot be combined with --group, because a group reads the whole topic`,
      )
    }
  }
  const time = timePosition('--from', from, options.byTimestamp, Date.now())
  if (time !== undefined) return time
  if (from === 'earliest' || from === 'latest') return from
  throw new UsageError(
    `with --group, --from must be earliest, latest, an age or a time, not ${from}`,
  )
}

async function askIfKnown(name: string, options: MemberOptions): Promise<void> {
  const { group } = options
  const known = await withClient(options, (client) => registered(client, group, name))
  if (known.length === 0) return
  const fact = `group ${group} exists, and its consumers would never receive the records that are printed here`
  await confirmByName(`${fact}. Continue?`, group, `${fact}; nothing was consumed`)
}

async function registered(
  { admin }: Client,
  group: string,
  pattern: string,
  signal?: AbortSignal,
): Promise<GroupDescription[]> {
  try {
    const all = await admin.describeGroup(group, signal === undefined ? {} : { signal })
    return all.filter(
      ({ topic, protocol }) => protocol !== 'kafka' && subjectMatches(pattern, topic),
    )
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'QUORATE_UNKNOWN_GROUP') return []
    // A user who may not describe the group may not join it either, and that refusal names the exact grant.
    if (error instanceof QuorateError && error.code === 'QUORATE_PERMISSION') return []
    throw error
  }
}

function tellOf([known]: readonly GroupDescription[], options: MemberOptions): void {
  const { group, from, byTimestamp } = options
  if (known?.paused)
    process.stderr.write(`${group} is paused; to resume it: quorate group resume ${group}\n`)
  if (known === undefined || from === 'earliest') return
  const reset = `quorate group reset ${group} ${known.topic} --to '${from}'${byTimestamp ? ' --by-timestamp' : ''}`
  process.stderr.write(
    `--from applies only to a new group, so ${group} continues from its position; to move it: ${reset}\n`,
  )
}

function sharedSettings(known: readonly GroupDescription[]): Settings {
  const all = known.map(
    ({ orderBy, retry, rate, filter }): Settings => ({
      orderBy,
      retry: { attempts: retry.attempts, backoff: retry.backoffMs },
      ...(rate === undefined ? {} : { rate }),
      ...(filter === undefined ? {} : { filter }),
    }),
  )
  const other = known[all.findIndex((each) => JSON.stringify(each) !== JSON.stringify(all[0]))]
  if (other === undefined) return all[0] ?? {}
  throw new UsageError(
    `${other.group} has different settings for ${other.topic} and ${known[0]!.topic}; consume one topic at a time`,
  )
}
