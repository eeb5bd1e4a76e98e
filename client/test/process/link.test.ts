import { createServer, type Server, type Socket } from 'node:net'
import { Simulation } from '@quorate/actors/testing'
import type { Chunks } from '@quorate/protocol'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { connect } from '../../src/connect.ts'
import { nodeHost, nodeRandom } from '../../src/host/host.io.ts'
import {
  type ByteLinkHandlers,
  type ByteNetwork,
  byteLinkOpener,
} from '../../src/transport/byte-link.ts'
import type { Link, LinkMessage, LinkOpener, RequestFailure } from '../../src/transport/link.ts'
import { nodeNetwork } from '../../src/transport/network.io.ts'
import { type MiniRequest, MiniServer } from '../support/mini-server.ts'
import { bytesOf, textOf } from '../support/world.ts'

// A link keeps the same contract over TCP and over whatever else carries bytes.

interface Rig {
  readonly opener: LinkOpener
  readonly address: string
  /** The server side of the newest connection. */
  server(): MiniServer
  hangUp(): void
  /** The server reads no more. */
  freeze(): void
  close(): void
}

type Serve = (request: MiniRequest) => void

function pieces(bytes: Chunks | Uint8Array): readonly Uint8Array[] {
  return bytes instanceof Uint8Array ? [bytes] : bytes.pieces
}

