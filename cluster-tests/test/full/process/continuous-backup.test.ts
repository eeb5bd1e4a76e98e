// `backup create --every` as a real process: its child, its signals, and the commands that read its restore points.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { topic } from '@quorate/client'
import { quorateScript, runCommand, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { startS3Server } from '../../../src/process/s3-server.ts'
import { plannedCluster } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const orders = topic('orders', { codec: 'text' })
const quorate = (...words: string[]) => runCommand(process.execPath, [quorateScript, ...words])

const startJournal = (...words: string[]) => startJournalWith({}, words)

function startJournalWith(environment: Readonly<Record<string, string>>, words: string[]) {
  const env = { ...process.env, QUORATE_CREDENTIALS: '', ...environment }
  const child = spawn(process.execPath, [quorateScript, 'backup', 'create', ...words], { env })
  onTestFinished(() => void child.kill('SIGKILL'))
  const printed = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].on('data', (text) => {
      printed[name] += text
    })
  }
  // `close` also waits for the child's own child, which shares its standard error.
  const closed = once(child, 'close')
  return {
    printed,
    says: (text: string) =>
      waitUntil(`it prints ${text}`, () => printed.stderr.includes(text), { timeoutMs: 30_000 }),
    async end(signal?: NodeJS.Signals): Promise<number | null> {
      if (signal !== undefined) child.kill(signal)
      return (await closed)[0]
    },
  }
}

test('a deleted topic is restored with --at, from a journal that was killed and stopped', async () => {
  const cluster = await plannedCluster({ nodes: 1 })
  const { id, address, data } = cluster.node('n1')
  const [folder, plan] = [join(cluster.folder, 'backup'), join(cluster.folder, 'restored.json')]
  const words = [folder, '--every', '1s', '--keep', '14d', '--server', address]
  const client = await cluster.connect()
  await client.admin.createTopic('orders')
  const producer = client.producer()
  await producer.send(orders, 'in the backup')

  const killed = startJournal(...words)
  await killed.says('the newest restore point is')
  expect(killed.printed.stderr).toMatch(/^created 000001-\w+: consistent/m)
  await killed.end('SIGKILL')
  const stopped = startJournal(...words, '-o', 'json')
  await stopped.says('the newest restore point is')
  await producer.send(orders, 'in the journal')
  expect(await stopped.end('SIGTERM')).toBe(0)
  expect(stopped.printed.stderr).not.toContain('full backup')
  const { time } = JSON.parse(stopped.printed.stdout)
  await client.admin.deleteTopic('orders')
  const last = startJournal(...words)
  await last.says('the newest restore point is')
  expect(await last.end('SIGINT')).toBe(0)
  await client.close()

  const listed = JSON.parse((await quorate('backup', 'ls', folder, '-o', 'json')).stdout)
  expect(listed).toMatchObject([
    { kind: 'consistent', topics: 1 },
    { kind: 'point', topics: 0 },
  ])
  expect(last.printed.stdout).toBe(`the last restore point is ${listed[1].time}\n`)
  expect((await quorate('backup', 'verify', folder, '--at', time)).stdout).toContain(
    `the restore point ${time} is intact`,
  )
  const all = JSON.parse((await quorate('backup', 'verify', folder, '--all', '-o', 'json')).stdout)
  expect(all).toMatchObject({ ok: true, backups: [{ id: listed[0].id }, { id: listed[1].id }] })

  await cluster.node(id).kill('SIGTERM')
  rmSync(data, { recursive: true })
  const format = ['server', 'format', '--backup', folder]
  const planned = await quorate(...format, '--new-plan', plan, '--nodes', address, '--at', time)
  expect(planned.stderr).toContain(`as of ${time}`)
  expect((await quorate(...format, '--plan', plan, '--node', id, '--data', data)).exitCode).toBe(0)
  await cluster.restart(id)
  const restored = (await cluster.connect()).stream(orders, { from: 'earliest', until: 'end' })
  const values: string[] = []
  for await (const { value } of restored) values.push(value)
  expect(values.sort()).toEqual(['in the backup', 'in the journal'])

  const foreign = startJournal(...words)
  expect(await foreign.end()).toBe(1)
  expect(foreign.printed.stderr).toContain('QUORATE_BACKUP_FOREIGN')
  const [hour] = readdirSync(join(folder, 'journal'))
  const [oldest] = readdirSync(join(folder, 'journal', hour!))
  rmSync(join(folder, 'journal', hour!, oldest!))
  const damaged = await quorate('backup', 'verify', folder)
  expect(damaged).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining(
      `${oldest} is missing; the last restore point before it is ${listed[0].time}`,
    ),
  })
})

