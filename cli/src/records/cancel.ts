// `quorate cancel` cancels a delayed record by the id that `produce --delay` printed, or a timer or schedule by its
// name. It exits with 1 if the record has already been delivered or does not exist. It does not ask for
// confirmation, because the record may be due soon and an id or a name stands for only one record.

import { checkText } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { printResult } from '../common/output.ts'
import { printable } from '../common/text.ts'

interface CancelFlags extends ClientOptions {
  readonly topic?: string
  readonly timer?: string
}

export function define(cancel: CliCommand): void {
  cancel
    .description(
      'cancel a delayed record, a timer or a schedule; fails if it has already been delivered',
    )
    .clientOptions()
    .option('--topic <topic>', 'with --timer: the topic of the timer or schedule')
    .option('--timer <name>', 'cancel the timer or schedule with this name, instead of an id')
    .example('quorate cancel reminders/2/h8841-1x9k2')
    .action(runCancel)
}

function runCancel(id: string | undefined, options: CancelFlags): Promise<void> {
  const { topic, timer } = options
  if (id !== undefined && topic === undefined && timer === undefined) return cancelId(id, options)
  if (id === undefined && topic !== undefined && timer !== undefined)
    return cancelTimer(topic, timer, options)
  throw new UsageError('name the record either by its id, or by --topic TOPIC --timer NAME')
}

async function cancelId(id: string, options: ClientOptions): Promise<void> {
  const cancelled = await withClient(options, (client) => client.producer().cancel(id))
  if (options.output !== 'table') printResult(options.output, { id, cancelled })
  else if (cancelled) process.stdout.write(`cancelled ${id}\n`)
  if (!cancelled) reportFailure(id, 'record')
}

async function cancelTimer(name: string, timer: string, options: ClientOptions): Promise<void> {
  checkText('--timer', timer)
  const target = (await import('@quorate/client')).topic(name)
  const cancelled = await withClient(options, (client) =>
    client.producer().cancel(target, { timer }),
  )
  const what = `${printable(timer)} in ${name}`
  if (options.output !== 'table') printResult(options.output, { topic: name, timer, cancelled })
  else if (cancelled) process.stdout.write(`cancelled ${what}\n`)
  if (!cancelled) reportFailure(what, 'timer')
}

function reportFailure(what: string, kind: string): void {
  process.stderr.write(
    `${what} was not cancelled: it has already been delivered, or there is no such ${kind}\n`,
  )
  process.exitCode = 1
}
