// Starts the soak test at size in network, mount and process namespaces of its own. It can reach nothing outside them,
// and all of its processes end with it, even if it is killed.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { SoakShape } from './shape.ts'

/** Runs or continues the test in `folder`, and resolves with whether all checks have passed so far. */
export async function launchSoak(folder: string, shape: SoakShape): Promise<boolean> {
  mkdirSync(folder, { recursive: true })
  const command = [
    ...['--pdeathsig', 'KILL', 'flock', '--nonblock', '--no-fork', '--verbose', folder],
    ...['unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'],
    // The shell is the first process of the namespace, and so it collects the orphans of killed programs.
    ...['sh', '-c', '"$@"; exit $?', 'sh'],
    // The client warns of each expired token, and the test sends one on purpose every minute.
    ...[process.execPath, '--disable-warning=QUORATE_AUTHENTICATION'],
    ...[join(import.meta.dirname, 'main.ts'), folder, JSON.stringify(shape)],
  ]
  const child = spawn('setpriv', command, {
    detached: true,
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin:/sbin` },
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => {
      process.stderr.write(
        'The test is stopping, which takes a few minutes. Interrupt it again to kill it.\n',
      )
      child.stdin.end()
    })
  const [exitCode] = await once(child, 'exit')
  return exitCode === 0
}
