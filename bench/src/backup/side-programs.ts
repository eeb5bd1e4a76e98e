// Runs the programs that the benchmark of a continuous backup needs beside the cluster and the command.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import { confineTo } from '../process-usage.ts'
import { type BenchBucket, journalFolder } from './running-backup.ts'

export interface SideProgram {
  readonly pids: readonly number[]
  /** Kills the program's processes. Throws if one has ended before. */
  kill(): Promise<void>
}

/** Runs the two processes of baseline/main.ts in place of a continuous backup. */
export async function startBaseline(to: BenchBucket, bytesPerSecond: number): Promise<SideProgram> {
  const { environment, bucket } = to.store
  const source = await start('baseline', environment, ['source', `${bytesPerSecond}`])
  const [port] = await once(source.stdout!, 'data')
  const words = ['sink', `${bytesPerSecond}`, `${Number(port)}`, bucket]
  const sink = await start('baseline', environment, words)
  confineTo(to.cores, sink.pid!)
  return programOf('The baseline program', [source, sink])
}

/** Runs discard/main.ts, which keeps the journal from filling the machine's memory. */
export async function startDiscarding(to: BenchBucket): Promise<SideProgram> {
  const child = await start('discard', { PATH: process.env['PATH'] }, [journalFolder(to)])
  confineTo(to.cores, child.pid!)
  return programOf('The program that discards old journal objects', [child])
}

/** Runs remote-bucket/main.ts in front of the S3 server. `environment` makes a command use it. */
export async function startRemoteBucket({
  store,
  storeFolder,
  cores,
}: BenchBucket): Promise<SideProgram & { readonly environment: Record<string, string> }> {
  const child = await start('remote-bucket', {}, [store.endpoint, join(storeFolder, 'data')])
  confineTo(cores, child.pid!)
  const [port] = await once(child.stdout!, 'data')
  const endpoint = `http://127.0.0.1:${Number(port)}`
  const urls = { AWS_ENDPOINT_URL: endpoint, AWS_ENDPOINT_URL_S3: endpoint }
  return {
    ...programOf('The stand-in for a remote bucket', [child]),
    environment: { ...store.environment, ...urls },
  }
}

/** The process inherits no variables, so it cannot use the AWS settings of whoever runs the benchmark. */
async function start(
  folder: string,
  env: NodeJS.ProcessEnv,
  words: readonly string[],
): Promise<ChildProcess> {
  const script = join(import.meta.dirname, folder, 'main.ts')
  const child = spawn(process.execPath, [script, ...words], {
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  await once(child, 'spawn')
  ownProcess(child.pid!)
  child.once('close', () => disownProcess(child.pid!))
  return child
}

function programOf(name: string, children: readonly ChildProcess[]): SideProgram {
  return {
    pids: children.map(({ pid }) => pid!),
    async kill() {
      const running = children.filter((child) => child.kill('SIGKILL'))
      await Promise.all(running.map((child) => once(child, 'close')))
      if (running.length < children.length) throw new Error(`${name} has ended early.`)
    },
  }
}
