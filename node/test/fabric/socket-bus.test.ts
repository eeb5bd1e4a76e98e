// A node's bus on a connection of the official NATS client, to a scripted server. These tests also fail if a new version
// of the client changes the internals that the bus uses.
import { once } from 'node:events'
import net from 'node:net'
import { chunksOf } from '@quorate/protocol'
import type { BusMessage } from '@quorate/protocol/private'
import { expect, onTestFinished, test, vi } from 'vitest'
import { MessageReader } from '../../src/fabric/message-reader.io.ts'
import { connectFabric } from '../../src/fabric/nats-connection.io.ts'
import { SocketBus } from '../../src/fabric/socket-bus.io.ts'

const until = (condition: () => unknown) => vi.waitUntil(condition, { interval: 2, timeout: 5000 })
const textOf = (...pieces: Uint8Array[]) => Buffer.concat(pieces).toString()

/** The server sends `afterLogin` together with the PONG that ends the login. */
async function connected(afterLogin = '') {
  const sessions: { socket: net.Socket; text: string }[] = []
  const server = net.createServer((socket) => {
    const session = { socket, text: '' }
    sessions.push(session)
    socket.on('error', () => {})
    socket.on('data', (chunk) => {
      if (chunk.includes('PING\r\n')) socket.write(`PONG\r\n${afterLogin}`)
      session.text += chunk.toString().replace(/(?:CONNECT .*|PING)\r\n/g, '')
    })
    socket.write('INFO {"version":"2.11.0","headers":true,"max_payload":10000}\r\n')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const urls = [`nats://127.0.0.1:${(server.address() as net.AddressInfo).port}`]
  const connection = await connectFabric({ urls, name: 'test', skipped: () => {} })
  onTestFinished(() => connection.close().finally(() => server.close()))
  const bus = new SocketBus()
  const received: BusMessage[] = []
  bus.attach(connection)
  bus.subscribe('in', (message) => received.push(message))
  return { bus, connection, sessions, received }
}

test('messages bypass the client, stay in order with its operations, and are dropped if invalid', async () => {
  const { bus, connection, sessions } = await connected()
  const texts = ['a', 'b'.repeat(3000), 'c'.repeat(3000), 'd', '', 'e'.repeat(3000)]
  bus.subscribe('back', () => {})
  bus.publish('out', 'back', chunksOf(...texts.map((text) => Buffer.from(text))))
  bus.publish('é', 'back', Buffer.from('2'))
  bus.publish('two words', 'back', Buffer.from('invalid'))
  bus.publish('out', 'back\n', Buffer.from('invalid'))
  bus.publish('out', 'back', Buffer.alloc(10_001))
  bus.publish('out', 'back', Buffer.from('3'))
  await connection.flush()
  expect(sessions[0]!.text.split('\r\n')).toEqual([
    ...['SUB in 1', 'SUB back 2', 'PUB out back 9002', texts.join('')],
    ...['PUB é back 1', '2', 'PUB out back 1', '3', ''],
  ])
  expect(connection.stats().outMsgs).toBe(1)
})

test('the client finishes the message that it has begun, and still gets pings, statuses and errors', async () => {
  const { bus, connection, sessions, received } = await connected('MSG in 1 4\r\nha')
  const [session, denied] = [sessions[0]!, vi.fn()]
  bus.watch({ denied })
  session.socket.write('lf\r\n')
  await until(() => received.length === 1)
  session.socket.write(
    'MSG in 1 back 3\r\nown\r\nMSG gone 9 0\r\n\r\nHMSG in 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n' +
      `-ERR 'Permissions Violation for Publish to "out"'\r\nPING\r\n`,
  )
  await until(() => session.text.includes('PONG'))
  expect(received.map((each) => [textOf(each.payload), each.reply, each.isNoResponders])).toEqual([
    ['half', undefined, false],
    ['own', 'back', false],
    ['', undefined, true],
  ])
  expect(denied).toHaveBeenCalledWith('publish', 'out')
  expect(connection.stats().inMsgs).toBe(2)
})

test.each([
  ['ends within a message', (socket: net.Socket) => socket.end('MSG in 1 9\r\ncut')],
  ['breaks the protocol', (socket: net.Socket) => socket.write('MSG in\r\n')],
])('the bus moves to a new socket after the server %s', async (_name, fail) => {
  const { bus, connection, sessions, received } = await connected()
  fail(sessions[0]!.socket)
  await new Promise<void>((up) => bus.watch({ up }))
  sessions[1]!.socket.write('MSG in 1 3\r\nnew\r\n')
  bus.publish('out', 'in', Buffer.from('x'))
  await connection.flush()
  expect(sessions[1]!.text).toBe('SUB in 1\r\nPUB out in 1\r\nx\r\n')
  expect(received.map(({ payload }) => textOf(payload))).toEqual(['new'])
  expect(connection.stats()).toMatchObject({ inMsgs: 0, outMsgs: 0 })
})

test('the reader gives the same result however its input is split, and takes no payload for an operation', () => {
  const lookalike = '\nMSG x 1 0\r\n\r\n'
  const others = `PING\r\nHMSG h\xe2\x80\xa8 1 12 26\r\nNATS/1.0\r\n\r\n${lookalike}\r\n`
  const text = `MSG a 1 \xff 14\r\n${lookalike}\r\n${others}MSG b 22  0\r\n\r\n`
  const input = Buffer.from(text, 'latin1')
  for (let size = 1; size <= input.length; size += 1) {
    const messages: unknown[] = []
    const passed: Uint8Array[] = []
    const reader = new MessageReader({
      message: (sid, subject, reply, { pieces }) =>
        messages.push([sid, subject, reply, textOf(...pieces)]),
      other: (bytes) => passed.push(bytes),
    })
    for (let at = 0; at < input.length; at += size) reader.push(input.subarray(at, at + size))
    expect(messages).toEqual([
      [1, 'a', '\ufffd', lookalike],
      [22, 'b', undefined, ''],
    ])
    expect(Buffer.concat(passed).toString('latin1')).toBe(others)
  }
})

test('the reader refuses an endless line and an oversized message', () => {
  const read = (bytes: Buffer) => () =>
    new MessageReader({ message: () => {}, other: () => {} }).push(bytes)
  expect(read(Buffer.alloc(2 ** 20 + 1, 'x'))).toThrow('a line of more than')
  expect(read(Buffer.from('MSG a 1 99999999\r\n'))).toThrow('99999999 bytes')
})
