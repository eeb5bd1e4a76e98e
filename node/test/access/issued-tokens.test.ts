// Tests in simulated time when a node asks the issuer for its keys or redeems a grant, and in which order it checks tokens.
import { Simulation } from '@quorate/actors/testing'
import { describe, expect, test } from 'vitest'
import type { TokenResult } from '../../src/access/external-identity.ts'
import {
  IssuedTokens,
  queuedMax,
  rememberedLengthMax,
  waitingForKeysMax,
} from '../../src/access/issuer/issued-tokens.ts'
import { IssuerKeys, type KeySet } from '../../src/access/issuer/issuer-keys.ts'
import { type Exchanged, GrantQueue, type GrantResult } from '../../src/access/issuer/sign-in.ts'
import { recordingLog } from '../../src/observe/log.ts'

const keySet = (...ids: string[]): KeySet => ({ text: ids.join(), ids })
const unknownKey = { refused: 'the token is not signed with a key of the issuer' }

/** Starts a node whose issuer publishes the key `a`. A token is its key's id, a dot and its subject, and lasts an hour. */
function startNode({ isUp = true, stored = undefined as KeySet | undefined } = {}) {
  const simulation = new Simulation('issuer')
  const host = simulation.host('n1')
  const expiresMs = host.wallMs() + 3_600_000
  const issuer = { isUp, ids: ['a'], latencyMs: 50 }
  const work = { checks: 0, checkMs: 1 }
  const log = recordingLog()
  const keys = new IssuerKeys({
    host,
    log,
    stored,
    fetch(done) {
      const result = issuer.isUp ? keySet(...issuer.ids) : new Error('the issuer is down')
      host.setTimer(() => done(result), issuer.latencyMs)
    },
  })
  const tokens = new IssuedTokens({
    clock: host,
    keys,
    check(token, given, done) {
      const [id = '', subject = ''] = token.split('.')
      const result = given?.ids.includes(id) ? { subject, expiresMs, claims: {} } : 'unknown-key'
      work.checks += 1
      host.setTimer(() => done(id === 'forged' ? { refused: 'forged' } : result), work.checkMs)
    },
  })
  keys.start()
  const send = (token: string, source = 'honest') => {
    const results: TokenResult[] = []
    tokens.verify(token, source, (result) => results.push(result))
    return results
  }
  const pass = (durationMs: number) => simulation.runUntil(simulation.nowMs + durationMs)
  /** Returns the answer that a token has after this time, if it has one. */
  const ask = (token: string, waitMs = 10) => {
    const results = send(token)
    pass(waitMs)
    return results[0]
  }
  return { issuer, work, log, keys, send, pass, ask }
}

describe("the issuer's keys", () => {
  test('a token that arrives during the first fetch waits for it', () => {
    expect(startNode().ask('a.shop', 60)).toMatchObject({ subject: 'shop' })
  })

  test('a removed key stops working within 30 s, also for a remembered token and with a slow issuer', () => {
    const { issuer, ask, pass } = startNode()
    expect(ask('a.shop', 60)).toMatchObject({ subject: 'shop' })
    Object.assign(issuer, { ids: ['b'], latencyMs: 4900 })
    pass(29_000)
    expect(ask('b.shop')).toMatchObject({ subject: 'shop' })
    expect(ask('a.shop', 10_000)).toEqual(unknownKey)
  })

  test('a token with a new key is not refused because of a fetch that began before it', () => {
    const { issuer, ask, pass } = startNode()
    pass(20_010)
    issuer.ids = ['a', 'b']
    expect(ask('b.shop', 3100)).toMatchObject({ subject: 'shop' })
  })

  test('a check that ends after its key was removed does not accept the token', () => {
    const { issuer, work, ask, pass } = startNode()
    pass(19_999)
    issuer.ids = ['b']
    work.checkMs = 100
    expect(ask('a.shop', 5000)).toEqual(unknownKey)
  })

  test("a stranger's unknown keys cause one fetch in 3 s, and a new key still works at once", () => {
    const { issuer, keys, send, pass } = startNode()
    const strangers: TokenResult[][] = []
    let honest: TokenResult[] = []
    for (let step = 0; step < 300; step++) {
      for (let count = 0; count < 20; count++) strangers.push(send(`x${step}.${count}`, 'stranger'))
      if (step === 100) issuer.ids = ['a', 'b']
      if (step === 100) honest = send('b.shop')
      if (step === 132) expect(honest).toMatchObject([{ subject: 'shop' }])
      pass(100)
    }
    expect(keys.startedFetches).toBeLessThanOrEqual(11)
    expect(strangers.filter(({ length }) => length === 0).length).toBeLessThanOrEqual(
      waitingForKeysMax,
    )
    pass(3100)
    const answers = new Set(strangers.map((results) => JSON.stringify(results)))
    expect(answers).toEqual(new Set(['["unchecked"]', JSON.stringify([unknownKey])]))
  })

  test('logins go on during an outage, which is logged every ten minutes, and a new key gets no verdict', () => {
    const { issuer, log, ask, pass } = startNode()
    pass(100)
    issuer.isUp = false
    pass(25 * 60_000)
    expect(ask('a.shop')).toMatchObject({ subject: 'shop' })
    expect(ask('b.shop')).toBe('unchecked')
    Object.assign(issuer, { isUp: true, ids: ['a', 'b'] })
    pass(3100)
    expect(ask('b.shop')).toMatchObject({ subject: 'shop' })
    expect(log.records.map(({ event }) => event)).toEqual([
      'oidc.keys-fetched',
      ...Array(3).fill('oidc.fetch-failed'),
      'oidc.keys-fetched',
    ])
  })

  test('a node that starts during an outage uses its stored keys, and refuses nothing if it has none', () => {
    const stored = keySet('a')
    expect(startNode({ isUp: false, stored }).ask('a.shop')).toMatchObject({ subject: 'shop' })
    expect(startNode({ isUp: false }).ask('a.shop', 60)).toBe('unchecked')
  })
})

