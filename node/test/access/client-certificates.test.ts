// Tests what a node learns from the certificate in a real TLS handshake, and the reloading of `--client-ca`.
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import tls from 'node:tls'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import {
  type CertificateRequest,
  ClientCertificates,
  type IssuedCertificate,
} from '../../../cluster-tests/src/process/client-certificates.ts'
import { CertificateFiles } from '../../src/config/certificate.io.ts'
import { networkOfNode } from '../../src/mesh/network.io.ts'
import type { Listener, TlsSession } from '../../src/mesh/network.ts'
import { required } from '../../src/observe/invariants.ts'
import { recordingLog } from '../../src/observe/log.ts'
import { parseAddress } from '../../src/text/address.ts'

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

/** Listens as a door does. `ca` is the content of `--client-ca`. */
async function listen(ca: string | undefined) {
  const data = mkdtempSync(join(folder, 'node-'))
  const [tlsCert, caFile] = [join(data, 'tls.pem'), join(data, 'ca.pem')]
  writeFileSync(tlsCert, readFileSync(own.pemFile))
  writeFileSync(caFile, ca ?? '')
  const log = recordingLog()
  const clientCa = ca === undefined ? undefined : caFile
  const files = await CertificateFiles.open({ data, clientCa }, [], log)
  const listening = Promise.withResolvers<Listener>()
  networkOfNode().listen(
    '127.0.0.1:0',
    (link) => {
      let session: TlsSession | undefined
      const data = (received: Uint8Array): void => {
        const certificate = required(files.current, 'the node has a certificate')
        if (session !== undefined) link.write(Buffer.from(JSON.stringify(session)))
        else link.startTls?.({ certificate, received }, (secured) => (session = secured))
      }
      return { data, closed: () => {} }
    },
    (_error, listener) => listening.resolve(listener),
  )
  const listener = await listening.promise
  onTestFinished(() => listener.close())
  const shake = async (options: tls.ConnectionOptions = {}) => {
    const socket = tls.connect({ ...parseAddress(listener.address), ca: other.ca, ...options })
    let session: Buffer | undefined
    socket.on('session', (ticket) => (session = ticket)).write('?')
    const [answer] = await once(socket, 'data')
    const isResumed = socket.isSessionReused()
    socket.destroy()
    return { seen: (JSON.parse(answer) as TlsSession).clientCertificate, session, isResumed }
  }
  const seen = async (options?: tls.ConnectionOptions) => (await shake(options)).seen
  return { files, log, tlsCert, caFile, shake, seen }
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
