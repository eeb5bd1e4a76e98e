// The real object store against a server that misbehaves. The server runs in this thread, so these tests never block
// while it must answer.
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, statfsSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { BucketDisk } from '@quorate/backup/bucket/bucket-disk'
import type { StoreOutcome, StoreRequest } from '@quorate/backup/bucket/object-store'
import { S3Store, type S3StoreOptions } from '@quorate/backup/bucket/s3-store.io'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { s3Environment } from '../../src/process/s3-server.ts'
import { testFolder } from '../support/small-servers.ts'

type Handler = (request: IncomingMessage, response: ServerResponse) => unknown

const get: StoreRequest = { kind: 'get', key: 'prod/catalog', range: { start: 0, length: 100 } }
const list: StoreRequest = { kind: 'list', key: 'prod/', keysMax: 1000 }
const objectHeaders = { etag: '"1"', 'content-length': 100, 'content-range': 'bytes 0-99/200' }

afterEach(() => void vi.unstubAllEnvs())

/** `settings` returns further variables, and gets the server's endpoint. */
async function connect(
  options: Partial<S3StoreOptions> = {},
  settings: (endpoint: string) => Record<string, string> = () => ({}),
) {
  const mock: { handle: Handler } = { handle: () => {} }
  const server = createServer((request, response) => mock.handle(request, response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const environment = s3Environment(endpoint, { accessKeyId: 'key', secretAccessKey: 'hunter2' })
  for (const [name, value] of Object.entries({ ...environment, ...settings(endpoint) }))
    vi.stubEnv(name, value)
  const store = new S3Store({ bucket: 'acme', ...options })
  onTestFinished(async () => {
    await store.close()
    server.close().closeAllConnections()
  })
  const send = (request: StoreRequest, handle: Handler): Promise<StoreOutcome> => {
    mock.handle = handle
    return new Promise((resolve) => store.send(request, 0, resolve))
  }
  const upload = (bytes: Uint8Array): StoreRequest => {
    const body = store.createSpoolFile()
    onTestFinished(() => body.close())
    body.write(bytes, 0)
    return { kind: 'put', key: 'prod/data/1', body }
  }
  return { store, mock, send, upload }
}

function refusal(status: number, code: string, headers: Record<string, string> = {}): Handler {
  const body = `<Error><Code>${code}</Code><Message>no</Message></Error>`
  return (_request, response) => response.writeHead(status, headers).end(body)
}

function failure(reason: RegExp, isTransient: boolean) {
  return {
    failure: { reason: expect.stringMatching(reason), isTransient, advice: expect.any(String) },
  }
}

test('only NoSuchKey means that an object is missing, and each refusal names its cause', async () => {
  const { send } = await connect()
  expect(await send(get, refusal(404, 'NoSuchKey'))).toEqual({ value: undefined })
  const cases: [Handler, RegExp, isTransient: boolean][] = [
    [refusal(404, 'NoSuchBucket'), /has no such bucket/, false],
    [
      (_request, response) => response.writeHead(404).end('<html>Not here</html>'),
      /status 404/,
      false,
    ],
    [(_request, response) => response.writeHead(502).end('Bad gateway'), /status 502/, true],
    [refusal(403, 'AccessDenied'), /denies access/, false],
    [refusal(400, 'ExpiredToken'), /refuses the credentials/, false],
    [
      refusal(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-west-1' }),
      /in the region eu-west-1, not us-east-1/,
      false,
    ],
    [refusal(507, 'XMinioStorageFull'), /is full/, false],
    [refusal(503, 'SlowDown'), /SlowDown/, true],
    [(request) => request.socket.destroy(), /has closed the connection/, true],
    [(request) => request.socket.end('INFO {}\r\n'), /speaks another protocol/, false],
  ]
  for (const [handle, reason, isTransient] of cases) {
    for (const request of [get, list])
      expect(await send(request, handle)).toEqual(failure(reason, isTransient))
  }
})

test('the reply of another kind of server is not taken for an object, a listing or a stored upload', async () => {
  const { send, upload } = await connect()
  const notS3 = failure(/does not answer like an S3 server/, false)
  for (const page of ['<html><body>Welcome</body></html>', '{}', '']) {
    for (const request of [get, list, upload(new Uint8Array(1))])
      expect(await send(request, (_request, response) => response.end(page))).toEqual(notS3)
  }
  const ignoresRange: Handler = (_request, response) =>
    response.setHeader('etag', '"1"').end('x'.repeat(200))
  expect(await send(get, ignoresRange)).toEqual(notS3)
})

test('a request that stalls or is cut short in a body fails as transient', async () => {
  const { send, upload } = await connect({ idleMs: 500 })
  const stalled = failure(/has not responded for 0.5 s/, true)
  expect(
    await send(get, (_request, response) => response.writeHead(206, objectHeaders).write('half')),
  ).toEqual(stalled)
  expect(await send(list, (_request, response) => response.write('<ListBucketResult>'))).toEqual(
    stalled,
  )
  expect(await send(upload(new Uint8Array(1024 * 1024)), () => {})).toEqual(stalled)
  const cut: Handler = (request, response) =>
    response.writeHead(206, objectHeaders).write('half', () => request.socket.destroy())
  expect(await send(get, cut)).toEqual(failure(/has closed the connection/, true))
  const trickle: Handler = (_request, response) => {
    const timer = setInterval(() => response.write('x'), 50)
    response.writeHead(206, objectHeaders).on('close', () => clearInterval(timer))
  }
  expect(await send(get, trickle)).toEqual(failure(/is too slow|has not responded/, true))
})

test('a server gets more time to answer a large upload, but not unlimited time', async () => {
  const { send, upload } = await connect({ idleMs: 1000 })
  const large = upload(new Uint8Array(200 * 1024 * 1024))
  const late: Handler = async (request, response) => {
    await once(request.resume(), 'end')
    setTimeout(() => response.setHeader('etag', '"1"').end(), 2500)
  }
  expect(await send(large, late)).toEqual({ value: undefined })
  const silent: Handler = (request) => request.resume()
  expect(await send(large, silent)).toEqual(failure(/has not responded for 4 s/, true))
})

test('a retry sends the same bytes with their MD5 and no newer checksum, from a file without a name', async () => {
  const TMPDIR = testFolder('spool')
  const { store, mock } = await connect({}, () => ({ TMPDIR }))
  const bytes = randomBytes(3 * 1024 * 1024)
  const md5 = (content: Uint8Array): string => createHash('md5').update(content).digest('base64')
  const seen: unknown[] = []
  mock.handle = async (request, response) => {
    const { url, headers } = request
    const body = Buffer.concat(await request.toArray())
    const checksums = Object.keys(headers).filter((name) => /checksum|trailer|encoding/.test(name))
    seen.push([
      url?.split('?')[0],
      headers['content-md5'],
      md5(body),
      checksums,
      readdirSync(TMPDIR),
    ])
    if (seen.length === 1) request.socket.destroy()
    else response.setHeader('etag', '"1"').end()
  }
  const disk = new BucketDisk({ store, folder: 's3://acme/prod' })
  disk.openSync('s3://acme/prod/tmp/1', 'create').writeSync(bytes, 0)
  disk.renameSync('s3://acme/prod/tmp/1', 's3://acme/prod/data/1')
  expect(
    await new Promise((resolve) => disk.syncFolder('s3://acme/prod/data', resolve)),
  ).toBeUndefined()
  const attempt = ['/acme/prod/data/1', md5(bytes), md5(bytes), [], []]
  expect(seen).toEqual([attempt, attempt])
})

test('the token of a Kubernetes service account is exchanged for credentials', async () => {
  const file = join(testFolder('token'), 'token')
  writeFileSync(file, 'the-token')
  const { send } = await connect({}, (endpoint) => ({
    ...s3Environment(endpoint),
    AWS_ENDPOINT_URL_STS: endpoint,
    AWS_REGION: 'eu-west-1',
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/backup',
    AWS_WEB_IDENTITY_TOKEN_FILE: file,
  }))
  const seen: string[] = []
  const outcome = await send(get, async (request, response) => {
    seen.push(request.headers.authorization ?? (await request.toArray()).join(''))
    if (request.method !== 'POST') return refusal(404, 'NoSuchKey')(request, response)
    const login =
      '<AccessKeyId>ROLE</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>'
    const result = `<AssumeRoleWithWebIdentityResult><Credentials>${login}</Credentials></AssumeRoleWithWebIdentityResult>`
    return response.end(
      `<AssumeRoleWithWebIdentityResponse>${result}</AssumeRoleWithWebIdentityResponse>`,
    )
  })
  expect(outcome).toEqual({ value: undefined })
  expect(seen).toEqual([
    expect.stringContaining('WebIdentityToken=the-token'),
    expect.stringMatching(/Credential=ROLE\/\d+\/eu-west-1\//),
  ])
})

test.for(['127.0.0.1:1', 'localhost:1', 'unset://127.0.0.1'])(
  'the endpoint %s is refused',
  async (url) => {
    const { send } = await connect({}, () => ({ AWS_ENDPOINT_URL_S3: url }))
    expect(await send(get, () => {})).toEqual(failure(/^the endpoint is not an http/, false))
  },
)

test.for(['throw new Error("broken")', 'for (;;);'])(
  'a blocked caller outlives a worker that runs: %s',
  async (code) => {
    const script = new URL(`data:text/javascript,${encodeURIComponent(code)}`)
    const { store } = await connect({ script, idleMs: 500 })
    let outcome: StoreOutcome | undefined
    store.send(get, 0, (ended) => {
      outcome = ended
    })
    while (outcome === undefined) store.wait()
    expect(outcome).toEqual(failure(/the thread that makes the requests has failed/, true))
  },
)

test('large files get the free space of a disk except for a reserve, and none of a tmpfs', async () => {
  const TMPDIR = testFolder('spool')
  const { store } = await connect({}, () => ({ TMPDIR }))
  const { bsize, blocks, bavail, type } = statfsSync(TMPDIR)
  const spareBytes = store.spareSpoolBytes()
  expect(spareBytes).toBeLessThan(bsize * (bavail - blocks / 5))
  expect(Number.isFinite(spareBytes)).toBe(type !== 0x0102_1994)
  vi.stubEnv('TMPDIR', '/dev/shm')
  expect(store.spareSpoolBytes()).toBe(Number.NEGATIVE_INFINITY)
})

test('a temporary directory that cannot be written is named', async () => {
  const TMPDIR = join(testFolder('spool'), 'absent')
  const { store } = await connect({}, () => ({ TMPDIR }))
  expect(() => store.createSpoolFile()).toThrow(`for an upload in ${TMPDIR} (ENOENT)`)
})
