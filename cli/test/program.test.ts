import { optionTable } from '@quorate/node/config/config'
import { version } from '@quorate/node/config/version'
import { describe, expect, test } from 'vitest'
import { commandPath, commandsBelow } from '../src/common/command.ts'
import { UsageError } from '../src/common/errors.ts'
import { createProgram, type Starting } from '../src/program.ts'

const program = await createProgram({})
const everyCommand = [program, ...commandsBelow(program)].map(
  (command) => [commandPath(command), command] as const,
)

/** Runs a command line that ends before any command code: what is printed, and how it ended. */
async function run(line: string): Promise<{ text: string; error: unknown; started: Starting[] }> {
  const started: Starting[] = []
  const words = line.split(' ').slice(1)
  const fresh = await createProgram({}, (starting) => started.push(starting), words)
  let text = ''
  for (const command of [fresh, ...commandsBelow(fresh)]) {
    command.configureOutput({
      writeOut: (piece) => {
        text += piece
      },
      writeErr: (piece) => {
        text += piece
      },
    })
  }
  const error = await fresh.parseAsync(words, { from: 'user' }).then(
    () => undefined,
    (thrown: unknown) => thrown,
  )
  return { text, error, started }
}

describe.each(everyCommand)('%s', (path, command) => {
  test('has help with its usage and one example of its own', async () => {
    const { text, error } = await run(`${path} --help`)
    expect(error).toMatchObject({ exitCode: 0 })
    expect(text).toContain(`Usage: ${path}`)
    const examples = text.split('\nExample:\n')
    expect(examples).toHaveLength(2)
    const example = examples[1]!.trim()
    expect(example.split('\n')).toHaveLength(1)
    expect(example).toContain(path)
  })

  test('has an example whose options all exist', async () => {
    const { text } = await run(`${path} --help`)
    const line = text.slice(text.lastIndexOf('\n', text.length - 2)).trim()
    const words = line.slice(line.indexOf('quorate ')).split(' ')
    const named = everyCommand.findLast(([each]) => line.includes(each))![1]
    const known = new Set(named.options.flatMap(({ long, short }) => [long, short]))
    for (const word of words.filter((each) => each.startsWith('-'))) expect(known).toContain(word)
  })

  test('has a description and a text for every option', () => {
    expect(command.description()).not.toBe('')
    for (const option of command.options) expect(option.description, option.flags).not.toBe('')
  })

  test('prints the version of the package', async () => {
    const { text, error } = await run(`${path} --version`)
    expect(error).toMatchObject({ exitCode: 0 })
    expect(text).toBe(`${version}\n`)
  })

  test('calls an unknown option a usage error, at the place where its help is', async () => {
    const { error, started } = await run(`${path} --no-such-option`)
    expect(error).toBeInstanceOf(UsageError)
    expect((error as Error).message).toContain('--no-such-option')
    expect(started.at(-1)?.command).toBe(path)
  })
})

