// Free ports for processes that start later, with real sockets.
import dgram from 'node:dgram'
import { once } from 'node:events'
import net from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../src/mesh/free-ports.io.ts'

test('no port is returned twice, although nothing listens on it yet', async () => {
  // Among 500 independent random ports, five pairs would be equal on average.
  const ports = await Promise.all(Array.from({ length: 50 }, () => freePorts(10)))
  expect(new Set(ports.flat()).size).toBe(500)
})

test('a port is reserved in a way that other processes see, and a server can still listen on it', async () => {
  const [port] = (await freePorts(1)) as [number]
  const socket = dgram.createSocket('udp4').bind(port, '127.0.0.1')
  onTestFinished(() => void socket.close())
  await expect(once(socket, 'listening')).rejects.toMatchObject({ code: 'EADDRINUSE' })
  await using server = net.createServer().listen(port, '127.0.0.1')
  await once(server, 'listening')
})
