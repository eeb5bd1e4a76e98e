// The errors of a connection of the official NATS client, to a server that answers each login with a fixed error.
import { once } from 'node:events'
import net from 'node:net'
import { expect, test } from 'vitest'
import { connectFabric } from '../../src/fabric/nats-connection.io.ts'

// A starting node exits after an error that is not retriable.
test.each([
  ['Authorization Violation', 'QUORATE_PERMISSION', false],
  ['Authentication Timeout', 'QUORATE_CONNECTION_FAILED', true],
])('the answer "%s" to a login gives %s (retriable: %s)', async (answer, code, retriable) => {
  await using server = net.createServer((socket) => {
    socket.on('error', () => {}).once('data', () => socket.end(`-ERR '${answer}'\r\n`))
    socket.write('INFO {"version":"2.11.0","auth_required":true}\r\n')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const urls = [`nats://ada:secret@127.0.0.1:${(server.address() as net.AddressInfo).port}`]
  await expect(connectFabric({ urls, name: 'test', skipped: () => {} })).rejects.toMatchObject({
    code,
    retriable,
    detail: expect.stringContaining(answer),
  })
})
