// Tests what a node learns from the certificate in a real TLS handshake, and the reloading of `--client-ca`.
import { randomBytes, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import tls from 'node:tls'
import { CertificateFiles } from '@quorate/node/config/certificate.io'
import { HandshakePace } from '@quorate/node/mesh/handshake-pace'
import type { Listener, NetworkLink, TlsSession } from '@quorate/node/mesh/network'
import { networkOfNode } from '@quorate/node/mesh/network.io'
import { required } from '@quorate/node/observe/invariants'
import { recordingLog } from '@quorate/node/observe/log'
import { parseAddress } from '@quorate/node/text/address'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import {
  type CertificateRequest,
  ClientCertificates,
  type IssuedCertificate,
} from '../../src/process/client-certificates.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-client-ca-'))
const noNames = { uris: [], dnsNames: [], subjects: [] }
let trusted: ClientCertificates
let other: ClientCertificates
let own: IssuedCertificate

beforeAll(async () => {
  trusted = await ClientCertificates.create(join(folder, 'trusted'))
  other = await ClientCertificates.create(join(folder, 'other'))
  own = await other.issue({ dnsNames: ['127.0.0.1'], flaw: 'server-only' })
})
afterAll(() => rmSync(folder, { recursive: true }))

/** Listens as a door does. `ca` is the content of `--client-ca`. A single byte asks for the session, and other data is kept. */
async function listen(ca: string | undefined) {
  const data = mkdtempSync(join(folder, 'node-'))
  const [tlsCert, caFile] = [join(data, 'tls.pem'), join(data, 'ca.pem')]
  writeFileSync(tlsCert, readFileSync(own.pemFile))
  writeFileSync(caFile, ca ?? '')
  const log = recordingLog()
  const clientCa = ca === undefined ? undefined : caFile
  const files = await CertificateFiles.open({ data, clientCa }, [], log)
  const listening = Promise.withResolvers<Listener>()
  const [failure, ending] = [Promise.withResolvers<Error>(), Promise.withResolvers<unknown>()]
  const linked = Promise.withResolvers<NetworkLink>()
  const chunks: Uint8Array[] = []
  networkOfNode().listen(
    '127.0.0.1:0',
    (link) => {
      linked.resolve(link)
      let session: TlsSession | undefined
      const data = (received: Uint8Array): void => {
        const certificate = required(files.current, 'the node has a certificate')
        if (session === undefined)
          link.startTls?.({ certificate, received }, (secured) => (session = secured))
        else if (received.length === 1 && chunks.length === 0)
          link.write(Buffer.from(JSON.stringify(session)))
        else {
          chunks.push(received)
          link.pause()
          setImmediate(() => link.resume())
        }
      }
      const closed = (error?: Error): void => {
        ending.resolve(error)
        if (error?.message.includes('handshake')) failure.resolve(error)
      }
      return { data, closed }
    },
    (_error, listener) => listening.resolve(listener),
  )
  const listener = await listening.promise
  onTestFinished(() => listener.close())
  const address = parseAddress(listener.address)
  const shake = async (options: tls.ConnectionOptions = {}) => {
    const socket = tls.connect({ ...address, ca: other.ca, ...options })
    let session: Buffer | undefined
    socket.on('session', (ticket) => (session = ticket)).write('?')
    socket.on('end', () => socket.destroy(new Error('the node has closed the connection')))
    const [answer] = await once(socket, 'data')
    const isResumed = socket.isSessionReused()
    socket.destroy()
    return { seen: (JSON.parse(answer) as TlsSession).clientCertificate, session, isResumed }
  }
  const seen = async (options?: tls.ConnectionOptions) => (await shake(options)).seen
  return {
    files,
    log,
    tlsCert,
    caFile,
    shake,
    seen,
    address,
    received: chunks,
    linked: linked.promise,
    closed: failure.promise,
    ended: ending.promise,
  }
}

