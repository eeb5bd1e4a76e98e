// Sets the named timer or the schedule of `quorate produce --timer`. A name stands for one record, so the command
// reads its whole input first, and sends nothing unless that is exactly one record.
import type { DelayedSendResult, Producer, Topic } from '@quorate/client'
import { pausedDueMs, recurrenceOf, timerName } from '@quorate/protocol/private'
import { checkText, durationMs } from '../common/arguments.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputFormat, printResult } from '../common/output.ts'
import { printable, timeText } from '../common/text.ts'
import type { LineRecord } from './record-line.ts'
import { lineTerms, type SendFlags } from './sending.ts'

export interface TimerFlags extends SendFlags {
  readonly timer?: string
  readonly cron?: string
  readonly every?: string
  readonly timeZone?: string
  readonly partition?: string
  readonly fromLine?: string
}

export type TimerSendOptions = { readonly timer: string; readonly ttl?: number } & (
  | { readonly delay: number | Date }
  | { readonly cron: string; readonly timeZone?: string }
  | { readonly every: number }
)

/** Returns the timer or schedule that the flags describe, or undefined if they describe none. */
export function timerOf(flags: TimerFlags): TimerSendOptions | undefined {
  const { timer, cron, every, timeZone } = flags
  const rules = givenFlags({ '--delay': flags.delay, '--cron': cron, '--every': every })
  if (timeZone !== undefined && cron === undefined) throw new UsageError('--time-zone needs --cron')
  if (rules.length > 1) throw new UsageError(`${rules.join(' and ')} cannot be combined`)
  if (timer === undefined) {
    if (cron === undefined && every === undefined) return undefined
    throw new UsageError(`${rules[0]} needs --timer, which names the schedule`)
  }
  checkText('--timer', timer)
  const [excluded] = givenFlags({
    '--partition': flags.partition,
    '--idempotency-key': flags.idempotencyKey,
    '--from-line': flags.fromLine,
  })
  if (excluded !== undefined) throw new UsageError(`--timer and ${excluded} cannot be combined`)
  const { delay, ttl } = lineTerms(flags)?.(1) ?? {}
  const common = { timer: timerName(timer), ...(ttl !== undefined && { ttl }) }
  if (delay !== undefined) return { ...common, delay }
  if (every !== undefined) return checked({ ...common, every: durationMs('--every', every) })
  if (cron !== undefined)
    return checked({ ...common, cron, ...(timeZone !== undefined && { timeZone }) })
  throw new UsageError('--timer needs --delay, or --cron or --every for a schedule')
}

/**
 * Validates the schedule as the library will, but earlier, so that a mistake is reported before the user types the
 * input.
 */
function checked(schedule: TimerSendOptions): TimerSendOptions {
  recurrenceOf<number>(schedule, (_name, ms) => ms)
  return schedule
}

function givenFlags(values: Readonly<Record<string, string | undefined>>): string[] {
  return Object.keys(values).filter((flag) => values[flag] !== undefined)
}

export function setTimer(
  producer: Producer,
  target: Topic<Uint8Array | null>,
  { value, options }: LineRecord,
  timer: TimerSendOptions,
): Promise<DelayedSendResult> {
  if (options.key !== undefined && !Buffer.from(options.key).equals(Buffer.from(timer.timer)))
    throw new UsageError("the name of a timer is its record's key, so give no other key")
  if ('delay' in timer) return producer.send(target, value, { ...options, ...timer })
  // The timestamp of each tick is its scheduled time, so a timestamp from `--input jsonl` is ignored.
  const { headers } = options
  return producer.schedule(target, value, { ...timer, ...(headers && { headers }) })
}

/** Prints the id alone on standard output, so that `id=$(quorate produce …)` works as it does without a name. */
export function printTimer(
  format: OutputFormat,
  topic: string,
  timer: TimerSendOptions,
  stored: DelayedSendResult,
): void {
  const result = { topic, timer: timer.timer, ...stored, duplicate: undefined }
  // `produce` prints one line for each record in both JSON formats.
  printResult(format === 'table' ? format : 'jsonl', result, stored.id)
  if (format !== 'table') return
  process.stderr.write(`${dueText(timer, stored.deliverAt.getTime())}\n`)
}

function dueText(timer: TimerSendOptions, dueMs: number): string {
  const name = printable(timer.timer)
  if ('delay' in timer) return `the timer ${name} is due at ${timeText(dueMs)}`
  if (dueMs === pausedDueMs)
    return `the schedule ${name} is set, but stays paused until you run quorate schedule resume`
  return `the next tick of the schedule ${name} is at ${timeText(dueMs)}`
}
