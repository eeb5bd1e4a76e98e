// The clients of the releases meet a record of 16 MiB on real nodes, and the current command backs it up.
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import * as current from '@quorate/client'
import { quorateScript, runCommand } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { releasedProgram, releasedScript } from '../../src/released/released-program.ts'
import { levelOf, releases } from '../../src/released/releases.ts'
import { plannedCluster } from '../process/support.ts'
import { needs } from '../support/needs.ts'

const scans = current.topic('scans', { codec: 'bytes' })
const value = randomBytes(16 * 2 ** 20)
const run = (...words: string[]) => runCommand(process.execPath, words, { timeoutMs: 120_000 })

async function clusterWithLargeRecord() {
  const cluster = await plannedCluster({ nodes: 1 })
  await using client = await cluster.connect()
  await client.admin.createTopic(scans, { partitions: 1, maxMessageBytes: 17 * 2 ** 20 })
  for (const each of [Buffer.from('a'), value, Buffer.from('c')])
    await client.producer().send(scans, each, { key: 'k' })
  return cluster
}

test.for(releases.filter(({ level }) => level >= levelOf.groups))(
  'the library and the command of $commit fail at a large record by name, and skip nothing',
  needs('git-history'),
  async (release) => {
    const cluster = await clusterWithLargeRecord()
    const library: typeof current = await import(
      join(releasedProgram(release), 'client/src/index.ts')
    )
    const older = await library.connect([...cluster.servers])
    const source = library.topic('scans', { codec: 'bytes' })
    const refusal = {
      code: 'QUORATE_UNSUPPORTED',
      message: expect.stringMatching(/offset 1\b.*upgrade the client/),
    }
    const streamed: number[] = []
    const handled: number[] = []
    const read = async () => {
      for await (const { offset } of older.stream(source, { until: 'end' })) streamed.push(offset)
    }
    await expect(read()).rejects.toMatchObject(refusal)
    const consumer = await older.consume(
      source,
      { group: 'g' },
      ({ offset }) => void handled.push(offset),
    )
    await expect(consumer.closed).rejects.toMatchObject(refusal)
    await older.close()
    expect([streamed, handled]).toEqual([[0], [0]])

    await using client = await cluster.connect()
    await client.consume(scans, { group: 'g' }, ({ offset }) => void handled.push(offset))
    await expect.poll(() => handled).toEqual([0, 1, 2])
    if (release.level < levelOf.backups) return
    const backup = [
      'backup',
      'create',
      join(cluster.folder, 'backup'),
      '--server',
      cluster.node('n1').address,
    ]
    expect(await run(releasedScript(release), ...backup)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('upgrade'),
    })
  },
)

test('a backup carries a record of 16 MiB', async () => {
  const cluster = await clusterWithLargeRecord()
  const { id, address, data } = cluster.node('n1')
  const [backup, plan] = [join(cluster.folder, 'backup'), join(cluster.folder, 'restored.json')]
  const succeed = async (...words: string[]) =>
    expect(await run(quorateScript, ...words)).toMatchObject({ exitCode: 0 })
  await succeed('backup', 'create', backup, '--server', address)
  await succeed('backup', 'verify', backup)
  await cluster.node(id).kill('SIGTERM')
  rmSync(data, { recursive: true })
  await succeed('server', 'format', '--backup', backup, '--new-plan', plan, '--nodes', address)
  await succeed(
    'server',
    'format',
    '--backup',
    backup,
    '--plan',
    plan,
    '--node',
    id,
    '--data',
    data,
  )
  await cluster.restart(id)
  await using client = await cluster.connect()
  const areLarge: boolean[] = []
  for await (const record of client.stream(scans, { until: 'end' }))
    areLarge.push(value.equals(record.value))
  expect(areLarge).toEqual([false, true, false])
})

test('a listing of dead letters loads only the first 64 MiB of large records', async () => {
  const cluster = await clusterWithLargeRecord()
  await using client = await cluster.connect()
  for (let count = 0; count < 5; count += 1) await client.producer().send(scans, value)
  const options = { group: 'g', retry: { attempts: 1 }, onError: () => {} }
  await client.consume(scans, options, () => Promise.reject(new Error('unreadable scan')))
  const moved = async () => (await client.admin.offsets('$dlq.g', { at: 'latest' }))[0]!.offset
  await expect.poll(moved, { timeout: 60_000 }).toBe(8)
  const letters = await client.admin.listDeadLetters('g', { timeout: '1m' })
  const ids = letters.filter(({ large }) => large).map(({ id }) => id)
  expect([letters.length, ids.length]).toEqual([8, 2])
  for (const { valueBase64 } of await client.admin.listDeadLetters('g', { ids, timeout: '1m' }))
    expect(value.equals(Buffer.from(valueBase64!, 'base64'))).toBe(true)
})
