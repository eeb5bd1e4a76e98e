// Builds the tree of commands. This file lists only the top-level commands. Each has a module that
// defines its options and subcommands and holds their code. A run imports only the module that it
// needs, so a client command loads neither the broker nor the laboratory. docs/reference/cli.md
// shows the same tree, and a test compares the two.

import { version } from '@quorate/node/config/version'
import type { Command, CommanderError, Help } from 'commander'
import { CliCommand, commandPath, commandsBelow, type Environment } from './common/command.ts'
import { UsageError } from './common/errors.ts'
import type { TargetOptions } from './common/target.ts'
import { mistakeText, valueMistake } from './mistakes.ts'

type TopLevelCommand = readonly [
  usage: string,
  summary: string,
  load: () => Promise<{ define(command: CliCommand): void }>,
]

/**
 * The commands under their headings in the help. A summary must fit on one line of 80 columns. It also describes the
 * command in its own help, unless the module gives a longer description.
 */
const topLevel: Readonly<Record<string, readonly TopLevelCommand[]>> = {
  Records: [
    ['topic', 'create, alter, list, describe and remove topics', () => import('./topic/topic.ts')],
    [
      'produce <topic>',
      'send one record per line of a file or of standard input',
      () => import('./records/produce.ts'),
    ],
    ['consume <topic>', 'print the records of a topic', () => import('./records/consume.ts')],
    [
      'trace <topic> [partition] [offset]',
      'show what happened to a record',
      () => import('./records/trace.ts'),
    ],
    ['delayed', 'list or fire delayed records and timers', () => import('./records/delayed.ts')],
    ['schedule', 'list, pause, resume or run schedules', () => import('./records/schedule.ts')],
    [
      'cancel [id]',
      'cancel a delayed record, timer or schedule',
      () => import('./records/cancel.ts'),
    ],
    [
      'txn',
      'list transactions, and decide half messages',
      () => import('./transaction/transaction.ts'),
    ],
  ],
  Groups: [
    ['group', 'inspect, reset, pause and remove consumer groups', () => import('./group/group.ts')],
    ['doctor [name]', 'find the cause of a backlog, and a fix', () => import('./group/doctor.ts')],
    ['dlq', 'list, show, replay and remove dead letters', () => import('./group/dead-letters.ts')],
    ['park', 'list, replay and drop parked records', () => import('./group/park.ts')],
  ],
  Cluster: [
    ['server', 'format and run a single node', () => import('./server/server.ts')],
    ['cluster', 'inspect, lock and change the cluster', () => import('./cluster/cluster.ts')],
    ['backup', 'create, list and verify backups of a cluster', () => import('./backup/backup.ts')],
    [
      'storage',
      'inspect the data directory of a stopped node',
      () => import('./server/storage.ts'),
    ],
  ],
  Security: [
    ['user', 'manage users, their rights and their credentials', () => import('./access/user.ts')],
    ['acl', 'check whether a user has a right', () => import('./access/acl.ts')],
    ['cert', "create and renew the cluster's TLS certificates", () => import('./server/cert.ts')],
  ],
  Development: [
    ['dev', 'run a local cluster', () => import('./dev/dev.ts')],
    ['chaos', 'test quorate itself by injecting faults', () => import('./chaos/chaos.ts')],
    [
      'completion <shell>',
      'print a completion script for bash or zsh',
      () => import('./completion.ts'),
    ],
  ],
}

/** The command that is about to run. Error messages refer to it. */
export interface Starting {
  /** The full name of the command, such as `quorate topic ls`. */
  readonly command: string
  readonly topic?: string | undefined
  /** The command's options, if it connects to a cluster. */
  readonly target?: TargetOptions | undefined
}

/**
 * Builds the tree of commands. It loads only the module of the top-level command that `argv` names. If `argv` is
 * left out or names `completion`, it loads the modules of all commands.
 */
export async function createProgram(
  environment: Environment,
  starting: (starting: Starting) => void = () => {},
  argv?: readonly string[],
): Promise<Command> {
  const program = new CliCommand('quorate', environment)
    .description(
      'A distributed message broker. A write is acknowledged when a quorum has it on disk.',
    )
    .option(
      '--verbose',
      'add stack traces to errors, and internal counters to chaos summaries (QUORATE_VERBOSE=1)',
    )
    .example('quorate dev')
  // No option of `quorate` itself takes a value, so the first argument that matches a command's name is the command.
  const names = Object.values(topLevel).flatMap((rows) =>
    rows.map(([usage]) => usage.split(' ')[0]),
  )
  const named = argv?.find((word) => names.includes(word))
  const needsAll = argv === undefined || named === 'completion'
  for (const [heading, rows] of Object.entries(topLevel)) {
    program.commandsGroup(`${heading}:`)
    for (const [usage, summary, load] of rows) {
      const command = program.command(usage).summary(summary).description(summary)
      if (needsAll || command.name() === named) (await load()).define(command)
    }
  }
  program.helpCommand('help [command]', 'print the help of a command')
  for (const command of [program, ...commandsBelow(program)]) prepare(command, starting)
  // The list leaves out the arguments, which would take half of each line.
  program.configureHelp({ ...program.configureHelp(), subcommandTerm: (each) => each.name() })
  return program
}

/** Gives a command `--version` and `--help`, and turns the parser's errors into usage errors. */
function prepare(command: Command, starting: (starting: Starting) => void): void {
  command
    .version(version, '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .configureOutput({ outputError: () => {} })
    .configureHelp({ formatItem, minWidthToWrap: 20 })
    .exitOverride((error: CommanderError) => {
      if (error.code.startsWith('commander.help') || error.exitCode === 0) throw error
      starting({ command: commandPath(command) })
      throw new UsageError(mistakeText(error, command, commandPath(command).split(' ')))
    })
    .hook('preAction', (_, action) => {
      const topic =
        action.args[action.registeredArguments.findIndex((each) => each.name() === 'topic')] ??
        action.getOptionValue('topic')
      const connects = action.options.some(({ long }) => long === '--server')
      starting({
        command: commandPath(action),
        topic,
        target: connects ? action.opts<TargetOptions>() : undefined,
      })
      const mistake = valueMistake(action)
      if (mistake !== undefined) throw new UsageError(mistake)
    })
}

const indent = '  '
/** The minimum width, in columns, at which help prints a description beside its name instead of below it. */
const besideMin = 34

/**
 * Formats one entry of the help, in place of commander's `formatItem`. In a narrow terminal, the description
 * goes below the name.
 */
function formatItem(term: string, termWidth: number, description: string, helper: Help): string {
  if (description === '') return `${indent}${term}`
  const width = helper.helpWidth ?? 80
  const beside = width - termWidth - 2 * indent.length
  if (beside >= besideMin) {
    const gap = ' '.repeat(termWidth + indent.length)
    const text = helper.boxWrap(description, beside).replaceAll('\n', `\n${indent}${gap}`)
    return `${indent}${term.padEnd(termWidth)}${indent}${text}`
  }
  const below = indent.repeat(3)
  const text = helper.boxWrap(description, Math.max(20, width - below.length))
  return `${indent}${term}\n${below}${text.replaceAll('\n', `\n${below}`)}`
}
