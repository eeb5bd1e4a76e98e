// Logins, rights and TLS at the HTTP door, over real sockets.

import { once } from 'node:events'
import { get as getPlain } from 'node:http'
import { get as getSecure } from 'node:https'
import { BlockList, connect } from 'node:net'
import { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { connect as connectSecurely } from 'node:tls'
import { Simulation } from '@quorate/actors/testing'
import { newAuthority, newNodeCertificate } from '@quorate/cli/common/authority'
import { afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { Handshakes } from '../../src/access/handshakes.ts'
import { Logins } from '../../src/access/logins.ts'
import { Quotas } from '../../src/access/quotas.ts'
import { CurrentAccess, type User } from '../../src/access/table.ts'
import { passwordVerifier, tokenVerifier } from '../../src/access/verifiers.ts'
import { type HttpDoor, openHttpDoor } from '../../src/doors/http/http.io.ts'
import { keyPairOf } from '../../src/mesh/key-pair.io.ts'
import type { Certificate } from '../../src/mesh/network.ts'
import { recordingLog } from '../../src/observe/log.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'

const chosen = 'correct: horse battery'
const withToken = (id: number, name: string, role?: User['role']): User => ({
  name,
  ...(role && { role }),
  grants: [],
  credentials: [{ id, verifier: tokenVerifier(`${name}-token`) }],
})
const users = new Map<string, User>(
  [
    withToken(1, 'shop'),
    withToken(2, 'scraper', 'metrics'),
    withToken(3, 'watcher', 'monitor'),
    {
      ...withToken(4, 'ada', 'monitor'),
      credentials: [{ id: 4, verifier: passwordVerifier(chosen, '11'.repeat(16), false) }],
    },
  ].map((user) => [user.name, user]),
)
const bearer = (name: string) => ({ authorization: `Bearer ${name}-token` })
const basic = (user: string, password: string) => ({
  authorization: `Basic ${btoa(`${user}:${password}`)}`,
})

let ca: string
let certificate: Certificate
let door: HttpDoor
let logins: Logins
beforeAll(async () => {
  const authority = await newAuthority('0011223344556677')
  const file = {
    name: 'tls.pem',
    bytes: Buffer.from(await newNodeCertificate(authority, 'n1', ['127.0.0.1'])),
  }
  ca = authority.certificates.join('')
  certificate = keyPairOf(file, file)
})
afterEach(() => door.close())

async function open({
  locked = true,
  isStrict = false,
  hasTable = true,
  isStarting = false,
  proxy = '',
  limits = {},
} = {}) {
  const log = recordingLog()
  const host = new Simulation('http-login').host('n1')
  const table = hasTable ? { index: 4, locked, users } : undefined
  const guard = new Guard(new CurrentAccess(table, isStrict), new Audit(log, host))
  logins = new Logins({ guard, host, nonce: () => 'key' })
  const proxies = new BlockList()
  if (proxy !== '') proxies.addAddress(proxy)
  const checks = () => [{ name: 'peers', ok: false, detail: 'n2 is down' }]
  const sources = {
    live: checks,
    started: checks,
    ready: checks,
    metrics: () => ({ contentType: 'text/plain', body: '', bodySteps: renderMetrics() }),
    nats: () => ({ varz: () => ({}), connz: () => ({}) }),
  }
  const shares = new TimeShares(host)
  const quotas = new Quotas(guard.current, host)
  const access = () => (isStarting ? undefined : { guard, logins, quotas, shares })
  door = await new Promise((resolve, reject) =>
    openHttpDoor(
      {
        address: '127.0.0.1:0',
        sources,
        log,
        access,
        proxies,
        limits,
        certificate: () => certificate,
      },
      (error, opened) => (opened ? resolve(opened) : reject(error)),
    ),
  )
  return log.records
}

async function ask(path: string, headers = {}, scheme = 'http') {
  const get = scheme === 'https' ? getSecure : getPlain
  const [response] = await once(
    get(`${scheme}://${door.address}${path}`, { headers, ca, agent: false }),
    'response',
  )
  return { status: response.statusCode, headers: response.headers, body: await text(response) }
}

const port = () => Number(door.address.split(':')[1])
const dial = () =>
  connect(port(), '127.0.0.1')
    .on('error', () => {})
    .resume()
const closeOf = (socket: NodeJS.EventEmitter) =>
  new Promise((resolve) => socket.on('error', () => {}).on('close', resolve))
const forgedRecord = Buffer.concat([Buffer.from([0x17, 3, 3, 0, 32]), Buffer.alloc(32)])

describe('a locked HTTP door', () => {
  test.each([
    ['/metrics', [401, 401, 403, 200, 200]],
    ['/varz', [401, 401, 403, 200, 200]],
    ['/connz', [401, 401, 403, 403, 200]],
  ])('serves %s only to the role that it needs', async (path, expected) => {
    await open()
    const senders = [{}, bearer('nobody'), bearer('shop'), bearer('scraper'), bearer('watcher')]
    const answers = await Promise.all(senders.map((headers) => ask(path, headers)))
    expect(answers.map(({ status }) => status)).toEqual(expected)
    expect(answers[0]!.headers['www-authenticate']).toMatch(/^Bearer /)
    expect(answers[2]!.body).toContain('user shop lacks the role')
  })

  test.each(['/livez', '/startupz', '/readyz', '/healthz'])(
    'answers %s for everybody, and gives details to the role metrics',
    async (path) => {
      const records = await open()
      const anonymous = await ask(path)
      expect([anonymous.status, records]).toEqual([503, []])
      expect(anonymous.body).toContain('peers')
      expect(anonymous.body).not.toContain('n2')
      expect((await ask(path, bearer('scraper'))).body).toContain('n2 is down')
    },
  )

  test('takes a password or a token by Basic authentication, and slows down guessing', async () => {
    const records = await open()
    expect((await ask('/connz', basic('ada', chosen))).status).toBe(200)
    expect((await ask('/connz', basic('watcher', 'watcher-token'))).status).toBe(200)
    const statuses = []
    for (let guess = 0; guess < 6; guess++)
      statuses.push((await ask('/connz', basic('watcher', `guess ${guess}`))).status)
    expect(statuses).toEqual([401, 401, 401, 401, 401, 503])
    expect((await ask('/connz', basic('watcher', 'watcher-token'))).status).toBe(200)
    for (const authorization of ['Basic', 'Basic !!', 'Digest x', 'watcher-token', 'Bearer'])
      expect((await ask('/connz', { authorization })).status).toBe(401)
    expect(JSON.stringify(records)).not.toMatch(/horse|guess|-token/)
  })

  test('serves HTTPS and plain HTTP on one port, and a strict node takes credentials only over HTTPS', async () => {
    const records = await open({ isStrict: true })
    const claimed = { ...bearer('scraper'), 'x-forwarded-proto': 'https' }
    expect(await ask('/metrics', claimed)).toMatchObject({
      status: 403,
      body: expect.stringContaining('only over HTTPS'),
    })
    expect(records.map(({ event }) => event)).not.toContain('audit.login')
    expect((await ask('/livez')).body).toContain('livez failed')
    expect(await ask('/metrics', bearer('scraper'), 'https')).toMatchObject({
      status: 200,
      body: 'quorate_up 1\n',
    })
  })

  test.each([
    { proxy: '127.0.0.1', forwarded: '10.9.9.9, 192.0.2.7', address: '192.0.2.7' },
    { proxy: '127.0.0.1', forwarded: '192.0.2.7:4711, 127.0.0.1', address: '192.0.2.7' },
    { proxy: '127.0.0.1', forwarded: '192.0.2.7, <b>', address: '127.0.0.1' },
    { proxy: '192.0.2.1', forwarded: '192.0.2.7', address: '127.0.0.1' },
  ])(
    'with the proxy $proxy, audits X-Forwarded-For: $forwarded as $address',
    async ({ proxy, forwarded, address }) => {
      const records = await open({ isStrict: true, proxy })
      const headers = { ...bearer('scraper'), 'x-forwarded-for': forwarded }
      expect(
        (await ask('/metrics', headers, proxy === '127.0.0.1' ? 'http' : 'https')).status,
      ).toBe(200)
      expect(records).toMatchObject([
        { event: 'audit.login', fields: { user: 'scraper', door: 'http', address } },
      ])
    },
  )

  test('closes the oldest silent connection rather than keep a probe out, and survives a broken handshake', async () => {
    const records = await open({ limits: { idleConnectionsMax: 4 } })
    const first = dial()
    const firstClosed = once(first, 'close')
    await once(first, 'connect')
    // The door holds as many connections again that it has turned away.
    await Promise.all(Array.from({ length: 7 }, () => once(dial(), 'connect')))
    expect((await ask('/metrics', bearer('scraper'))).status).toBe(200)
    await firstClosed
    const broken = dial()
    broken.write(Buffer.from([0x16, 3, 1, 0, 4, 9, 0, 0, 0]))
    await closeOf(broken)
    expect((await ask('/metrics', bearer('scraper'), 'https')).status).toBe(200)
    expect(records.filter(({ event }) => event === 'door.protocol-error')).toMatchObject([
      { fields: { kind: 'tls', text: expect.stringMatching(/^ERR_SSL_/) } },
    ])
  })

  test('answers all pipelined requests, but only a few in each turn of the event loop', async () => {
    await open()
    const authenticate = vi.spyOn(logins, 'authenticate')
    const request = 'GET /varz HTTP/1.1\r\nhost: x\r\nauthorization: x\r\n'
    const socket = connect(port(), '127.0.0.1')
    socket.write(`${`${request}\r\n`.repeat(499)}${request}connection: close\r\n\r\n`)
    const answers = text(socket)
    while (authenticate.mock.calls.length === 0) await new Promise(setImmediate)
    expect(authenticate.mock.calls.length).toBeLessThan(100)
    expect((await answers).match(/HTTP\/1.1 401 /g)).toHaveLength(500)
  })

  test('stops reading from a connection while its password waits to be checked', async () => {
    await open()
    const authenticate = vi.spyOn(logins, 'authenticate').mockImplementation(() => () => {})
    dial().write('GET /varz HTTP/1.1\r\nhost: x\r\nauthorization: x\r\n\r\n'.repeat(500))
    while (authenticate.mock.calls.length === 0) await new Promise(setImmediate)
    await ask('/livez')
    const waiting = [...authenticate.mock.calls]
    expect(waiting.length).toBeLessThan(25)
    for (const [, , done] of waiting) done('refused')
    await vi.waitUntil(() => authenticate.mock.calls.length > waiting.length)
  })

  test('refuses to renegotiate TLS, which would escape the limit on handshakes', async () => {
    await open()
    const socket = connectSecurely({ host: '127.0.0.1', port: port(), ca, maxVersion: 'TLSv1.2' })
    await once(socket.resume(), 'secureConnect')
    const outcome = await new Promise((resolve) =>
      socket.on('error', resolve).renegotiate({}, resolve),
    )
    expect(outcome).toMatchObject({ code: 'ERR_SSL_NO_RENEGOTIATION' })
  })

  test('closes a connection after a forged TLS record', async () => {
    await open()
    const plain = dial()
    const tap = new Duplex({
      read() {},
      write: (chunk, _encoding, done) => plain.write(chunk, done),
    })
    const forward = (chunk: Buffer) => void tap.push(chunk)
    plain.on('data', forward)
    const socket = connectSecurely({ socket: tap, host: '127.0.0.1', ca })
    socket.write('GET /livez HTTP/1.1\r\nhost: x\r\n\r\n')
    await once(socket, 'data')
    plain.off('data', forward).write(forgedRecord)
    await vi.waitUntil(() => plain.closed, { timeout: 4000 })
  })
})

test('TLS handshakes wait for their turn while the node starts', async () => {
  await open({ isStarting: true })
  const request = vi.spyOn(Handshakes.prototype, 'request')
  expect((await ask('/livez', {}, 'https')).body).toContain('peers')
  expect(request).toHaveBeenCalledOnce()
  request.mockRestore()
})

describe('an HTTP door that is not locked', () => {
  test('serves a scraper without a login, and audits that locking would refuse it', async () => {
    const records = await open({ locked: false })
    expect((await ask('/metrics')).status).toBe(200)
    expect(records).toMatchObject([
      { event: 'audit.refused', fields: { verb: 'GET /metrics', outcome: 'would-be-refused' } },
    ])
  })

  test('shows nothing while the node does not know whether the cluster is locked', async () => {
    await open({ hasTable: false })
    expect(await ask('/metrics')).toMatchObject({ status: 503, headers: { 'retry-after': '2' } })
  })
})

function* renderMetrics(): Generator<void, string, void> {
  yield
  return 'quorate_up 1\n'
}
