// Tokens of an issuer and the console's sign-in at the HTTP door, with a scripted issuer. The full tier has a real one.

import { createHash } from 'node:crypto'
import { text } from 'node:stream/consumers'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { type TokenVerifier, tokenLengthMax } from '../../src/access/external-identity.ts'
import type { GrantResult, SignInGrant } from '../../src/access/issuer/sign-in.ts'
import type { User } from '../../src/access/table.ts'
import { signClaims } from '../../src/access/verifiers.ts'
import { cookieLifetimeMs } from '../../src/doors/http/cookie.ts'
import { ada, lockedTable, openApiDoor } from './http-api-door.ts'

const staff: User = {
  name: 'staff',
  role: 'monitor',
  grants: [],
  credentials: [{ id: 9, verifier: { kind: 'oidc', claim: 'groups', value: 'staff' } }],
}
const minuteMs = 60_000

function tokenUntil(expiresMs: number): string {
  const claims = { sub: 'grace', groups: ['staff'], exp: expiresMs / 1000 }
  return `eyJhbGc.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.signature`
}

const issuer: TokenVerifier = {
  verify(token, _source, done) {
    const claims = JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString())
    done({ subject: claims.sub, expiresMs: claims.exp * 1000, claims })
  },
}

/** Stops the wall clock, which then moves only with `pass`. Timers stay real. */
function stopClock(): void {
  vi.useFakeTimers({ toFake: ['Date'] })
}
const pass = (timeMs: number) => vi.setSystemTime(Date.now() + timeMs)
afterEach(() => void vi.useRealTimers())

async function open() {
  const grants: SignInGrant[] = []
  const script = { nonce: '', result: undefined as GrantResult | undefined }
  const idToken = (subject = 'grace') => {
    const claims = { groups: ['staff'], nonce: script.nonce }
    return { subject, expiresMs: Date.now() + 5 * minuteMs, claims }
  }
  const signIn = {
    issuer: 'https://issuer.test',
    clientId: 'console',
    authorization: () => ({ endpoint: 'https://issuer.test/auth?tenant=a', scopes: ['openid'] }),
    redeem(grant: SignInGrant, _source: string, done: (result: GrantResult) => void) {
      grants.push(grant)
      done(script.result ?? { idToken: idToken(), refreshToken: `refresh-${grants.length}` })
    },
  }
  const door = await openApiDoor({ locked: true, issuer, signIn })
  door.access.adopt(lockedTable(2, ada, staff))
  const redirectUri = `http://127.0.0.1:${door.port}/prefix/`
  /** The cookies of a browser that never lets one expire. */
  const jar = new Map<string, string>()
  async function ask(line: string, body?: object) {
    const answer = await door.ask(line, body, { cookie: [...jar.values()].join('; ') })
    for (const header of answer.headers['set-cookie'] ?? []) {
      const [pair = ''] = header.split(';', 1)
      if (header.includes('Max-Age=0;')) jar.delete(pair.split('=')[0]!)
      else jar.set(pair.split('=')[0]!, pair)
    }
    return answer
  }
  async function begin() {
    const query = new URL((await ask('POST /api/sign-in', { redirectUri })).json.url).searchParams
    script.nonce = query.get('nonce')!
    return { query, response: { redirectUri, state: query.get('state')!, code: 'code' } }
  }
  const finish = (response: object) => ask('POST /api/sign-in-finish', response)
  const signedIn = async () => finish((await begin()).response)
  const renew = () => ask('POST /api/sign-in-renew')
  return { door, signIn, script, grants, idToken, jar, ask, begin, finish, signedIn, renew }
}

describe('a token of the issuer', () => {
  // Guarantee 98.
  test('ends long polls and event streams when it expires, and is then refused as expired', async () => {
    stopClock()
    const { door } = await open()
    const headers = { authorization: `Bearer ${tokenUntil(Date.now() + 20)}` }
    const polls = Promise.withResolvers<void>()
    door.script.serve = (call) => {
      if (door.calls.length === 1) call.respond({ changes: [], next: 'a' })
      if (door.calls.length === 3) polls.resolve()
    }
    const events = text(await door.begin('GET cluster/changes/stream', undefined, headers))
    const poll = door.ask('POST groups/g/topics/t/receive', { waitMs: 20_000 }, headers)
    await polls.promise
    pass(21)
    expect(await events).toMatch(/event: failure\n.*QUORATE_AUTHENTICATION.*token has expired/)
    for (const { status, json } of [await poll, await door.ask('GET topics', undefined, headers)])
      expect([status, json.error.message]).toEqual([401, expect.stringContaining('has expired')])
    const page = await door.ask('GET /metrics', undefined, headers)
    expect([page.status, `${page.bytes}`]).toEqual([401, expect.stringContaining('has expired')])
  })

  test('may have the greatest length in a header and in a login', async () => {
    const { door } = await open()
    const token = tokenUntil(Date.now() + minuteMs).padEnd(tokenLengthMax, 'x')
    for (const authorization of [`Bearer ${token}`, `Basic ${btoa(`staff:${token}`)}`]) {
      const headers = { authorization, 'last-event-id': 'x'.repeat(12_000) }
      expect((await door.ask('GET topics', undefined, headers)).status).toBe(200)
    }
    expect((await door.ask('POST /api/login', { token })).status).toBe(200)
  })

  test('gives a cookie that names its subject and does not outlive it', async () => {
    stopClock()
    const { door, ask } = await open()
    const { headers } = await ask('POST /api/login', { token: tokenUntil(Date.now() + minuteMs) })
    expect(headers['set-cookie']![0]).toContain('Max-Age=60;')
    pass(minuteMs - 2)
    expect((await ask('GET topics')).status).toBe(200)
    expect(door.calls[0]!.caller.login).toEqual({ user: 'staff', credential: 9, subject: 'grace' })
    pass(2)
    expect((await ask('GET topics')).status).toBe(401)
  })
})

