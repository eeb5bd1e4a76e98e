// The pages about groups and the programs of examples/recipes, pasted beside one node of `quorate dev`.
import { symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { commandsRunBy, pages } from '../../../../quorate/test/docs/page-commands.ts'
import { Bench, type Started, until } from '../../process/command-line.ts'
import { Lines } from '../../process/lines.ts'
import { Terminal } from '../../process/terminal.ts'

const bench = new Bench()
let terminal: Terminal

beforeAll(async () => {
  terminal = await Terminal.open(bench, 'groups')
  const data = join(terminal.folder, '.quorate')
  terminal.server = (await bench.dev(['--nodes', '1', '--data', data])).server
  symlinkSync(
    resolve(import.meta.dirname, '../../../../examples'),
    join(terminal.folder, 'examples'),
  )
})
afterAll(() => bench.clear())

/** Without npx, which takes longer than the commands: the terminal has them on its path. */
function reader(...names: string[]) {
  const own = commandsRunBy(import.meta.filename).filter(({ page }) => names.includes(page))
  const lines = new Lines(own.map(({ line }) => line.replaceAll('npx ', '')))
  const run = (begin: string) => terminal.run(lines.take(begin))
  const start = (begin: string): Started =>
    bench.startCommand([process.execPath, ...lines.take(begin).split(' ').slice(1)], {
      folder: terminal.folder,
      environment: { QUORATE_SERVER: terminal.server, PORT: '0' },
    })
  return { lines, run, start }
}

/** Saves each program of a page under the name in its first line, and returns the page's reader. */
function withPrograms(name: string) {
  const { text } = pages.find(({ page }) => page === name)!
  for (const [, file, code] of text.matchAll(/^```js\n\/\/ (\S+)\n([\s\S]*?)^```$/gm)) {
    const local = code!.replace('nats://127.0.0.1:4222', terminal.server)
    writeFileSync(join(terminal.folder, file!), local)
  }
  return reader(name)
}

test('a group retries and keeps a dead letter as its page says', async () => {
  const { lines, run, start } = withPrograms('docs/guides/retries.md')
  const texter = start('node texter.mjs')
  await run('printf')
  await texter.printed('sent a text to +15550100')
  expect(texter.stderr).toContain('the SMS gateway is down')
  expect(await run('quorate dlq ls')).toContain('not a phone number: nobody')
  expect(await run('quorate dlq replay')).toMatch(/\b1\b/)
  texter.signal('SIGINT')
  expect([...lines.left]).toEqual([])
})

test('a group with a rate limit gets all records of its page', async () => {
  const { lines, run, start } = withPrograms('docs/guides/rate-limits.md')
  const geocoder = start('node geocoder.mjs')
  await run('printf')
  for (const place of ['Lima', 'Oslo', 'Pune']) await geocoder.printed(`looking up ${place}`)
  geocoder.signal('SIGINT')
  expect([...lines.left]).toEqual([])
})

test('the program of the page on compaction prints the current value of each key', async () => {
  const { lines, run } = withPrograms('docs/guides/compaction.md')
  for (const begin of ['quorate topic create', 'printf', 'echo']) await run(begin)
  expect(await run('node plans.mjs')).toContain("Map(1) { 'ada' => 'paid' }")
  expect([...lines.left]).toEqual([])
})

test('the program of the tracing page prints the four spans of one trace', async () => {
  const { lines, start } = withPrograms('docs/guides/tracing.md')
  const program = start('node parcels.mjs')
  await program.printed(/'messaging.quorate.attempt': 2/)
  program.signal('SIGINT')
  const printed = (field: string) =>
    program.stdout.match(new RegExp(`(?<=^ {2}${field}: ').*(?=')`, 'gm'))!
  const names = ['checkout', 'process parcels', 'process parcels', 'send parcels']
  expect(printed('name').sort()).toEqual(names)
  expect(new Set(printed('traceId')).size).toBe(1)
  expect([...lines.left]).toEqual([])
})

test('a group consumes, is reset and stops as its page says', async () => {
  const { lines, run, start } = withPrograms('docs/guides/consuming.md')
  const mailer = start('node mailer.mjs')
  await run('printf')
  await mailer.printed('welcome, ada@example.org')
  await mailer.printed('welcome, bob@example.org')
  expect(await run('quorate group describe')).toMatch(/LEASED +WAITING +BLOCKED/)
  await run('quorate group reset mail addresses --to earliest --dry-run')
  await run('quorate group reset mail addresses --to earliest --yes')
  await mailer.printed(/welcome, ada.*welcome, ada/s)
  mailer.signal('SIGTERM')
  expect((await mailer.ended).exitCode).toBe(0)
  expect(await run('quorate consume')).toMatch(/^(?:ada|bob)@example.org$/m)

  await run('echo')
  const audit = start('node audit.mjs')
  await audit.printed('logs.web GET /\nindexed 1')
  audit.signal('SIGINT')
  expect([...lines.left]).toEqual([])
})

test('the examples do what their first lines say', async () => {
  const { lines, run, start } = reader('examples/recipes/README.md')
  const example = (name: string) => start(`node examples/recipes/${name}.ts`)
  const shows = async (program: Started, ...texts: string[]) => {
    for (const text of texts) await program.printed(text)
    program.signal('SIGTERM')
    return program.ended
  }
  const reminder = example('reminder')
  const poison = example('poison')
  await run('printf')
  await poison.printed('booked {"id":"p2"')

  await shows(example('signup'), 'mail to ada@example.org', 'SMS to +44')
  await run("echo 'GET")
  await shows(example('logs'), 'lines indexed: 1')
  await run(`echo '{"to"`)
  const stopped = await shows(example('stop'), 'mail to ada@example.org: Hello')
  expect(stopped).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('is sent') })

  await run(`echo '{"id":"o1"`)
  await shows(example('invoices'), "invoice { order: 'o1', total: 119 }")

  const sale = example('flash-sale')
  await sale.printed(/listening at .*\n/)
  const press = async (body: string) =>
    (await fetch(/http:\S+/.exec(sale.stdout)![0], { method: 'POST', body })).status
  const ada = '{"customer":"ada"}'
  expect(await Promise.all([ada, ada, '{}'].map(press))).toEqual([202, 202, 400])
  await shows(sale, `booked ${ada}`)
  expect((await terminal.run('quorate consume purchases')).match(/ada/g)).toHaveLength(1)

  await shows(example('transfer'), '"ada","cents":-500', '"bob","cents":500')
  await shows(example('refund'), 'QUORATE_UNDECIDED', "refunded { order: 'o1' }")

  const ledger = example('global-order')
  await ledger.printed('waiting for trades')
  await run(`echo '{"account"`)
  await shows(ledger, 'booked {"account":"ada"')

  const chat = example('chat')
  chat.process.stdin?.write('hello\n')
  await chat.printed('ada: hello')
  chat.process.stdin?.end()
  expect((await chat.ended).exitCode).toBe(0)

  const reminded = await shows(reminder, 'no reminder for Bob', 'ada@example.org is sent')
  expect(reminded.stdout).not.toContain('bob@')

  await poison.printed('dead letter')
  await until('the dead letter is committed', async () =>
    (await terminal.run('quorate dlq ls shipping')).includes('Atlantis'),
  )
  await shows(poison)
  await shows(example('poison'), ' 3 Error: no such country: Atlantis')
  expect([...lines.left]).toEqual([])
})

