// Finds free loopback ports for nodes whose addresses must be known before they start. It avoids
// the ephemeral port range, because any outgoing connection or any listener on port 0 could take
// such a port while its node is not running.
//
// A port stays unused until its node has started, so another call could return it too, in this process or in another.
// Each call therefore reserves its TCP ports by binding the UDP ports with the same numbers.
import { randomInt } from 'node:crypto'
import dgram from 'node:dgram'
import net from 'node:net'

/**
 * The range from which ports are chosen. It starts above 10080, the highest of the ports that browsers and `fetch`
 * refuse to connect to. It ends below the ephemeral ports, which start at 32,768 on Linux and at 49,152 on macOS and
 * Windows.
 */
const firstPort = 10_081
const endPort = 32_768
const attemptsMax = 1_000
const reservationsMax = 512

/** The reservations of this process, oldest first. Each lasts until the process ends or `reservationsMax` newer ones exist. */
const reservations: dgram.Socket[] = []

/** Returns `count` distinct ports on which nothing is listening at the moment, and which no other call has reserved. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>()
  for (let attempt = 0; attempt < attemptsMax && ports.size < count; attempt += 1) {
    const port = randomInt(firstPort, endPort)
    if (!ports.has(port) && (await reserve(port))) ports.add(port)
  }
  if (ports.size < count) throw new Error(`found ${ports.size} of ${count} free ports`)
  return [...ports]
}

/** Reserves the port and returns true, unless it is reserved already or something listens on it. */
async function reserve(port: number): Promise<boolean> {
  const socket = dgram.createSocket('udp4').unref()
  // Any other error means that UDP is not available here. The port is then used without a reservation.
  const isReserved = await new Promise<boolean>((resolve) => {
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'EADDRINUSE'))
    socket.bind(port, '127.0.0.1', () => resolve(false))
  })
  if (isReserved || !(await isFree(port))) {
    socket.close()
    return false
  }
  if (reservations.push(socket) > reservationsMax) reservations.shift()?.close()
  return true
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = net.createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
