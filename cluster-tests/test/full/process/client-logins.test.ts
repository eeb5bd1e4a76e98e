// The Node.js client and the command log in at a real node, with certificates and with the tokens of a real issuer.
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { inspect } from 'node:util'
import { type ConnectOptions, connect, topic } from '@quorate/client'
import { quorate } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import type { IssuedCertificate } from '../../../src/process/client-certificates.ts'
import { LoginCluster } from '../../../src/process/login-cluster.ts'

const orders = topic<number>('orders')
const spiffeId = 'spiffe://test/shop'
let site: LoginCluster
let ca: string
let good: IssuedCertificate

const pathOf = (name: string): string => join(site.cluster.folder, 'service', name)

/** Replaces a file in one step, as Kubernetes does. */
function save(name: string, content: string | object): string {
  writeFileSync(pathOf('next'), typeof content === 'string' ? content : JSON.stringify(content))
  renameSync(pathOf('next'), pathOf(name))
  return pathOf(name)
}

async function sendOnce(options: ConnectOptions): Promise<void> {
  await using client = await connect(site.cluster.servers, options)
  await client.producer().send(orders, 0)
}

beforeAll(async () => {
  site = await LoginCluster.start()
  ca = readFileSync(site.caFile, 'utf8')
  good = await site.certificates.issue({ uris: [spiffeId], viaIntermediate: true })
  mkdirSync(pathOf(''))
  await Promise.all([
    site.command('topic', 'create', 'orders', '--partitions', '1'),
    site.addUser('shop', '--oidc', 'sub=shop', '--role', 'admin'),
    site.addUser('team', '--oidc', 'team=shops', '--role', 'monitor'),
    site.addUser('mesh', '--certificate', spiffeId, '--produce', 'orders'),
  ])
}, 60_000)
afterAll(() => site?.stop())

// Guarantee 98.
test('sends, a consumer and a command outlast several tokens on their first connections', async () => {
  const warned = vi.spyOn(process, 'emitWarning')
  const lifetimeSeconds = 3
  let calls = 0
  const token = async (): Promise<string> => {
    calls += 1
    const issued = await site.issuer.token('shop', { lifetimeSeconds })
    save('token', `${issued}\n`)
    return issued
  }
  await using client = await connect(site.cluster.servers, { tls: { ca }, token })
  const endMs = Date.now() + 2.5 * lifetimeSeconds * 1000
  await using byFile = await connect(site.cluster.servers, {
    tls: { ca },
    tokenFile: pathOf('token'),
  })
  const live = topic<number>('live')
  await client.admin.createTopic(live, { partitions: 1 })
  const servers = site.cluster.servers
  const credentials = save('by-token.json', { servers, ca, user: 'shop', tokenFile: 'token' })
  const words = 'consume live --from earliest --contains last --follow --max 1'.split(' ')
  const command = quorate([...words, '--credentials', credentials])
  const received: number[] = []
  const attempts = new Set<number>()
  await byFile.consume(live, { group: 'billing' }, ({ value, attempt }) => {
    received.push(value)
    attempts.add(attempt)
  })
  const producer = client.producer()
  const sent: number[] = []
  while (Date.now() < endMs) await producer.send(live, sent.push(sent.length) - 1, { key: 'k' })
  await producer.send(live, sent.push(sent.length) - 1, { key: 'k', headers: { place: 'last' } })
  await vi.waitFor(() => expect(received).toHaveLength(sent.length), 20_000)

  expect([received, [...attempts], warned.mock.calls]).toEqual([sent, [1], []])
  expect(await command).toMatchObject({ exitCode: 0, stdout: `${sent.length - 1}\n` })
  expect(calls).toBeGreaterThan(3)
  const headers = { authorization: `Bearer ${site.issuer.sign('shop')}` }
  const url = `https://${site.cluster.node('n1').http}/metrics`
  const [metrics] = await once(get(url, { ca, headers, agent: false }), 'response')
  expect(await text(metrics)).toMatch(/^quorate_door_ended_total\{.*"login-expired".*\} 0$/m)
}, 60_000)

