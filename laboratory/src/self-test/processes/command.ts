// Runs the `quorate` command in a child process, as a user would, and returns its output and exit
// code. It does not go through npm, because npm would not pass signals on.
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { disownProcess, ownProcess } from './own-processes.ts'

/** The path of the script that implements the `quorate` command. */
export const quorateScript: string = fileURLToPath(
  new URL('../../../../node/bin/quorate.js', import.meta.url),
)

export interface CommandResult {
  /** The exit code, or `null` if a signal ended the process. */
  readonly exitCode: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface CommandOptions {
  readonly input?: string
  readonly environment?: Readonly<Record<string, string>>
  readonly folder?: string
  /** Called with each line of standard output as it arrives. */
  readonly onLine?: (line: string) => void
  /** After this time, the process is killed and the call rejects. Defaults to 30,000. */
  readonly timeoutMs?: number
  /** Whether the process gets its own process group, so that a terminal's Ctrl-C does not reach it. Defaults to false. */
  readonly detached?: boolean
}

export function quorate(
  args: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  return runCommand(process.execPath, [quorateScript, ...args], options)
}

/**
 * Runs the `quorate` command, or that of another version if `script` is given. Rejects unless it exits with 0.
 * The command ignores the addresses in the user's environment, which belong to another cluster.
 */
export async function succeed(
  args: readonly string[],
  { script = quorateScript, ...options }: CommandOptions & { readonly script?: string } = {},
): Promise<void> {
  const { exitCode, stdout, stderr } = await runCommand(process.execPath, [script, ...args], {
    environment: { QUORATE_SERVER: '', QUORATE_FABRIC: '' },
    ...options,
  })
  if (exitCode !== 0) throw new Error(`quorate ${args.join(' ')}: ${stderr}${stdout}`)
}

export function runCommand(
  file: string,
  args: readonly string[],
  {
    input = '',
    environment = {},
    folder,
    timeoutMs = 30_000,
    onLine,
    detached = false,
  }: CommandOptions = {},
): Promise<CommandResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(file, args, {
      stdio: ['pipe', 'pipe', 'pipe'],
      detached,
      // The user's own credentials are for another cluster than the one under test.
      env: { ...process.env, QUORATE_CREDENTIALS: '', ...environment },
      ...(folder === undefined ? {} : { cwd: folder }),
    })
    const pid = child.pid
    if (pid !== undefined) ownProcess(pid)
    const printed = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8')
      child[name].on('data', (text: string) => {
        printed[name] += text
      })
    }
    if (onLine !== undefined) createInterface({ input: child.stdout }).on('line', onLine)
    const timer = setTimeout(() => {
      child.kill('SIGKILL')
      const words = [file, ...args].join(' ')
      reject(new Error(`${words} did not finish within ${timeoutMs} ms\n${printed.stderr}`))
    }, timeoutMs)
    const ended = () => {
      clearTimeout(timer)
      if (pid !== undefined) disownProcess(pid)
    }
    child.on('error', (error) => {
      ended()
      reject(error)
    })
    child.on('close', (exitCode) => {
      ended()
      resolve({ exitCode, ...printed })
    })
    // A command may exit without reading its input, which must not fail the test.
    child.stdin.on('error', () => {})
    child.stdin.end(input)
  })
}
