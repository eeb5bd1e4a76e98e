// What commands say when two of three nodes are gone. They wait for as long as a quorum may come back.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Bench } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

const away = 'no quorum: n1 cannot reach n2, n3, and may itself be the node that is cut off'
let server: string

beforeAll(async () => {
  const dev = await bench.dev([])
  server = dev.server
  const created = await bench.run(['topic', 'create', 'orders', '--server', server])
  expect(created.exitCode).toBe(0)
  for (const { id, pid } of dev.file.nodes.slice(1)) {
    process.kill(pid, 'SIGKILL')
    await dev.started.printed(`node ${id} (pid ${pid}) ended`)
  }
})

test.concurrent.each([
  ['consume orders', /^QUORATE_NO_LEADER: /],
  ['topic ls', /^QUORATE_TIMEOUT: /],
  ['trace orders 0 1', /^QUORATE_(NO_LEADER|TIMEOUT): /],
  ['doctor made-elsewhere', /^QUORATE_(NO_LEADER|TIMEOUT): /],
  // Whether it may have been done depends on who led.
  ['topic create more', /^QUORATE_(NO_LEADER|TIMEOUT): /],
])('%s names the missing quorum while it waits and when it gives up', async (line, code) => {
  const { exitCode, stdout, stderr } = await bench.run([...line.split(' '), '--server', server])
  expect({ exitCode, stdout }).toEqual({ exitCode: 1, stdout: '' })
  const [waiting, error, cause, next] = stderr.split('\n')
  expect(waiting).toBe(`waiting: ${away}`)
  expect(error).toMatch(code)
  expect(error).toContain(': there is no quorum: n2, n3 cannot be reached')
  expect(cause).toBe(`cause: ${away}`)
  expect(next).toBe(
    'next: ask another node with --server; if none has a quorum, start n2, n3 or repair the network; if a majority of the disks is lost for good, see "A majority of the disks is lost" in docs/operating/disasters.md',
  )
})
