// The HTTP API and the console's files, over real sockets. The dispatcher is scripted.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { chunksOf, type ErrorCode, errorBody, joinChunks, QuorateError } from '@quorate/protocol'
import type { SendRequest } from '@quorate/protocol/private'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { ReceivedMessages } from '../../src/api/received-messages.ts'
import { cookieLifetimeMs, loginOfCookie } from '../../src/doors/http/cookie.ts'
import { PacedSocket } from '../../src/doors/http/paced-socket.io.ts'
import { ada, lockedTable, openApiDoor } from './http-api-door.ts'

const until = (check: () => void) => vi.waitFor(check, { interval: 2, timeout: 10_000 })
const bearer = { authorization: 'Bearer ada-token' }
const stored = { id: 'orders/0/5', topic: 'orders', partition: 0, offset: 5, duplicate: false }
const chunkedHeaders =
  'host: localhost\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n'

/** Collects the text of a response as it arrives. */
function collected(response: IncomingMessage): { text: string } {
  const seen = { text: '' }
  response.setEncoding('utf8').on('data', (piece) => {
    seen.text += piece
  })
  return seen
}

describe('a request to the HTTP API', () => {
  test('takes its fields from the path, the query and the body, with the types of the schema', async () => {
    const { ask, calls } = await openApiDoor()
    const read = await ask(
      'GET topics/%24dlq.mail/records?partition=3&key=17+%C3%A4%2B&order=newest',
    )
    expect(read.headers['server-timing']).toMatch(/^busy;dur=\d+\.\d$/)
    await ask('GET groups/g/topics/t/partitions/2/parked?offsets=1&offsets=2')
    await ask('DELETE topics/t?force=true')
    await ask('POST groups/g/pause')
    expect((await ask('PUT topics/t', '\ufeff{"partitions":2,"topic":"t"}')).status).toBe(201)
    await ask('PUT groups/g/topics/t', { orderBy: 'none' }, { 'transfer-encoding': 'chunked' })
    expect(calls.map(({ verb, topic, group, body }) => [verb, topic, group, body])).toEqual([
      ['read', '$dlq.mail', '', { partition: 3, key: '17 ä+', order: 'newest' }],
      ['park-list', 't', 'g', { partition: 2, offsets: [1, 2], call: 'list' }],
      ['delete', 't', '', { force: true }],
      ['group-pause', '', 'g', undefined],
      ['create', 't', '', { partitions: 2 }],
      ['join', '', 'g', { topic: 't', orderBy: 'none' }],
    ])
    expect(new Set(calls.map(({ caller }) => caller.connection)).size).toBe(calls.length)
    expect(calls[0]!.caller).toMatchObject({ door: 'http', peer: /^127/, isTrustedPeer: false })
  })

  test('is refused with the cause before it reaches a handler', async () => {
    const { ask, calls } = await openApiDoor()
    const form = { 'content-type': 'application/x-www-form-urlencoded' }
    const large = { value: 'x'.repeat(2 * 1024 * 1024) }
    const send = 'POST topics/t/records'
    const cases: [Parameters<typeof ask>, number, string][] = [
      [['GET topics?patern=a'], 400, 'did you mean pattern?'],
      [['GET topics?after=a&after=b'], 400, 'more than once'],
      [['GET topics/t/records?limit=ten'], 400, 'limit must be a whole number'],
      [['GET topics/t/records?key=%ff'], 400, 'not percent-encoded UTF-8'],
      [['DELETE topics/t?force=1'], 400, 'force must be true or false'],
      [['POST cluster/rebalance?dryRun=true'], 400, 'no query parameter "dryRun"'],
      [['POST groups/g/pause', { dryRun: true }], 400, 'no body field "dryRun"'],
      [['PUT topics/t', { topic: 'other' }], 400, 'differs from topic in the path'],
      [['PUT groups/g/topics/t', { marks: true }], 400, 'no body field "marks"'],
      [['POST groups/g/topics/t/partitions/0/parked/drop', { to: 'u' }], 400, 'no body field "to"'],
      [['DELETE /api/../%61%70%69/v1/topics/t'], 404, 'there is no route'],
      [['PUT topics/t', '[]'], 400, 'not an array'],
      [['PUT topics/t', '{"a":secret}'], 400, 'not valid JSON'],
      [['PUT topics/t', Buffer.from('{"a":"\xff"}', 'latin1')], 400, 'not UTF-8'],
      [['PUT topics/t', '{}', form], 415, "-H 'Content-Type: application/json'"],
      [['PUT topics/t', '{}', { 'content-encoding': 'gzip' }], 415, 'must not be compressed'],
      [['GET topics', '', { host: 'evil.example@127.0.0.1' }], 400, 'valid Host header'],
      [['POST topics'], 405, 'use GET, HEAD'],
      [['GET nothing'], 404, 'openapi.json'],
      [[send, large, { connection: 'keep-alive' }], 413, 'at most 2097152 bytes; only the Node.js'],
      [[send, large, { connection: 'keep-alive', 'transfer-encoding': 'chunked' }], 413, 'at most'],
      [[send, { key: 'k' }], 400, 'but has none'],
      [[send, { key: 'k', value: null }], 400, 'to delete a key, set tombstone to true'],
      [[send, { key: 'k', value: null, offset: null }], 400, 'no record field "offset"'],
      [[send, { key: 'k', value: '', tombstone: true }], 400, 'a tombstone has no value'],
      [[send, { value: 'a', valueJson: null }], 400, 'but has value and valueJson'],
      [[send, { value: { a: 1 } }], 400, 'use valueJson'],
      [[send, "{'value':'x'}"], 400, 'need double quotes'],
      [[send, { value: '\ud83d' }], 400, 'unpaired surrogate'],
      [[send, { valueBase64: 'a b' }], 400, 'valueBase64 must be Base64'],
      [[send, { value: 'a', kye: 'k' }], 400, 'did you mean key?'],
      [[send, { value: 'a', timestamp: 5 }], 400, 'no record field "timestamp"'],
      [[send, { value: 'a', offset: 1, truncated: true }], 400, 'without its whole value'],
      [[send, { value: 'a', idempotencyKey: 'a' }, { 'idempotency-key': 'b' }], 400, 'either'],
      [[send, { value: 'a', timer: 17, delay: '1h' }], 400, 'timer must be a string'],
      [[`${send}/batch`, { records: [{ value: 'a' }, 7] }], 400, 'records[1]: a record must be'],
      [['POST leases/null/ack'], 400, '"null" is not a lease'],
      [['POST leases/ack', { leases: ['n1.1', 'null'] }], 400, '"null" is not a lease'],
      [['POST leases/ack', { leases: Array(1001).fill('n1.1') }], 400, '1000'],
      [['POST groups/g/topics/t/receive', { max: 1001 }], 400, '1000'],
      [['POST leases/ack', { lease: 'n1.1' }], 400, 'did you mean leases?'],
      [['POST leases/n1.1/fail', { terminal: true, delay: 5 }], 400, 'cannot have a delay'],
    ]
    for (const [sent, status, message] of cases) {
      const answer = await ask(...sent)
      expect([answer.status, answer.json.error.message], sent[0]).toEqual([
        status,
        expect.stringContaining(message),
      ])
      expect(answer.json.error.message).not.toContain('secret')
    }
    expect(calls).toEqual([])
    expect((await ask('POST topics/t')).headers.allow).toBe('PUT, GET, HEAD, PATCH, DELETE')
  })

  test('gets a status that fits its error, and 504 only if a change has an unknown outcome', async () => {
    const { ask, script, records } = await openApiDoor({ limits: { answerMs: 20 } })
    const failing = async (line: string, code: ErrorCode) => {
      script.serve = (call) => call.fail(new QuorateError(code))
      const { status, headers, json } = await ask(line)
      expect(json).toEqual(errorBody(new QuorateError(code)))
      return [status, headers['retry-after']]
    }
    expect(await failing('PUT topics/t', 'QUORATE_TOPIC_EXISTS')).toEqual([409, undefined])
    expect(await failing('PUT topics/t', 'QUORATE_NO_LEADER')).toEqual([503, '1'])
    expect(await failing('PUT topics/t', 'QUORATE_TIMEOUT')).toEqual([504, '1'])
    expect(await failing('GET topics/t', 'QUORATE_TIMEOUT')).toEqual([503, '1'])
    script.serve = () => {}
    expect((await ask('PUT topics/t')).json.error.outcome).toBe('unknown')
    script.serve = () => {
      throw new Error('defect')
    }
    expect((await ask('GET topics?after=secret')).status).toBe(500)
    expect(records).toMatchObject([{ event: 'http.answer-failed' }])
    expect(JSON.stringify(records)).not.toContain('secret')
  })

  test('is told to try again while the node starts, whichever host it names', async () => {
    const { ask } = await openApiDoor({ node: () => undefined })
    const advertised = { host: 'n1.example' }
    const { status, json } = await ask('POST leases/n1.1/ack', undefined, advertised)
    expect([status, json.error.retriable]).toEqual([503, true])
    expect((await ask('GET /', undefined, advertised)).status).toBe(503)
  })

  test('never gets the refusal of a malformed request that is pipelined after it', async () => {
    const { port, script } = await openApiDoor()
    script.serve = () => {}
    const answerTo = (rest: string): Promise<string> => {
      const socket = connect(port, '127.0.0.1')
      socket.write(`PUT /api/v1/topics/t HTTP/1.1\r\n${chunkedHeaders}${rest}`)
      return text(socket)
    }
    expect(await answerTo('2\r\n{}\r\n0\r\n\r\nmalformed\r\n')).toBe('')
    expect(await answerTo('malformed\r\n')).toMatch(/^HTTP\/1.1 400 /)
  })

  test('passes on a batch of leases, and the producer of a batch of records, as one call', async () => {
    const { ask, calls, script } = await openApiDoor()
    script.serve = (call) => call.respond({ results: [{ ok: true }] } as never)
    await ask('POST leases/ack', { leases: ['n2.4-1', 'n3.5-1'] })
    await ask('POST leases/give-back', { leases: ['n2.4-1'] })
    await ask('POST groups/g/topics/t/receive', { max: 1000 })
    const numbering = { producer: '1-2-3', sequence: 4, retry: true }
    await ask('POST topics/t/records/batch', { records: [{ value: 'a' }], ...numbering })
    const lease = { node: 'n2', id: '4-1' }
    expect(calls.map(({ body }) => body)).toEqual([
      { kind: 'ack', leases: [lease, { node: 'n3', id: '5-1' }] },
      { kind: 'give-back', leases: [lease] },
      { max: 1000 },
      { records: [expect.anything()], numbering },
    ])
  })

  test('asks for raw values only if Accept names their media type', async () => {
    const { ask, calls, script } = await openApiDoor()
    const type = 'application/vnd.quorate.messages'
    script.serve = (call) =>
      call.respond(new ReceivedMessages([], true, call.takesRawValues === true) as never)
    const types: unknown[] = []
    for (const accept of ['*/*', `${type};q=0, */*`, `application/json, ${type}`]) {
      const { headers, bytes } = await ask('POST groups/g/topics/t/receive', {}, { accept })
      expect(bytes.toString()).toBe('{"messages":[],"isolated":true}\n')
      types.push(headers['content-type'])
    }
    expect([calls.length, types]).toEqual([3, ['application/json', 'application/json', type]])
  })

  test('settles a lease, and returns its value as bytes that no browser interprets', async () => {
    const { ask, calls, script } = await openApiDoor()
    await ask('POST leases/n2.4-1/ack')
    await ask('POST leases/n2.4-1/extend')
    await ask('POST leases/n2.4-1/fail', { reason: 'SMTP 451', delay: '2s' })
    await ask('POST leases/n2.4-1/fail', { reason: 'bad', terminal: true })
    const lease = { node: 'n2', id: '4-1' }
    expect(calls.map(({ body }) => body)).toEqual([
      { lease, kind: 'ack' },
      { lease, kind: 'renew' },
      { lease, kind: 'fail', error: 'SMTP 451', afterMs: 2000 },
      { lease, kind: 'terminal', error: 'bad' },
    ])
    script.serve = (call) => call.respond({ value: chunksOf(Buffer.from('<b>')) } as never)
    const { headers, bytes } = await ask('GET leases/n2.4-1/value')
    expect([bytes.toString(), headers['content-type'], headers['x-content-type-options']]).toEqual([
      '<b>',
      'application/octet-stream',
      'nosniff',
    ])
  })
})

