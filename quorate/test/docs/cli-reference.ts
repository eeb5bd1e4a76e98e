// Renders the commands of docs/reference/cli.md from their help. An option that several commands share is explained
// once, and the other commands only name it. Each command still lists all its flags, which tests of releases compare.
import { CliCommand, commandPath } from '@quorate/cli/common/command'
import { createProgram } from '@quorate/cli/program'
import { runnableCommands } from '../../../cli/test/runnable.ts'

type Command = ReturnType<typeof runnableCommands>[number]
type Option = Command['options'][number]

const width = 96
/** A command repeats the explanations of an earlier command if they have fewer characters than this together. */
const repeatedLengthMax = 250

const program = await createProgram({})
const commands = runnableCommands(program)
const help = program.createHelp()
const textOf = (option: Option): string => `${option.flags} ${help.optionDescription(option)}`

const everyClient = new CliCommand('quorate', {}).copyInheritedSettings(program).clientOptions()
everyClient.addOption(program.options.find(({ long }) => long === '--version')!)

export function commonOptions(): string {
  const text = helpOf(everyClient, help.visibleOptions(everyClient))
  return `\`\`\`text\n${text.slice(text.indexOf('Options:\n') + 'Options:\n'.length)}\n\`\`\``
}

export function commandSections(): string {
  const common = new Set(help.visibleOptions(everyClient).map(textOf))
  /** The command that first explained each option. */
  const explainedBy = new Map<string, string>()
  const sections = commands.map((command) => {
    const path = commandPath(command)
    const options = help.visibleOptions(command)
    const elsewhere = Map.groupBy(options, (option) => {
      if (common.has(textOf(option))) return 'Common options'
      if (path === 'quorate server start') return 'Options explained on the page Configuration'
      return explainedBy.get(textOf(option))
    })
    const named = [...elsewhere].filter(([title, group]) => {
      const isLong = group.map(textOf).join('').length > repeatedLengthMax
      return title === 'Common options' || (title !== undefined && isLong)
    })
    const own = options.filter((option) => !named.some(([, group]) => group.includes(option)))
    for (const option of own) {
      if (!explainedBy.has(textOf(option)))
        explainedBy.set(textOf(option), `Options explained under ${path}`)
    }
    named.sort(([a = ''], [b = '']) => b.localeCompare(a))
    const lists = named.map(([title, group]) => `${title}:\n${flagList(group)}\n\n`).join('')
    const text = helpOf(command, own).replace(/^Example:/m, `${lists}$&`)
    return `## ${path}\n\n\`\`\`text\n${text}\n\`\`\``
  })
  return sections.join('\n\n')
}

/** Returns the help of a command as if it had only these options. */
function helpOf(command: Command, options: Option[]): string {
  let text = ''
  command.configureHelp({ ...command.configureHelp(), visibleOptions: () => options })
  command.configureOutput({
    writeOut: (part) => {
      text += part
    },
    getOutHelpWidth: () => width,
    getOutHasColors: () => false,
  })
  command.outputHelp()
  return text.trimEnd()
}

function flagList(options: readonly Option[]): string {
  const flags = options.flatMap(({ short, long }) => [short ?? [], long ?? []].flat()).join(', ')
  const lines = flags.match(new RegExp(`\\S.{0,${width - 3}}(?= |$)`, 'g'))!
  return lines.map((line) => `  ${line}`).join('\n')
}
