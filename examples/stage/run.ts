// Runs an example's main.ts in a temporary folder, with three real nodes whose addresses are in
// QUORATE_SERVER. However the example ends, its processes, the nodes and the folder are removed.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'

// Each process runs unbuilt sources, and starts sooner when another one has compiled them.
process.env['NODE_COMPILE_CACHE'] ??= join(import.meta.dirname, '../../node_modules/.cache/compile')
const interrupted = new Promise<{ signal: NodeJS.Signals }>((end) => {
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => end({ signal: name }))
  }
})

async function run(): Promise<number | { signal: NodeJS.Signals }> {
  await using cleanup = new AsyncDisposableStack()
  const folder = mkdtempSync(join(tmpdir(), 'quorate-example-'))
  cleanup.defer(() => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))

  const servers = await Promise.race([startCluster(folder, cleanup), interrupted])
  if (typeof servers !== 'string') return servers

  const env = { ...process.env, QUORATE_SERVER: servers }
  // Use a separate process group, so that one signal also ends the example's services.
  const main = spawn(process.execPath, [resolve('main.ts')], {
    cwd: folder,
    env,
    stdio: 'inherit',
    detached: true,
  })
  const ended = once(main, 'exit').then(() => main.exitCode ?? 1)
  cleanup.defer(async () => {
    killGroup(main)
    await ended
  })
  return await Promise.race([ended, interrupted])
}

async function startCluster(folder: string, cleanup: AsyncDisposableStack): Promise<string> {
  console.log('Starting three nodes …')
  const quorate = join(import.meta.dirname, '../../node/bin/quorate.js')
  const words = [quorate, 'dev', '--port', '0', '--http-port', '0']
  const dev = spawn(process.execPath, words, { cwd: folder })
  const complaints = text(dev.stderr)
  const ended = once(dev, 'exit')
  cleanup.defer(async () => {
    dev.kill()
    await ended
  })
  // `quorate dev` prints nothing to stdout until it is ready.
  const isReady = await Promise.race([once(dev.stdout, 'data'), ended.then(() => false)])
  if (!isReady) throw new Error(`the nodes did not start:\n${await complaints}`)
  const { nodes } = JSON.parse(readFileSync(join(folder, '.quorate/dev.json'), 'utf8'))
  return nodes.map(({ nats }: { nats: string }) => nats).join(',')
}

function killGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL')
  } catch {
    // The processes have already exited.
  }
}

const end = await run()
if (typeof end === 'number') process.exitCode = end
// An exit code would make npm report Ctrl-C as a failure.
else process.removeAllListeners(end.signal).kill(process.pid, end.signal)