describe('the route of a request', () => {
  /** Sends the text unchanged, which an HTTP client would not, and returns the status of each response. */
  async function statusesOf(port: number, head: string): Promise<number[]> {
    const socket = connect(port, '127.0.0.1')
    socket.write(`${head}\r\nconnection: close\r\n\r\n`)
    return ((await text(socket)).match(/(?<=^HTTP\/1\.1 )\d+/gm) ?? []).map(Number)
  }

  test.each<[string, number, string?]>([
    ['GET /api/v1/topics/a%2Eb', 200, 'a.b'],
    ['GET /api/v1/topics/a%2Frecords', 200, 'a/records'],
    ['GET /api/v1/topics/%2561', 200, '%61'],
    ['GET /api/v1/groups/.././topics/a#b', 200, 'a'],
    ['HEAD /api/v1/topics/a', 200, 'a'],
    ['GET /api/v1/groups/%2E%2e/topics/a', 400],
    ['GET /api/v1/groups/.%2e/topics/a', 400],
    ['GET /api/v1/topics\\a', 400],
    ['GET /api/v1/%74opics/a', 404],
    ['GET /api/v1/topics/a/', 404],
    ['GET /api/v1/topics//records', 404],
    ['GET /api/v1/openapi-json', 404],
    ['GET //api/v1/topics/a', 404],
    ['GET /api/../metrics', 404],
    ['GET http://localhost/api/v1/topics/a', 404],
    ['OPTIONS /api/v1/topics/a', 405],
    ['HEAD /api/login', 405],
    ['POST /assets/a/b.js', 405],
  ])('%s has the status %i', async (line, status, topic) => {
    const { port, calls } = await openApiDoor()
    expect(await statusesOf(port, `${line} HTTP/1.1\r\nhost: localhost`)).toEqual([status])
    expect(calls[0]?.topic).toBe(topic)
  })

  test.each([
    ['host: LOCALHOST:80', 200],
    ['host: 127.1:8222', 200],
    ['host: [::1]:8222', 200],
    ['accept: */*', 400],
    ['host: localhost:99999', 400],
    ['host: ada@localhost', 400],
    ['host: localhost/api/session?', 400],
  ])('with only the header %s has the status %i', async (header, status) => {
    const { port } = await openApiDoor()
    expect(await statusesOf(port, `GET /api/v1/topics HTTP/1.0\r\n${header}`)).toEqual([status])
  })

  test('decides whether the origin is checked, however the path begins', async () => {
    const { ask } = await openApiDoor()
    const foreign = { origin: 'http://other.example' }
    expect((await ask('GET /assets/../api/v1/topics', undefined, foreign)).status).toBe(403)
  })

  test('is found after a request whose body was not read', async () => {
    const { port } = await openApiDoor()
    const unread = `POST /api/none HTTP/1.1\r\nhost: localhost\r\ncontent-length: 200000\r\n\r\n${'x'.repeat(200_000)}`
    const next = 'GET /api/session HTTP/1.1\r\nhost: localhost'
    expect(await statusesOf(port, unread + next)).toEqual([404, 200])
  })
})

