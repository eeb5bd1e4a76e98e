// How a client renews its token, against scripted nodes in simulated time. A node ends a login when its token expires.

import type { Host } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import { joinChunks, type QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { clientCore } from '../src/connect-with.ts'
import { type ByteNetwork, byteLinkOpener } from '../src/transport/byte-link.ts'
import { TokenRenewal } from '../src/transport/token-renewal.ts'
import { bytesOf, textOf } from './support/world.ts'

const minute = 60_000
const hour = 60 * minute

type Source = (done: (result: string | Error) => void) => void

function scriptedNodes(nodeHost: Host, canRelogIn: boolean) {
  const nodes = { dials: 0, logins: 0, expired: 0, refusal: '', hangUps: new Set<() => void>() }
  const network: ByteNetwork = {
    connect(_address, handlers, open) {
      let isClosed = false
      let expiresMs = 0
      const later = (run: () => void, ms = 1) => nodeHost.setTimer(() => isClosed || run(), ms)
      const say = (text: string) => later(() => handlers.data(bytesOf(text)))
      const end = (error?: string): void => {
        if (error !== undefined) say(`-ERR '${error}'\r\n`)
        later(() => {
          isClosed = true
          handlers.closed()
        }, 2)
        expiresMs = 0
      }
      const logIn = (token: string): void => {
        const { exp } = JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString())
        const leftMs = Math.round(exp * 1000 - nodeHost.wallMs())
        if (nodes.refusal || leftMs <= 0) {
          end(nodes.refusal || 'Authorization Violation')
          return
        }
        nodes.logins += 1
        expiresMs = exp * 1000
        later(() => {
          if (expiresMs !== exp * 1000) return
          nodes.expired += 1
          end('User Authentication Expired')
        }, leftMs)
      }
      const write = (text: string): void => {
        const inbox = /^PUB \$Q\.1\.clock (\S+)/.exec(text)?.[1]
        const clock = JSON.stringify({ nowMs: nodeHost.wallMs(), nodes: [] })
        if (text.startsWith('CONNECT')) logIn(JSON.parse(text.slice(8)).auth_token)
        else if (text === 'PING\r\n' && expiresMs > 0) say('PONG\r\n')
        else if (inbox !== undefined) say(`MSG ${inbox} 1 ${clock.length}\r\n${clock}\r\n`)
      }
      nodes.dials += 1
      nodes.hangUps.add(() => end())
      later(() => {
        open({
          isLoopback: true,
          end: () => end(),
          destroy: () => end(),
          write: (bytes) => write(textOf(bytes instanceof Uint8Array ? bytes : joinChunks(bytes))),
        })
        say(`INFO ${JSON.stringify({ quorate_relogin: canRelogIn })}\r\n`)
      })
    },
  }
  return { nodes, network }
}

function scene({ wallOffsetMs = 0, canRelogIn = true } = {}) {
  const simulation = new Simulation(1)
  const host = simulation.host('client', { wallOffsetMs })
  const nodeHost = simulation.host('nodes')
  const { nodes, network } = scriptedNodes(nodeHost, canRelogIn)
  let serial = 0
  const issue = (lifetimeMs = 5 * minute, ageMs = 0): string => {
    const iat = (nodeHost.wallMs() - ageMs) / 1000
    const claims = { iss: 'https://issuer', sub: 'shop', iat, exp: iat + lifetimeMs / 1000 }
    serial += 1
    return `eyJhbGc.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.hunter${serial}`
  }
  const warnings: string[] = []
  const warn = (_code: string, text: string) => void warnings.push(text)
  const issuer = { calls: 0, source: ((done) => done(issue())) as Source }
  const source: Source = (done) => {
    issuer.calls += 1
    issuer.source(done)
  }
  const tokens = new TokenRenewal({ host, name: 'the function', source, warn })
  const security = () => ({ login: { name: 'the token', tokens } })
  const { random } = simulation
  const linkOpener = byteLinkOpener(network, host, random, { security })
  const core = clientCore({ servers: 'n1,n2', host, random, linkOpener, warn })
  const started: (QuorateError | undefined)[] = []
  const run = (ms: number): void => {
    let isOver = false
    nodeHost.setTimer(() => {
      isOver = true
    }, ms)
    simulation.runUntilTrue(() => isOver, simulation.nowMs + ms + 1)
  }
  const start = (ms = 100): void => {
    core.start((error) => started.push(error))
    run(ms)
  }
  const hangUp = (): void => {
    for (const each of nodes.hangUps) each()
  }
  return { nodes, issuer, issue, host, core, start, started, run, hangUp, warnings }
}

