import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import type { NodeStatus } from '@quorate/client'
import { expect, onTestFinished, test } from 'vitest'
import { unreachableLines } from '../src/cluster/reach.ts'

async function listening(serve: (socket: Socket) => void): Promise<string> {
  const server = createServer((socket) => serve(socket.on('error', () => {})))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

let received = ''
/** Acts as a stub of a node: it sends the NATS `INFO` line, and accepts every login. */
function accept(socket: Socket): void {
  socket.write(`INFO ${JSON.stringify({ proto: 1, headers: true, max_payload: 1024 })}\r\n`)
  socket.on('data', (chunk) => {
    received += chunk
    if (chunk.includes('PING')) socket.write('PONG\r\n')
  })
}
const hangUp = (socket: Socket): void => void socket.destroy()
const node = (node: string, address: string, more = {}) =>
  ({ node, address, up: true, ready: true, ...more }) as NodeStatus
const options = { server: 'nats://ada:secret@127.0.0.1:1' }

test("a node that the command's login cannot reach is named with its address and the cause", async () => {
  const [good, bad] = await Promise.all([listening(accept), listening(hangUp)])
  const lines = await unreachableLines(options, [node('n1', good), node('n2', bad)])
  expect(lines).toEqual([expect.stringMatching(`^! n2 is up, but .* address ${bad}: \\w`)])
  expect(lines.join()).not.toContain('secret')
  expect(received).toContain('"user":"ada"')
})

test('it is only a note if no advertised address is reachable, as behind a tunnel', async () => {
  const silent = await listening((socket) => socket.resume())
  expect(await unreachableLines(options, [node('n1', silent), node('n2', silent)], 20)).toEqual([
    expect.stringMatching(/^~ no advertised address .*: no answer within 20 ms$/),
  ])
})

test('nodes that are stopping or on a fabric are not tried', async () => {
  const bad = await listening(hangUp)
  const nodes = [node('n1', bad, { ready: false }), node('n2', bad, { fabric: true })]
  expect(await unreachableLines(options, nodes)).toEqual([])
})