test('a user name chooses among the users that a token matches', async () => {
  const token = site.issuer.sign('shop', { team: 'shops' })
  await sendOnce({ tls: { ca }, token })
  const refused = sendOnce({ tls: { ca }, token: () => token, user: 'team' })
  await expect(refused).rejects.toThrow('user team lacks produce')
})

test('a certificate logs in as content, as files, and through a credentials file', async () => {
  const { cert, key, certFile, keyFile, pemFile } = good
  await sendOnce({ tls: { ca, cert, key } })
  await sendOnce({ tls: { ca, certFile, keyFile } })
  copyFileSync(pemFile, pathOf('both.pem'))
  const credentials = save('mesh.json', { servers: site.cluster.servers, ca, certFile: 'both.pem' })
  const sent = await quorate(['produce', 'orders', '--credentials', credentials], { input: '1\n' })
  expect(sent.exitCode, sent.stderr).toBe(0)
})

test('a renewed certificate is used for the next connection, and half of a renewal is not', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warned.mockRestore())
  const [first, second] = await Promise.all(
    ['first', 'second'].map(async (name) => {
      await site.addUser(name, '--certificate', `CN=${name}`, '--produce', 'orders')
      return site.certificates.issue({ subject: `CN=${name}` })
    }),
  )
  const tls = { ca, certFile: save('tls.crt', first!.cert), keyFile: save('tls.key', first!.key) }
  await using client = await connect(site.cluster.servers, { tls })
  save('tls.crt', second!.cert)
  await site.command('user', 'rm', 'first', '--yes')
  const warnings = () => warned.mock.calls.join('\n')
  await vi.waitFor(() => expect(warnings()).toMatch(/does not belong.*does not accept/s), 20_000)
  save('tls.key', second!.key)
  await client.producer().send(orders, 0)
}, 60_000)

test.for([
  [{ flaw: 'expired' }, 'It expired at'],
  [{ flaw: 'server-only' }, 'lacks clientAuth'],
  [{ flaw: 'other-authority' }, '--client-ca'],
  [{ uris: ['spiffe://test/other'] }, 'spiffe://test/other.*quorate user ls'],
] as const)('the refusal of a certificate with %j says "%s"', async ([request, says]) => {
  const { certFile, keyFile } = await site.certificates.issue({ uris: [spiffeId], ...request })
  await expect(sendOnce({ tls: { ca, certFile, keyFile } })).rejects.toMatchObject({
    code: 'QUORATE_AUTHENTICATION',
    message: expect.stringMatching(says),
  })
})

test('the command describes a refused token without showing it', async () => {
  const token = site.issuer.sign('shop', { aud: 'billing' })
  const tokenFile = save('wrong-token', token)
  const credentials = save('wrong.json', { servers: site.cluster.servers, ca, tokenFile })
  const { stderr } = await quorate(['topic', 'ls', '--credentials', credentials])
  expect(stderr).toMatch(/aud "billing".*--oidc-audience.*check the tokenFile/s)
  expect(stderr).not.toContain(token.split('.')[2])
})

test('a pair that cannot be used is refused without being quoted', async () => {
  const { cert, key, certFile, keyFile } = good
  const other = await site.certificates.issue()
  const encrypted = key.replaceAll('PRIVATE KEY', 'ENCRYPTED PRIVATE KEY')
  for (const [tls, says] of [
    [{ cert, key: other.key }, 'does not belong to'],
    [{ cert: key, key: cert }, 'holds no certificate'],
    [{ cert }, 'holds no private key'],
    [{ cert, key: encrypted }, 'encrypted key'],
    [{ cert: certFile, key: keyFile }, 'use tls.certFile'],
    [{ certFile, keyFile: key }, 'not its content'],
    [{ certFile, keyFile: pathOf('none') }, 'does not exist'],
    [{ cert, keyFile }, 'either cert and key'],
  ] as const) {
    const error = inspect(await sendOnce({ tls }).catch((thrown: unknown) => thrown))
    expect(error).toContain(says)
    expect(error).not.toContain(key.split('\n')[2])
  }
})