test('a delayed record is cancelled by the id that was printed, and nothing is unanswered', async () => {
  const { lines, run } = reader('docs/guides/delays.md', 'docs/guides/transactions.md')
  expect(await run('id=')).toContain('cancelled')
  expect(await run("echo 'call Bob'")).toMatch(/^reminders\/\d+\/h\S+ .*call Bob$/m)
  const timer = (await run(`echo '{"cart"`)).match(/reminders\/\d+\/h\S+/)![0]
  expect(await run('quorate delayed ls reminders --timer')).toContain(timer)
  expect(await run('quorate cancel --topic')).toContain('cancelled')
  expect(await run('quorate txn ls')).not.toContain('refunds')
  expect([...lines.left]).toEqual([])
})

test('a schedule is set, listed, paused, run and cancelled as its page says', async () => {
  const { lines, run } = reader('docs/guides/schedules.md')
  expect(await run('echo ')).toMatch(/^reports\/\d+\/h\S+$/m)
  expect(await run('quorate schedule ls')).toContain('daily-report')
  expect(await run('quorate delayed ls')).toMatch(/daily-report.*30 2 \* \* \*/)
  expect(await run('quorate schedule pause')).toContain('paused daily-report')
  expect(await run('quorate schedule run')).toContain('triggered daily-report')
  expect(await run('quorate schedule resume')).toContain('resumed daily-report')
  expect(await run('quorate cancel')).toContain('cancelled')
  expect([...lines.left]).toEqual([])
})

test('a backlog is diagnosed, looked into, parked, forwarded and limited as its page says', async () => {
  const { lines, run } = reader('docs/guides/backlogs.md')
  await terminal.run('quorate topic create orders --if-not-exists && quorate topic rm orders --yes')
  await terminal.run('quorate topic create orders')
  await terminal.run('quorate consume orders --group billing --yes')
  await terminal.run('seq 3 | quorate produce orders --key customer-7')
  const shown = {
    'quorate doctor':
      /^billing at orders: no-member \[D02\] No consumer is connected\n {2}cause: the group has 3 records/,
    'quorate group describe billing --members': /no member/,
    'quorate group describe billing --inflight': /in flight/,
    'quorate group stacks': /no member/,
    'quorate trace': /sent by producer \d+ from 127.0.0.1:\d+.*\n {2}billing: ready/,
    'quorate group park': /^parked 3 records of billing/,
    'quorate park ls': /customer-7 +1\n.*customer-7 +2\n.*customer-7 +3\n/,
    'quorate park replay': /^replayed 3 /,
    'quorate topic create': /orders-late/,
    'quorate group forward': /^forwarded 0 /,
    'quorate topic alter orders --importance': /high/,
    'quorate cluster degrade --below': /^degraded below high/,
    'quorate cluster degrade off': /^not degraded/,
    'quorate topic alter orders --max-backlog': /100000/,
  }
  for (const [line, text] of Object.entries(shown)) expect(await run(line)).toMatch(text)
  expect([...lines.left]).toEqual([])
})

test('the test of grants passes as its page shows it', async () => {
  withPrograms('docs/guides/testing-handlers.md')
  expect(await terminal.run('node --test grants.test.mjs')).toMatch(/ pass 1$/m)
})

// Guarantees 2, 38 and 40.
test('the tests that the pages give as proof pass', async () => {
  const { lines, run } = reader('docs/questions.md', 'docs/guides/testing-handlers.md')
  for (const name of ['groups/no-loss', 'groups/order', 'recipes/mailer']) {
    expect(await run(`node --test examples/${name}`)).toMatch(/ pass 1$/m)
  }
  expect([...lines.left]).toEqual([])
})
