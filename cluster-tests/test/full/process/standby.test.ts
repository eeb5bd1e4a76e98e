// `server format --standby` as a real process: its signals, its lock, and the takeover from its files.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openBackup } from '@quorate/backup/files/reader'
import { topic } from '@quorate/client'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { quorateScript, runCommand, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { startS3Server } from '../../../src/process/s3-server.ts'
import { plannedCluster } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const orders = topic('orders', { codec: 'text' })
const quorate = (...words: string[]) => runCommand(process.execPath, [quorateScript, ...words])

/** Starts a command, and resolves once it has printed `text`. The result ends it, and gives its exit code. */
async function running(text: string, words: string[], environment = {}) {
  const env = { ...process.env, QUORATE_CREDENTIALS: '', ...environment }
  const child = spawn(process.execPath, [quorateScript, ...words], { env })
  onTestFinished(() => void child.kill('SIGKILL'))
  const closed = once(child, 'close')
  let printed = ''
  child.stderr.on('data', (more) => {
    printed += more
  })
  const options = { timeoutMs: 30_000, explain: () => printed }
  await waitUntil(`it prints ${text}`, () => printed.includes(text), options)
  return async (signal: NodeJS.Signals): Promise<number | null> => {
    child.kill(signal)
    return (await closed)[0]
  }
}

test('a standby survives its signals, keeps other commands out, and takes over without the records of the backup', async () => {
  const cluster = await plannedCluster({ nodes: 1 })
  const { id, address, data } = cluster.node('n1')
  const [backup, plan] = [join(cluster.folder, 'backup'), join(cluster.folder, 'second.json')]
  const client = await cluster.connect()
  await client.admin.createTopic('orders', { partitions: 2 })
  const producer = client.producer()
  await producer.send(orders, 'in the backup')
  const journal = ['backup', 'create', backup, '--every', '1s', '--server', address]
  const endJournal = await running('the newest restore point is', journal)
  const format = ['server', 'format', '--backup', backup]
  const standbyOn = (folder: string) => [...format, '--standby', '--data', folder]
  expect(await quorate(...standbyOn(data))).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining(`QUORATE_DATA_EXISTS: ${data} is not empty`),
  })

  const second = join(cluster.folder, 'second', 'n1')
  const start = () => running('prepared 2 partitions', standbyOn(second))
  expect(await (await start())('SIGKILL')).toBe(null)
  expect(await (await start())('SIGINT')).toBe(0)
  const endStandby = await start()
  await producer.send(orders, 'after the last pass')
  expect(await endJournal('SIGTERM')).toBe(0)
  await client.close()
  await cluster.node(id).kill('SIGKILL')
  rmSync(data, { recursive: true })

  expect((await quorate(...format, '--new-plan', plan, '--nodes', address)).exitCode).toBe(0)
  const takeover = [...format, '--plan', plan, '--node', id, '--data', second]
  for (const [words, text] of [
    [takeover, `QUORATE_DATA_IN_USE: a standby is preparing ${second}`],
    [standbyOn(second), `QUORATE_DATA_IN_USE: a standby is preparing ${second}`],
    [['server', 'start', '--data', second], `${second}.standby holds the files of a standby`],
  ] as const)
    expect(await quorate(...words)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(text),
    })
  expect(await endStandby('SIGTERM')).toBe(0)

  const { shards } = openBackup({ disk: createNodeDisk(), folder: backup }).manifest
  for (const { sha256 } of shards.slice(1).flatMap(({ files }) => files))
    rmSync(join(backup, 'data', sha256))
  expect(await quorate(...takeover)).toMatchObject({ exitCode: 0 })
  expect([existsSync(`${second}.standby`), readdirSync(join(second, 'groups')).length]).toEqual([
    false,
    3,
  ])
  renameSync(second, data)
  await cluster.restart(id)
  const restored = await cluster.connect()
  await restored.producer().send(orders, 'at the second site')
  const values: unknown[] = []
  for await (const { value } of restored.stream(orders, { from: 'earliest', until: 'end' }))
    values.push(value)
  expect(values.sort()).toEqual(['after the last pass', 'at the second site', 'in the backup'])
})

test(
  'a standby follows a bucket, and exits at once if its key is wrong',
  needs('s3-servers'),
  async () => {
    await using server = await startS3Server('rclone')
    const { environment } = server
    const cluster = await plannedCluster({ nodes: 1 })
    const client = await cluster.connect()
    await client.admin.createTopic('orders', { partitions: 2 })
    const url = `s3://${server.bucket}/prod`
    const journal = [
      'backup',
      'create',
      url,
      '--every',
      '1s',
      '--server',
      cluster.node('n1').address,
    ]
    await running('the newest restore point is', journal, environment)
    const standby = [
      'server',
      'format',
      '--standby',
      '--backup',
      url,
      '--data',
      join(cluster.folder, 'second'),
    ]
    const refused = { ...environment, AWS_SECRET_ACCESS_KEY: 'wrong' }
    expect(
      await runCommand(process.execPath, [quorateScript, ...standby], { environment: refused }),
    ).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/QUORATE_BUCKET_FAILED.*\nnext: /s),
    })
    expect(await (await running('prepared 2 partitions', standby, environment))('SIGTERM')).toBe(0)
  },
)
