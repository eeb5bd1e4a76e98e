// A file that holds the only copy of a secret must survive a power cut once its command goes on.
import { fstatSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { writeCredentialsFile } from '../src/access/credentials-file.ts'
import { runFormat } from '../src/server/server.ts'

const fsyncSync = vi.hoisted(() => vi.fn())
vi.mock('node:fs', async (load) => ({ ...(await load<object>()), fsyncSync }))

const root = mkdtempSync(join(tmpdir(), 'quorate-fsync-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

test.each<[string, (file: string) => unknown]>([
  ['plan', (file) => runFormat({ newPlan: file, nodes: '127.0.0.1:4222' })],
  ['credentials file', (file) => writeCredentialsFile(file, { servers: [], token: 'token' })],
])('a new %s is fsynced, and then its directory', async (name, write) => {
  const inodes: number[] = []
  fsyncSync.mockImplementation((descriptor: number) => inodes.push(fstatSync(descriptor).ino))
  await write(join(root, name))
  expect(inodes).toEqual([statSync(join(root, name)).ino, statSync(root).ino])
})
