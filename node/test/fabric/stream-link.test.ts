// Links over streams, with and without real TLS inside. Both ends share a bus in memory.
import tls from 'node:tls'
import { newAuthority, newNodeCertificate } from '@quorate/cli/common/authority'
import { type Bus, type BusMessage, FabricSubjects, fabricLimits } from '@quorate/protocol/private'
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { FabricLinks } from '../../src/fabric/fabric-links.ts'
import { linkOfStream } from '../../src/fabric/stream-link.io.ts'
import type { Certificate, LinkHandlers, NetworkLink, TlsSession } from '../../src/mesh/network.ts'

let certificate: Certificate

beforeAll(async () => {
  const authority = await newAuthority('00112233aabbccdd')
  const pem = await newNodeCertificate(authority, 'n2', ['n2'])
  certificate = { context: tls.createSecureContext({ cert: pem, key: pem }), expiresMs: 0 }
})

const until = (condition: () => unknown) => vi.waitUntil(condition, { interval: 2, timeout: 5000 })

class End implements LinkHandlers {
  link!: NetworkLink
  session: TlsSession | undefined
  /** If true, the first bytes start a handshake. */
  upgrades = false
  drains = 0
  readonly chunks: Uint8Array[] = []
  readonly closes: (string | undefined)[] = []

  data(received: Uint8Array): void {
    if (this.upgrades) this.link.startTls?.({ certificate, received }, this.secured)
    else this.chunks.push(received)
    this.upgrades = false
  }

  readonly secured = (session: TlsSession): void => {
    this.session = session
  }

  drained(): void {
    this.drains += 1
  }

  closed(error?: NodeJS.ErrnoException): void {
    this.closes.push(error?.code)
  }
}

function memoryBus(published: Uint8Array[]): Bus {
  const receivers = new Map<string, (message: BusMessage) => void>()
  return {
    isUp: true,
    payloadBytesMax: 65_536,
    publish: (subject, reply, bytes) => {
      const payload = bytes instanceof Uint8Array ? bytes : Buffer.concat(bytes.pieces)
      published.push(payload)
      const receive = receivers.get(subject) ?? receivers.get(subject.replace(/[^.]+$/, '*'))
      const message = { subject, reply, payload, isNoResponders: false, headers: () => undefined }
      setImmediate(() => receive?.(message))
    },
    subscribe: (subject, receive) => {
      receivers.set(subject, receive)
      return () => void receivers.delete(subject)
    },
    watch: () => () => {},
  }
}

async function connected(usesTls: boolean) {
  const published: Uint8Array[] = []
  const bus = memoryBus(published)
  let ids = 0
  const links = new FabricLinks({
    fabric: {
      buses: { control: bus, bulk: bus, plain: bus },
      isDirectToo: false,
      linkOf: linkOfStream,
    },
    subjects: new FabricSubjects(),
    limits: { ...fabricLimits, windowBytes: 65_536 },
    host: {
      monotonicMs: () => performance.now(),
      setTimer: (fire, delayMs) => setTimeout(fire, delayMs),
      clearTimer: (timer) => clearTimeout(timer as NodeJS.Timeout),
      nextTurn: (run) => void setImmediate(run),
    },
    clusterId: 'c',
    nonce: () => String(++ids),
  })
  onTestFinished(() => links.close())
  const [dialler, acceptor] = [new End(), new End()]
  acceptor.upgrades = usesTls
  links.accept('n2:4222', (link) => Object.assign(acceptor, { link }), { warn: () => {} })
  links.connect('n2:4222', dialler, (link) => {
    dialler.link = link
    if (usesTls) link.startTls?.('dial', dialler.secured)
  })
  await until(() => (usesTls ? dialler.session && acceptor.session : dialler.link))
  return { dialler, acceptor, published }
}

describe.each([
  ['without TLS', false],
  ['with TLS', true],
])('a link over a stream %s', (_name, usesTls) => {
  test('holds the writer back while the reader is paused, and delivers everything before it ends', async () => {
    const { dialler, acceptor, published } = await connected(usesTls)
    const bytes = Buffer.alloc(1_500_000, 'a readable text')
    acceptor.link.pause()
    dialler.link.write(bytes)
    // Nothing more will be sent once a turn has passed without a message.
    let count = -1
    await until(() => {
      const before = count
      count = published.length
      return count === before
    })
    expect(acceptor.chunks).toEqual([])
    expect(dialler.link.backlogBytes).toBeGreaterThan(1_000_000)
    acceptor.link.resume()
    await until(() => dialler.drains > 0)
    dialler.link.write(bytes)
    dialler.link.end()
    await until(() => dialler.closes.length > 0 && acceptor.closes.length > 0)
    expect(Buffer.concat(acceptor.chunks).equals(Buffer.concat([bytes, bytes]))).toBe(true)
    expect([dialler.closes, acceptor.closes]).toEqual([[undefined], [undefined]])
    expect(Buffer.concat(published).includes('a readable text')).toBe(!usesTls)
    expect(dialler.session).toEqual(acceptor.session)
  })

  test('is reset at the other end when it is destroyed', async () => {
    const { dialler, acceptor } = await connected(usesTls)
    acceptor.link.destroy()
    await until(() => dialler.closes.length > 0 && acceptor.closes.length > 0)
    expect([dialler.closes, acceptor.closes]).toEqual([['ECONNRESET'], [undefined]])
  })
})
