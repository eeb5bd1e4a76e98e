// `quorate delayed ls` lists the delayed records of a topic that have not been delivered yet, and its schedules.
// `quorate delayed fire` delivers one of them now. Like `cancel`, it does not ask for confirmation.
import type { DelayedRecord } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import { callOperation, parseDelayedId, timerName } from '@quorate/protocol/private'
import { checkText, checkTopic, givenOnly, optionalWholeNumber } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, searchSettings, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputRow, printList, printResult } from '../common/output.ts'
import { scheduleText } from '../common/schedules.ts'
import { keyText, printable, shortened, timeText } from '../common/text.ts'

interface RecordFlags extends ClientOptions {
  readonly id?: string
  readonly timer?: string
}

interface ListFlags extends RecordFlags {
  readonly limit?: string
}

export function define(delayed: CliCommand): void {
  delayed.example('quorate delayed ls reminders')
  delayed
    .command('ls <topic>')
    .clientOptions()
    .description(
      'list delayed records and schedules by due time; -o json includes headers and whole values',
    )
    .option('--id <id>', 'list only the record with this id')
    .option('--timer <name>', 'list only the timer or schedule with this name')
    .option('--limit <count>', 'list at most this many records (default: 100)')
    .example('quorate delayed ls reminders --limit 10')
    .action(runList)
  delayed
    .command('fire <topic>')
    .clientOptions()
    .description('deliver a timer or a delayed record now; fails if it has already been delivered')
    .option('--id <id>', 'fire the record with this id')
    .option('--timer <name>', 'fire the timer with this name; a schedule writes an additional tick')
    .example('quorate delayed fire reminders --timer trial-42')
    .action(runFire)
}

async function runFire(topic: string, options: RecordFlags): Promise<void> {
  const { id, timer } = options
  checkText('--id', id)
  checkText('--timer', timer)
  if ((id === undefined) === (timer === undefined))
    throw new UsageError('name the record either by --id ID or by --timer NAME')
  if (timer === undefined) parseDelayedId(id)
  else timerName(timer)
  await checkTopic(topic)
  const body = givenOnly({ id, timer })
  const { found } = await withClient(options, ({ admin }) =>
    callOperation(admin, { verb: 'fire', topic, body }),
  )
  const what = printable(id ?? `${timer} in ${topic}`)
  if (options.output !== 'table') printResult(options.output, { topic, ...body, found })
  else if (found) process.stdout.write(`fired ${what}\n`)
  if (found) return
  const kind = id === undefined ? 'timer' : 'record'
  process.stderr.write(
    `${what} was not fired: it has already been delivered, or there is no such ${kind}\n`,
  )
  process.exitCode = 1
}

async function runList(topic: string, options: ListFlags): Promise<void> {
  const { id, timer } = options
  const limit = optionalWholeNumber('--limit', options.limit, 1, 100_000) ?? 100
  checkText('--id', id)
  checkText('--timer', timer)
  if (id !== undefined && timer !== undefined)
    throw new UsageError('--id and --timer cannot be combined')
  await checkTopic(topic)
  const records = await withClient(options, ({ admin }) =>
    admin.listDelayed(topic, { ...givenOnly({ id, timer }), limit, ...searchSettings() }),
  )
  printList(options.output, records, rowsFor(records))
  if (records.length === 0) {
    const delayed = id === undefined ? 'delayed records' : 'delayed record with this id'
    const what = timer === undefined ? delayed : 'pending timer or schedule with this name'
    process.stderr.write(`${topic} has no ${what}\n`)
  } else if (records.length === limit && (id ?? timer) === undefined) {
    process.stderr.write(`stopped after ${counted(limit, 'record')}; --limit lists more\n`)
  }
}

/** Returns the function that builds a row. The columns of timers and schedules appear only if the list has any. */
export function rowsFor(records: readonly DelayedRecord[]): (record: DelayedRecord) => OutputRow {
  const hasTimers = records.some(({ timer }) => timer !== undefined)
  const hasSchedules = records.some(({ schedule }) => schedule !== undefined)
  const hasUsers = records.some(({ schedule }) => schedule?.setBy !== undefined)
  return (record) => {
    const { id, deliverAtMs, timer, schedule, value, valueBase64, large } = record
    const text = valueBase64 === undefined ? (value ?? '') : `base64:${valueBase64}`
    return {
      id,
      due: schedule?.paused ? 'paused' : timeText(deliverAtMs),
      // A name is never shortened, because `cancel` needs all of it.
      ...(hasTimers && { timer: timer && printable(timer) }),
      ...(hasSchedules && {
        schedule: schedule && scheduleText(schedule),
        lastTick: schedule?.lastTickMs === undefined ? undefined : timeText(schedule.lastTickMs),
      }),
      ...(hasUsers && { setBy: schedule?.setBy }),
      key: keyText(record),
      value: large ? '(more than 64 KiB)' : printable(shortened(text, 40)),
    }
  }
}