const undisturbed = { dials: 2, expired: 0 }

// Guarantee 98.
describe('connections outlast their tokens', () => {
  test.each([0, 3 * hour, -3 * hour])(
    'with one call for all of them at each half of a lifetime, if the clock is off by %i ms',
    (wallOffsetMs) => {
      const { nodes, issuer, start, run, warnings } = scene({ wallOffsetMs })
      start()
      run(hour + minute)
      expect(nodes).toMatchObject({ ...undisturbed, logins: 50 })
      expect([issuer.calls, warnings]).toEqual([25, []])
    },
  )

  test('if the first token is nearly used up, and the clock is behind', () => {
    const { nodes, issuer, issue, start, run } = scene({ wallOffsetMs: -hour })
    issuer.source = (done) => done(issuer.calls === 1 ? issue(hour, hour - 5000) : issue())
    start()
    run(10 * minute)
    expect(nodes).toMatchObject(undisturbed)
  })

  test('if the source returns the same token until a second before it expires', () => {
    const { nodes, issuer, issue, host, start, run, warnings } = scene()
    let cached = { token: '', untilMs: -1 }
    issuer.source = (done) => {
      const nowMs = host.monotonicMs()
      if (nowMs > cached.untilMs) cached = { token: issue(), untilMs: nowMs + 5 * minute - 1000 }
      done(cached.token)
    }
    start()
    run(16 * minute)
    expect([nodes, warnings]).toMatchObject([{ ...undisturbed, logins: 8 }, []])
    expect(issuer.calls).toBeLessThan(100)
  })

  test.each<[string, (done: (result: string | Error) => void, expired: string) => void, RegExp[]]>([
    ['fails', (done) => done(new Error('it is down')), [/^it is down\. .* keeps/, /^it is down/]],
    ['hangs', () => {}, [/^the function has not returned within 10s/, /has not returned/]],
    ['returns an expired token', (done, expired) => done(expired), []],
  ])('if the source %s for two minutes', (_, trouble, said) => {
    const { nodes, issuer, issue, start, run, hangUp, core, warnings } = scene()
    const healthy = issuer.source
    start()
    issuer.source = (done) => trouble(done, issue(minute, hour))
    run(4 * minute)
    // New connections still get the token that is valid.
    hangUp()
    run(30_000)
    expect(core.openLinks).toHaveLength(1)
    issuer.source = healthy
    run(10 * minute)
    expect(nodes).toMatchObject({ dials: 3, expired: 0 })
    expect(warnings).toEqual(said.map((text) => expect.stringMatching(text)))
    expect(issuer.calls).toBeLessThan(25)
  })

  test.each([7000, 15_000])('if each call takes %i ms', (ms) => {
    const { nodes, issuer, issue, host, start, started } = scene()
    issuer.source = (done) => host.setTimer(() => done(issue()), issuer.calls === 1 ? 7000 : ms)
    start(20 * minute)

    expect([started, nodes.expired]).toEqual([[undefined], 0])
  })
})

