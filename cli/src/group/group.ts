// `quorate group`, with its subcommands `pause`, `resume` and `rm`.

import { checkAnyGroup, checkGroup } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { printResult } from '../common/output.ts'
import { addViews } from './describe.ts'
import { addSelections } from './park.ts'
import { addReset } from './reset.ts'

export function define(group: CliCommand): void {
  group.example('quorate group ls')
  addViews(group)
  addReset(group)
  group
    .command('pause <group>')
    .clientOptions()
    .description('stop delivering messages to a group')
    .example('quorate group pause billing')
    .action((name, options) => runPause(name, true, options))
  group
    .command('resume <group>')
    .clientOptions()
    .description('resume delivery to a paused group')
    .example('quorate group resume billing')
    .action((name, options) => runPause(name, false, options))
  addSelections(group)
  group
    .command('rm <group>')
    .clientOptions()
    .description('remove a group that has no members, with its positions and dead letters')
    .option('--yes', 'do not ask for confirmation')
    .example('quorate group rm billing --yes')
    .action(runRemove)
}

async function runPause(name: string, paused: boolean, options: ClientOptions): Promise<void> {
  checkGroup(name)
  await withClient(options, ({ admin }) =>
    paused ? admin.pauseGroup(name) : admin.resumeGroup(name),
  )
  printResult(options.output, { group: name, paused })
}

async function runRemove(
  name: string,
  options: ClientOptions & { readonly yes?: boolean },
): Promise<void> {
  checkAnyGroup(name)
  const ofStore = 'if the group is created again, a consumer with a store repeats its database work'
  const question = `${ofStore}\nremove group ${name} with its positions and dead letters?`
  if (options.yes !== true) await confirmByName(question, name, `group ${name} was not removed`)
  await withClient(options, (client) => client.admin.deleteGroup(name))
  printResult(options.output, { group: name, removed: true })
}