describe('sending over HTTP', () => {
  async function sender() {
    const door = await openApiDoor()
    door.script.serve = (call) =>
      call.respond({ results: (call.body as SendRequest).records.map(() => stored) })
    const sent = () =>
      (door.calls.at(-1)!.body as SendRequest).records.map((record) => ({
        ...record,
        key: record.key && Buffer.from(record.key).toString('latin1'),
        value: record.value && Buffer.from(joinChunks(record.value)).toString('latin1'),
        headers: record.headers.map(
          ({ key, value }) => `${key}=${Buffer.from(value!).toString('hex')}`,
        ),
      }))
    return { ...door, sent }
  }

  test('stores a tombstone that is flagged, or that was read from a topic', async () => {
    const { ask, sent } = await sender()
    const records = [
      { key: 'k', tombstone: true },
      { key: 'k', offset: 1 },
      { key: 'k', offset: 1, value: null },
      { key: 'k', offset: 1, value: '' },
    ]
    await ask('POST topics/t/records/batch', { records })
    expect(sent().map(({ value }) => value)).toEqual([null, null, null, ''])
  })

  test('stores JSON as it was written, at any depth, and gives each record of a batch a key', async () => {
    const { ask, sent } = await sender()
    const one = '{"valueJson": {"id": 12345678901234567890, "a b": [1.50, "} \\""]}, "ttl": "1h"}'
    expect(
      (await ask('POST topics/t/records', one, { 'idempotency-key': '"k\\"1"' })).json,
    ).toEqual(stored)
    expect(sent()).toMatchObject([
      {
        value: '{"id":12345678901234567890,"a b":[1.50,"} \\""]}',
        ttl: '1h',
        idempotencyKey: 'k"1',
      },
    ])
    const deep = '['.repeat(50_000) + ']'.repeat(50_000)
    const batch = `{"records":[{"valueBase64":"/w","keyBase64":"/g=="},{"valueJson":null},{"valueJson":${deep}}]}`
    await ask('POST topics/t/records/batch', batch, { 'idempotency-key': 'k' })
    expect(sent()).toMatchObject([
      { key: '\xfe', value: '\xff', idempotencyKey: 'k' },
      { key: undefined, value: 'null', idempotencyKey: 'k\nline 2' },
      { value: deep, idempotencyKey: 'k\nline 3' },
    ])
  })

  test('refuses a caller who lacks the right without parsing the body, and lets it finish sending', async () => {
    const { ask, script, calls } = await openApiDoor()
    script.precheck = () => {
      throw new QuorateError('QUORATE_PERMISSION')
    }
    const { status } = await ask('POST topics/t/records/batch', '['.repeat(2_000_000))
    expect([status, calls]).toEqual([403, []])
  })

  test('takes a record that was read, without its old position and expiry', async () => {
    const { ask, sent } = await sender()
    const headers = { a: '\ufffd', b: 'b', 'q-expires-at': '5' }
    const line = { topic: 'old', partition: 9, offset: 1, timestamp: null, key: null, value: 'v' }
    await ask('POST topics/t/records', { ...line, headers, headersBase64: { a: '/w==' } })
    expect(sent()).toEqual([{ value: 'v', headers: ['a=ff', 'b=62'] }])
  })

  test('answers a batch with its worst failure, and never calls a stored record not applied', async () => {
    const { ask, script } = await openApiDoor()
    const failure = (code: ErrorCode) => errorBody(new QuorateError(code))
    const answerTo = async (...results: object[]) => {
      script.serve = (call) => call.respond({ results } as never)
      const { status, json } = await ask('POST topics/t/records/batch', {
        records: results.map(() => ({ value: '' })),
      })
      expect(json.results).toEqual(results)
      return [status, json.error?.outcome]
    }
    const [full, lost] = [failure('QUORATE_BACKLOG_FULL'), failure('QUORATE_UNKNOWN_OUTCOME')]
    expect(await answerTo(stored, stored)).toEqual([200, undefined])
    expect(await answerTo(full, full)).toEqual([429, 'not-applied'])
    expect(await answerTo(stored, full)).toEqual([429, 'none'])
    expect(await answerTo(full, lost, stored)).toEqual([504, 'unknown'])
  })

  test('reads a body of 1 MiB in few turns of the event loop, after 100 Continue too', async () => {
    const { ask, sent } = await sender()
    await ask('GET topics')
    const value = 'x'.repeat(1024 * 1024)
    const turns = vi.spyOn(globalThis, 'setImmediate')
    await ask('POST topics/t/records', { value }, { expect: '100-continue' })
    expect(sent()[0]!.value === value).toBe(true)
    expect(turns.mock.calls.length).toBeLessThan(150)
    turns.mockRestore()
  })
})

