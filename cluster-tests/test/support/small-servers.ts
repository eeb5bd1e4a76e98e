// Redis and pgbouncer of a test's own: in a temporary folder, on loopback, behind a password that nobody
// else knows. They end with the test.

import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { chownSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { temporaryFolder, waitUntil } from 'quorate/laboratory'
import { onTestFinished } from 'vitest'
import { freePort, ownerOfServer, type PostgresServer } from '../../src/process/postgres-server.ts'
import { watchServer } from '../../src/process/watch-server.ts'

type Program = 'redis-server' | 'pgbouncer'

export const pathOf = (program: string) =>
  [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin']
    .map((folder) => join(folder, program))
    .find(existsSync)

/** One that servers may write to. */
export function testFolder(name: string): string {
  const [folder, owner] = [temporaryFolder(name), ownerOfServer()]
  if (owner) chownSync(folder, owner.uid, owner.gid)
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function start(program: Program, files: Record<string, string[]>, words: string[] = []) {
  const [cwd, owner] = [testFolder(program), ownerOfServer()]
  for (const [name, lines] of Object.entries(files)) {
    writeFileSync(join(cwd, name), `${lines.join('\n')}\n`)
    if (owner) chownSync(join(cwd, name), owner.uid, owner.gid)
  }
  let child: ChildProcess | undefined
  const crash = async () => {
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }
  const launch = async () => {
    child = spawn(pathOf(program) ?? program, ['./settings', ...words], { ...owner, cwd, env: {} })
    const log = await watchServer(child)
    const isReady = () => /Ready to accept|\+monitor|process up/.test(log())
    await waitUntil(`${program} listens`, isReady, { timeoutMs: 30_000, explain: log })
  }
  onTestFinished(crash)
  await launch()
  return { crash, launch }
}

export async function startRedis(more: string[] = [], words: string[] = []) {
  const [port, password] = [await freePort(), randomUUID()]
  const settings = ['bind 127.0.0.1', `port ${port}`, `requirepass ${password}`, ...more]
  const url = `redis://:${password}@127.0.0.1:${port}`
  return { port, password, url, ...(await start('redis-server', { settings }, words)) }
}

/** In transaction mode. Gives its port. */
export async function startPgbouncer(server: PostgresServer, connections: number): Promise<number> {
  const port = await freePort()
  await start('pgbouncer', {
    users: [`"quorate" "${server.environment['PGPASSWORD']}"`],
    settings: [
      '[databases]',
      `* = host=127.0.0.1 port=${server.port}`,
      '[pgbouncer]',
      'listen_addr = 127.0.0.1',
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_file = users',
      'pool_mode = transaction',
      `default_pool_size = ${connections}`,
    ],
  })
  return port
}