describe('the checks of tokens', () => {
  test("a stranger's flood delays another address by only a few checks", () => {
    const { send, pass, ask } = startNode()
    pass(100)
    const flood = Array.from({ length: 2 * queuedMax }, (_, n) => send(`forged.${n}`, 'stranger'))
    expect(flood.filter(({ length }) => length === 0)).toHaveLength(queuedMax + 2)
    expect(ask('a.shop', 3)).toMatchObject({ subject: 'shop' })
  })

  test('a valid token is checked once, and is refused from the moment at which it expires', () => {
    const { work, send, pass, ask } = startNode()
    pass(100)
    ask('a.shop', 3_599_899)
    expect(send('a.shop')).toMatchObject([{ subject: 'shop' }])
    pass(1)
    expect(send('a.shop')).toEqual([{ refused: 'the token has expired' }])
    expect(work.checks).toBe(1)
    expect(ask('a.other')).toEqual({ refused: 'the token has expired' })
  })

  test('the oldest tokens are forgotten, and one that is too long is not checked', () => {
    const { send, pass, ask } = startNode()
    pass(100)
    const long = (index: number) => `a.${index}.`.padEnd(16_384, 'x')
    const count = rememberedLengthMax / 16_384
    for (let index = 0; index <= count; index++) ask(long(index))
    expect([send(long(0)).length, send(long(1)).length]).toEqual([0, 1])
    expect(send(`${long(0)}x`)).toEqual([{ refused: 'the token is longer than 16384 characters' }])
  })
})

describe("the grants of the console's sign-in", () => {
  function startQueue(answerOf: (refreshToken: string) => Exchanged, latencyMs = 20) {
    const simulation = new Simulation('issuer')
    const host = simulation.host('n1')
    const asked: string[] = []
    const queue = new GrantQueue({
      host,
      clientId: 'console',
      idTokens: {
        verify: (azp, _, done) => done({ subject: 'ada', expiresMs: 1, claims: { azp } }),
      },
      exchange(grant, done) {
        const text = 'refreshToken' in grant ? grant.refreshToken : ''
        asked.push(text)
        host.setTimer(() => done(answerOf(text)), latencyMs)
      },
    })
    const redeem = (refreshToken: string, source = 'honest') => {
      const results: GrantResult[] = []
      queue.redeem({ refreshToken }, source, (result) => results.push(result))
      return results
    }
    return { simulation, asked, redeem }
  }

  test("a stranger's grants reach the issuer once a second, and keep nobody from signing in", () => {
    const { simulation, asked, redeem } = startQueue((text) =>
      text === 'made-up' ? { refused: 'no' } : { idToken: 'console', refreshToken: 'next' },
    )
    const flood = Array.from({ length: 500 }, () => redeem('made-up', 'stranger'))
    const honest = redeem('real')
    simulation.runUntil(simulation.nowMs + 2100)
    expect(honest).toMatchObject([{ idToken: { subject: 'ada' }, refreshToken: 'next' }])
    simulation.runUntil(simulation.nowMs + 7900)
    expect(flood.every(({ length }) => length === 1)).toBe(true)
    simulation.runUntil(simulation.nowMs + 60_000)
    expect(asked.length).toBeLessThanOrEqual(11)
  })

  test('a grant is answered once within 10 s, however late the issuer answers', () => {
    const { simulation, redeem } = startQueue(() => ({ idToken: 'console' }), 11_000)
    const results = redeem('real')
    simulation.runUntil(simulation.nowMs + 20_000)
    expect(results).toEqual(['unavailable'])
  })

  test('an ID token that was issued to another client is refused', () => {
    const { simulation, redeem } = startQueue(() => ({ idToken: 'shop' }))
    const results = redeem('real')
    simulation.runUntil(simulation.nowMs + 100)
    expect(results).toEqual([{ refused: 'the ID token was issued to another client than console' }])
  })
})
