// The upgrade of real TCP links to TLS. The certificate has expired and names another host, which must not matter to
// a node that dials.
import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import { newAuthority, newNodeCertificate } from '@quorate/cli/common/authority'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { IsolatableNetwork } from '../../src/mesh/isolation.io.ts'
import { networkOfNode } from '../../src/mesh/network.io.ts'
import type {
  Certificate,
  LinkHandlers,
  Listener,
  Network,
  NetworkLink,
  TlsSession,
} from '../../src/mesh/network.ts'

let certificate: Certificate

beforeAll(async () => {
  const longAgoMs = Date.UTC(2001, 0)
  const authority = await newAuthority('00112233aabbccdd', longAgoMs)
  const pem = await newNodeCertificate(authority, 'n2', ['elsewhere.test'], longAgoMs)
  certificate = { context: tls.createSecureContext({ cert: pem, key: pem }), expiresMs: 0 }
})

const until = (condition: () => unknown) => vi.waitUntil(condition, { interval: 2, timeout: 5000 })

/** One end of a link, with what it has seen. */
class End implements LinkHandlers {
  link!: NetworkLink
  session: TlsSession | undefined
  text = ''
  drains = 0
  readonly closes: (Error | undefined)[] = []
  /** If true, the first bytes start a handshake. */
  upgrades = false

  data(received: Uint8Array): void {
    if (this.upgrades) this.link.startTls?.({ certificate, received }, this.secured)
    else this.text += Buffer.from(received).toString('latin1')
    this.upgrades = false
  }

  readonly secured = (session: TlsSession): void => {
    this.session = session
  }

  drained(): void {
    this.drains += 1
  }

  closed(error?: Error): void {
    this.closes.push(error)
  }

  opened(link: NetworkLink): this {
    this.link = link
    onTestFinished(() => link.destroy())
    return this
  }
}

async function listening(network: Network = networkOfNode(), server = new End()) {
  server.upgrades = true
  const listener = await new Promise<Listener>((resolve) => {
    network.listen(
      '127.0.0.1:0',
      (link) => server.opened(link),
      (_, bound) => resolve(bound),
    )
  })
  onTestFinished(() => listener.close())
  return { server, port: Number(listener.address.split(':')[1]) }
}

function dial(port: number): End {
  const end = new End()
  networkOfNode().connect(`127.0.0.1:${port}`, end, (link) =>
    end.opened(link).link.startTls?.('dial', end.secured),
  )
  return end
}

/** Starts a TCP proxy that keeps what the dialling side sends, and can add bytes in both directions. */
async function tapped(port: number) {
  const tap = { port: 0, sent: [] as Buffer[], sockets: [] as net.Socket[] }
  const proxy = net.createServer((near) => {
    const far = net.connect(port, '127.0.0.1')
    near.on('data', (chunk: Buffer) => tap.sent.push(chunk))
    near.pipe(far).pipe(near)
    tap.sockets = [near, far].map((socket) => socket.setNoDelay().on('error', () => {}))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const socket of tap.sockets) socket.destroy()
    proxy.close()
  })
  tap.port = (proxy.address() as net.AddressInfo).port
  return tap
}

async function secured(network?: Network) {
  const { server, port } = await listening(network)
  const tap = await tapped(port)
  const client = dial(tap.port)
  await until(() => server.session && client.session)
  return { server, client, tap }
}

test('both ends get the same exporter value from TLS 1.3, and each session another one', async () => {
  const [{ server, client, tap }, other] = [await secured(), await secured()]
  expect(client.session).toEqual({
    exporter: expect.stringMatching(/^[0-9a-f]{64}$/),
    version: 'TLSv1.3',
  })
  expect(server.session).toEqual(client.session)
  expect(other.client.session).not.toEqual(client.session)
  client.link.write(Buffer.from('confidential'))
  await until(() => server.text === 'confidential')
  expect(Buffer.concat(tap.sent).includes('confidential')).toBe(false)
})

test('a handshake may start later, on a link that has been paused', async () => {
  const server = new End()
  const { port } = await listening(undefined, server)
  server.upgrades = false
  const client = dial(port)
  await until(() => server.text !== '')
  const received = Buffer.from(server.text, 'latin1')
  server.text = ''
  server.link.pause()
  server.link.startTls?.({ certificate, received }, server.secured)
  await until(() => client.session)
  client.link.write(Buffer.from('first'))
  await until(() => server.text === 'first')
})