test('a valid certificate gives its URIs, DNS names and subject, also through an intermediate', async () => {
  const { seen } = await listen(trusted.ca)
  const names = { uris: ['spiffe://acme/Shop'], dnsNames: ['Shop.Acme.test', '10.0.0.1'] }
  for (const viaIntermediate of [false, true])
    expect(
      await seen(await trusted.issue({ subject: 'O=Acme, CN=shop', ...names, viaIntermediate })),
    ).toEqual({ uris: names.uris, dnsNames: ['shop.acme.test'], subjects: ['CN=shop,O=Acme'] })
})

test('a client without a certificate completes the handshake, and none is asked for without --client-ca', async () => {
  expect(await (await listen(trusted.ca)).seen()).toBeUndefined()
  expect(await (await listen(undefined)).seen(await trusted.issue())).toBeUndefined()
})

test("a client is asked for its certificate whatever the node's host is called, and another node is not", async () => {
  const { seen } = await listen(trusted.ca)
  const client = { ...(await trusted.issue()), checkServerIdentity: () => undefined }
  for (const servername of ['quorate-node', 'quorate-node-1.test'])
    expect((await seen({ ...client, servername }))?.subjects).toEqual(['CN=client'])
  expect(await seen({ ...client, ALPNProtocols: ['h2'] })).toBeDefined()
  expect(await seen({ ...client, ALPNProtocols: ['quorate/node'] })).toBeUndefined()
})

test.for<[NonNullable<CertificateRequest['flaw']>, string]>([
  ['other-authority', 'is not signed by an authority of --client-ca'],
  ['server-only', 'is not meant for clients'],
  ['expired', 'has expired'],
  ['not-yet-valid', 'is not valid yet'],
])('a certificate with the flaw %s has no names, and the connection works', async ([flaw, why]) => {
  const { seen } = await listen(trusted.ca)
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    const certificate = await trusted.issue({ flaw, viaIntermediate: maxVersion === 'TLSv1.2' })
    expect(await seen({ ...certificate, maxVersion })).toEqual({
      problem: expect.stringContaining(why),
      ...noNames,
    })
  }
})

test("neither the system's authorities nor that of the node's own certificate are trusted", async () => {
  const before = tls.getCACertificates()
  tls.setDefaultCACertificates([other.ca])
  onTestFinished(() => tls.setDefaultCACertificates(before))
  const { seen, files, tlsCert } = await listen(trusted.ca)
  writeFileSync(tlsCert, own.key + own.cert + other.ca)
  await files.reload()
  expect(await seen(await other.issue())).toMatchObject(noNames)
})

test('an intermediate authority can be trusted without its root', async () => {
  const certificate = await trusted.issue({ viaIntermediate: true })
  const { seen } = await listen(certificate.cert.slice(certificate.cert.lastIndexOf('-----BEGIN')))
  expect((await seen(certificate))?.subjects).toEqual(['CN=client'])
  expect(await seen(await trusted.issue())).toMatchObject(noNames)
})

test.for(['TLSv1.2', 'TLSv1.3'] as const)(
  'a client that offers an earlier %s session is verified again',
  async (maxVersion) => {
    const { shake, files, caFile } = await listen(trusted.ca)
    const options = { ...(await trusted.issue()), maxVersion }
    const { session } = await shake(options)
    const again = await shake({ ...options, session })
    expect(again).toMatchObject({ isResumed: false, seen: { subjects: ['CN=client'] } })
    writeFileSync(caFile, other.ca)
    await files.reload()
    expect((await shake({ ...options, session })).seen).toMatchObject(noNames)
  },
)

test('a handshake with an overlong chain is ended before its signatures are checked', async () => {
  const { seen, closed } = await listen(trusted.ca)
  const { cert, key } = await trusted.issue()
  const copies = (bytes: number) =>
    cert + other.ca.repeat(bytes / new X509Certificate(other.ca).raw.length)
  expect((await seen({ key, cert: copies(8000) }))?.subjects).toEqual(['CN=client'])
  await expect(seen({ key, cert: copies(13_000) })).rejects.toThrow()
  expect(await closed).toMatchObject({ code: 'ERR_SSL_EXCESSIVE_MESSAGE_SIZE' })
})

