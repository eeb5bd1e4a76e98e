// Certificates, tokens of a real issuer and the console's sign-in at the HTTP door of three real nodes. The browser reaches
// the console through a reverse proxy that adds a path prefix, sends each request to the next node, and has a client
// certificate of its own.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { launchBrowser, untilLoaded } from '../../../src/console/browser.ts'
import type { CertificateRequest } from '../../../src/process/client-certificates.ts'
import { LoginCluster } from '../../../src/process/login-cluster.ts'
import { needs } from '../../support/needs.ts'

const proxyAddress = '127.0.0.2'
const prefix = '/tools/quorate'

let site: LoginCluster
let proxy: Server
/** It is on `localhost` and the issuer on 127.0.0.1, so the browser takes them for different sites. */
let consoleUrl: string
let admin: RequestOptions

function send(node: number, path: string, options: RequestOptions) {
  const { nodes } = site.cluster
  const url = `https://${nodes[node % nodes.length]!.http}${path}`
  return request(url, { ca: readFileSync(site.caFile), agent: false, ...options })
}

/** `line` is a method and a path. The request goes to the second node. */
async function ask(line: string, identity: RequestOptions, body?: object) {
  const [method, path = ''] = line.split(' ')
  const headers = { 'content-type': 'application/json', ...identity.headers }
  const sent = send(1, path, { ...identity, method, headers }).end(JSON.stringify(body))
  const response: IncomingMessage = (await once(sent, 'response'))[0]
  return { status: response.statusCode, headers: response.headers, body: await text(response) }
}

async function certificateOf(name: string, flaw?: CertificateRequest['flaw']) {
  const uris = [`spiffe://test/${name}`]
  const { cert, key } = await site.certificates.issue({ uris, ...(flaw && { flaw }) })
  return { cert, key }
}

const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } })
const logs = () => site.cluster.nodes.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('')

