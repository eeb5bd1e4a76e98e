// Runs the commands of the pages on client certificates and single sign-on against a real node and a real issuer, and then
// rotates the issuer's key, floods the node and stops the issuer. Only paths and the issuer's URL are replaced.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { get, type RequestOptions } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { PlannedCluster, quorate, temporaryFolder, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { ClientCertificates } from '../../../src/process/client-certificates.ts'
import { SigningKey } from '../../../src/process/signing-key.ts'
import { TestIssuer } from '../../../src/process/test-issuer.ts'
import { needs } from '../../support/needs.ts'
import { block, blocks } from '../../support/page-blocks.ts'

const certificatesPage = 'docs/operating/client-certificates.md'
const tokensPage = 'docs/operating/single-sign-on.md'
let cluster: PlannedCluster
let issuer: TestIssuer
let certificates: ClientCertificates

const linesOf = (page: string, start: string): string[] =>
  blocks(page)
    .flatMap((text) => text.split('\n'))
    .filter((line) => line.startsWith(start))

/** Splits a line as a shell does, if it uses only single quotes. */
const wordsOf = (line: string): string[] =>
  line.match(/'[^']*'|\S+/g)!.map((word) => word.replaceAll("'", ''))

async function owner(words: readonly string[]): Promise<void> {
  expect(await quorate([...words, '--plan', cluster.planFile])).toMatchObject({ exitCode: 0 })
}

/** Both pages have a `shop` and a `billing`, so the users of one page get a prefix. */
async function addUsers(page: string, prefix = ''): Promise<void> {
  const lines = linesOf(page, 'quorate user ').map((line) => line.replace('add ', `add ${prefix}`))
  await Promise.all(lines.map((line) => owner(wordsOf(line).slice(1))))
}

beforeAll(async () => {
  const folder = temporaryFolder('logins')
  certificates = await ClientCertificates.create(join(folder, 'clients'))
  issuer = await TestIssuer.start()
  const flags = [certificatesPage, tokensPage]
    .flatMap((page) => wordsOf(block(page, 'quorate server start')).slice(5))
    .map((word) => word.replace('/etc/quorate/client-ca.pem', certificates.caFile))
    .map((word) => word.replace('https://login.example.com', issuer.url))
  cluster = await PlannedCluster.start({ nodes: 1, secure: true, folder, arguments: flags })
  await Promise.all([addUsers(certificatesPage, 'tls-'), addUsers(tokensPage)])
}, 60_000)
afterAll(() => Promise.all([cluster?.stop(), issuer?.stop()]))

/** Returns the user that the node takes the client for, or else the status of its answer. */
async function userOf(options: RequestOptions): Promise<string | number | undefined> {
  const ca = readFileSync(join(cluster.folder, 'ca.pem'))
  const url = `https://${cluster.node('n1').http}/api/session`
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    get(url, { ca, agent: false, ...options }, resolve).on('error', reject),
  )
  return ((await json(response)) as { user?: string }).user ?? response.statusCode
}

const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } })

/** Returns the status of a request that needs a login. */
async function statusOf(token: string): Promise<number> {
  const response = await fetch(`http://${cluster.node('n1').http}/api/v1/topics`, bearer(token))
  await response.arrayBuffer()
  return response.status
}

test('a certificate logs in by its URI, or else its DNS name, or else its subject', async () => {
  const subject = 'O=Acme, CN=reports'
  const [uris, dnsNames] = [['spiffe://example.com/shop'], ['Billing.example.com']]
  const users = []
  for (const names of [{ uris, dnsNames }, { dnsNames }, {}])
    users.push(await userOf(await certificates.issue({ subject, ...names })))
  expect(users).toEqual(['tls-shop', 'tls-billing', 'tls-reports'])
})

test(
  'a subject can be pasted from openssl, with and without -nameopt',
  needs('openssl'),
  async () => {
    const command = wordsOf(block(certificatesPage, 'openssl x509')).slice(1)
    for (const words of [command, command.slice(0, -2)]) {
      const name = `pasted-${words.length}`
      const issued = await certificates.issue({
        subject: [{ O: ['Müller, Inc.'] }, { CN: [name] }],
      })
      const given = words.map((word) => word.replace('reports.crt', issued.certFile))
      await owner(['user', 'add', name, '--certificate', String(execFileSync('openssl', given))])
      expect(await userOf(issued)).toBe(name)
    }
  },
)

test('a token logs in by its subject, or else by a list item or a nested claim', async () => {
  const claims = { groups: ['sales', 'platform'] }
  const pod = (namespace: string, name: string) =>
    issuer.sign(`system:serviceaccount:${namespace}:${name}`, { 'kubernetes.io': { namespace } })
  const tokens = [
    await issuer.token('shop', { claims }),
    await issuer.token('ada', { claims }),
    pod('default', 'billing'),
    pod('staging', 'job'),
  ]
  const users = await Promise.all(tokens.map((token) => userOf(bearer(token))))
  expect(users).toEqual(['shop', 'platform', 'billing', 'staging'])
})

test("a new key works and a removed one is refused, while a stranger's tokens cause few fetches", async () => {
  const old = await issuer.token('shop')
  expect(await statusOf(old)).toBe(200)
  const [startMs, fetchesBefore] = [performance.now(), issuer.requests('/jwks')]
  issuer.rotateKey({ keepsOld: false })
  const next = await issuer.token('shop')
  const strangers = Array.from({ length: 100 }, () => issuer.sign('shop', {}, new SigningKey()))
  const [honest, ...refused] = await Promise.all([next, ...strangers].map(statusOf))
  expect([honest, new Set(refused), await statusOf(old)]).toEqual([200, new Set([401]), 401])
  const fetchesMax = 1 + (performance.now() - startMs) / 3000
  expect(issuer.requests('/jwks') - fetchesBefore).toBeLessThanOrEqual(fetchesMax + 1)
})

test('a node that restarts while the issuer is down accepts its tokens, and reports the outage', async () => {
  const node = cluster.node('n1')
  await issuer.stop()
  await node.stop()
  await cluster.restart('n1')
  const failure = () => node.events().find(({ event }) => event === 'oidc.fetch-failed')
  await waitUntil('the node has logged the outage', () => failure() !== undefined)
  expect(failure()).toMatchObject({ reason: expect.stringContaining('ECONNREFUSED') })
  expect(await statusOf(issuer.sign('shop'))).toBe(200)
  expect(await statusOf(issuer.sign('shop', {}, new SigningKey()))).toBe(503)
  await node.stop()
  expect(await quorate(['storage', 'verify', node.data])).toMatchObject({ exitCode: 0 })
})
