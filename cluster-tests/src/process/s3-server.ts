// An S3 server for tests: SeaweedFS or `rclone serve s3`, in a temporary folder, with all its ports on loopback and with
// credentials that nobody else knows. Give `environment` to every command that uses it, so that the AWS SDK never looks
// for other settings, credentials or endpoints.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { S3Client } from '@aws-sdk/client-s3'
import { temporaryFolder, waitUntil } from 'quorate/laboratory'
import { freePort } from './postgres-server.ts'
import { watchServer } from './watch-server.ts'

export const s3ServerKinds = ['seaweedfs', 'rclone'] as const
export type S3ServerKind = (typeof s3ServerKinds)[number]

export interface S3Server extends AsyncDisposable {
  readonly pid: number
  readonly endpoint: string
  /** The name of a bucket that exists and is empty at first. */
  readonly bucket: string
  readonly environment: Readonly<Record<string, string>>
  /** A client with which a test can look at the objects and change them. */
  readonly client: S3Client
  /** Returns all keys that start with a prefix, sorted. */
  keys(prefix?: string): Promise<string[]>
  /** Deletes all objects. */
  removeAll(): Promise<void>
  /** Stops the server with SIGSTOP, so that requests stall until `resume`. */
  pause(): void
  resume(): void
  /** Kills the server, and deletes its data. */
  stop(): Promise<void>
}

interface Login {
  readonly accessKeyId: string
  readonly secretAccessKey: string
}

/** The folder with `weed` and `rclone`. */
export const s3Programs: string = resolve(import.meta.dirname, '../../../.cache/stores/bin')
const bucket = 'backups'

export function areS3ServersInstalled(): boolean {
  return ['weed', 'rclone'].every((name) => existsSync(join(s3Programs, name)))
}

/** Returns the variables that make the SDK use this endpoint and nothing else. Without a login, it has no credentials. */
export function s3Environment(endpoint: string, login?: Login): Record<string, string> {
  return {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_ACCESS_KEY_ID: login?.accessKeyId ?? '',
    AWS_SECRET_ACCESS_KEY: login?.secretAccessKey ?? '',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  }
}

/** `folder` is an empty directory for the server's data, which `stop` deletes. */
export async function startS3Server(
  kind: S3ServerKind,
  folder: string = temporaryFolder(kind),
): Promise<S3Server> {
  const sdk = await import('@aws-sdk/client-s3')
  const port = await freePort()
  const login = {
    accessKeyId: randomBytes(10).toString('hex'),
    secretAccessKey: randomBytes(20).toString('hex'),
  }
  const [program, ...words] = await commands[kind](folder, port, login)
  const env = { HOME: folder, TMPDIR: folder }
  const child = spawn(join(s3Programs, program!), words, { cwd: folder, env, detached: true })
  const log = await watchServer(child)
  const endpoint = `http://127.0.0.1:${port}`
  const client = new sdk.S3Client({
    endpoint,
    credentials: { ...login },
    region: 'us-east-1',
    defaultsMode: 'standard',
    forcePathStyle: true,
    maxAttempts: 1,
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  })
  const stop = async (): Promise<void> => {
    client.destroy()
    if (child.kill('SIGKILL')) await once(child, 'exit')
    rmSync(folder, { recursive: true, force: true })
  }
  const isReady = async (): Promise<boolean> => {
    const object = { Bucket: bucket, Key: 'ready' }
    await client.send(new sdk.CreateBucketCommand({ Bucket: bucket })).catch(() => {})
    await client.send(new sdk.PutObjectCommand({ ...object, Body: 'ready' }))
    await client.send(new sdk.DeleteObjectCommand(object))
    return true
  }
  try {
    await waitUntil(`${kind} stores an object`, () => isReady().catch(() => false), {
      timeoutMs: 60_000,
      explain: log,
    })
  } catch (error) {
    await stop()
    throw error
  }
  const keys = async (Prefix = ''): Promise<string[]> => {
    const found: string[] = []
    for await (const page of sdk.paginateListObjectsV2({ client }, { Bucket: bucket, Prefix }))
      found.push(...(page.Contents ?? []).map(({ Key }) => Key!))
    return found.sort()
  }
  return {
    pid: child.pid!,
    endpoint,
    bucket,
    environment: s3Environment(endpoint, login),
    client,
    keys,
    async removeAll() {
      for (const Key of await keys())
        await client.send(new sdk.DeleteObjectCommand({ Bucket: bucket, Key }))
    },
    pause: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

const commands: Record<
  S3ServerKind,
  (folder: string, port: number, login: Login) => Promise<string[]>
> = {
  async rclone(folder, port, { accessKeyId, secretAccessKey }) {
    mkdirSync(join(folder, 'data'))
    const flags = [`--addr=127.0.0.1:${port}`, `--auth-key=${accessKeyId},${secretAccessKey}`]
    return ['rclone', 'serve', 's3', join(folder, 'data'), ...flags, '--config=/dev/null']
  },
  async seaweedfs(folder, port, { accessKeyId: accessKey, secretAccessKey: secretKey }) {
    const user = { name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] }
    writeFileSync(join(folder, 's3.json'), JSON.stringify({ identities: [user] }))
    const ports = new Set([port])
    while (ports.size < 8) ports.add(await freePort())
    const names = ['s3', 'master', 'volume', 'filer'].flatMap((part) => [
      `${part}.port`,
      `${part}.port.grpc`,
    ])
    return [
      ...['weed', 'server', `-dir=${folder}`, '-ip=127.0.0.1', '-ip.bind=127.0.0.1'],
      ...['-s3', '-s3.config=s3.json', '-s3.port.iceberg=0', '-s3.iam=false'],
      ...['-master.telemetry=false', '-master.peers=none', '-master.volumeSizeLimitMB=1024'],
      ...['-volume.max=100', '-volume.minFreeSpace=100MiB'],
      ...[`-filer.localSocket=${folder}/filer.sock`, `-s3.localSocket=${folder}/s3.sock`],
      ...[...ports].map((each, at) => `-${names[at]}=${each}`),
    ]
  },
}