describe('after a login has expired', () => {
  test('the client says why it has no token, and connects when it has one', () => {
    const { nodes, issuer, core, start, run, warnings } = scene()
    const healthy = issuer.source
    start()
    issuer.source = (done) => done(new Error('it is down'))
    run(10 * minute)
    expect([nodes.expired, core.openLinks]).toEqual([2, []])
    expect(warnings.at(-1)).toMatch(/^no connection to n\d:4222: it is down/)
    expect(issuer.calls).toBeLessThan(70)
    issuer.source = healthy
    run(12_000)
    expect(core.openLinks).toHaveLength(1)
  })

  test('a source that is late with the next token fails no call for good', () => {
    const { issuer, issue, core, start, run } = scene()
    const [healthy, token] = [issuer.source, issue()]
    issuer.source = (done) => done(token)
    start(5 * minute + 100)
    const errors: unknown[] = []
    core.call('$Q.1.list', {}, { deadlineMs: 1000, repeatable: true }, (each) => errors.push(each))
    run(2000)
    const message = expect.stringContaining('the function has no newer one yet')
    expect(errors).toMatchObject([{ code: 'QUORATE_CONNECTION_FAILED', retriable: true, message }])
    issuer.source = healthy
    run(12_000)
    expect(core.openLinks).toHaveLength(1)
  })

  test('at a node that takes no second CONNECT, the client connects again at once', () => {
    const { nodes, core, start, run, warnings } = scene({ canRelogIn: false })
    start()
    run(5 * minute + 100)
    expect(nodes).toMatchObject({ dials: 3, logins: 3, expired: 2 })
    expect([core.openLinks.length, warnings]).toEqual([1, []])
  })
})

describe('a refused token', () => {
  test.each([
    [0, /iss "https:\/\/issuer", aud missing, sub "shop", exp 2.*--oidc-audience/],
    [hour, /It has expired/],
  ])('that is %i ms old is described, but not shown', (ageMs, says) => {
    const { nodes, issuer, issue, start, started } = scene()
    nodes.refusal = 'Authorization Violation'
    issuer.source = (done) => done(issue(minute, ageMs))
    start()
    const message = expect.stringMatching(says)
    expect(started).toMatchObject([{ code: 'QUORATE_AUTHENTICATION', message }])
    expect(started[0]?.message).not.toMatch(/hunter|eyJ/)
  })

  test('is replaced, but not so often that the issuer is flooded', () => {
    const { nodes, issuer, start, run, hangUp } = scene()
    start()
    run(1000)
    nodes.refusal = 'Authorization Violation'
    hangUp()
    run(1000)
    expect(issuer.calls).toBeGreaterThan(1)
    run(10 * minute)
    expect(issuer.calls).toBeLessThan(70)
  })
})

test.each<[string, Source]>([
  ['it is down', (done) => done(new Error('it is down'))],
  ['the function has not returned', () => {}],
])('the first connection fails with "%s" if the source gives no token', (says, source) => {
  const { issuer, start, started } = scene()
  issuer.source = source
  start(20_000)
  const message = expect.stringContaining(`n1:4222 and n2:4222 (${says}`)
  expect(started).toMatchObject([{ code: 'QUORATE_CONNECTION_FAILED', message }])
})

test('a client with too many connections keeps trying, and says why', () => {
  const { nodes, issuer, core, start, started, run, hangUp, warnings } = scene()
  nodes.refusal = 'maximum account active connections exceeded'
  start(5000)
  nodes.refusal = ''
  run(2000)
  expect(started).toEqual([undefined])
  nodes.refusal = 'maximum connections exceeded'
  hangUp()
  run(100)
  const errors: unknown[] = []
  core.call('$Q.1.list', {}, { deadlineMs: 1_000, repeatable: true }, (error) => errors.push(error))
  run(30_000)
  const why = expect.stringContaining('too many connections')
  expect([errors, warnings]).toMatchObject([[{ message: why }], [why]])
  nodes.refusal = ''
  run(2000)
  expect([core.openLinks.length, issuer.calls]).toEqual([1, 1])
})

test('a closed client calls its source no more', () => {
  const { issuer, core, start, run } = scene()
  start()
  core.close()
  run(hour)
  expect(issuer.calls).toBe(1)
})
