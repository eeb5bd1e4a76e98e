// The client's TLS over real sockets, with the certificates that quorate issues and a node that only shakes hands.
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createSecureContext, TLSSocket } from 'node:tls'
import { inspect } from 'node:util'
import { newAuthority, newNodeCertificate } from '@quorate/cli/common/authority'
import { type ConnectOptions, connect } from '@quorate/client'
import { pemText } from '@quorate/protocol/private'
import { expect, onTestFinished, test, vi } from 'vitest'
import { isNkeySignature } from '../src/access/verifiers.ts'
import { rsaChain } from './certificate-chain.ts'

const longAgoMs = Date.now() - 1_000 * 86_400_000
const authority = await newAuthority('a', longAgoMs)
const ca = authority.certificates.join('')
const chain = await rsaChain()
const pairs = {
  chained: chain.own + chain.middle + chain.key.export({ type: 'pkcs8', format: 'pem' }),
  address: await newNodeCertificate(authority, 'n1', ['127.0.0.1']),
  name: await newNodeCertificate(authority, 'n1', ['localhost']),
  expired: await newNodeCertificate(authority, 'n1', ['127.0.0.1'], longAgoMs),
  foreign: await newNodeCertificate(await newAuthority('b'), 'n1', ['127.0.0.1']),
}
const login = { user: 'shop', password: 'hunter2' }

async function node(pair: keyof typeof pairs) {
  const secureContext = createSecureContext({ cert: pairs[pair], key: pairs[pair] })
  const received: string[] = []
  const server = createServer((plain) => {
    plain.write('INFO {"tls_available":true,"nonce":"abc"}\r\n')
    plain.once('readable', () => {
      const socket = new TLSSocket(plain, { isServer: true, secureContext })
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
        received.push(String(chunk))
        if (chunk.includes('PING')) socket.write('PONG\r\nINFO {}\r\n')
      })
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const dial = (host: string, options: ConnectOptions) => connect(`tls://${host}:${port}`, options)
  return { port, dial, received: () => received.join('') }
}

test.each([
  ['address', '127.0.0.1', { ca }],
  ['name', 'localhost', { ca: [Buffer.from(ca)] }],
  ['name', '127.0.0.1', { ca, servername: 'localhost' }],
  ['address', 'localhost', { ca, servername: '127.0.0.1' }],
] as const)('a certificate for the %s is accepted at %s, row %#', async (pair, host, tls) => {
  const { dial, received } = await node(pair)
  await using client = await dial(host, { ...login, tls })
  expect(received()).toMatch(/"user":"shop","pass":"hunter2".*SUB _INBOX\.[\w-]{22}\.\* /s)
  const shown = inspect(client, { depth: null, showHidden: true }) + JSON.stringify(client)
  expect(shown).not.toContain('hunter2')
})

test.each([
  ['name', '127.0.0.1', { ca }, 'is not valid for 127.0.0.1'],
  ['address', 'localhost', { ca }, 'is not valid for localhost'],
  ['expired', '127.0.0.1', { ca }, 'has expired'],
  [
    'foreign',
    '127.0.0.1',
    { ca },
    "unknown authority: give that authority's certificate in tls.ca, or",
  ],
  ['address', '127.0.0.1', true, 'or NODE_EXTRA_CA_CERTS'],
] as const)('the %s certificate at %s gets no password, row %#', async (pair, host, tls, says) => {
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0')
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => void vi.unstubAllEnvs())
  const { dial, received } = await node(pair)
  const error = await dial(host, { ...login, tls }).catch((thrown: unknown) => thrown)
  expect(error).toMatchObject({
    code: 'QUORATE_CONNECTION_FAILED',
    message: expect.stringContaining(says),
  })
  expect(inspect(error, { depth: null }) + received()).not.toContain('hunter2')
})

/** Returns options whose credentials file trusts `ca`. */
function credentialsWith(ca: string): ConnectOptions {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-client-tls-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const credentials = join(folder, 'shop.json')
  writeFileSync(credentials, JSON.stringify({ ...login, ca }))
  return { credentials }
}

test.each(['top', 'middle'] as const)('the %s authority of a chain is enough', async (name) => {
  const { dial } = await node('chained')
  for (const options of [{ tls: { ca: chain[name] } }, credentialsWith(chain[name])])
    await expect(
      dial('localhost', options).then((client) => client.close()),
    ).resolves.toBeUndefined()
})

test('an intermediate authority vouches only for the certificates that it has signed', async () => {
  const { dial } = await node('chained')
  const { middle } = await rsaChain()
  await expect(dial('localhost', { tls: { ca: middle } })).rejects.toThrow('unknown authority')
})

test("an authority that OpenSSL's trust settings reject stays rejected", async () => {
  const { dial } = await node('address')
  const rejectServers = Buffer.from('300ca00a06082b06010505070301', 'hex')
  const der = Buffer.concat([new X509Certificate(ca).raw, rejectServers])
  const tls = { ca: pemText('TRUSTED CERTIFICATE', der) }
  await expect(dial('127.0.0.1', { tls })).rejects.toThrow('the TLS handshake failed')
})

test.each([
  ['indented', ca.replace(/^/gm, '    ')],
  ['on one line', ca.replaceAll('\n', ' ')],
  ['with escaped line breaks', JSON.stringify(ca)],
  ['in UTF-16', Buffer.from(`\ufeff${ca}`, 'utf16le')],
  ['with another label', ca.replaceAll('CERTIFICATE', 'X509 CERTIFICATE')],
  ['after another, without a line break', chain.top.trim() + ca],
])('an authority %s is trusted', async (_form, ca) => {
  const warned = vi.spyOn(process, 'emitWarning').mockClear()
  const { dial } = await node('address')
  for (const options of [{ tls: { ca } }, credentialsWith(String(ca).replaceAll('\0', ''))])
    await (await dial('127.0.0.1', options)).close()
  expect(warned).not.toHaveBeenCalled()
})

test.each([
  ['is damaged: certificate number 1', ca.replace(/\n.{64}/, '')],
  ['is incomplete', ca.slice(0, 200)],
  ['has a PKCS#7 bundle', ca.replaceAll('CERTIFICATE', 'PKCS7')],
])('a ca that %s is refused alone, and reported beside a good one', async (why, bad) => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const { dial } = await node('address')
  for (const optionsWith of [(ca: string) => ({ tls: { ca } }), credentialsWith]) {
    await expect(dial('127.0.0.1', optionsWith(bad))).rejects.toMatchObject({
      code: 'QUORATE_INVALID_ARGUMENT',
      message: expect.stringContaining(why),
    })
    warned.mockClear()
    await (await dial('127.0.0.1', optionsWith(bad + ca))).close()
    expect(warned.mock.calls).toEqual([[expect.stringContaining(why), expect.anything()]])
  }
})