async function tcpRig(serve: Serve): Promise<Rig> {
  const sockets: Socket[] = []
  let mini: MiniServer | undefined
  const server: Server = createServer((socket) => {
    sockets.push(socket)
    socket.on('error', () => {})
    const created = new MiniServer((bytes) => {
      for (const piece of pieces(bytes)) socket.write(piece)
    }, serve)
    mini = created
    socket.on('data', (chunk: Buffer) => created.received(chunk))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as { port: number }
  return {
    opener: byteLinkOpener(nodeNetwork(), nodeHost(), nodeRandom(), { pingIntervalMs: 20 }),
    address: `127.0.0.1:${port}`,
    server: () => mini!,
    hangUp: () => {
      for (const socket of sockets) socket.destroy()
    },
    freeze: () => {
      for (const socket of sockets) socket.pause()
    },
    close: () => {
      for (const socket of sockets) socket.destroy()
      server.close()
    },
  }
}

/** One byte per chunk, each on a turn of its own: nothing may depend on how bytes are cut. */
function bytesRig(serve: Serve): Rig {
  let mini: MiniServer | undefined
  let hangUp = () => {}
  const address = 'n1:4222'
  const network: ByteNetwork = {
    connect(to: string, handlers: ByteLinkHandlers, open) {
      if (to !== address) {
        setImmediate(() => handlers.closed(new Error('refused')))
        return
      }
      let closed = false
      const end = () => {
        if (!closed) setImmediate(() => handlers.closed())
        closed = true
      }
      hangUp = end
      setImmediate(() => {
        const created: MiniServer[] = []
        open({
          write: (bytes) => {
            const copy = pieces(bytes).map((piece) => piece.slice())
            setImmediate(() => {
              for (const piece of copy) {
                for (let i = 0; i < piece.length && !closed; i += 1) {
                  created[0]!.received(piece.subarray(i, i + 1))
                }
              }
            })
          },
          end,
          destroy: end,
        })
        mini = new MiniServer((bytes) => {
          const copy = pieces(bytes).map((piece) => piece.slice())
          setImmediate(() => {
            for (const piece of copy) {
              for (let i = 0; i < piece.length && !closed; i += 1) {
                handlers.data(piece.slice(i, i + 1))
              }
            }
          })
        }, serve)
        created.push(mini)
      })
    },
  }
  const opener = byteLinkOpener(network, nodeHost(), new Simulation(1).random)
  const freeze = () => {}
  return {
    opener,
    address,
    freeze,
    server: () => mini!,
    hangUp: () => hangUp(),
    close: () => hangUp(),
  }
}

const rigs: Rig[] = []
afterEach(() => {
  for (const rig of rigs.splice(0)) rig.close()
})

async function open(kind: 'tcp' | 'bytes', serve: Serve) {
  const rig = kind === 'tcp' ? await tcpRig(serve) : bytesRig(serve)
  rigs.push(rig)
  const closed = Promise.withResolvers<Error | undefined>()
  const link = await new Promise<Link>((resolve, reject) => {
    rig.opener.open(rig.address, { opened: resolve, failed: reject, closed: closed.resolve })
  })
  return { rig, link, closed: closed.promise }
}

function request(
  link: Link,
  subject: string,
  payload: string,
  timeoutMs = 5_000,
  headers?: Record<string, string>,
) {
  return new Promise<{ failure: RequestFailure | undefined; reply: LinkMessage | undefined }>(
    (resolve) => {
      const done = (failure?: RequestFailure, reply?: LinkMessage) => resolve({ failure, reply })
      link.request(subject, bytesOf(payload), timeoutMs, done, headers)
    },
  )
}

describe.each(['tcp', 'bytes'] as const)('a link over %s', (kind) => {
  test('gets the reply to each of many requests at once, with its headers', async () => {
    const { link } = await open(kind, (incoming) => {
      incoming.reply(`${incoming.payload}!`, { 'Q-Error': 'CODE', Other: incoming.subject })
    })
    const texts = Array.from({ length: 50 }, (_, index) => `m${index}`)
    const replies = await Promise.all(texts.map((text) => request(link, '$Q.1.list', text)))
    expect(replies.map(({ reply }) => textOf(reply!.payload))).toEqual(
      texts.map((text) => `${text}!`),
    )
    expect(replies[0]!.reply!.headers).toMatchObject({ 'q-error': 'CODE', other: '$Q.1.list' })
    link.close()
  })

  test('sends headers and large payloads as they are', async () => {
    const seen: MiniRequest[] = []
    const { link } = await open(kind, (incoming) => {
      seen.push(incoming)
      incoming.reply('x'.repeat(incoming.payload.length))
    })
    const large = 'a'.repeat(100_000)
    const { reply } = await request(link, 'subject.one', large, 5_000, { 'q-key': 'k' })
    expect(reply!.payload.byteLength).toBe(100_000)
    expect(seen[0]).toMatchObject({ payload: large, headers: expect.stringContaining('q-key: k') })
    link.close()
  })

  test('says no-responders, timeout and closed apart', async () => {
    const { link, rig, closed } = await open(kind, (incoming) => {
      if (incoming.subject === 'nobody') incoming.noResponders()
    })
    expect((await request(link, 'nobody', '')).failure).toBe('no-responders')
    expect((await request(link, 'silent', '', 20)).failure).toBe('timeout')
    const pending = request(link, 'silent', '')
    rig.hangUp()
    expect((await pending).failure).toBe('closed')
    await closed
    expect((await request(link, 'late', '')).failure).toBe('closed')
    link.publish('late', bytesOf('x'))
  })

  test('delivers what it has subscribed to until that ends', async () => {
    const { link, rig } = await open(kind, (incoming) => incoming.reply('ok'))
    const received: string[] = []
    const stop = link.subscribe('$Q.1.event.leaders', ({ payload }) =>
      received.push(textOf(payload)),
    )
    await request(link, 'sync', '')
    rig.server().publish('$Q.1.event.leaders', 'one')
    rig.server().publish('other', 'no')
    await request(link, 'sync', '')
    stop()
    await request(link, 'sync', '')
    rig.server().publish('$Q.1.event.leaders', 'two')
    await request(link, 'sync', '')
    expect(received).toEqual(['one'])
    link.close()
  })

  test('close ends requests and reports once', async () => {
    const { link, closed } = await open(kind, () => {})
    const pending = request(link, 'silent', '')
    link.close()
    expect((await pending).failure).toBe('closed')
    await closed
    link.close()
  })

  test('a refused connection fails', async () => {
    const { rig } = await open(kind, () => {})
    const failed = new Promise<Error>((resolve, reject) => {
      rig.opener.open(kind === 'tcp' ? '127.0.0.1:1' : 'nowhere:1', {
        opened: reject,
        failed: resolve,
        closed: reject,
      })
    })
    expect((await failed).message).toContain('refused')
  })

  test('answers pings and survives garbage as a closed connection', async () => {
    const { link, rig, closed } = await open(kind, (incoming) => incoming.reply('ok'))
    rig.server().write(bytesOf('PING\r\n'))
    expect((await request(link, 'sync', '')).reply).toBeDefined()
    rig.server().write(bytesOf('GARBAGE\r\n'))
    await closed
    link.close()
  })
})

describe('over TCP nothing stays', () => {
  interface Silent {
    readonly address: string
    readonly sockets: Socket[]
    readonly server: Server
  }

  /** Takes connections and says nothing: a frozen node, or a port for something else. */
  async function silent(): Promise<Silent> {
    const sockets: Socket[] = []
    const server = createServer({ pauseOnConnect: true }, (socket) => sockets.push(socket))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => {
      for (const socket of sockets) socket.destroy()
      server.close()
    })
    const { port } = server.address() as { port: number }
    return { address: `127.0.0.1:${port}`, sockets, server }
  }

  const opener = byteLinkOpener(nodeNetwork(), nodeHost(), nodeRandom())
  const openSockets = () =>
    process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length

  test('of a dial that is given up', async () => {
    const { address, sockets } = await silent()
    const before = openSockets()
    let giveUp = () => {}
    const failed = new Promise<Error>((resolve, reject) => {
      opener.open(address, {
        opening: (end) => {
          giveUp = end
        },
        opened: reject,
        failed: resolve,
        closed: reject,
      })
    })
    await vi.waitFor(() => expect(sockets).toHaveLength(1))
    giveUp()
    expect(await failed).toBeInstanceOf(Error)
    sockets[0]!.destroy()
    await vi.waitFor(() => expect(openSockets()).toBe(before))
  })

  test('of a link whose other side stands still', async () => {
    const { link, rig, closed } = await open('tcp', () => {})
    rig.freeze()
    const pending = request(link, 'anything', '')
    await closed
    expect((await pending).failure).toBe('closed')
  })

  test('of a link that is closed while the other side reads nothing', async () => {
    await vi.waitFor(() => expect(openSockets()).toBe(0))
    const { link, rig } = await open('tcp', () => {})
    rig.freeze()
    for (let n = 0; n < 40; n += 1) link.publish('much', new Uint8Array(1_000_000))
    link.close()
    // The server's side stays: it is frozen.
    await vi.waitFor(() => expect(openSockets()).toBe(1), { timeout: 3_000 })
  })

  test('of a client that was given a port where nobody greets', async () => {
    const { address, sockets } = await silent()
    const before = openSockets()
    await expect(connect(address)).rejects.toMatchObject({
      code: 'QUORATE_CONNECTION_FAILED',
      message: expect.stringContaining('use the NATS port'),
    })
    for (const socket of sockets) socket.destroy()
    await vi.waitFor(() => expect(openSockets()).toBe(before))
  })
})

test('later reads of a socket leave the chunks that it has delivered unchanged', async () => {
  const sent = new Uint8Array(Uint32Array.from({ length: 500_000 }, (_, at) => at).buffer)
  const server = createServer((socket) => socket.end(sent))
  onTestFinished(() => void server.close())
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as { port: number }
  const chunks: Uint8Array[] = []
  await new Promise((closed) => {
    nodeNetwork().connect(
      `127.0.0.1:${port}`,
      { data: (chunk) => chunks.push(chunk), closed },
      () => {},
    )
  })
  expect(Buffer.concat(chunks).equals(sent)).toBe(true)
})