test('everything that a client sends arrives in order, also after a pause and when it ends at once', async () => {
  const { address, received, ended } = await listen(trusted.ca)
  const sent = randomBytes(1024 * 1024)
  tls
    .connect({ ...address, ca: other.ca, ...(await trusted.issue()) })
    .end(sent)
    .resume()
  expect(await ended).toBeUndefined()
  expect(Buffer.concat(received).equals(sent)).toBe(true)
})

test('a client that does not read builds up a backlog, and its reset closes the link', async () => {
  const { address, linked, ended } = await listen(trusted.ca)
  const socket = net.connect(address)
  const secure = tls.connect({ socket, ...address, ca: other.ca, ...(await trusted.issue()) })
  secure.on('error', () => {}).write('?')
  await once(secure, 'readable')
  const link = await linked
  const piece = new Uint8Array(1024 * 1024)
  for (let count = 0; count < 32; count++) link.write(piece)
  await vi.waitUntil(() => link.backlogBytes < 32 * piece.length, { interval: 5, timeout: 10_000 })
  expect(link.backlogBytes).toBeGreaterThan(8 * piece.length)
  socket.resetAndDestroy()
  expect(await ended).toBeInstanceOf(Error)
  expect(link.backlogBytes).toBeLessThanOrEqual(piece.length)
})

test('costly handshakes get half of the time, and another address is served next', () => {
  const timers: { fire(): void; delayMs: number }[] = []
  const ran: string[] = []
  let nowMs = 0
  const setTimer = (fire: () => void, delayMs: number) => timers.push({ fire, delayMs })
  const pace = new HandshakePace({ monotonicMs: () => nowMs, setTimer })
  const add = (source: string, costMs: number) => {
    const run = (): void => {
      ran.push(`${source} at ${nowMs}`)
      nowMs += costMs
    }
    pace.add(source, { run, abort: () => {} })
  }
  for (let count = 0; count < 4; count++) add('stranger', 100)
  add('honest', 1)
  for (const { fire, delayMs } of timers) {
    nowMs += delayMs
    fire()
  }
  expect(ran).toEqual([
    'stranger at 0',
    'stranger at 200',
    'honest at 400',
    'stranger at 401',
    'stranger at 602',
  ])
})

test('each file is reloaded while the other is broken, and a broken one is logged once', async () => {
  const { seen, files, log, caFile, tlsCert } = await listen(trusted.ca)
  const [old, next] = [await trusted.issue(), await other.issue()]
  const isAccepted = async (client: IssuedCertificate) =>
    (await seen(client))?.subjects.length === 1
  const failures = () => log.records.filter(({ event }) => event === 'tls.reload-failed')
  writeFileSync(caFile, '')
  const renewed = await other.issue({ dnsNames: ['127.0.0.1'], flaw: 'server-only' })
  writeFileSync(tlsCert, renewed.key + renewed.cert)
  const before = files.current
  await files.reload()
  await files.reload()
  expect(files.current).not.toBe(before)
  expect(failures()).toMatchObject([{ fields: { reason: expect.stringContaining('--client-ca') } }])
  expect([await isAccepted(old), await isAccepted(next)]).toEqual([true, false])
  writeFileSync(tlsCert, '')
  writeFileSync(caFile, other.ca)
  await files.reload()
  expect(failures()).toHaveLength(2)
  expect([await isAccepted(old), await isAccepted(next)]).toEqual([false, true])
})

test('a node does not start with a --client-ca that it cannot use', async () => {
  const open = (clientCa: string, tlsCert?: string) =>
    CertificateFiles.open({ data: folder, clientCa, tlsCert }, [], recordingLog())
  await expect(open(trusted.caFile)).rejects.toThrow('needs a certificate for the node itself')
  await expect(open(join(folder, 'none'), own.pemFile)).rejects.toThrow('none does not exist')
  await expect(open(own.certFile, own.pemFile)).rejects.toThrow('holds no authority')
  await expect(open(own.pemFile, own.pemFile)).rejects.toThrow('holds a private key')
})
