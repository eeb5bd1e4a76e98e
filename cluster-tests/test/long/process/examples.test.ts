// The examples as their READMEs start them, and the recipes that need PostgreSQL.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { topic } from '@quorate/client'
import { isRunning, temporaryFolder, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { plannedCluster, stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const readmeOf = (name: string) =>
  readFileSync(join(repository, 'examples', name, 'README.md'), 'utf8')

/** As a terminal does: in a process group of its own, all of which gets Ctrl-C. */
function paste(name: string, line: string, environment: Record<string, string> = {}) {
  expect(readmeOf(name)).toContain(line)
  const folder = temporaryFolder('example')
  const [command, ...words] = line.split(' ')
  const env = {
    ...process.env,
    ...environment,
    TMPDIR: folder,
    npm_config_update_notifier: 'false',
  }
  const child = spawn(command!, words, { cwd: repository, env, detached: true })
  const output = { stdout: '', stderr: '' }
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream].setEncoding('utf8').on('data', (text) => {
      output[stream] += text
    })
  }
  // The services of an example share its output, so this waits for them too.
  const ended = once(child, 'close').then(([exitCode]) => ({ exitCode, ...output }))
  const interrupt = () => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGINT')
    return ended
  }
  const printed = async (pattern: RegExp) => {
    const options = { timeoutMs: 60_000, explain: () => output.stdout + output.stderr }
    await waitUntil(`it prints ${pattern}`, () => pattern.test(output.stdout), options)
    return pattern.exec(output.stdout)![0]
  }
  onTestFinished(async () => {
    await interrupt()
    rmSync(folder, { recursive: true, force: true })
  })
  return { folder, ended, interrupt, printed }
}

/** Demands the last line that its README shows. Gives all that it has told. */
async function story(name: string, environment: Record<string, string> = {}): Promise<string> {
  const { folder, ended } = paste(name, `npm start -w examples/${name}`, environment)
  const { stdout, ...end } = await ended
  expect(end, stdout).toEqual({ exitCode: 0, stderr: '' })
  expect(stdout).toContain(/^…\n(.+)/m.exec(readmeOf(name))![1])
  expect(readdirSync(folder)).toEqual([])
  return stdout
}

test('signup-async: only the queued sign-up outlives the mail server', async () => {
  expect(await story('signup-async')).toMatch(
    /15 mails and 15 SMS.*serial +fails.*parallel fails.*queued +succeeds/s,
  )
})

test('shop: a repeated order is placed once, the payment cancels its timer, and an unpaid one is cancelled', async () => {
  const told = await story('shop', { DATABASE_URL: '' })
  expect(told).toMatch(
    /status 422.*before the payment: 1.*after the payment: 0.*status 410.*report: 1 cancelled, 1 paid/s,
  )
  expect(told).toContain('mail to bob: your order of coffee is cancelled')
})

test('flash-sale: 400 customers at 100 a second take four seconds', async () => {
  expect(await story('flash-sale')).toMatch(/400 are in the queue, 600 presses.*second 4 /s)
})

test('chat: a whisper reaches one person, and the history has one room', async () => {
  const told = await story('chat')
  expect(told.match(/Bring the cake/g)).toHaveLength(1)
  expect(told.match(/\[history\]/g)).toHaveLength(2)
})

test('payment-half-message: asking back decides in both directions', async () => {
  const states = (await story('payment-half-message')).matchAll(/row: (\w+) +message: (\w+)/g)
  expect([...states].map(([, row, message]) => `${row} ${message}`)).toEqual([
    ...['committed delivered', 'none none'],
    ...['committed half', 'committed delivered'],
    ...['none half', 'none none'],
  ])
})

test('Ctrl-C in the middle leaves no process and no file', async () => {
  const { folder, printed, interrupt } = paste('shop', 'npm start -w examples/shop', {
    DATABASE_URL: '',
  })
  await printed(/Ada posts the same order/)
  const pids = globSync(join(folder, '*/.quorate/*/pid')).map((file) =>
    Number(readFileSync(file, 'utf8')),
  )
  expect(pids.filter(isRunning)).toHaveLength(3)
  const { stdout, stderr } = await interrupt()
  expect(stdout).not.toContain('the stock adds up')
  expect(stderr).toBe('')
  expect(pids.filter(isRunning)).toEqual([])
  expect(readdirSync(folder)).toEqual([])
})

test('the recipes pay and charge once in PostgreSQL', needs('postgres'), async () => {
  const postgres = stoppedAfterwards(await PostgresServer.start())
  const cluster = await plannedCluster({ nodes: 1 })
  await (await cluster.connect()).admin.createTopic(topic('payments'), { partitions: 1 })
  const environment = { ...postgres.environment, QUORATE_SERVER: cluster.servers[0]!, PORT: '0' }
  const recipe = (name: string) =>
    paste('recipes', `npx node examples/recipes/${name}.ts`, environment)
  const [payment, charge] = [recipe('payment'), recipe('charge-once')]
  await payment.printed(/paid \{ id: 1, order: 'o1', cents: 1999 \}/)

  const address = await charge.printed(/http:\S+(?=\n)/)
  const request = { method: 'POST', body: '{"account":"ada","order":"o1","cents":100}' }
  const post = async () => (await fetch(address, request)).text()
  const receipts = await Promise.all(Array.from({ length: 50 }, post))
  expect([...new Set(receipts)]).toEqual(['{"order":"o1","reference":"card-o1"}'])
  expect((await charge.interrupt()).stdout.match(/charged/g)).toHaveLength(1)
  const both = 'select order_id from payments union all select order_id from charges'
  expect((await postgres.pool().query(both)).rowCount).toBe(2)
})
