// `quorate completion` prints a script with which a shell completes commands and options. The
// script is generated from the tree of commands, so it always matches this version.
import type { Command } from 'commander'
import { oneOf } from './common/arguments.ts'
import { type CliCommand, commandPath, commandsBelow } from './common/command.ts'

const shells = ['bash', 'zsh'] as const

export function define(completion: CliCommand): void {
  completion.example('source <(quorate completion bash)').action((shell) => {
    process.stdout.write(completionScript(shell, completion.parent!))
  })
}

export function completionScript(shell: string, program: Command): string {
  if (oneOf('the shell', shell, shells) === 'bash') return bashScript(program)
  // With bashcompinit, zsh can use a completion function that was written for bash.
  return `autoload -U +X bashcompinit && bashcompinit\n${bashScript(program)}`
}

function bashScript(program: Command): string {
  const commands = [program, ...commandsBelow(program)]
  const paths = commands.map((command) => commandPath(command))
  const choices = commands.map((command) => {
    const flags = command.options.flatMap(({ long }) => long ?? [])
    const words = [...command.commands.map((below) => below.name()), ...flags, '--help']
    return `    '${commandPath(command)}') words='${[...new Set(words)].join(' ')}' ;;`
  })
  return [
    '_quorate() {',
    '  local at=quorate word words index',
    '  for ((index = 1; index < COMP_CWORD; index++)); do',
    `    word="$at \${COMP_WORDS[index]}"`,
    `    case "$word" in ${paths.map((path) => `'${path}'`).join('|')}) at="$word" ;; esac`,
    '  done',
    '  case "$at" in',
    ...choices,
    '  esac',
    `  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))`,
    '}',
    'complete -o default -F _quorate quorate',
    '',
  ].join('\n')
}