test('many small pieces share few TLS records', async () => {
  const { server, client, tap } = await secured()
  tap.sent.length = 0
  for (let count = 0; count < 200; count++) client.link.write(new Uint8Array(count % 2 ? 10 : 600))
  await until(() => server.text.length === 61_000)
  // Each record adds 22 bytes, and holds up to 16 KiB.
  expect(Buffer.concat(tap.sent).byteLength).toBe(61_000 + 4 * 22)
})

test('a paused end holds the writer back, and `end` sends the backlog and closes both ends once', async () => {
  const { server, port } = await listening()
  const client = dial(port)
  await until(() => server.session && client.session)
  let sizeBytes = 0
  server.data = (chunk) => {
    sizeBytes += chunk.byteLength
  }
  const piece = new Uint8Array(1024 * 1024)
  server.link.pause()
  for (let count = 0; count < 24; count++) client.link.write(piece)
  await until(() => client.link.backlogBytes < 24 * piece.byteLength)
  expect([sizeBytes, client.drains, client.link.backlogBytes > 0]).toEqual([0, 0, true])
  server.link.resume()
  await until(() => client.drains === 1)
  expect(client.link.backlogBytes).toBe(0)
  for (let count = 0; count < 3; count++) client.link.write(piece)
  client.link.end()
  await until(() => server.closes.length && client.closes.length)
  expect([sizeBytes, server.closes, client.closes]).toEqual([
    27 * piece.byteLength,
    [undefined],
    [undefined],
  ])
})

test.each([
  ['dialling', 0],
  ['accepting', 1],
] as const)(
  'a forged record closes the %s end with an error, and is not delivered',
  async (_side, at) => {
    const { server, client, tap } = await secured()
    const end = [client, server][at]!
    tap.sockets[1 - at]!.unpipe()
    tap.sockets[at]!.unpipe().write(
      Buffer.concat([Buffer.from([0x17, 3, 3, 0, 32]), Buffer.alloc(32)]),
    )
    await until(() => end.closes.length)
    expect([end.text, end.closes]).toEqual(['', [expect.any(Error)]])
  },
)

test('a failed handshake closes the accepting end once, with an error', async () => {
  const { server, port } = await listening()
  const socket = net.connect(port, '127.0.0.1').on('error', () => {})
  socket.resume().write('\x16 is not followed by a handshake\r\n')
  await once(socket, 'close')
  await until(() => server.closes.length)
  expect([server.session, server.text, server.closes]).toEqual([undefined, '', [expect.any(Error)]])
})

test('a node that dials refuses TLS 1.2', async () => {
  const server = tls.createServer({ maxVersion: 'TLSv1.2' })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const client = dial((server.address() as net.AddressInfo).port)
  await until(() => client.closes.length)
  expect(client.closes).toEqual([
    expect.objectContaining({ code: 'ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION' }),
  ])
})

test('a link that is destroyed during the handshake closes once', async () => {
  const { server, port } = await listening()
  server.upgrades = false
  const client = dial(port)
  await until(() => server.text !== '')
  client.link.destroy()
  await until(() => server.closes.length && client.closes.length)
  expect([client.session, client.closes.length, server.closes.length]).toEqual([undefined, 1, 1])
})

test('an isolated node does not hear a peer that uses TLS, but still hears a client', async () => {
  const network = new IsolatableNetwork()
  const [peer, user] = [await secured(network), await secured(network)]
  peer.client.link.write(Buffer.from('CONNECT {"quorate_mesh":{}}\r\n'))
  user.client.link.write(Buffer.from('CONNECT {}\r\n'))
  await until(() => peer.server.text && user.server.text)
  network.isolate()
  for (const { client } of [peer, user]) client.link.write(Buffer.from('later'))
  await until(() => user.server.text.endsWith('later'))
  network.heal()
  await until(() => peer.client.closes.length && peer.server.closes.length)
  expect([peer.server.text.endsWith('later'), user.server.closes]).toEqual([false, []])
})
