// A program that is done ends by itself, also beside an address that takes no connection: TCP alone would
// go on dialling there for two minutes.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { MiniServer } from './support/mini-server.ts'

/** Listens, with room for few that wait, and stands still for ever. */
const listener = `
  const server = require('node:net').createServer().listen(0, '127.0.0.1', 1, () => {
    require('node:fs').writeSync(1, String(server.address().port))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  })`

const program = `
  import { connect } from ${JSON.stringify(new URL('../src/index.ts', import.meta.url).href)}
  const client = await connect(process.argv.slice(1))
  const dials = process.getActiveResourcesInfo().filter((name) => name.endsWith('ConnectWrap'))
  await client.close()
  process.stdout.write(dials.length + ' under way')`

function run(...words: string[]): ChildProcess {
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  return child
}

async function fullAddress(): Promise<string> {
  const [port] = await once(run('-e', listener).stdout!, 'data')
  // More than there is room for: whoever dials now gets no answer.
  const waiting = Array.from({ length: 16 }, () => connect(Number(port), '127.0.0.1'))
  onTestFinished(() => {
    for (const socket of waiting) socket.destroy()
  })
  for (const socket of waiting) socket.on('error', () => {})
  return `127.0.0.1:${port}`
}

async function nodeAddress(): Promise<string> {
  const server = createServer((socket) => {
    const node = new MiniServer(
      (bytes) => {
        for (const piece of bytes instanceof Uint8Array ? [bytes] : bytes.pieces)
          socket.write(piece)
      },
      () => {},
    )
    socket.on('data', (chunk: Buffer) => node.received(chunk))
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as { port: number }).port}`
}

test('close ends a dial that is under way, and with it the program', async () => {
  const servers = [await fullAddress(), await nodeAddress()]
  const child = run('--input-type=module', '-e', program, ...servers)
  let printed = ''
  child.stdout!.on('data', (text) => {
    printed += text
  })
  expect(await once(child, 'close')).toEqual([0, null])
  expect(printed).toBe('1 under way')
})