describe('a web page of another site', () => {
  test('can neither read nor change anything, while released routes take any host', async () => {
    const { ask, calls, port } = await openApiDoor({ urls: ['https://quorate.example/console/'] })
    const refused = [
      { host: 'evil.example' },
      { host: '127.0.0.1.evil.example' },
      { origin: 'null' },
      { origin: 'http://127.0.0.1:1' },
      { origin: `https://127.0.0.1:${port}`, 'x-forwarded-proto': 'https' },
      { origin: 'http://quorate.example' },
      { 'sec-fetch-site': 'same-site', 'sec-fetch-dest': 'script' },
    ]
    for (const headers of refused) {
      for (const line of ['POST groups/g/pause', 'GET /assets/../api/v1/topics']) {
        expect((await ask(line, undefined, headers)).status, JSON.stringify(headers)).toBe(403)
      }
    }
    expect(calls).toEqual([])
    expect((await ask('GET /', undefined, refused[0])).status).toBe(403)
    expect((await ask('GET /metrics', undefined, refused[0])).status).toBe(200)
    const accepted = [
      { host: 'localhost:9', origin: 'http://localhost:9' },
      { host: '[::1]:80' },
      { host: 'N1.example:8222' },
      { host: 'quorate.example' },
      { origin: 'https://quorate.example' },
      { 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' },
    ]
    for (const headers of accepted) {
      const answer = await ask('GET topics', undefined, headers)
      expect(answer.status, JSON.stringify(headers)).toBe(200)
      expect(Object.keys(answer.headers).join()).not.toContain('access-control')
      expect(answer.headers['cross-origin-resource-policy']).toBe('same-origin')
    }
  })
})

describe('a login to the HTTP API', () => {
  const cookieOf = ({ headers }: { headers: IncomingMessage['headers'] }) => ({
    cookie: `other=1; ${headers['set-cookie']![0]!.split(';')[0]}`,
  })

  test('is needed on a locked cluster, and is audited once for many requests', async () => {
    const { ask, calls, records } = await openApiDoor({ locked: true })
    for (const line of ['GET topics', 'GET openapi.json', 'GET topics/t/tail']) {
      const { status, headers } = await ask(line)
      expect([status, headers['www-authenticate']]).toEqual([401, 'Bearer realm="quorate"'])
    }
    expect((await ask('GET topics', undefined, { authorization: 'Bearer no' })).status).toBe(401)
    expect((await ask('GET /api/session')).json).toEqual({ locked: true })
    expect(calls).toEqual([])
    await ask('GET topics', undefined, bearer)
    await ask('GET topics', undefined, { authorization: `Basic ${btoa('ada:ada-token')}` })
    expect(calls.map(({ caller }) => caller.login?.user)).toEqual(['ada', 'ada'])
    expect(records.filter(({ event }) => event === 'audit.login')).toHaveLength(1)
  })

  test('sets a cookie that is valid in one cluster, and ends with its time, its secret and its credential', async () => {
    const { ask, script, access } = await openApiDoor({ locked: true })
    expect((await ask('POST /api/login', { token: 'no' })).status).toBe(401)
    expect((await ask('POST /api/login', { user: 'ada' })).status).toBe(400)
    const login = await ask('POST /api/login', { user: 'ada', password: 'ada-token' })
    expect(login.json).toEqual({
      locked: true,
      user: 'ada',
      role: 'monitor',
      node: 'n1',
      version: '1.2.3',
    })
    expect(login.headers['set-cookie']![0]).toMatch(
      /^quorate-c1=\S+; Max-Age=43200; HttpOnly; SameSite=Strict$/,
    )
    const statusWith = async (headers: { cookie: string }) =>
      (await ask('GET topics', undefined, headers)).status
    const old = cookieOf(login)
    expect(await statusWith(old)).toBe(200)
    expect(await statusWith({ cookie: old.cookie.replace('.7.1', '.7.2') })).toBe(401)
    const secrets = { proven: () => 'old', accepted: () => ['old'] }
    const loginAfter = (ms: number, clusterId = 'c1') =>
      loginOfCookie(old.cookie.split('=')[2]!, { clusterId, secrets }, Date.now() + ms)
    expect([loginAfter(0)?.login.user, loginAfter(cookieLifetimeMs)]).toEqual(['ada', undefined])
    expect(loginAfter(0, 'c2')).toBeUndefined()

    script.secrets = ['new', 'old']
    const renewed = cookieOf(await ask('POST /api/login', { token: 'ada-token' }))
    expect([await statusWith(old), await statusWith(renewed)]).toEqual([200, 200])
    script.secrets = ['new']
    expect([await statusWith(old), await statusWith(renewed)]).toEqual([401, 200])
    access.adopt(lockedTable(2, { ...ada, credentials: [{ ...ada.credentials[0]!, id: 8 }] }))
    expect(await statusWith(renewed)).toBe(401)
    expect((await ask('POST /api/logout')).headers['set-cookie']![0]).toMatch(
      /^quorate-c1=; Max-Age=0/,
    )
  })

  test('does not let the requests that are pipelined after it be parsed in large slices', async () => {
    const { port } = await openApiDoor({ locked: true })
    const slices = vi.spyOn(PacedSocket.prototype, 'push')
    onTestFinished(() => slices.mockRestore())
    const body = '{"token":"no"}'.padEnd(0x800)
    const check = 'GET /livez HTTP/1.1\r\nhost: a\r\n'
    const socket = connect(port, '127.0.0.1')
    socket.write(
      `POST /api/login HTTP/1.1\r\n${chunkedHeaders}800\r\n${body}\r\n0\r\n\r\n` +
        `${`${check}\r\n`.repeat(100)}${check}connection: close\r\n\r\n`,
    )
    expect((await text(socket)).match(/HTTP\/1.1 200/g)).toHaveLength(101)
    expect(Math.max(...slices.mock.calls.map(([slice]) => slice?.byteLength ?? 0))).toBe(1024)
  })

  test('is taken by a strict node only over TLS or from its proxy, which may ask for a secure cookie', async () => {
    const https = { 'x-forwarded-proto': 'https' }
    const proxied = await openApiDoor({ locked: true, isStrict: true, isProxied: true })
    const login = await proxied.ask('POST /api/login', { token: 'ada-token' }, https)
    expect(login.headers['set-cookie']![0]).toMatch(/; Secure$/)
    const { ask } = await openApiDoor({ locked: true, isStrict: true })
    expect((await ask('POST /api/login', { token: 'ada-token' }, https)).status).toBe(403)
    for (const headers of [bearer, cookieOf(login)]) {
      expect((await ask('GET topics', undefined, headers)).status).toBe(403)
    }
  })
})

describe('long polls and event streams', () => {
  const page = (next: string, ...records: object[]) =>
    ({ records, ended: false, scanned: 0, next }) as never

  test('have a limit of their own, outlast a flood of idle connections, and end with their connection', async () => {
    const limits = { waitingMax: 2, idleConnectionsMax: 3 }
    const { ask, start, calls, script, port } = await openApiDoor({ limits })
    script.serve = (call) => (call.verb === 'receive' ? undefined : call.respond({ ok: true }))
    const receive = ['POST groups/g/topics/t/receive', { waitMs: 20_000 }] as const
    const polls = [start(...receive), start(...receive)]
    await until(() => expect(calls).toHaveLength(2))
    const flood = Array.from({ length: 5 }, () => connect(port, '127.0.0.1').resume())
    await Promise.all(flood.slice(0, 2).map((socket) => once(socket, 'close')))
    expect((await ask(...receive)).json.error.message).toContain('limit of 2 open long polls')
    expect((await ask('POST leases/n1.1/ack')).status).toBe(200)
    expect((await ask('GET /livez')).status).toBe(200)
    expect(calls.map(({ caller }) => caller.closed).slice(0, 2)).toEqual([false, false])
    for (const poll of polls) poll.destroy()
    await until(() => expect(calls.every(({ caller }) => caller.closed)).toBe(true))
    start(...receive)
    await until(() => expect(calls).toHaveLength(4))
  })

  test('refuse a body while the bodies in progress fill their limit', async () => {
    const { ask, start, calls, script } = await openApiDoor({ limits: { bodiesBytesMax: 30 } })
    script.serve = () => {}
    const create = ['PUT topics/t', '{"partitions":1}'] as const
    start(...create)
    await until(() => expect(calls).toHaveLength(1))
    expect((await ask(...create)).json.error.code).toBe('QUORATE_OVERLOADED')
    calls[0]!.respond({ ok: true })
    await until(() => expect(calls[0]!.caller.closed).toBe(true))
    script.serve = (call) => call.respond({ ok: true })
    expect((await ask(...create)).status).toBe(201)
  })

  test('a tail starts at the end, sends each page that has records, and ends with a failure', async () => {
    const { ask, begin, calls, script } = await openApiDoor()
    const pages = [page('p0'), page('p1', { offset: 0 }), page('p2')]
    script.serve = (call) =>
      pages.length > 0
        ? call.respond(pages.shift()!)
        : call.fail(new QuorateError('QUORATE_UNKNOWN_TOPIC'))
    const response = await begin('GET topics/t/tail?key=k')
    expect(response.headers).toMatchObject({
      'content-type': 'text/event-stream',
      'x-accel-buffering': 'no',
    })
    expect((await text(response)).split('\n\n')).toEqual([
      'retry: 1000',
      'id: p0',
      `id: p1\ndata: ${JSON.stringify(page('p1', { offset: 0 }))}`,
      `event: failure\ndata: ${JSON.stringify(errorBody(new QuorateError('QUORATE_UNKNOWN_TOPIC')))}`,
      '',
    ])
    expect(calls.map(({ body }) => body)).toMatchObject([
      { key: 'k', from: 'latest' },
      ...['p0', 'p1', 'p2'].map((after) => ({ key: 'k', after, waitMs: 20_000 })),
    ])
    const id = 'p'.repeat(9000)
    expect((await ask('GET topics/t/tail', undefined, { 'last-event-id': id })).status).toBe(404)
    expect(calls.at(-1)!.body).toMatchObject({ after: id })
    await ask('GET rates/stream', undefined, { 'last-event-id': '17' })
    expect(calls.at(-1)!.body).toEqual({ sinceMs: 17 })
  })

  test('a tail that has caught up pauses longer if its cursor covers many partitions', async () => {
    const { begin, calls, script } = await openApiDoor()
    script.serve = (call) => {
      const next = 'p'.repeat(call.topic === 'wide' ? 1000 : 1)
      call.respond({ records: [], ended: true, scanned: 0, next } as never)
    }
    const countOf = (name: string): number => calls.filter(({ topic }) => topic === name).length
    // `until` advances fake timers by its interval, so a stalled worker cannot end the longer pause.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    await begin('GET topics/wide/tail')
    await begin('GET topics/narrow/tail')
    await until(() => expect(countOf('narrow')).toBeGreaterThan(2))
    expect(countOf('wide')).toBe(1)
  })

  test('a stream sends comments, outlasts a retriable error, and ends when the node stops', async () => {
    const { begin, script } = await openApiDoor({ limits: { heartbeatMs: 100 } })
    const codes: ErrorCode[] = ['QUORATE_NO_LEADER', 'QUORATE_SHUTTING_DOWN']
    script.serve = (call) => {
      script.serve = (later) => later.fail(new QuorateError(codes.shift()!))
      call.respond(page('p0'))
    }
    expect(await text(await begin('GET topics/t/tail'))).toMatch(
      /^retry: 1000\n\nid: p0\n\n(?::\n\n)+$/,
    )
    expect(codes).toEqual([])
  })

  test('a browser is told to reconnect while the node starts or has no quorum, but not after a refusal', async () => {
    const asBrowser = ['GET topics/t/tail', undefined, { accept: 'text/event-stream' }] as const
    const starting = await openApiDoor({ node: () => undefined })
    const { ask, script } = await openApiDoor()
    const failWith = (code: ErrorCode) => {
      script.serve = (call) => call.fail(new QuorateError(code))
      return ask(...asBrowser)
    }
    const answers = [await starting.ask(...asBrowser)]
    for (const code of ['QUORATE_NO_QUORUM', 'QUORATE_TIMEOUT', 'QUORATE_SHUTTING_DOWN'] as const)
      answers.push(await failWith(code))
    for (const { status, headers, bytes } of answers) {
      expect([status, headers['content-type']]).toEqual([200, 'text/event-stream'])
      expect(bytes.toString()).toMatch(/^retry: 1000\n: \{"error":.*\}\n$/)
    }
    expect((await ask('GET topics/t/tail')).status).toBe(503)
    expect((await failWith('QUORATE_UNKNOWN_TOPIC')).status).toBe(404)
  })

  test('a reader that takes nothing is dropped, and nothing more is read for it', async () => {
    const { begin, calls, script } = await openApiDoor({ limits: { slowReaderMs: 100 } })
    const large = page('p', { value: 'x'.repeat(1024 * 1024) })
    script.serve = (call) => call.respond(large)
    await begin('GET topics/t/tail')
    await until(() => expect(calls[0]!.caller.closed).toBe(true))
    // The buffers of the operating system take the first few events.
    expect(calls.length).toBeLessThan(40)
  })

  test.each([
    ['its user loses a right', [{ ...ada, grants: [] }], 'QUORATE_PERMISSION'],
    ['its user is removed', [], 'QUORATE_AUTHENTICATION'],
  ])('end at once when %s', async (_when, users, code) => {
    const { ask, begin, calls, script, access } = await openApiDoor({ locked: true })
    script.serve = (call) => (calls.length === 1 ? call.respond(page('p0')) : undefined)
    const stream = await begin('GET topics/orders/tail', undefined, bearer)
    const seen = collected(stream)
    const poll = ask('GET topics/orders/records?waitMs=20000', undefined, bearer)
    await until(() => expect(calls).toHaveLength(3))
    access.adopt(lockedTable(2, ...users))
    for (const call of calls.slice(1)) call.respond(page('p1', { value: 'too late' }))
    await once(stream, 'end')
    expect(seen.text).toContain(`id: p0\n\nevent: failure\ndata: {"error":{"code":"${code}"`)
    expect((await poll).json.error.code).toBe(code)
  })
})

test('the console is served with strict headers, and says how to build it if it is missing', async () => {
  const consoleFolder = mkdtempSync(join(tmpdir(), 'quorate-console-'))
  onTestFinished(() => rmSync(consoleFolder, { recursive: true }))
  const { ask } = await openApiDoor({ consoleFolder, locked: true })
  expect((await ask('GET /')).bytes.toString()).toContain('has not been built')
  mkdirSync(join(consoleFolder, 'assets'))
  for (const name of ['index.html', 'assets/a-1.js', 'private'])
    writeFileSync(join(consoleFolder, name), name)
  const page = await ask('GET /?from=mail')
  expect(page.bytes.toString()).toBe('index.html')
  expect(page.headers).toMatchObject({
    'content-type': 'text/html; charset=utf-8',
    'cache-control': 'no-cache',
    'content-security-policy': expect.stringMatching(/script-src 'self';.*frame-ancestors 'none'/),
  })
  const script = await ask('GET /assets/a-1.js', undefined, { 'accept-encoding': 'br, gzip' })
  expect(gunzipSync(script.bytes).toString()).toBe('assets/a-1.js')
  expect(script.headers['cache-control']).toContain('immutable')
  for (const path of ['/assets/b.js', '/assets/../private', '/assets/..%2fprivate']) {
    expect((await ask(`GET ${path}`)).status).toBe(404)
  }
})
