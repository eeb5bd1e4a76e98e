// How a client logs in and when it uses TLS, against a scripted node in simulated time.

import { X509Certificate } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { Simulation } from '@quorate/actors/testing'
import { clusterIdField, joinChunks, type QuorateError } from '@quorate/protocol'
import { readCredentials, type SecretLogin } from '@quorate/protocol/private'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { parseServers } from '../src/common/servers.ts'
import { clientCore } from '../src/connect-with.ts'
import { tokenSource } from '../src/host/login.io.ts'
import { securityOf } from '../src/security.io.ts'
import { type ByteNetwork, byteLinkOpener } from '../src/transport/byte-link.ts'
import type { LinkSecurity } from '../src/transport/handshake.ts'
import type { Link } from '../src/transport/link.ts'
import { bytesOf, textOf } from './support/world.ts'

const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-login-'))
afterAll(() => fs.rmSync(folder, { recursive: true }))
const ca = String(new X509Certificate(rootCertificates[0]!))

function saved(content: string | Uint8Array | object): string {
  const path = join(folder, 'shop.json')
  const isRaw = typeof content === 'string' || content instanceof Uint8Array
  fs.writeFileSync(path, isRaw ? content : JSON.stringify(content))
  return path
}

const infoLine = (info: object) => `INFO ${JSON.stringify(info)}\r\n`
const welcome = `PONG\r\n${infoLine({ [clusterIdField]: 'inner' })}`
const refusal = "-ERR 'Authorization Violation'\r\n"

/** A node that greets with `info` and `after`, and answers a login with `answer`. An empty answer closes the link. */
function scripted(security: () => LinkSecurity, info: object = {}, isLoopback = false) {
  const simulation = new Simulation(1)
  const host = simulation.host('client')
  const node = { answer: welcome, after: '', plain: '', secured: '', dials: 0, hangUp: () => {} }
  const network: ByteNetwork = {
    connect(_address, handlers, open) {
      let side: 'plain' | 'secured' = 'plain'
      let isClosed = false
      const later = (run: () => void) => host.setTimer(() => isClosed || run(), 1)
      const end = () =>
        void later(() => {
          isClosed = true
          handlers.closed()
        })
      node.dials += 1
      node.hangUp = end
      later(() => {
        open({
          isLoopback,
          end,
          destroy: end,
          secure: (_settings, secured) => {
            side = 'secured'
            later(() => secured(() => 'exporter'))
          },
          write: (bytes) => {
            const text = textOf(bytes instanceof Uint8Array ? bytes : joinChunks(bytes))
            node[side] += text
            if (text !== 'PING\r\n') return
            if (node.answer === '') end()
            else later(() => handlers.data(bytesOf(node.answer)))
          },
        })
        handlers.data(bytesOf(infoLine({ [clusterIdField]: 'outer', ...info }) + node.after))
      })
    },
  }
  const { random } = simulation
  const linkOpener = byteLinkOpener(network, host, random, { security })
  const run = (ms: number) => simulation.runUntilTrue(() => false, simulation.nowMs + ms)
  const open = (): Link | Error | undefined => {
    let result: Link | Error | undefined
    const set = (value: Link | Error) => {
      result = value
    }
    linkOpener.open('n1:4222', { opened: set, failed: set, closed: () => {} })
    run(100)
    return result
  }
  const warnings: string[] = []
  const warn = (code: string, text: string) => void warnings.push(`${code}: ${text}`)
  const core = clientCore({ servers: 'n1', host, random, linkOpener, warn })
  const started: (QuorateError | undefined)[] = []
  const start = () => core.start((error) => started.push(error))
  return { node, run, open, core, start, started, warnings }
}

const given = (options: object, url = 'n1') => securityOf(parseServers(url), options)
const token = { token: 'hunter2' }
const [none, offered, required] = [{}, { tls_available: true }, { tls_required: true }]