test('an NKey login sends the public key and a signature of the nonce, and not the seed', async () => {
  // This pair is the example in the documentation of NATS.
  const nkeySeed = 'SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY'
  const { dial, received } = await node('address')
  await (await dial('127.0.0.1', { nkeySeed: `${nkeySeed}\n`, tls: { ca } })).close()
  const { nkey, sig } = JSON.parse(/^CONNECT (.*)/.exec(received())![1]!)
  expect(nkey).toBe('UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4')
  expect(isNkeySignature(nkey, 'abc', sig)).toBe(true)
  expect(received()).not.toContain(nkeySeed)
})

test('a forged record closes the connection at once, so that the client can open another', async () => {
  const { port } = await node('address')
  const tapped: Socket[] = []
  const tap = createServer((socket) => {
    const onward = createConnection(port, '127.0.0.1').on('error', () => {})
    socket.on('error', () => {}).on('close', () => onward.destroy())
    tapped.push(socket.pipe(onward).pipe(socket))
  })
  await new Promise<void>((resolve) => tap.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void tap.close())
  const address = `tls://127.0.0.1:${(tap.address() as AddressInfo).port}`
  await using _client = await connect(address, { tls: { ca } })
  const forged = Buffer.concat([Buffer.from([0x17, 3, 3, 0, 32]), Buffer.alloc(32)])
  tapped[0]!.unpipe().resume().write(forged)
  await vi.waitUntil(() => tapped[0]!.closed, { timeout: 4000 })
})