test('a point whose backup has been pruned is neither listed nor verified', async () => {
  const cluster = await plannedCluster({ nodes: 1 })
  const folder = join(cluster.folder, 'backup')
  const words = [folder, '--server', cluster.node('n1').address]
  const journal = startJournal(...words, '--every', '1s')
  await journal.says('the newest restore point is')
  const client = await cluster.connect()
  await client.admin.createTopic('orders')
  expect(await journal.end('SIGTERM')).toBe(0)
  await client.producer().send(orders, 'after the journal')
  expect((await quorate('backup', 'create', ...words, '--keep', '1')).exitCode).toBe(0)
  expect(await quorate('backup', 'verify', folder, '--all')).toMatchObject({ exitCode: 0 })
  const listed = JSON.parse((await quorate('backup', 'ls', folder, '-o', 'json')).stdout)
  expect(listed).toMatchObject([{ kind: 'consistent' }])
})

test('the log shows the start and the end of a bucket outage', needs('s3-servers'), async () => {
  await using server = await startS3Server('rclone')
  const sockets = new Set<Socket>()
  let isDown = false
  const proxy = createServer((socket) => {
    if (isDown) return void socket.destroy()
    const upstream = connect(Number(new URL(server.endpoint).port), '127.0.0.1')
    sockets.add(socket)
    pipeline(socket, upstream, socket, () => sockets.delete(socket))
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void proxy.close())
  await once(proxy, 'listening')
  const endpoint = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const cluster = await plannedCluster({ nodes: 1 })
  const journal = startJournalWith(
    { ...server.environment, AWS_ENDPOINT_URL: endpoint, AWS_ENDPOINT_URL_S3: endpoint },
    [`s3://${server.bucket}/prod`, '--every', '1s', '--server', cluster.node('n1').address],
  )
  await journal.says('the newest restore point is')

  isDown = true
  for (const socket of sockets) socket.destroy()
  journal.printed.stderr = ''
  await (await cluster.connect()).admin.createTopic('orders')
  await journal.says(`waiting: s3://${server.bucket}: ${endpoint} has closed the connection`)
  expect(journal.printed.stderr).not.toContain('the newest restore point is')
  isDown = false
  await journal.says('the newest restore point is')
  expect(await journal.end('SIGTERM')).toBe(0)
  expect(journal.printed.stderr.match(/the newest restore point is/g)).toHaveLength(1)
})

test.each([
  ['SIGKILL', null],
  ['SIGTERM', 1],
] as const)('%s during the first full backup also ends its process', async (signal, exitCode) => {
  const cluster = await plannedCluster({ nodes: 1 })
  const client = await cluster.connect()
  await client.admin.createTopic('orders')
  const producer = client.producer()
  for (let sent = 0; sent < 8; sent += 1) await producer.send(orders, 'x'.repeat(500_000))
  const folder = join(cluster.folder, 'backup')
  const journal = startJournal(
    folder,
    '--every',
    '1s',
    '--rate',
    '1KiB',
    '--server',
    cluster.node('n1').address,
  )
  await journal.says('taking a full backup')
  expect(await journal.end(signal)).toBe(exitCode)
  expect(journal.printed.stderr).not.toContain('created')
})

test.each([
  ['backup create unused --every 5s --partial', 'only consistent restore points'],
  ['backup create unused --every 5s --data unused', '--every is for a running cluster'],
  ['backup verify unused --at -1h --all', '--all and --at'],
])('quorate %s is refused', async (line, message) => {
  expect(await quorate(...line.split(' '))).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining(message),
  })
})
