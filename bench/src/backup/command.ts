// Runs the backup commands as an operator would, and measures their time, CPU time and peak memory. It needs Linux.
import { type LocalCluster, quorateScript, runCommand } from '@quorate/cluster-tests'
import { runtimeOf } from '../checkout.ts'

export interface Measured {
  /** The time from the start of the process to its exit. */
  readonly seconds: number
  /** The CPU time of all threads of the process, including its start. */
  readonly cpuSeconds: number
  readonly peakBytes: number
  readonly stdout: string
}

/** The fields of `backup create -o json` that the benchmark uses. */
export interface Created extends Measured {
  readonly sizeBytes: number
  readonly readBytes: number
}

/**
 * Makes a process print its peak resident size and its CPU time. `maxRSS` is not used, because a child inherits that of
 * its parent.
 */
const printUsage = `import { readFileSync, writeSync } from 'node:fs'
process.on('exit', () => {
  const { user, system } = process.cpuUsage()
  writeSync(2, /^VmHWM.*\\n/m.exec(readFileSync('/proc/self/status', 'utf8'))[0] + 'CPU: ' + (user + system) + ' us\\n')
})`
const timeoutMs = 3_600_000

/** Runs `quorate` with these arguments. Rejects if the command fails. */
export function measure(...words: readonly string[]): Promise<Measured> {
  return measureScript(quorateScript, words)
}

async function measureScript(script: string, words: readonly string[]): Promise<Measured> {
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(printUsage)}`]
  const startMs = performance.now()
  const line = [...preload, script, ...words]
  const { exitCode, stdout, stderr } = await runCommand(runtimeOf(script), line, { timeoutMs })
  const seconds = (performance.now() - startMs) / 1000
  const [, peakKiB, microseconds] = /VmHWM:\s+(\d+).*\nCPU: (\d+)/.exec(stderr) ?? []
  if (exitCode !== 0 || peakKiB === undefined)
    throw new Error(`quorate ${words.join(' ')} failed:\n${stderr}`)
  const cpuSeconds = Number(microseconds) / 1e6
  return { seconds, cpuSeconds, peakBytes: 1024 * Number(peakKiB), stdout }
}

/** Runs `backup create`. `script` is the `quorate` command of another checkout. */
export async function createBackup(
  { servers, script = quorateScript }: Pick<LocalCluster, 'servers'> & { readonly script?: string },
  folder: string,
  ...flags: readonly string[]
): Promise<Created> {
  const words = ['backup', 'create', folder, '--server', servers.join(','), '-o', 'json', ...flags]
  const run = await measureScript(script, words)
  const { sizeBytes, readBytes } = JSON.parse(run.stdout) as Created
  return { ...run, sizeBytes, readBytes }
}