describe('the command line', () => {
  test.each([
    ['quorate nonsense', 'unknown command'],
    ['quorate topic nonsense', 'unknown command'],
    ['quorate dev kil n1', "unknown command 'kil'; the commands are status, kill, freeze, "],
    ['quorate dev kill', 'missing required argument'],
    ['quorate dev kill n1 n2', 'too many arguments'],
    [
      'quorate dev restart n1 --port 0',
      '--port is an option of quorate dev, not of quorate dev restart',
    ],
    ['quorate topic create', 'missing required argument'],
    ['quorate topic create orders more', 'too many arguments'],
    ['quorate consume orders --max', 'argument missing'],
    ['quorate topic describ orders', 'Did you mean describe?'],
    ['quorate topic delete orders', 'use quorate topic rm'],
    ['quorate schedules', 'list them with quorate delayed ls or quorate schedule ls'],
    ['quorate schedule rm daily', 'cancel one with quorate cancel'],
    ['quorate schedule trigger reports daily', 'also has pause, resume and run'],
    ['quorate delayed promote reminders', 'use quorate delayed fire'],
    ['quorate timers', 'with quorate produce --timer'],
    ['quorate produce reports --timer daily --cron 30 2 * * *', 'put the expression in quotes'],
    ['quorate status', 'use quorate cluster status'],
    ['quorate cluster destroy', 'the commands are status, degrade, add-node, '],
    ['quorate topic create orders --partitions --replicas 3', '--partitions has no value'],
    ['quorate topic create orders --partitions --replicas', '--replicas follows it'],
  ])('calls %s a usage error', async (line, words) => {
    const { error } = await run(line)
    expect(error).toBeInstanceOf(UsageError)
    expect((error as Error).message).toContain(words)
  })

  test.each(['quorate', 'quorate topic', 'quorate server'])(
    'shows help for %s alone, which does nothing, and does not call that a success',
    async (line) => {
      const { text, error } = await run(line)
      expect(text).toContain(line === 'quorate' ? 'Records:' : 'Commands:')
      expect(error).toMatchObject({ code: 'commander.help', exitCode: 1 })
    },
  )

  test('lists its commands in groups, each on one line of 80 columns', () => {
    const help = program.configureOutput({ getOutHelpWidth: () => 80 }).helpInformation()
    const list = help.slice(help.indexOf('Records:'))
    expect(list.match(/^\S.*/gm)?.join(' ')).toBe(
      'Records: Groups: Cluster: Security: Development:',
    )
    const names = program.commands.map((command) => command.name())
    expect(list.match(/(?<=^ +)\S+/gm)).toEqual([...names, 'help'])
  })

  test.each([40, 60, 80])('has help that fits into %i columns', async (columns) => {
    for (const [path, command] of everyCommand) {
      let text = ''
      const fresh = await createProgram({})
      const same = [fresh, ...commandsBelow(fresh)].find((each) => commandPath(each) === path)!
      same.configureOutput({
        writeOut: (piece) => {
          text += piece
        },
        getOutHelpWidth: () => columns,
        getOutHasColors: () => false,
      })
      same.outputHelp()
      // An example is pasted as it is, and a usage line names what is there.
      const [body = ''] = text.split('\nExample:')
      const lines = body.split('\n').slice(1)
      const long = lines.filter((line) => line.length > columns && line.trim().includes(' '))
      expect(
        long.filter((line) => !/^ {2}\S+ \[options\]|^ {2}-/.test(line)),
        path,
      ).toEqual([])
      for (const option of command.options) expect(text).toContain(option.long)
    }
  })

  test('takes the server from QUORATE_SERVER, and the default where that is empty', async () => {
    const serverOf = async (environment: Record<string, string>) => {
      const commands = commandsBelow(await createProgram(environment))
      const list = commands.find((command) => commandPath(command) === 'quorate topic ls')!
      return list.opts()['server']
    }
    expect(await serverOf({ QUORATE_SERVER: 'nats://10.0.0.1:1' })).toBe('nats://10.0.0.1:1')
    expect(await serverOf({ QUORATE_SERVER: '' })).toBe('nats://127.0.0.1:4222')
    expect(await serverOf({})).toBe('nats://127.0.0.1:4222')
  })

  test('every command that talks to a cluster takes --server, a login and -o', () => {
    const others = /^quorate (dev|server|cert|storage|backup (ls|verify)|chaos|completion)\b/
    for (const [path, command] of everyCommand) {
      const runs = command.commands.length === 0
      if (!runs || others.test(path)) continue
      const flags = command.options.map(({ long }) => long)
      expect(flags, path).toEqual(
        expect.arrayContaining(['--server', '--credentials', '--plan', '--data', '--output']),
      )
    }
  })

  test('server start has every option of the table, with default and variable', () => {
    const start = everyCommand.find(([path]) => path === 'quorate server start')![1]
    for (const row of optionTable) {
      const [flag] = row.flag.split(' ')
      const option = start.options.find(({ long }) => long === flag)
      expect(option?.attributeName(), row.flag).toBe(row.name)
      expect(option!.description).toContain(row.default)
      expect(option!.description).toContain(row.variable)
    }
  })
})

test.each([
  ['--help', []],
  ['--verbose topic describe chaos', ['topic']],
  ['help dlq', ['dlq']],
])('quorate %s loads only the commands that it needs', async (line, names) => {
  const { commands } = await createProgram({}, undefined, line.split(' '))
  // Every command has --version, even if it is not loaded.
  const loaded = commands.filter((each) => each.commands.length > 0 || each.options.length > 1)
  expect(loaded.map((each) => each.name())).toEqual(names)
})

test('no help text shows a password from QUORATE_SERVER', async () => {
  const commands = commandsBelow(
    await createProgram({ QUORATE_SERVER: 'nats://bob:hunter2@localhost' }),
  )
  const help = commands.map((command) => command.helpInformation()).join('')
  expect(help).toContain('--server')
  expect(help).not.toContain('hunter2')
})

test.each([
  'quorate --server=nats://bob:hunter2@a topic ls',
  'quorate topic ls --sever=bob:hunter2@a',
])('the refusal of %s does not show the password', async (line) => {
  const { text, error } = await run(line)
  expect(String(error)).toMatch(/unknown option '--ser?ver'/)
  expect(text + String(error)).not.toContain('hunter2')
})
