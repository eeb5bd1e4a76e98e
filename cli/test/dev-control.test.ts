import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { QuorateError } from '@quorate/protocol'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { askDev, controlPath, type DevControl, openDevControl } from '../src/dev/control.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-dev-control-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const faults: Parameters<typeof openDevControl>[1] = {
  status: async () => [],
  healAll: async () => [],
  apply: async (action, id) => {
    if (id !== 'n1') throw new QuorateError('QUORATE_UNKNOWN_NODE', id)
    return { id, result: 'changed', message: action }
  },
}

/** A locked data directory with the socket file of an earlier run, and a new control socket. */
async function serving(name: string): Promise<{ folder: string; control: DevControl }> {
  const folder = join(root, name)
  mkdirSync(folder)
  writeFileSync(controlPath(folder), '')
  const lock = await lockDataFolder(folder)
  const control = await openDevControl(folder, faults)
  onTestFinished(() => {
    control.close()
    lock.release()
  })
  return { folder, control }
}

test.each([
  ['short', 'data'],
  ['long', 'd'.repeat(150)],
])('a data directory with a %s path has a private socket until it is closed', async (_, name) => {
  const { folder, control } = await serving(name)
  const { outcomes } = await askDev(folder, { action: 'freeze', id: 'n1' })
  expect(outcomes).toEqual([{ id: 'n1', result: 'changed', message: 'freeze' }])
  const socket = realpathSync(controlPath(folder))
  expect(statSync(socket).mode & 0o077).toBe(0)
  control.close()
  expect(existsSync(socket)).toBe(false)
  expect(existsSync(dirname(socket))).toBe(name === 'data')
  await expect(askDev(folder, { action: 'status' })).rejects.toThrow('accepts no commands')
})

test('an error reaches the client with its code and detail', async () => {
  const { folder } = await serving('error')
  const error = { code: 'QUORATE_UNKNOWN_NODE', detail: 'n9' }
  await expect(askDev(folder, { action: 'kill', id: 'n9' })).rejects.toMatchObject(error)
})

test('a malformed request is refused, and the next one is served', async () => {
  const { folder } = await serving('malformed')
  for (const line of ['?\n', 'null\n', '{"action":"kill"}\n', 'x'.repeat(5000)]) {
    const socket = connect({ path: realpathSync(controlPath(folder)) })
    socket.write(line)
    expect((await socket.toArray()).join('')).toContain('QUORATE_INVALID_REQUEST')
  }
  expect(await askDev(folder, { action: 'status' })).toEqual({ nodes: [] })
})

test('a pid file of a live process does not count as a running dev', async () => {
  const folder = join(root, 'stale')
  mkdirSync(folder)
  writeFileSync(join(folder, 'pid'), `${process.pid}\n`)
  await expect(askDev(folder, { action: 'status' })).rejects.toThrow('is not running in')
})