async function startProxy(): Promise<void> {
  let requests = 0
  proxy = createServer((incoming, outgoing) => {
    const { method, url = '' } = incoming
    if (!url.startsWith(`${prefix}/`)) return void outgoing.writeHead(404).end()
    const headers = { ...incoming.headers, 'x-forwarded-proto': 'http' }
    const options = { ...admin, method, headers, localAddress: proxyAddress }
    requests += 1
    const forwarded = send(requests, url.slice(prefix.length), options)
      .on('response', (answer) =>
        answer.pipe(outgoing.writeHead(answer.statusCode!, answer.headers)),
      )
      .on('error', () => outgoing.destroy())
    outgoing.once('close', () => forwarded.destroy())
    incoming.pipe(forwarded)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  consoleUrl = `http://localhost:${(proxy.address() as AddressInfo).port}${prefix}/`
}

beforeAll(async () => {
  site = await LoginCluster.start({ nodes: 3, arguments: [`--http-proxy=${proxyAddress}`] })
  await site.addUser('root', '--certificate', 'spiffe://test/root', '--role', 'admin')
  admin = await certificateOf('root')
  const change = async (line: string, body: object) =>
    expect(await ask(line, admin, body)).toMatchObject({ status: expect.toBeOneOf([200, 201]) })
  const rights = {
    shop: { grant: [{ right: 'produce', on: 'orders' }] },
    reader: { role: 'monitor', grant: [{ right: 'consume', on: 'orders' }] },
  }
  for (const [name, own] of Object.entries(rights)) {
    const credentials = {
      certificate: { kind: 'certificate', id: `spiffe://test/${name}` },
      token: { kind: 'oidc', claim: 'groups', value: name },
    }
    for (const [kind, credential] of Object.entries(credentials))
      await change(`PATCH /api/v1/users/${name}-${kind}`, { create: true, credential, ...own })
  }
  await change('PUT /api/v1/topics/orders', { partitions: 1 })
  await startProxy()
  site.issuer.addPerson('grace', { groups: ['reader'] })
  site.issuer.addPerson('brief', { groups: ['reader'] }, { lifetimeSeconds: 4 })
  site.issuer.addPerson('once', { groups: ['reader'] }, { lifetimeSeconds: 4, refreshes: false })
  site.issuer.setRedirectUris([consoleUrl])
}, 120_000)

afterAll(async () => {
  proxy?.close().closeAllConnections()
  await site?.stop()
})

describe('a certificate or a token at the HTTP door', () => {
  const requests: readonly (readonly [string, object?])[] = [
    ['GET /readyz'],
    ['GET /metrics'],
    ['GET /connz'],
    ['POST /api/v1/topics/orders/records', { value: 'one' }],
    ['GET /api/v1/topics/orders/records'],
    ['GET /api/v1/users'],
  ]
  const statuses = {
    nobody: [200, 401, 401, 401, 401, 401],
    shop: [200, 403, 403, 200, 403, 403],
    reader: [200, 200, 200, 403, 200, 403],
    admin: [200, 200, 200, 200, 200, 200],
  }
  const statusesOf = (identity: RequestOptions) =>
    Promise.all(requests.map(async ([line, body]) => (await ask(line, identity, body)).status))
  const tokenOf = (group: string) => site.issuer.token(group, { claims: { groups: [group] } })

  // Guarantee 62.
  test('has exactly the rights of its user', async () => {
    expect(await statusesOf(admin)).toEqual(statuses.admin)
    for (const name of ['shop', 'reader', 'nobody'] as const) {
      const token = await tokenOf(name)
      const { headers } = await ask('POST /api/login', {}, { token })
      const identities = {
        certificate: await certificateOf(name),
        bearer: bearer(token),
        basic: { auth: `${name}-token:${token}` },
      }
      for (const [kind, identity] of Object.entries(identities))
        expect(await statusesOf(identity), `${name} by ${kind}`).toEqual(statuses[name])
      // Only the API takes the cookie.
      const cookie = headers['set-cookie']?.[0]?.split(';', 1)[0] ?? ''
      expect((await statusesOf({ headers: { cookie } })).slice(3)).toEqual(statuses[name].slice(3))
      expect(logs()).not.toContain(token.split('.')[2])
    }
  })

  test('is refused if anything is wrong with it, and so is an ID token of the console', async () => {
    const { issuer } = site
    await ask('PATCH /api/v1/users/bob', admin, {
      create: true,
      credential: { kind: 'oidc', claim: 'sub', value: 'bob' },
      role: 'admin',
    })
    expect((await ask('GET /api/v1/users', bearer(issuer.sign('bob')))).status).toBe(200)
    const idToken = issuer.sign('bob', { aud: issuer.consoleClientId })
    for (const [flaw, token] of Object.entries({ ...issuer.badTokens('bob'), idToken })) {
      const { status, body } = await ask('GET /api/v1/users', bearer(token))
      expect([status, body.includes('has expired')], flaw).toEqual([401, flaw === 'expired'])
      expect((await ask('POST /api/login', {}, { token })).status, flaw).toBe(401)
    }
    const causes = {
      'other-authority': 'not signed by an authority of --client-ca',
      'server-only': 'not meant for clients',
      expired: 'has expired',
    }
    for (const [flaw, cause] of Object.entries(causes)) {
      const identity = await certificateOf('root', flaw as keyof typeof causes)
      for (const line of ['GET /api/v1/users', 'GET /metrics'])
        expect(await ask(line, identity)).toMatchObject({
          status: 401,
          body: expect.stringContaining(cause),
        })
    }
  })

  test("a certificate does not count beside other credentials, from a proxy or for another site's page", async () => {
    const token = await tokenOf('shop')
    const [cookie = ''] = (await ask('POST /api/login', {}, { token })).headers['set-cookie']!
    const withHeaders = (headers: Record<string, string>) => statusesOf({ ...admin, headers })
    expect(await withHeaders(bearer(token).headers)).toEqual(statuses.shop)
    expect(await withHeaders({ authorization: 'Digest x' })).toEqual(statuses.nobody)
    expect((await withHeaders({ cookie: cookie.split(';', 1)[0]! })).at(-1)).toBe(403)
    expect(await statusesOf({ ...admin, localAddress: proxyAddress })).toEqual(statuses.nobody)
    const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' }
    expect(await withHeaders(link)).toEqual(statuses.nobody)
    const script = { 'sec-fetch-site': 'same-site', 'sec-fetch-dest': 'script' }
    expect(await withHeaders(script)).toEqual([200, 401, 401, 403, 403, 403])
    expect((await withHeaders({ origin: 'https://other.test' })).slice(3)).toEqual([403, 403, 403])
  })
})

describe('signing in to the console', needs('chromium'), () => {
  let browser: Browser
  beforeAll(async () => {
    browser = await launchBrowser()
  })
  afterAll(() => browser?.close())

  const view = '#/topics/orders/records?partition=0'
  const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
  const shows = (page: Page, what: string | RegExp) => page.getByText(what).first().waitFor()

  /** Opens a view in a new browser profile, and goes on to the issuer's form. */
  async function atIssuer(): Promise<Page> {
    const page = await browser.newPage()
    const offences: string[] = []
    page.setDefaultTimeout(20_000)
    page.on('pageerror', (error) => offences.push(String(error)))
    page.on('console', (message) => {
      if (/Content.Security.Policy/.test(message.text())) offences.push(message.text())
    })
    page.on('request', (sent) => void (/eyJ/.test(sent.url()) && offences.push(sent.url())))
    onTestFinished(async () => {
      await page.close()
      expect(offences).toEqual([])
    })
    await page.goto(consoleUrl + view)
    await button(page, 'Sign in').click()
    return page
  }

  async function signedIn(person: string): Promise<Page> {
    const page = await atIssuer()
    await page.getByLabel('Name').fill(person)
    await button(page, 'Continue').click()
    await shows(page, 'Logged in as reader-token')
    return page
  }

  test('returns to the link that was opened, keeps no token, and is audited with the subject', async () => {
    const page = await signedIn('grace')
    await untilLoaded(page)
    expect(page.url()).toBe(consoleUrl + view)
    const stored = '[document.cookie, sessionStorage.length, localStorage.length]'
    expect(await page.evaluate(stored)).toEqual(['', 0, 0])
    const cookies = (await page.context().cookies()).filter(({ domain }) => domain === 'localhost')
    expect(cookies).toHaveLength(3)
    for (const cookie of cookies)
      expect(cookie).toMatchObject({ path: `${prefix}/api`, httpOnly: true, sameSite: 'Strict' })
    await expect.poll(logs).toMatch(/"audit.login".*"user":"reader-token","subject":"grace"/)
    expect(logs() + JSON.stringify(cookies)).not.toContain('eyJ')
    await button(page, 'Log out').click()
    await page.reload({ waitUntil: 'commit' })
    await button(page, 'Sign in').waitFor()
  })

  test('is not needed with a client certificate, from which there is no logout', async () => {
    const origin = `https://${site.cluster.nodes[0]!.http}`
    const { cert, key } = await certificateOf('reader')
    const clientCertificates = [{ origin, cert: Buffer.from(cert), key: Buffer.from(key) }]
    const page = await browser.newPage({ clientCertificates, ignoreHTTPSErrors: true })
    onTestFinished(() => page.close())
    await page.goto(`${origin}/${view}`)
    await shows(page, 'Logged in as reader-certificate (monitor) by a client certificate')
    await untilLoaded(page)
    expect([await button(page, 'Log out').count(), await page.context().cookies()]).toEqual([0, []])
  })

  test('outlasts its ID token without leaving the page, and a live tail goes on', async () => {
    const page = await signedIn('brief')
    await page.evaluate('window.isSamePage = true')
    await page.locator('main').getByRole('link', { name: 'Live tail', exact: true }).click()
    // The second stream begins when the first one has ended with its cookie.
    for (const _ of [1, 2])
      await page.waitForResponse((each) => /\/tail/.test(each.url()) && each.ok())
    await ask('POST /api/v1/topics/orders/records', admin, { value: 'after the renewal' })
    await shows(page, 'after the renewal')
    expect(await page.evaluate('window.isSamePage')).toBe(true)
  })

  test('says in words that it was denied, that the issuer is down, or that no user matches', async () => {
    const page = await atIssuer()
    await button(page, 'Deny').click()
    await shows(page, 'The sign-in was cancelled, or the issuer has denied it')
    expect(page.url()).toBe(consoleUrl + view)

    await button(page, 'Sign in').click()
    await page.getByLabel('Name').fill('<b>eve</b>')
    await button(page, 'Continue').click()
    await shows(page, /knows you as "<b>eve<\/b>", but no user of this cluster matches you/)

    onTestFinished(() => site.issuer.start())
    await page.route('**/sign-in-finish', (route) =>
      site.issuer.stop().then(() => route.continue()),
    )
    await button(page, 'Sign in').click()
    await shows(page, 'The node gets no answer from the issuer')
  })

  if (!isLongTier) return

  test('passes through the issuer by itself if that gives no refresh token', async () => {
    const page = await signedIn('once')
    await page.waitForResponse((each) => each.url().endsWith('/sign-in-finish') && each.ok())
    await shows(page, 'Logged in as reader-token')
    expect(page.url()).toBe(consoleUrl + view)
  })

  test('shows the login page while the issuer is down, and continues by itself afterwards', async () => {
    const page = await signedIn('brief')
    await site.issuer.stop()
    await shows(page, 'The node gets no answer from the issuer')
    await site.issuer.start()
    // The login page asks for the session every 30 seconds.
    await page.getByText('Logged in as reader-token').waitFor({ timeout: 60_000 })
  }, 120_000)
})
