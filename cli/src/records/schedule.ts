// `quorate schedule ls` lists the schedules of all topics. It shows no values, so it needs no right to read records.
import { checkText, checkTopic } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { printList } from '../common/output.ts'
import { listSchedules, scheduleRow } from '../common/schedules.ts'

export function define(schedule: CliCommand): void {
  schedule
    .description('list the schedules of all topics; produce --timer sets one, and cancel ends one')
    .example('quorate schedule ls')
  schedule
    .command('ls [topic]')
    .clientOptions()
    .description('list the schedules of all topics or of one, with their ticks and who set them')
    .option('--set-by <user>', 'list only the schedules that this user set, even a removed user')
    .example('quorate schedule ls --set-by billing')
    .action(runList)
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
