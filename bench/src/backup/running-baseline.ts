// Runs the two processes of baseline/main.ts in place of a continuous backup.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import { confineTo } from '../process-usage.ts'
import type { BenchBucket } from './running-backup.ts'

export interface RunningBaseline {
  readonly pids: readonly number[]
  /** Kills both processes. Throws if one has ended before. */
  kill(): Promise<void>
}

export async function startBaseline(
  to: BenchBucket,
  bytesPerSecond: number,
): Promise<RunningBaseline> {
  const start = async (role: string, ...more: string[]): Promise<ChildProcess> => {
    const script = join(import.meta.dirname, 'baseline/main.ts')
    // The processes inherit no variables, so they cannot use the AWS settings of whoever runs the benchmark.
    const child = spawn(process.execPath, [script, role, `${bytesPerSecond}`, ...more], {
      env: to.store.environment,
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    await once(child, 'spawn')
    ownProcess(child.pid!)
    child.once('close', () => disownProcess(child.pid!))
    return child
  }
  const source = await start('source')
  const [port] = await once(source.stdout!, 'data')
  const sink = await start('sink', `${Number(port)}`, to.store.bucket)
  confineTo(to.cores, sink.pid!)
  return {
    pids: [source.pid!, sink.pid!],
    async kill() {
      const running = [source, sink].filter((child) => child.kill('SIGKILL'))
      await Promise.all(running.map((child) => once(child, 'close')))
      if (running.length < 2) throw new Error('The baseline program has ended early.')
    },
  }
}