test('a login with a password or token gets the cookie that older nodes write and read', async () => {
  stopClock()
  const { ask, jar } = await open()
  await ask('POST /api/login', { token: 'ada-token' })
  const claims = `YWRh.7.${Date.now() + cookieLifetimeMs}`
  const signature = signClaims(signClaims('old', ['quorate cookie key', 'c1']), [claims])
  expect([...jar.values()]).toEqual([`quorate-c1=${claims}.${signature}`])
  expect((await ask('GET /api/session')).json.user).toBe('ada')
})

describe('a sign-in', () => {
  test('proves its code with PKCE, and gives the browser no token', async () => {
    const { door, begin, finish, grants } = await open()
    const { query, response } = await begin()
    // Another tab begins too, and the secret is rotated meanwhile.
    const later = await begin()
    door.script.secrets = ['new', 'old']
    expect((await finish(response)).json.error.message).toContain('belongs to another sign-in')
    const { json, headers } = await finish(later.response)
    expect(json).toMatchObject({ user: 'staff', subject: 'grace', signIn: true })
    const { codeVerifier } = grants[0] as { codeVerifier: string }
    expect(Object.fromEntries(query)).toMatchObject({
      tenant: 'a',
      redirect_uri: response.redirectUri,
      code_challenge: createHash('sha256').update(codeVerifier).digest('base64url'),
      code_challenge_method: 'S256',
    })
    expect([...query.values()]).not.toContain(codeVerifier)
    const parts = headers['set-cookie']!.join().split(/[=.;]/)
    expect(parts.map((part) => Buffer.from(part, 'base64url')).join()).not.toContain('refresh-')
  })

  test('asks the issuer nothing for another browser, URL or state, or after 15 minutes', async () => {
    stopClock()
    const { ask, begin, finish, grants, jar } = await open()
    const planted = (await begin()).response
    jar.clear()
    const answers = [await finish(planted)]
    const { response } = await begin()
    answers.push(
      await finish(planted),
      await finish({ ...response, redirectUri: `${response.redirectUri}other/` }),
      await finish({ ...response, state: response.state.replace('.1', '.2') }),
      await finish({ ...planted, code: undefined, error: 'x', errorDescription: 'call us' }),
    )
    pass(15 * minuteMs)
    answers.push(await finish(response))
    for (const { status, json } of answers)
      expect([status, json.error.message]).toEqual([
        401,
        expect.stringMatching(/^this sign-in has/),
      ])
    expect(grants).toEqual([])
    const own = response.redirectUri
    for (const redirectUri of ['https://other.test/', `${own}?next=a`, `${own}#a`, '/', 'data:,'])
      expect((await ask('POST /api/sign-in', { redirectUri })).status, redirectUri).toBe(400)
  })

  test('is renewed once for each ID token, outlasts an outage, and ends after 12 hours', async () => {
    stopClock()
    const { ask, signedIn, renew, grants, script } = await open()
    expect((await signedIn()).json.renewInMs).toBe(4 * minuteMs)
    pass(4 * minuteMs)
    await renew()
    await renew()
    pass(10 * minuteMs)
    script.result = 'unavailable'
    expect([(await renew()).status, (await ask('GET topics')).status]).toEqual([503, 401])
    script.result = undefined
    pass(cookieLifetimeMs - 15 * minuteMs)
    expect((await renew()).json).toMatchObject({ user: 'staff', renewInMs: minuteMs })
    pass(minuteMs)
    expect((await renew()).json).toEqual({ locked: true, signIn: true })
    expect(grants.slice(1)).toEqual([1, 2, 2].map((at) => ({ refreshToken: `refresh-${at}` })))
  })

  test('ends when the issuer refuses it, its subject changes or its user is removed', async () => {
    stopClock()
    const { door, ask, signedIn, renew, script, idToken } = await open()
    const endings = [
      () => Object.assign(script, { result: { refused: 'the issuer answered invalid_grant' } }),
      () => Object.assign(script, { result: { idToken: idToken('mallory') } }),
      () => door.access.adopt(lockedTable(3, ada)),
    ]
    for (const end of endings) {
      script.result = undefined
      await signedIn()
      pass(4 * minuteMs)
      end()
      expect((await renew()).status).toBe(401)
      expect((await ask('GET /api/session')).json).toEqual({ locked: true, signIn: true })
    }
  })

  test("sends no code or refresh token to another issuer, after the node's has changed", async () => {
    stopClock()
    const { signIn, begin, finish, signedIn, renew, grants } = await open()
    await signedIn()
    const { response } = await begin()
    signIn.issuer = 'https://other.test'
    pass(5 * minuteMs)
    expect([(await finish(response)).status, (await renew()).json.user]).toEqual([401, undefined])
    expect(grants).toHaveLength(1)
  })

  test('is not renewed after a logout or another login, or with a refresh token that fits no cookie', async () => {
    stopClock()
    const { ask, begin, finish, signedIn, script, idToken } = await open()
    for (const [line, body] of [
      ['POST /api/logout'],
      ['POST /api/login', { token: 'ada-token' }],
    ] as const) {
      await signedIn()
      await ask(line, body)
      expect((await ask('GET /api/session')).json.renewInMs).toBeUndefined()
    }
    const { response } = await begin()
    script.result = { idToken: idToken(), refreshToken: 'x'.repeat(4000) }
    const { json, headers } = await finish(response)
    expect([json.user, json.renewInMs]).toEqual(['staff', 5 * minuteMs])
    expect(headers['set-cookie']!.join().length).toBeLessThan(1000)
  })
})
