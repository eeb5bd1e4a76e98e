// `quorate schedule` lists the schedules of all topics, and pauses, resumes or runs one. It shows no values, so it needs
// no right to read records.
import type { Client } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { callOperation, shellWord, timerName } from '@quorate/protocol/private'
import { checkText, checkTopic } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, targetFlags, withClient } from '../common/connection.ts'
import { GuidedError } from '../common/errors.ts'
import { printList, printResult } from '../common/output.ts'
import { listSchedules, scheduleRow } from '../common/schedules.ts'
import { printable } from '../common/text.ts'

const changes = {
  pause: {
    description: 'stop the ticks of a schedule until it is resumed, even if it is set again',
    done: 'paused',
  },
  resume: {
    description: 'continue a paused schedule with its next tick; missed ticks are never written',
    done: 'resumed',
  },
  run: {
    description: 'write one additional tick now, even if the schedule is paused',
    done: 'triggered',
  },
} as const

type Change = keyof typeof changes

export function define(schedule: CliCommand): void {
  schedule
    .description(
      'list, pause, resume or run schedules; produce --timer sets one, and cancel ends one',
    )
    .example('quorate schedule ls')
  schedule
    .command('ls [topic]')
    .clientOptions()
    .description('list the schedules of all topics or of one, with their ticks and who set them')
    .option('--set-by <user>', 'list only the schedules that this user set, even a removed user')
    .example('quorate schedule ls --set-by billing')
    .action(runList)
  for (const change of Object.keys(changes) as Change[])
    schedule
      .command(`${change} <topic> <name>`)
      .clientOptions()
      .description(changes[change].description)
      .example(`quorate schedule ${change} reports daily-report`)
      .action((topic, name, options) => runChange(change, topic, name, options))
}

async function runList(
  topic: string | undefined,
  options: ClientOptions & { readonly setBy?: string },
): Promise<void> {
  const { setBy } = options
  checkText('--set-by', setBy)
  if (topic !== undefined) await checkTopic(topic)
  const schedules = await withClient(options, ({ admin }) => listSchedules(admin, { topic, setBy }))
  printList(options.output, schedules, scheduleRow)
  if (schedules.length === 0) process.stderr.write('no schedules were found\n')
}

async function runChange(
  change: Change,
  topic: string,
  timer: string,
  options: ClientOptions,
): Promise<void> {
  checkText('the name', timer)
  timerName(timer)
  await checkTopic(topic)
  const list = `quorate schedule ls ${shellWord(topic)}${targetFlags(options)}`
  const { found } = await withClient(options, ({ admin }) =>
    change === 'run'
      ? fireSchedule(admin, topic, timer, list)
      : callOperation(admin, { verb: `schedule-${change}`, topic, body: { timer } }),
  )
  const name = printable(timer)
  if (options.output !== 'table') printResult(options.output, { topic, timer, found })
  else if (found) process.stdout.write(`${changes[change].done} ${name} in ${topic}\n`)
  if (found) return
  process.stderr.write(`${topic} has no schedule named ${name}\nnext: ${list}\n`)
  process.exitCode = 1
}

/** Looks the schedule up first, because `fire` would also deliver a timer with this name, which cannot be undone. */
async function fireSchedule(
  admin: Client['admin'],
  topic: string,
  timer: string,
  listCommand: string,
): Promise<{ readonly found: boolean }> {
  const schedule = (await listSchedules(admin, { topic })).find((each) => each.timer === timer)
  if (schedule === undefined) return { found: false }
  try {
    return await callOperation(admin, { verb: 'fire', topic, body: { id: schedule.id } })
  } catch (error) {
    if (!(error instanceof QuorateError) || error.outcome !== 'unknown') throw error
    const next = `the tick may have been written, so check the last tick before you repeat this: ${listCommand}`
    throw new GuidedError(error, { next })
  }
}