describe('the choice of TLS', () => {
  test.each([
    ['n1', {}, offered, 'remote', 'plain'],
    ['n1', {}, required, 'loopback', 'secured'],
    ['tls://n1', {}, offered, 'loopback', 'secured'],
    ['n1', { tls: { ca } }, offered, 'loopback', 'secured'],
    ['n1', token, offered, 'loopback', 'plain'],
    ['n1', token, offered, 'remote', 'secured'],
    ['n1', { ...token, tls: false }, offered, 'remote', 'plain'],
  ])('%s with %j and a node with %j at a %s address is %s', (url, options, info, where, side) => {
    const { node, open } = scripted(given(options, url), info, where === 'loopback')
    expect(open()).toMatchObject({ clusterId: 'inner' })
    expect(node).toMatchObject({
      plain: '',
      secured: '',
      [side]: expect.stringMatching(/^CONNECT/),
    })
  })

  test.each([
    ['n1', token, none, 'the credentials were not sent'],
    ['bob:hunter2@n1', {}, none, 'the credentials were not sent'],
    ['tls://n1', {}, none, 'the node has no TLS'],
    ['tls://n1', {}, { ...none, go: 'go1.25.0' }, 'this is a NATS server, not a node'],
    ['n1', { ...token, tls: false }, required, 'the node requires TLS'],
  ])('%s with %j sends nothing to a remote node with %j', (url, options, info, says) => {
    const { node, open } = scripted(given(options, url), info)
    expect(open()).toMatchObject({ message: expect.stringContaining(says) })
    expect(node.plain + node.secured).toBe('')
  })

  test.each(['PONG\r\nPING\r\n', infoLine({}), 'INFO {"x":'])(
    'the bytes %j before the handshake have no effect after it',
    (after) => {
      const { node, open } = scripted(given({ tls: true }), offered)
      Object.assign(node, { after, answer: 'PONG\r\n' })
      // The link does not open without an INFO from inside TLS.
      expect(open()).toBeUndefined()
      node.answer = welcome
      expect(open()).toMatchObject({ clusterId: 'inner' })
      expect(node.plain).toBe('')
    },
  )

  test('a running client warns, and sends nothing, if a node stops offering TLS', () => {
    const info = { ...offered }
    const { node, run, start, warnings } = scripted(given(token), info)
    start()
    run(100)
    info.tls_available = false
    node.hangUp()
    run(10_000)
    expect(warnings).toEqual([expect.stringContaining('n1:4222: the node has no TLS')])
    expect(node.plain).toBe('')
  })
})

