// The backup commands against real S3 servers, as a user runs them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DeleteObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { BucketDisk } from '@quorate/backup/bucket/bucket-disk'
import { S3Store } from '@quorate/backup/bucket/s3-store.io'
import { readWhole } from '@quorate/backup/files/catalog'
import { writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import { quorate, quorateScript } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { freePort } from '../../../src/process/postgres-server.ts'
import {
  type S3Server,
  s3Environment,
  s3ServerKinds,
  startS3Server,
} from '../../../src/process/s3-server.ts'
import { plannedCluster } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'
import { testFolder } from '../../support/small-servers.ts'

async function produce(address: string, lines: string[]): Promise<string[]> {
  const words = ['produce', 'orders', '--server', address]
  expect(await quorate(words, { input: lines.join('\n') })).toMatchObject({ exitCode: 0 })
  return lines
}

describe.each(s3ServerKinds)('%s', needs('s3-servers'), (kind) => {
  let server: S3Server
  beforeAll(async () => {
    server = await startS3Server(kind)
    return () => server.stop()
  })
  afterAll(() => void vi.unstubAllEnvs())

  const run = (words: string[], more: Record<string, string> = {}) =>
    quorate(words, { environment: { ...server.environment, ...more }, timeoutMs: 60_000 })
  async function printed(...words: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await run(words)
    expect(exitCode, stderr).toBe(0)
    return stdout
  }
  const json = async (...words: string[]) => JSON.parse(await printed(...words, '-o', 'json'))

  test('a cluster is backed up twice, salvaged, verified and restored, and damage is named', async () => {
    const cluster = await plannedCluster({ nodes: 1 })
    const { address, data } = cluster.node('n1')
    const prefix = 'Größe 100% a+b&c/prod'
    const url = `s3://${server.bucket}/${prefix}`
    const neighbour = { Bucket: server.bucket, Key: `${prefix}-2/catalog` }
    await server.client.send(new PutObjectCommand({ ...neighbour, Body: 'of another cluster' }))
    const client = await cluster.connect()
    await client.admin.createTopic('orders', { partitions: 2, replicas: 1 })
    const sent = await produce(
      address,
      Array.from({ length: 100 }, (_, at) => String(at).repeat(40_000)),
    )
    await client.close()
    const first = await json('backup', 'create', `${url}/`, '--server', address)
    expect(first.readBytes).toBeGreaterThan(7_000_000)
    const second = await json('backup', 'create', url.replace('s3', 'S3'), '--server', address)
    expect(second.reusedBytes).toBeGreaterThan(7_000_000)
    expect(second.readBytes).toBeLessThan(100_000)

    sent.push(...(await produce(address, ['after the last backup'])))
    await cluster.node('n1').kill('SIGTERM')
    const salvaged = await json('backup', 'create', url, '--data', data)
    expect(await json('backup', 'verify', url, '--all')).toMatchObject({
      ok: true,
      backups: [{ id: first.id }, { id: second.id }, { id: salvaged.id, kind: 'salvaged' }],
    })
    expect(await printed('backup', 'ls', url)).toContain(second.id)

    rmSync(data, { recursive: true })
    const plan = join(cluster.folder, 'restored.json')
    const format = ['server', 'format', '--backup', url]
    await printed(...format, '--new-plan', plan, '--nodes', address, '--yes')
    await printed(...format, '--plan', plan, '--node', 'n1', '--data', data)
    await cluster.restart('n1')
    const read = ['consume', 'orders', '--server', address]
    expect((await printed(...read)).trimEnd().split('\n').sort()).toEqual(sent.sort())

    const files = await server.keys(`${prefix}/data/`)
    for (const Key of files)
      await server.client.send(new DeleteObjectCommand({ Bucket: server.bucket, Key }))
    const damaged = await run(['backup', 'verify', url])
    expect(damaged.stdout).toContain(`${url}/data/`)
    expect(damaged.stderr).toMatch(/^QUORATE_BACKUP_DAMAGED/)
    expect(await server.keys(prefix)).toEqual(
      [
        neighbour.Key,
        `${prefix}/catalog`,
        ...[first, second, salvaged].map(({ id }) => `${prefix}/manifests/${id}`),
      ].sort(),
    )
  })

  test('more than 1,000 objects are listed, read and deleted, at the root of a bucket too', async () => {
    for (const [name, value] of Object.entries(server.environment)) vi.stubEnv(name, value)
    const store = new S3Store({ bucket: server.bucket })
    onTestFinished(() => store.close())
    const folder = `s3://${server.bucket}`
    const disk = new BucketDisk({ store, folder })
    const names = Array.from({ length: 1020 }, (_, at) => String(at)).sort()
    const contentOf = (name: string) => new TextEncoder().encode(name === '0' ? '' : name)
    const beforeMs = Date.now()
    for (const name of names) {
      writeNewFileSync(disk, `${folder}/tmp/new`, contentOf(name))
      disk.renameSync(`${folder}/tmp/new`, `${folder}/many/${name}`)
    }
    disk.syncFolderSync(`${folder}/many`)
    expect(disk.listSync(folder)).toContain('many')
    const { nowMs, objects } = disk.bucket.listObjects(`${folder}/many`)
    expect(objects.map(({ name }) => name)).toEqual(names)
    for (const timeMs of [nowMs, ...objects.map(({ storedAtMs }) => storedAtMs)])
      expect(timeMs > beforeMs - 1000 && timeMs <= Date.now()).toBe(true)

    const some = names.slice(0, 50).map((name) => ({ name, path: `${folder}/many/${name}` }))
    for (const planned of [{}, { tailBytes: 2 }, { tailBytes: 100 }]) {
      disk.bucket.readAhead(some.map(({ path }) => ({ path, ...planned })))
      for (const { name, path } of some)
        expect(readWhole({ disk, folder }, path)).toEqual(contentOf(name))
    }
    for (const name of [...names.slice(0, 50), 'absent']) disk.removeSync(`${folder}/many/${name}`)
    expect(disk.listSync(`${folder}/many`)).toEqual(names.slice(50))
    const exist = ['many', 'man', 'many/999', 'many/0'].map((name) =>
      disk.existsSync(`${folder}/${name}`),
    )
    expect(exist).toEqual([true, false, true, false])
  })

  test('wrong settings are named, and never look like a missing backup', async () => {
    const url = `s3://${server.bucket}/empty`
    const cases: [url: string, settings: Record<string, string>, expected: RegExp][] = [
      [
        url,
        { AWS_SECRET_ACCESS_KEY: 'hunter2' },
        /refuses the credentials.*\nnext: check AWS_ACCESS_KEY_ID/,
      ],
      [
        url,
        s3Environment(server.endpoint),
        /no AWS credentials were found.*\nnext: set AWS_ACCESS_KEY_ID/,
      ],
      [
        's3://absent/prod',
        {},
        /cannot list s3:\/\/absent\/prod\/: .* has no such bucket\nnext: check the name/,
      ],
    ]
    for (const [given, settings, expected] of cases) {
      const { exitCode, stderr } = await run(['backup', 'ls', given], settings)
      expect(stderr).toMatch(/^QUORATE_BUCKET_FAILED: /)
      expect(stderr).toMatch(expected)
      expect(stderr).not.toContain('hunter2')
      expect(exitCode).toBe(1)
    }
  })

  test('a profile can supply the credentials, and the endpoint can be a host name', async () => {
    const file = join(testFolder('profile'), 'config')
    const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = server.environment
    // With a host name, the SDK would put the bucket in front of it unless the command chose the path style.
    const endpoint = server.endpoint.replace('127.0.0.1', 'localhost')
    const lines = [`aws_access_key_id = ${id}`, `aws_secret_access_key = ${secret}`]
    writeFileSync(file, ['[profile site]', ...lines].join('\n'))
    const settings = {
      ...s3Environment(server.endpoint),
      AWS_ENDPOINT_URL_S3: endpoint,
      AWS_CONFIG_FILE: file,
      AWS_PROFILE: 'site',
    }
    const { stderr } = await run(['backup', 'ls', `s3://${server.bucket}/empty`], settings)
    expect(stderr).toMatch(/^QUORATE_BACKUP_NOT_FOUND: .*s3:\/\/backups\/empty does not exist/)
  })
})

test.concurrent.for([{ flags: [] }, { flags: ['--every', '5s'] }])(
  'backup create $flags says that it waits for an unreachable server, and Ctrl-C ends it at once',
  async ({ flags }, { onTestFinished }) => {
    const endpoint = `http://127.0.0.1:${await freePort()}`
    const env = {
      ...process.env,
      ...s3Environment(endpoint, { accessKeyId: 'a', secretAccessKey: 'b' }),
    }
    const words = ['backup', 'create', 's3://acme/prod', '--server', '127.0.0.1:1', ...flags]
    const child = spawn(process.execPath, [quorateScript, ...words], { env })
    onTestFinished(() => void child.kill('SIGKILL'))
    const [line] = await once(child.stderr, 'data')
    expect(String(line)).toBe(`waiting: s3://acme: ${endpoint} refuses the connection\n`)
    child.kill('SIGINT')
    expect(await once(child, 'exit')).toEqual([null, 'SIGINT'])
  },
)
