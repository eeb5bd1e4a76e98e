// nats.js logs in at a real node with a certificate and with the tokens of a real issuer, and bears a quota.
import { readFileSync } from 'node:fs'
import {
  connect,
  type NatsConnection,
  type NodeConnectionOptions,
  tokenAuthenticator,
} from '@nats-io/transport-node'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { LoginCluster } from '../../../src/process/login-cluster.ts'

const spiffeId = 'spiffe://test/pod'
let site: LoginCluster
let ca: string

beforeAll(async () => {
  site = await LoginCluster.start()
  ca = readFileSync(site.caFile, 'utf8')
  const news = ['--publish', 'news', '--subscribe', 'news']
  const quota = ['--max-connections', '1', '--produce-rate', '200KiB/s']
  await Promise.all([
    site.addUser('job', '--oidc', 'sub=job', ...news),
    site.addUser('pod', '--certificate', spiffeId, ...news, ...quota),
  ])
}, 60_000)
afterAll(() => site?.stop())

async function open(options: NodeConnectionOptions): Promise<NatsConnection> {
  const connection = await connect({ servers: site.cluster.servers, tls: { ca }, ...options })
  onTestFinished(() => connection.close())
  return connection
}

async function userOf(connection: NatsConnection): Promise<string> {
  return (await connection.request('$SYS.REQ.USER.INFO')).json<{ data: { user: string } }>().data
    .user
}

test('a long token logs in, and the client reconnects with a new one when it expires', async () => {
  const claims = { groups: Array.from({ length: 400 }, (_unused, at) => `department-${at}`) }
  const next = await site.issuer.token('job', { claims })
  let token = await site.issuer.token('job', { lifetimeSeconds: 3 })
  const connection = await open({
    authenticator: tokenAuthenticator(() => token),
    reconnectTimeWait: 50,
  })
  token = next
  const errors: string[] = []
  for await (const status of connection.status()) {
    if (status.type === 'error') errors.push(status.error.name)
    if (status.type === 'reconnect') break
  }
  expect([errors, next.length > 4096]).toEqual([['UserAuthenticationExpiredError'], true])
  expect(await userOf(connection)).toBe('job')
})

test('bad tokens and certificates are refused', async () => {
  for (const [name, token] of Object.entries(await site.issuer.badTokens('job')))
    await expect(open({ token }), name).rejects.toThrow('Authorization Violation')
  for (const flaw of ['other-authority', 'server-only', 'expired'] as const) {
    const { cert, key } = await site.certificates.issue({ uris: [spiffeId], flaw })
    await expect(open({ tls: { ca, cert, key } }), flaw).rejects.toThrow('Authorization Violation')
  }
})

test('a user with a certificate keeps trying at its limit of connections, and loses nothing to its rate', async () => {
  const { cert, key } = await site.certificates.issue({ uris: [spiffeId] })
  const tls = { ca, cert, key }
  const first = await open({ tls })
  expect(await userOf(first)).toBe('pod')
  await expect(open({ tls })).rejects.toThrow('maximum connections exceeded')
  const retrying = { waitOnFirstConnect: true, reconnectTimeWait: 50, maxReconnectAttempts: -1 }
  const second = open({ tls, ...retrying })
  const news = first.subscribe('news')
  const sinceMs = performance.now()
  for (let count = 0; count < 500; count += 1) first.publish('news', new Uint8Array(1024))
  await first.flush()
  expect(performance.now() - sinceMs).toBeGreaterThan(1350)
  await vi.waitUntil(() => news.getReceived() === 500)
  await first.close()
  expect(await userOf(await second)).toBe('pod')
})
