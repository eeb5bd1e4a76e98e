// Describes usage errors. It adds to the parser's messages what a newcomer needs, such as the name
// of the command that was probably meant.
import type { Command, CommanderError, Option } from 'commander'

/** Maps command names from other tools to the names that quorate uses. */
const otherWords: Readonly<Record<string, string>> = {
  list: 'ls',
  delete: 'rm',
  remove: 'rm',
  info: 'describe',
  show: 'describe',
  add: 'create',
  new: 'create',
  send: 'produce',
  pub: 'produce',
  publish: 'produce',
  sub: 'consume',
  subscribe: 'consume',
  read: 'consume',
  start: 'dev',
  topics: 'topic',
  users: 'user',
  create: 'add',
  groups: 'group',
  consumer: 'group',
  promote: 'fire',
  lag: 'describe',
  seek: 'reset',
  status: 'cluster status',
}

export function mistakeText(
  error: CommanderError,
  command: Command,
  words: readonly string[],
): string {
  // The value of an unknown option is left out, because it may be an address with a password.
  const text = error.message
    .replace(/^error: /, '')
    .replace(/^(unknown option '[^=]*)=.*'/s, "$1'")
    .replace(/\n\((.*)\)$/, '; $1')
  const swallowed = swallowedOption(command)
  if (swallowed !== undefined) return swallowed
  const known = command.commands.map((each) => each.name())
  // `quorate dev` also runs by itself, so the parser takes an unknown subcommand for an argument.
  if (error.code === 'commander.excessArguments' && known.length > 0) {
    return `unknown command '${command.args[0]}'; the commands are ${known.join(', ')}`
  }
  if (error.code === 'commander.excessArguments')
    return strayWordText(command) ?? unquotedCronText(command) ?? text
  if (error.code !== 'commander.unknownCommand') return text
  const unknown = /'(.*)'/.exec(text)?.[1] ?? ''
  const isAboutTimers = known.includes('delayed') && /^(?:timers?|schedules|cron)$/.test(unknown)
  if (isAboutTimers || words.at(-1) === 'schedule') {
    return `unknown command '${unknown}'; set a timer or schedule with quorate produce --timer, list them with quorate delayed ls or quorate schedule ls, and cancel one with quorate cancel; quorate schedule also has pause, resume and run`
  }
  const other = otherWords[unknown]
  const isThere = other !== undefined && known.includes(other.split(' ')[0]!)
  if (isThere) return `unknown command '${unknown}'; use ${words.concat(other).join(' ')}`
  return text.includes('Did you mean') ? text : `${text}; the commands are ${known.join(', ')}`
}

/**
 * Describes an extra argument of a command about users. It is not shown, because in `--token VALUE` it is probably a
 * secret. The other usual cause is a pattern that the shell has expanded.
 */
function strayWordText({ options }: Command): string | undefined {
  const has = (flag: string) => options.some(({ long }) => long === flag)
  const advice = [
    ...(has('--manage-group') ? ["quote patterns such as 'logs.>' and 'app-*'"] : []),
    ...(has('--password-stdin') ? ['put no value after --token or --password-stdin'] : []),
  ]
  if (advice.length === 0) return undefined
  return `too many arguments; give one user name, and ${advice.join('; also ')}`
}

/** Describes a cron expression without quotes, which the shell has split into words and expanded into file names. */
function unquotedCronText(command: Command): string | undefined {
  const cron: unknown = command.getOptionValue('cron')
  if (typeof cron !== 'string' || cron.includes(' ')) return undefined
  return "too many arguments; put the expression in quotes, as in --cron '30 2 * * *'"
}

/** The options whose value may be empty. An empty string is a valid key, error text or name of a JSON field. */
const mayBeEmpty = new Set(['--key', '--error-line', '--key-field'])

/**
 * Describes an option value that is certainly a mistake, such as an empty one, or returns undefined. It is called
 * before the command runs.
 */
export function valueMistake(command: Command): string | undefined {
  for (const { long, attributeName } of command.options.map(named)) {
    const isEmpty = command.getOptionValue(attributeName) === ''
    // The usual cause is an unset shell variable. An empty path would mean the current directory.
    if (isEmpty && !mayBeEmpty.has(long) && isGiven(command, attributeName)) {
      return `${long} is empty`
    }
  }
  const empty = command.args.indexOf('')
  const argument = command.registeredArguments[empty]?.name() ?? 'topic'
  return argument === 'topic' ? swallowedOption(command) : `the argument <${argument}> is empty`
}

function named(option: Option): { readonly long: string; readonly attributeName: string } {
  return { long: option.long ?? option.flags, attributeName: option.attributeName() }
}

function isGiven(command: Command, attributeName: string): boolean {
  return command.getOptionValueSource(attributeName) === 'cli'
}

/** Detects `--partitions --replicas 3`, where the second option became the value of the first. */
function swallowedOption(command: Command): string | undefined {
  const flags = new Set(command.options.flatMap(({ long, short }) => [long, short]))
  for (const { long, attributeName } of command.options.map(named)) {
    const value = command.getOptionValue(attributeName)
    if (typeof value === 'string' && isGiven(command, attributeName) && flags.has(value)) {
      return `${long} has no value: ${value} follows it`
    }
  }
  return undefined
}