describe('a login', () => {
  test('by the cluster secret covers the TLS session, and needs the proof of the node', () => {
    const secretLogin: SecretLogin = (_info, exporter) => ({
      fields: { covers: exporter },
      accepts: (info) => info['proof'] === 'right',
    })
    const { node, open } = scripted(() => ({ secretLogin }), offered, true)
    expect(open()).toMatchObject({ code: 'QUORATE_AUTHENTICATION' })
    expect(node.secured).toContain('"covers":"exporter"')
    node.answer = infoLine({ proof: 'right' }) + welcome
    expect(open()).toMatchObject({ clusterId: 'inner' })
  })

  test('that is refused fails the first connection at once', () => {
    const { node, run, start, started } = scripted(given(token), offered)
    node.answer = refusal
    start()
    run(20_000)
    const detail = 'n1:4222 does not accept the token in the options'
    expect(started).toMatchObject([{ code: 'QUORATE_AUTHENTICATION', detail }])
    expect(node.dials).toBe(1)
  })

  test('that the node does not judge is repeated for ten seconds', () => {
    const { node, run, start, started } = scripted(given(token), offered)
    node.answer = ''
    start()
    run(12_000)
    expect(started).toMatchObject([{ code: 'QUORATE_CONNECTION_FAILED' }])
    start()
    run(8_000)
    node.answer = welcome
    run(2_000)
    expect(started.slice(1)).toEqual([undefined])
  })

  test('that fails at another cluster, as after a restore, warns of that and keeps trying', () => {
    const info = { ...offered }
    const { node, run, start, warnings } = scripted(given(token), info)
    start()
    run(100)
    Object.assign(info, { [clusterIdField]: 'restored' })
    node.answer = refusal
    node.hangUp()
    run(5000)
    expect(warnings).toEqual([expect.stringMatching(/^QUORATE_WRONG_CLUSTER.*"restored".*inner/)])
    expect(node.dials).toBeGreaterThan(2)
  })

  test('that is refused later warns once a minute, and succeeds with a new credentials file', () => {
    const credentials = saved({ token: 'old' })
    const { node, run, core, start, warnings } = scripted(given({ credentials }), offered)
    start()
    run(100)
    node.answer = refusal
    node.hangUp()
    const done = vi.fn()
    run(1_000)
    core.call('$Q.1.list', {}, { deadlineMs: 1_000, repeatable: true }, done)
    run(90_000)
    expect(done.mock.calls).toMatchObject([[{ code: 'QUORATE_AUTHENTICATION' }, undefined]])
    expect(warnings).toEqual(Array(2).fill(expect.stringMatching(/^QUORATE_AUTH.*shop\.json/)))
    saved({ token: 'new' })
    Object.assign(node, { answer: welcome, secured: '' })
    run(2_000)
    expect(core.openLinks).toEqual(['n1:4222'])
    expect(node.secured).toContain('"auth_token":"new"')
  })

  test('takes the token file beside a credentials file, and keeps its token while it is empty', () => {
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    fs.writeFileSync(join(folder, 'token'), 'first\n')
    const { node, open } = scripted(given({ credentials: saved({ tokenFile: 'token' }) }), offered)
    for (const content of ['second', '']) {
      fs.writeFileSync(join(folder, 'token'), content)
      open()
    }
    expect(node.secured.match(/(?<="auth_token":")\w+/g)).toEqual(['second', 'second'])
    expect(warned.mock.calls).toMatchObject([[expect.stringContaining('an empty text'), {}]])
    warned.mockRestore()
  })

  test.each([
    [() => undefined, 'returned undefined'],
    [async () => ({ access_token: 'hunter2' }), 'of type object'],
    [() => 'Bearer hunter2', 'several words'],
    [() => JSON.parse('{'), 'failed: .*JSON'],
    [() => Promise.reject(new Error('fetch failed', { cause: new Error('refused') })), 'refused'],
  ])('by the token function %s fails with "%s"', async (give, says) => {
    const error = await new Promise(tokenSource(give))
    expect(String(error)).toMatch(new RegExp(`^(?!.*hunter2)Error: the token function .*${says}`))
  })

  test('does not show in the error if the other end repeats it', () => {
    const { node, open } = scripted(given(token), offered)
    node.answer = 'CONNECT {"auth_token":"hunter2"}\r\n'
    expect(open()).toMatchObject({ message: 'unreadable bytes' })
  })

  test.each([
    ['a@n1', token, 'one each from a server URL and the options'],
    ['n1', { ...token, user: 'a', password: 'b' }, 'only one of password and token'],
    ['n1', { credentials: '{ "token": "hunter2" }' }, 'not its content'],
    ['n1', { nkeySeed: 'hunter2' }, 'begin with SU'],
    ['n1', { token: () => 'hunter2', tokenFile: 'token' }, 'only one of token and tokenFile'],
    ['n1', { token: Promise.resolve('hunter2') }, 'pass the function itself'],
    ['n1', { tokenFile: 'eyJa.hunter2.b' }, 'not its content'],
    ['n1', { tokenFile: 'no-such-token' }, 'no-such-token does not exist'],
    ['n1', { tls: { keyFile: 'tls.key' } }, 'tls.keyFile needs a certFile'],
    ['n1', { tls: { ca: 'ca.pem' } }, 'not its path'],
    ['n1', { tls: { rejectUnauthorized: false } }, "no option 'rejectUnauthorized'"],
    ['tls://n1', { tls: false }, 'tls is false, but'],
  ])('at %s with %j is refused', (url, options, says) => {
    expect(() => given(options, url)).toThrow(new RegExp(`^(?!.*hunter2).*${says}`))
  })
})

describe('a credentials file', () => {
  const content = { servers: ['tls://a'], user: 'shop', password: 'hunter2', ca }
  const text = `\ufeff${JSON.stringify(content, null, 2).replaceAll('\n', '\r\n')}\r\n`

  test.each(['utf8', 'utf16le'] as const)('may be in %s with a BOM and CRLF', (encoding) => {
    expect(readCredentials(saved(Buffer.from(text, encoding)), fs)).toEqual(content)
  })

  test.each([
    ['', 'is empty'],
    ['{ "token": hunter2 }', 'is not a JSON object'],
    ['-----BEGIN NATS USER JWT-----\nhunter2', 'is a NATS .creds file'],
    [ca, 'is a PEM file'],
    [{ nodes: [], secret: 'hunter2' }, 'is a cluster plan'],
    [{ pass: 'hunter2' }, 'has no password, token or nkeySeed'],
    [{ password: 'hunter2' }, 'password needs a user'],
    [{ token: ['hunter2'] }, 'token must be a non-empty string'],
    ['eyJa.hunter2.b', 'names this file as tokenFile'],
    [{ certFile: '-----BEGIN hunter2' }, 'certFile must be the path of a file'],
    [{ ...token, servers: 'hunter2' }, 'servers must be an array'],
    [{ ...token, ca: 'hunter2' }, 'ca must be a certificate'],
  ])('with %j is refused without being quoted', (wrong, says) => {
    expect(() => readCredentials(saved(wrong), fs)).toThrow(new RegExp(`^(?!.*hunter2).*${says}`))
  })

  test('that becomes unusable is reported once, and its last content stays in use', () => {
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const security = given({ credentials: saved(content) })
    saved('{')
    expect([security(), security()]).toMatchObject(Array(2).fill({ tls: true, ca: [ca] }))
    expect(warned).toHaveBeenCalledOnce()
  })
})
