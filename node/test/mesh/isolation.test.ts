import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { IsolatableNetwork } from '../../src/mesh/isolation.io.ts'
import type { LinkHandlers, Listener, NetworkLink } from '../../src/mesh/network.ts'

const peerGreeting = 'CONNECT {"name":"n2/bulk","quorate_mesh":{}}\r\n'
const clientGreeting = 'CONNECT {}\r\nPUB a 17\r\n{"quorate_mesh":}\r\n'

/** One end of a connection, with what it has seen. */
class End implements LinkHandlers {
  text = ''
  isClosed = false
  error: Error | undefined

  data(chunk: Uint8Array): void {
    this.text += Buffer.from(chunk).toString()
  }

  closed(error?: Error): void {
    this.isClosed = true
    this.error = error
  }
}

function watch(socket: Socket): End {
  const end = new End()
  socket.on('data', (chunk: Buffer) => end.data(chunk)).on('close', () => end.closed())
  socket.on('error', () => {})
  onTestFinished(() => void socket.destroy())
  return end
}

/** A node that echoes on every link, and a way to connect to it. */
async function echoNode() {
  const network = new IsolatableNetwork()
  const accepted: { link: NetworkLink; end: End }[] = []
  const accept = (link: NetworkLink): LinkHandlers => {
    const end = new End()
    accepted.push({ link, end })
    const data = (chunk: Uint8Array): void => {
      end.data(chunk)
      link.write(chunk)
    }
    return { data, closed: () => end.closed() }
  }
  const listener = await new Promise<Listener>((resolve) => {
    network.listen('127.0.0.1:0', accept, (_, opened) => resolve(opened))
  })
  onTestFinished(() => listener.close())
  const dial = async (greeting: string) => {
    const count = accepted.length
    const socket = connect(Number(listener.address.split(':')[1]), '127.0.0.1')
    const remote = watch(socket)
    await new Promise((resolve) => socket.write(greeting, resolve))
    await vi.waitUntil(() => accepted.length > count)
    return { socket, remote, ...accepted[count]! }
  }
  /** After a client's round trip, whatever was sent earlier on the loopback has been handled. */
  const clientRoundTrip = async (): Promise<void> => {
    const { remote } = await dial(clientGreeting)
    await vi.waitUntil(() => remote.text === clientGreeting)
  }
  return { network, dial, clientRoundTrip }
}

test('a link from a peer passes neither bytes nor its end until heal closes it', async () => {
  const { network, dial, clientRoundTrip } = await echoNode()
  const [first, second] = [await dial(peerGreeting), await dial(peerGreeting)]
  await vi.waitUntil(() => first.remote.text + second.remote.text === peerGreeting.repeat(2))
  network.isolate()
  first.socket.write('in')
  first.link.write(Buffer.from('out'))
  await clientRoundTrip()
  first.link.destroy()
  second.socket.destroy()
  await clientRoundTrip()
  expect(first.end).toMatchObject({ text: peerGreeting, isClosed: true })
  expect(first.remote).toMatchObject({ text: peerGreeting, isClosed: false })
  expect(second.end.isClosed).toBe(false)
  network.heal()
  await vi.waitUntil(() => first.remote.isClosed && second.end.isClosed)
})

test('a peer that connects during the isolation is not heard, and a client keeps its link', async () => {
  const { network, dial, clientRoundTrip } = await echoNode()
  const client = await dial(clientGreeting)
  network.isolate()
  const peer = await dial(peerGreeting)
  await clientRoundTrip()
  expect(peer.end.text).toBe('')
  expect(peer.remote.isClosed).toBe(false)
  network.heal()
  client.socket.write('more')
  await vi.waitUntil(() => client.remote.text === `${clientGreeting}more`)
})

test('a link to a peer is silenced, and new ones time out or wait for heal', async () => {
  const { network, clientRoundTrip } = await echoNode()
  const remotes: End[] = []
  const peer = createServer((socket) => remotes.push(watch(socket))).listen(0, '127.0.0.1')
  onTestFinished(() => void peer.close())
  await once(peer, 'listening')
  const address = `127.0.0.1:${(peer.address() as AddressInfo).port}`
  const link = await new Promise<NetworkLink>((open) => network.connect(address, new End(), open))

  network.isolate()
  link.write(Buffer.from('lost'))
  const impatient = new End()
  network.connect(address, impatient, () => {}, { timeoutMs: 20 })
  network.connect(address, new End(), (opened) => opened.write(Buffer.from('healed')))
  await vi.waitUntil(() => impatient.isClosed)
  await clientRoundTrip()
  expect(impatient.error).toMatchObject({ code: 'ETIMEDOUT' })
  expect(remotes).toMatchObject([{ text: '', isClosed: false }])

  network.heal()
  await vi.waitUntil(() => remotes[0]!.isClosed && remotes[1]?.text === 'healed')
  expect(remotes).toHaveLength(2)
})
