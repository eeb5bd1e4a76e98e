// How the HTTP door treats bursts of connections and idle connections, over real sockets and in real time.

import { once } from 'node:events'
import { request } from 'node:https'
import { connect, type Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { connect as connectSecurely, createSecureContext } from 'node:tls'
import { newAuthority, newNodeCertificate } from '@quorate/cli/common/authority'
import { expect, onTestFinished, test, vi } from 'vitest'
import { httpLimits } from '../../../src/doors/http/limits.ts'
import { keyPairOf } from '../../../src/mesh/key-pair.io.ts'
import { openApiDoor } from '../../doors/http-api-door.ts'

/** Opens a door with a certificate. `post` uses a connection of its own, and counts its status or its error. */
async function openSecureDoor(limits = {}) {
  const authority = await newAuthority('0011223344556677')
  const bytes = Buffer.from(await newNodeCertificate(authority, 'n1', ['127.0.0.1']))
  const certificate = keyPairOf({ name: 'tls.pem', bytes }, { name: 'tls.pem', bytes })
  // Without `access`, the door paces the handshakes in real time instead of the simulated time of the logins.
  const door = await openApiDoor({
    certificate: () => certificate,
    access: () => undefined,
    limits,
  })
  const secureContext = createSecureContext({ ca: authority.certificates.join('') })
  const dial = (): Socket => connect(door.port, '127.0.0.1')
  const outcomes: Record<string, number> = {}
  async function post(socket = dial()): Promise<void> {
    const sent = request(`https://127.0.0.1:${door.port}/api/v1/leases/n1.1/ack`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      createConnection: () => connectSecurely({ socket, secureContext, host: '127.0.0.1' }),
    })
    const outcome = await new Promise<string>((resolve) => {
      sent.on('response', (response) => resolve(`${response.resume().statusCode}`))
      sent.on('error', ({ message }) => resolve(message)).end('{}')
    })
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1
  }
  return { ...door, outcomes, dial, post }
}

test('a burst of HTTPS posts is served up to the limit on requests, and the rest gets 503', async () => {
  const { script, calls, outcomes, post } = await openSecureDoor({ answerMs: 60_000 })
  script.serve = () => {}
  const posts: Promise<void>[] = []
  // The clients share the event loop with the door, and starting all of them in one turn would block it for seconds.
  while (posts.length < httpLimits.requestsMax + 50) {
    posts.push(...Array.from({ length: 50 }, () => post()))
    await nextTurn()
  }
  const refused = () => Object.values(outcomes).reduce((sum, count) => sum + count, 0)
  await vi.waitFor(() => expect(calls.length + refused()).toBe(posts.length), 50_000)
  for (const call of calls) call.respond({ ok: true })
  await Promise.all(posts)
  expect(outcomes).toEqual({ 200: httpLimits.requestsMax, 503: 50 })
}, 60_000)

test('connections beyond the limit get 503 even before their handshake, and their requests are not carried out', async () => {
  const { calls, outcomes, dial, post } = await openSecureDoor({ idleConnectionsMax: 20 })
  const sockets = Array.from({ length: 30 }, dial)
  await Promise.all(sockets.map((socket) => once(socket, 'connect')))
  // The door accepts connections in order, so it has accepted all others when it answers a later one.
  await post()
  await Promise.all(sockets.map((socket) => post(socket)))
  expect(outcomes).toEqual({ 200: 20, 503: 11 })
  expect(calls).toHaveLength(20)
})

test('an idle connection stays open for 75 seconds after a login, and is closed early without one', async () => {
  const { port } = await openApiDoor({ locked: true, requestTimeoutMs: 1000 })
  const dial = (): Socket => {
    const socket = connect(port, '127.0.0.1').setEncoding('utf8')
    onTestFinished(() => void socket.destroy())
    return socket
  }
  async function ask(socket: Socket, path: string, header = ''): Promise<string> {
    socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n${header}\r\n`)
    const [answer] = await Promise.race([once(socket, 'data'), once(socket, 'close')])
    return String(answer)
  }
  const login = 'authorization: Bearer ada-token\r\n'
  const users = ['/api/v1/topics', '/metrics'].map((path) => ({ path, socket: dial() }))
  for (const { path, socket } of users)
    expect(await ask(socket, path, login)).toMatch(/^keep-alive: timeout=75\r$/im)
  // These connections become idle later than those of the user, so the user's would be closed first.
  const strangers = ['/livez', '/api/v1/topics'].map(async (path) => {
    const socket = dial()
    expect(await ask(socket, path)).toMatch(/^keep-alive: timeout=1\r$/im)
    await once(socket, 'close')
  })
  await Promise.all(strangers)
  for (const { path, socket } of users) {
    expect(socket.readable).toBe(true)
    expect(await ask(socket, path, login)).toMatch(/^HTTP\/1.1 200/)
  }
})

test.each([
  ['a cluster that needs no login', {}],
  ['a named proxy', { locked: true, isProxied: true }],
])('the connections of %s are kept as long as those of users', async (_name, settings) => {
  const { ask } = await openApiDoor(settings)
  const { headers } = await ask('GET /livez', undefined, { connection: 'keep-alive' })
  expect(headers['keep-alive']).toBe('timeout=75')
})
