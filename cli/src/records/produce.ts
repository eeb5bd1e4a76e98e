// `quorate produce` sends one record per line, from a file or standard input. The first line that
// fails ends the command, which then says what is stored and how to continue. record-line.ts
// decides what a line means, and sending.ts sends it. timer.ts sends the one record of `--timer`.

import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Readable } from 'node:stream'
import type { Topic } from '@quorate/client'
import { withoutMark } from '@quorate/node/text/encoding'
import { counted } from '@quorate/node/text/units'
import { maxDecompressedBytes, QuorateError } from '@quorate/protocol'
import { maxLargeBatchBytes, shellWord } from '@quorate/protocol/private'
import { optionalWholeNumber } from '../common/arguments.ts'
import { type CliCommand, collect } from '../common/command.ts'
import { type ClientOptions, interruption, targetFlags, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { failWithoutReader } from '../common/output.ts'
import { LineNotes, lines } from './lines.ts'
import { type LineOptions, type LineReader, type LineRecord, lineReader } from './record-line.ts'
import { lineTerms, ProgressLine, Sending } from './sending.ts'
import { printTimer, setTimer, type TimerFlags, type TimerSendOptions, timerOf } from './timer.ts'

interface ProduceOptions extends ClientOptions, LineOptions, TimerFlags {
  readonly file?: string
}

interface Input {
  readonly stream: Readable
  /** The size of `--file` if that is a regular file. It is undefined for any other file, and for standard input. */
  readonly sizeBytes: number | undefined
  /** True if the user types the input in a terminal, where a progress line would get in the way. */
  readonly typed: boolean
}

export function define(produce: CliCommand): void {
  produce
    .clientOptions()
    .option(
      '--file <file>',
      'read lines from this file; - means standard input, which is the default',
    )
    .option('--from-line <number>', 'skip the lines before this one, to resume an interrupted run')
    .option(
      '--input <format>',
      'input format: raw (each line is a value) or jsonl (records as consume -o jsonl prints them)',
      'raw',
    )
    .option('-k, --key <key>', 'give every record this key')
    .option(
      '-K, --key-separator <text>',
      'split each line into key and value at this text, such as : or \\t',
    )
    .option('--key-field <field>', 'parse each line as JSON and use this field as the key')
    .option('--tombstone', 'read one key from each line, and send a tombstone to delete that key')
    .option(
      '-H, --header <name=value>',
      'add this header to every record; can be repeated',
      collect,
    )
    .option('--partition <number>', 'send everything to this partition')
    .option(
      '--delay <duration>',
      'deliver after a duration such as 24h, or at a time such as 2026-12-18T09:00:00Z; prints the ids that quorate cancel takes',
    )
    .option(
      '--timer <name>',
      'set or replace the timer or schedule with this name; takes one line, and needs --delay, --cron or --every',
    )
    .option('--cron <expression>', "with --timer: repeat at these times, such as '30 2 * * *'")
    .option(
      '--time-zone <zone>',
      'with --cron: the time zone of the expression, such as Europe/Berlin (default: UTC)',
    )
    .option('--every <duration>', 'with --timer: repeat at this interval, such as 10s')
    .option(
      '--idempotency-key <key>',
      "identify this input, so that sending it again within the topic's idempotency window stores no line twice",
    )
    .option(
      '--ttl <duration>',
      'time to live: do not deliver a record that has been due for longer than this',
    )
    .example("echo 'hello' | quorate produce orders -o json")
    .action((name: string, options: ProduceOptions) => {
      const timer = timerOf(options)
      return timer === undefined ? runProduce(name, options) : runTimer(name, options, timer)
    })
}

async function targetOf(name: string): Promise<Topic<Uint8Array | null>> {
  const { topic, withTombstones } = await import('@quorate/client')
  return withTombstones(topic(name, { codec: 'bytes' }))
}

async function runTimer(
  name: string,
  options: ProduceOptions,
  timer: TimerSendOptions,
): Promise<void> {
  const read = lineReader(options)
  const target = await targetOf(name)
  const record = await onlyRecord(await openInput(options.file), read, notesFor(options))
  const stored = await withClient(options, (client) =>
    setTimer(client.producer(), target, record, timer),
  )
  printTimer(options.output, name, timer, stored)
}

/** Reads the whole input, which must have exactly one record, because a second one would replace the first. */
async function onlyRecord(
  { stream }: Input,
  read: LineReader,
  notes: LineNotes | undefined,
): Promise<LineRecord> {
  let only: LineRecord | undefined
  let number = 0
  for await (const found of lines(withoutMark(stream), maxLargeBatchBytes)) {
    number += 1
    const record = read(inspected(found, number, notes), `line ${number}`)
    if (only !== undefined && record !== undefined)
      throw new UsageError(`--timer takes one record, but line ${number} has a second one`)
    only ??= record
  }
  if (only === undefined) throw new UsageError('--timer takes one record, but the input has none')
  return only
}

async function runProduce(name: string, options: ProduceOptions): Promise<void> {
  const perRecord = options.output !== 'table'
  const partition = optionalWholeNumber('--partition', options.partition, 0, 1023)
  const firstLine = optionalWholeNumber('--from-line', options.fromLine, 1) ?? 1
  const read = lineReader(options)
  const terms = lineTerms(options)
  const isDelayed = options.delay !== undefined
  const isKeyed = options.idempotencyKey !== undefined
  const target = await targetOf(name)
  const input = await openInput(options.file)
  failWithoutReader()
  const signal = interruption()
  signal.addEventListener('abort', () => input.stream.destroy())
  const consumeOptions = printedAsRead(options)
  const startedMs = Date.now()
  const notes = notesFor(options)
  const sent = withClient(
    options,
    async (client) => {
      const { typed } = input
      const sending = new Sending(client.producer(), target, {
        ...{ topic: name, firstLine, consumeOptions, startedMs, perRecord, partition, typed },
        ...{ terms, isDelayed, isKeyed },
        progress: progressOf(input, perRecord || isDelayed),
      })
      sending.failed = () => input.stream.destroy()
      signal.addEventListener('abort', () => sending.interrupted())
      try {
        await sendLines(input, {
          firstLine,
          read,
          sending,
          notes,
          isJsonl: options.input === 'jsonl',
        })
      } catch (error) {
        // Ctrl-C or a failed send destroys the input stream, which also throws here. Do not let that hide the
        // real cause.
        if (!signal.aborted) sending.failure ??= error
      }
      await sending.end(signal)
    },
    signal,
  )
  await sent.catch((error: unknown) => {
    if (error !== signal.reason || !signal.aborted) throw error
    process.stderr.write('interrupted; nothing was sent\n')
    process.exitCode = 1
  })
}

/** The longest line that `consume -o jsonl` prints. Escaping can triple the size of a record. */
const exportedBytesMax = 3 * maxDecompressedBytes + maxLargeBatchBytes

interface Reading {
  readonly isJsonl: boolean
  readonly firstLine: number
  readonly read: LineReader
  readonly sending: Sending
  /** Warns about likely mistakes in text lines. It is undefined if the lines are JSON or keys. */
  readonly notes: LineNotes | undefined
}

async function sendLines({ stream }: Input, reading: Reading): Promise<void> {
  const { firstLine, read, sending, notes, isJsonl } = reading
  const objectBytesMax = isJsonl ? exportedBytesMax : maxLargeBatchBytes
  let number = 0
  for await (const found of lines(withoutMark(stream), maxLargeBatchBytes, objectBytesMax)) {
    if (sending.failure !== undefined) return
    number += 1
    if (number < firstLine) continue
    const line = inspected(found, number, notes)
    const record = read(line, `line ${number}`)
    if (record === undefined) sending.skip(number)
    else sending.send(number, line, record)
    await sending.capacity()
  }
  if (number < firstLine - 1) {
    throw new UsageError(`--from-line ${firstLine}: the input has only ${counted(number, 'line')}`)
  }
  sending.complete()
}

function notesFor({ input, keyField, tombstone }: LineOptions): LineNotes | undefined {
  return input === 'jsonl' || tombstone === true || keyField !== undefined
    ? undefined
    : new LineNotes()
}

/** Returns the line to parse. A line of text is checked for likely mistakes, and is returned as it is. */
function inspected(line: Uint8Array, number: number, notes: LineNotes | undefined): Uint8Array {
  notes?.inspect(line, number)
  // After JSON or a key, a trailing carriage return is part of the line ending, so remove it.
  return notes === undefined && line.at(-1) === 13 ? line.subarray(0, -1) : line
}

function progressOf({ sizeBytes, typed }: Input, perRecord: boolean): ProgressLine {
  const shown = process.stderr.isTTY && !typed && !perRecord
  return new ProgressLine(sizeBytes, shown ? process.stderr : undefined)
}

/** Returns the options with which `consume` prints the records in the form of the input lines. */
function printedAsRead(options: ProduceOptions): string | undefined {
  const { input, keySeparator, tombstone } = options
  if (input === 'jsonl' || tombstone === true) return undefined
  const at = targetFlags(options)
  return keySeparator === undefined ? at : `${at} --key-separator ${shellWord(keySeparator)}`
}

async function openInput(file: string | undefined): Promise<Input> {
  if (file === undefined || file === '-') {
    if (process.stdin.isTTY)
      process.stderr.write('type one record per line, and press Ctrl-D to finish\n')
    return { stream: process.stdin, sizeBytes: undefined, typed: process.stdin.isTTY }
  }
  try {
    const found = await stat(file)
    if (found.isDirectory()) throw new Error('it is a directory')
    const sizeBytes = found.isFile() ? found.size : undefined
    return { stream: createReadStream(file), sizeBytes, typed: false }
  } catch (cause) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot read --file ${file}`, { cause })
  }
}
