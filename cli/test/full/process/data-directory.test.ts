// What the data directory of a real node does for its process: it keeps other processes out, and remembers its options.
import { spawnSync } from 'node:child_process'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { isLockName } from '@quorate/node/storage/folder/layout'
import { lockWithSocket } from '@quorate/node/storage/folder/socket-lock.io'
import { afterAll, expect, test } from 'vitest'
import { Bench, isReady, type Started, script, until } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

const run = (line: string) => bench.run(line.split(' '))

async function formatted(name: string): Promise<string> {
  const data = join(bench.folder, name)
  const [port] = await freePorts(1)
  await run(`server format --new-plan ${data}.json --nodes 127.0.0.1:${port}`)
  expect((await run(`server format --plan ${data}.json --node n1 --data ${data}`)).exitCode).toBe(0)
  return data
}

async function started(line: string): Promise<Started> {
  const node = bench.start(line.split(' '))
  await node.printed('node.started')
  return node
}

// Guarantee 28.
test('a data directory that one container uses is refused in another', async ({ skip }) => {
  skip(
    spawnSync('unshare', ['--net', 'true']).status !== 0,
    'A network namespace needs root on Linux.',
  )
  const data = await formatted('shared')
  const start = `server start --data ${data} --listen 127.0.0.1:0 --http off`
  const isolated = (line: string) =>
    bench.startCommand(['unshare', '--net', process.execPath, script, ...line.split(' ')]).ended
  const first = await started(start)
  const second = await isolated(start)
  expect(second.stderr).toMatch(/^QUORATE_DATA_IN_USE: .* in another container/)
  expect(second.exitCode).toBe(1)
  first.signal('SIGKILL')
  await first.ended
  const node = await started(start)
  // A process on another machine cannot reach the socket, so it deletes it and takes the lock.
  const sockets = readdirSync(data).filter(isLockName)
  expect(sockets).toHaveLength(1)
  rmSync(join(data, sockets[0]!))
  const intruder = await lockWithSocket(data, 0o600)
  const { exitCode, stderr } = await node.ended
  intruder!.release()
  expect(stderr).toMatch(/^QUORATE_DATA_IN_USE: another process has taken the lock/m)
  expect(exitCode).toBe(1)
})

test('a node that is started without options keeps the zone and the addresses of its last start', async () => {
  const data = await formatted('moved')
  const [listen, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const start = `server start --data ${data}`
  const first = await started(`${start} --zone east --listen ${listen} --http ${http}`)
  first.signal('SIGKILL')
  await first.ended
  await started(start)
  await until('the node is ready', () => isReady(`http://${http}`))
  const { stdout } = await run(`cluster status --server ${listen} -o json`)
  const nodes = [{ zone: 'east', address: listen, http }]
  expect(JSON.parse(stdout)).toMatchObject({ nodes })
})
