// Watches the process of a server that a test has started.
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { disownProcess, ownProcess } from 'quorate/laboratory'

/** Registers the process, so that it ends with the tests. Returns a function that gives the end of its output. */
export async function watchServer(child: ChildProcess): Promise<() => string> {
  let log = ''
  for (const stream of [child.stdout!, child.stderr!]) {
    stream.on('data', (text) => {
      log = `${log}${text}`.slice(-4000)
    })
  }
  await once(child, 'spawn')
  const pid = child.pid!
  ownProcess(pid)
  child.once('exit', () => disownProcess(pid))
  return () => log
}
