import type { Command } from 'commander'
import { commandPath, commandsBelow } from '../src/common/command.ts'

/** The commands that do something: those without subcommands, and `quorate dev`, which has both. */
export function runnableCommands(program: Command): Command[] {
  return commandsBelow(program).filter(
    (command) => command.commands.length === 0 || commandPath(command) === 'quorate dev',
  )
}
