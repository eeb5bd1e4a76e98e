// Tests a node's requests against small HTTPS servers: an issuer that misbehaves, and one that answers as the API server of
// Kubernetes does.
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Simulation } from '@quorate/actors/testing'
import type { TokenResult } from '@quorate/node/access/external-identity'
import {
  IssuerClient,
  type IssuerClientOptions,
} from '@quorate/node/access/issuer/issuer-client.io'
import { parseServerConfig } from '@quorate/node/config/config'
import { openIssuer } from '@quorate/node/config/issuer.io'
import { recordingLog } from '@quorate/node/observe/log'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { ClientCertificates } from '../../src/process/client-certificates.ts'
import { SigningKey } from '../../src/process/signing-key.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-issuer-'))
afterAll(() => rmSync(folder, { recursive: true }))
const authority = await ClientCertificates.create(folder)
const certificate = await authority.issue({ dnsNames: ['127.0.0.1'], flaw: 'server-only' })
const key = new SigningKey()
const discoveryPath = '/.well-known/openid-configuration'

type Page = object | ((response: ServerResponse, request: IncomingMessage) => void)

/** Starts an issuer whose `pages` a test can change. `logins` has the Authorization header of each request. */
async function serve() {
  const pages: Record<string, Page> = { '/keys': { keys: [key.jwk()] } }
  const logins: (string | undefined)[] = []
  const server = createServer(certificate, (request, response) => {
    const page = pages[request.url ?? '']
    logins.push(request.headers.authorization)
    if (typeof page === 'function') page(response, request)
    else response.writeHead(page ? 200 : 404).end(JSON.stringify(page))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  pages[discoveryPath] = { issuer: url, jwks_uri: `${url}/keys` }
  const fetchKeys = (options: Partial<IssuerClientOptions> = {}) =>
    new IssuerClient({ issuer: url, ca: async () => [authority.ca], ...options }).fetchKeys()
  return { url, pages, logins, fetchKeys }
}

const redirect = (location: string) => (response: ServerResponse) =>
  response.writeHead(302, { location }).end()

describe('fetching the keys', () => {
  test.for<[string, string, Page]>([
    ['calls itself https://other.test', discoveryPath, { issuer: 'https://other.test' }],
    [
      'redirect http://127.0.0.1:1/keys does not use https',
      '/keys',
      redirect('http://127.0.0.1:1/keys'),
    ],
    ['redirects too often', '/keys', redirect('/keys')],
    ['is not a JSON object', '/keys', (response) => response.end('<html>')],
    ['is not a JSON Web Key Set', '/keys', { keys: [null] }],
    ['give --oidc-token-file', discoveryPath, (response) => response.writeHead(401).end()],
    ['larger than 256 KiB', '/keys', (response) => response.write(' '.repeat(300_000))],
  ])('fails with "%s"', async ([why, path, page]) => {
    const { pages, fetchKeys } = await serve()
    pages[path] = page
    await expect(fetchKeys()).rejects.toThrow(why)
  })

  test('refuses a jwks_uri without HTTPS, and an unknown authority', async () => {
    const { url, pages, fetchKeys } = await serve()
    await expect(fetchKeys({ ca: undefined })).rejects.toThrow('give --oidc-ca')
    pages[discoveryPath] = { issuer: url, jwks_uri: 'http://127.0.0.1:1/keys' }
    await expect(fetchKeys()).rejects.toThrow('jwks_uri http://127.0.0.1:1/keys does not use https')
  })

  test('gives up on a response that never ends', async () => {
    const { pages, fetchKeys } = await serve()
    pages[discoveryPath] = (response) => response.write('{')
    await expect(fetchKeys({ timeoutMs: 50 })).rejects.toThrow('has not answered within 50 ms')
  })

  test("sends the node's token to no other host, whether a document or a redirect names it", async () => {
    const [issuer, other] = [await serve(), await serve()]
    const token = async () => 'secret'
    issuer.pages['/keys'] = redirect(`${other.url}/keys`)
    expect((await issuer.fetchKeys({ token })).ids).toEqual([key.id])
    issuer.pages[discoveryPath] = { issuer: issuer.url, jwks_uri: `${other.url}/keys` }
    expect((await issuer.fetchKeys({ token })).ids).toEqual([key.id])
    expect(other.logins).toEqual([undefined, undefined])
  })
})

describe('a node with an issuer', () => {
  const configOf = (flags: object) =>
    parseServerConfig({ flags: { data: folder, ...flags }, environment: {} })

  /** The node's timers are simulated, so only `refresh` starts another fetch. */
  async function open(flags: object) {
    const simulation = new Simulation('issuer')
    const log = recordingLog()
    const config = configOf({ oidcAudience: 'quorate', oidcCa: authority.caFile, ...flags })
    const dependencies = { disk: createNodeDisk(), host: simulation.host('n1'), log }
    const { verifier, signIn } = await openIssuer(config, dependencies)
    const verify = (claims: object, signer = key) => {
      const exp = Date.now() / 1000 + 600
      const token = signer.sign({ iss: config.oidcIssuer, aud: ['quorate'], exp, ...claims })
      return new Promise<TokenResult>((resolve) => verifier.verify(token, 'client', resolve))
    }
    return { verify, signIn, log, refresh: () => simulation.runUntil(simulation.nowMs + 20_000) }
  }

  test('accepts the tokens of Kubernetes, whose API server needs the current token of the pod', async () => {
    const [server, external] = [await serve(), await serve()]
    const oidcTokenFile = join(folder, 'token')
    let [podToken, signer] = ['first', key]
    const guarded =
      (body: () => object): Page =>
      (response: ServerResponse, { headers }: IncomingMessage) =>
        response
          .writeHead(headers.authorization === `Bearer ${podToken}` ? 200 : 401)
          .end(JSON.stringify(body()))
    const discovery = { issuer: server.url, jwks_uri: `${external.url}/openid/v1/jwks` }
    server.pages[discoveryPath] = guarded(() => discovery)
    server.pages['/openid/v1/jwks'] = guarded(() => ({ keys: [signer.jwk()] }))
    writeFileSync(oidcTokenFile, 'first\n')
    const { verify, refresh } = await open({ oidcIssuer: server.url, oidcTokenFile })
    const sub = 'system:serviceaccount:default:shop'
    expect(await verify({ sub })).toMatchObject({ subject: sub })
    podToken = 'second'
    signer = new SigningKey()
    writeFileSync(oidcTokenFile, podToken)
    refresh()
    expect(await verify({ sub }, signer)).toMatchObject({ subject: sub })
    expect(external.logins).toEqual([])
  })

  test('uses its stored keys during an outage, unless they are damaged or from another issuer', async () => {
    const [{ url, pages }, other] = [await serve(), await serve()]
    const data = mkdtempSync(join(folder, 'node-'))
    const login = async (oidcIssuer: string) => {
      const { verify, log } = await open({ data, oidcIssuer })
      await vi.waitUntil(() => log.records.length > 0, { interval: 5, timeout: 10_000 })
      return verify({ sub: 'shop' })
    }
    await login(url)
    delete pages[discoveryPath]
    delete other.pages[discoveryPath]
    expect(await login(url)).toMatchObject({ subject: 'shop' })
    expect(await login(other.url)).toBe('unchecked')
    writeFileSync(join(data, 'issuer-keys'), '{}')
    expect(await login(url)).toBe('unchecked')
  })

  test('uses keys that it cannot store, logs that once, and stores them when it can', async () => {
    const { url } = await serve()
    const data = join(folder, 'missing')
    const { verify, log, refresh } = await open({ data, oidcIssuer: url })
    const fetchAgain = async () => {
      // A token with an unknown key is refused only after a further fetch.
      let isJudged = false
      void verify({ sub: 'shop' }, new SigningKey()).then(() => (isJudged = true))
      const poll = () => {
        refresh()
        return isJudged
      }
      await vi.waitUntil(poll, { interval: 5, timeout: 10_000 })
    }
    await fetchAgain()
    expect(await verify({ sub: 'shop' })).toMatchObject({ subject: 'shop' })
    expect(log.records.map(({ event }) => event)).toEqual([
      'oidc.keys-unsaved',
      'oidc.keys-fetched',
    ])
    mkdirSync(data)
    await fetchAgain()
    expect(readFileSync(join(data, 'issuer-keys'), 'utf8')).toContain(key.id)
  })

  const refusal = (code: string) => ({ refused: `the issuer has answered with ${code}` })
  test.for<[number, object, unknown]>([
    [400, { error: 'invalid_grant', error_description: 'the-grant' }, refusal('invalid_grant')],
    [400, { error: 'the-grant is wrong' }, refusal('an error')],
    [401, { error: 'invalid_client' }, { refused: expect.stringContaining('--oidc-client-id') }],
    [200, { access_token: 'the-grant' }, { refused: 'the issuer has sent no ID token' }],
    [200, { id_token: 'the-grant' }, { refused: 'the token is malformed' }],
    [307, {}, 'unavailable'],
    [503, { error: 'the-grant' }, 'unavailable'],
  ])('reports a grant that the issuer answers with %i %j', async ([status, body, result]) => {
    const { url, pages } = await serve()
    pages[discoveryPath] = { ...pages[discoveryPath], token_endpoint: `${url}/token` }
    pages['/token'] = (response: ServerResponse) =>
      response.writeHead(status, { location: '/keys' }).end(JSON.stringify(body))
    const { signIn, log } = await open({ oidcIssuer: url, oidcClientId: 'console' })
    await vi.waitUntil(() => log.records.length > 0, { interval: 5, timeout: 10_000 })
    const grant = { refreshToken: 'the-grant' }
    expect(await new Promise((done) => signIn?.redeem(grant, 'client', done))).toEqual(result)
    const isLogged = log.records.some(({ event }) => event === 'oidc.sign-in-unavailable')
    expect(isLogged).toBe(result === 'unavailable')
    expect(JSON.stringify(log.records)).not.toContain('the-grant')
  })

  test.for(['client_secret_basic', 'client_secret_post'])(
    "redeems a code with the console's secret by %s, and takes the ID token nowhere else",
    async (method) => {
      const { url, pages, logins } = await serve()
      pages[discoveryPath] = {
        ...pages[discoveryPath],
        authorization_endpoint: `${url}/auth`,
        token_endpoint: `${url}/token`,
        token_endpoint_auth_methods_supported: [method],
        scopes_supported: ['openid', 'email', 'phone'],
      }
      const claims = { iss: url, aud: 'console', sub: 'ada', exp: Date.now() / 1000 + 600 }
      let form = new URLSearchParams()
      pages['/token'] = async (response: ServerResponse, request: IncomingMessage) => {
        form = new URLSearchParams(await text(request))
        response.end(JSON.stringify({ id_token: key.sign(claims), refresh_token: 'next' }))
      }
      const oidcClientSecretFile = join(folder, 'secret')
      writeFileSync(oidcClientSecretFile, 'a:b\n')
      const flags = { oidcIssuer: url, oidcClientId: 'console', oidcClientSecretFile }
      const { verify, signIn } = await open(flags)
      expect(await verify(claims)).toEqual({ refused: 'the token is not for the audience quorate' })
      expect(signIn?.authorization()).toEqual({
        endpoint: `${url}/auth`,
        scopes: ['openid', 'email'],
      })
      const grant = { code: 'code', codeVerifier: 'verifier', redirectUri: 'https://a.test/' }
      const result = await new Promise((resolve) => signIn?.redeem(grant, 'client', resolve))
      expect(result).toMatchObject({ idToken: { subject: 'ada' }, refreshToken: 'next' })
      expect([logins.at(-1), form.get('client_secret')]).toEqual(
        method === 'client_secret_post'
          ? [undefined, 'a:b']
          : [`Basic ${btoa('console:a%3Ab')}`, null],
      )
    },
  )

  const usual = { oidcIssuer: 'https://127.0.0.1:1', oidcAudience: 'quorate' }
  test.for<[object, string]>([
    [{ ...usual, oidcIssuer: 'http://login.example.com' }, 'needs https'],
    [{ ...usual, oidcIssuer: 'http://127.0.0.1.example.com' }, 'needs https'],
    [{ ...usual, oidcIssuer: 'login.example.com' }, 'is not an https URL'],
    [{ ...usual, oidcIssuer: 'https://a:secret@example.com' }, 'must not contain a login'],
    [{ ...usual, oidcIssuer: `https://example.com${discoveryPath}` }, 'leave out /.well-known'],
    [{ oidcIssuer: usual.oidcIssuer }, 'needs --oidc-audience'],
    [{ oidcAudience: 'quorate' }, 'needs --oidc-issuer'],
    [{ ...usual, oidcScope: ['email'] }, 'needs --oidc-client-id'],
    [{ ...usual, oidcClientId: 'quorate' }, 'are both quorate'],
    [{ ...usual, oidcTokenFile: 'eyJhbGci.eyJzdWIi.c2ln' }, "takes a file's path, not its content"],
  ])('does not start with %j', ([flags, why]) => {
    expect(() => configOf(flags)).toThrow(why)
  })

  test('does not start with a file that it cannot use', async () => {
    const missing = open({ ...usual, oidcTokenFile: join(folder, 'none') })
    await expect(missing).rejects.toThrow('none does not exist')
    await expect(open({ ...usual, oidcTokenFile: certificate.keyFile })).rejects.toThrow('one line')
  })
})
