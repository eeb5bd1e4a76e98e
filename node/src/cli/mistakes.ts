// What a newcomer gets to hear who calls a command wrongly: the parser's words with what is missing in
// them. Used by program.ts.
import type { Command, CommanderError, Option } from 'commander'

/** Words of other tools for what is called otherwise here. */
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
  groups: 'group',
  consumer: 'group',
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
    return `unknown command '${command.args[0]}'; there are ${known.join(', ')}`
  }
  if (error.code !== 'commander.unknownCommand') return text
  const unknown = /'(.*)'/.exec(text)?.[1] ?? ''
  const other = otherWords[unknown]
  const isThere = other !== undefined && known.includes(other.split(' ')[0]!)
  if (isThere) return `unknown command '${unknown}'; here it is ${words.concat(other).join(' ')}`
  return text.includes('Did you mean') ? text : `${text}; there are ${known.join(', ')}`
}

/** An empty key is one, and JSON has fields without a name. */
const mayBeEmpty = new Set(['--key', '--key-field'])

/** What cannot be meant, found before the command runs. */
export function valueMistake(command: Command): string | undefined {
  for (const { long, attributeName } of command.options.map(named)) {
    const isEmpty = command.getOptionValue(attributeName) === ''
    // Mostly a variable of a shell that is not set: a folder of that name would be this one.
    if (isEmpty && !mayBeEmpty.has(long) && isGiven(command, attributeName)) {
      return `${long} is empty`
    }
  }
  const empty = command.args.indexOf('')
  const argument = command.registeredArguments[empty]?.name() ?? 'topic'
  return argument === 'topic' ? swallowedOption(command) : `the ${argument} is empty`
}

function named(option: Option): { readonly long: string; readonly attributeName: string } {
  return { long: option.long ?? option.flags, attributeName: option.attributeName() }
}

function isGiven(command: Command, attributeName: string): boolean {
  return command.getOptionValueSource(attributeName) === 'cli'
}

/** `--partitions --replicas 3`: the second option has become the value of the first. */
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
