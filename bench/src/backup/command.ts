// Runs the backup commands as an operator would, and measures their time and peak memory. It needs Linux.
import { type LocalCluster, quorateScript, runCommand } from '@quorate/cluster-tests'

export interface Measured {
  /** The time from the start of the process to its exit. */
  readonly seconds: number
  readonly peakBytes: number
  readonly stdout: string
}

/** The fields of `backup create -o json` that the benchmark uses. */
export interface Created extends Measured {
  readonly sizeBytes: number
  readonly readBytes: number
}

/** Makes a process print its peak resident size. `maxRSS` is not used, because a child inherits that of its parent. */
const printPeak = `import { readFileSync, writeSync } from 'node:fs'
process.on('exit', () => writeSync(2, /^VmHWM.*\\n/m.exec(readFileSync('/proc/self/status', 'utf8'))[0]))`
const timeoutMs = 3_600_000

/** Runs `quorate` with these arguments. Rejects if the command fails. */
export async function measure(...words: readonly string[]): Promise<Measured> {
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(printPeak)}`]
  const startMs = performance.now()
  const line = [...preload, quorateScript, ...words]
  const { exitCode, stdout, stderr } = await runCommand(process.execPath, line, { timeoutMs })
  const seconds = (performance.now() - startMs) / 1000
  const peakKiB = /VmHWM:\s+(\d+)/.exec(stderr)?.[1]
  if (exitCode !== 0 || peakKiB === undefined)
    throw new Error(`quorate ${words.join(' ')} failed:\n${stderr}`)
  return { seconds, peakBytes: 1024 * Number(peakKiB), stdout }
}

export async function createBackup(
  cluster: LocalCluster,
  folder: string,
  ...flags: readonly string[]
): Promise<Created> {
  const server = cluster.servers.join(',')
  const run = await measure('backup', 'create', folder, '--server', server, '-o', 'json', ...flags)
  const { sizeBytes, readBytes } = JSON.parse(run.stdout) as Created
  return { ...run, sizeBytes, readBytes }
}
