// Runs a full backup of `backup create --every` in a child process, and kills a child that hangs. Only one full backup
// runs at a time, so a hung one would otherwise prevent all later ones, and all pruning.
import { type ChildProcess, fork } from 'node:child_process'
import type { TakenBackup, TakenOutcome } from '@quorate/backup/continuous/backup-schedule'
import { incomplete } from '@quorate/backup/online/run'
import { type ChildMessage, childTitle } from './child.ts'

/** A child counts as hung if it reports no progress for this long. Its total time is not limited. */
const hungMs = 3_600_000
/** After two reads of the largest records, a low `--rate` makes the child pause for as long as this many bytes take. */
const pauseBytesMax = 40 * 1024 * 1024

/**
 * Starts a full backup, and calls `done` once. `words` are the script and its arguments. The child prints its own
 * result or error, and both go to standard error.
 */
export function startChild(
  [script = '', ...args]: readonly string[],
  bytesPerSecond: number,
  done: (outcome: TakenOutcome) => void,
): ChildProcess {
  const execArgv = [...process.execArgv, `--title=${childTitle}`]
  const child = fork(script, args, { execArgv, stdio: ['ignore', 2, 2, 'ipc'] })
  let taken: TakenBackup | undefined
  let failure: string | undefined
  const kill = (): void => {
    failure = 'was killed, because it had made no progress for an hour'
    // A hung process would not run a handler for SIGTERM.
    child.kill('SIGKILL')
  }
  const watchdog = setTimeout(kill, hungMs + (1000 * pauseBytesMax) / bytesPerSecond)
  child.on('message', (message: ChildMessage) => {
    watchdog.refresh()
    if (message !== 'progress') taken = message
  })
  child.on('error', (error) => {
    failure = `failed: ${error.message}`
  })
  child.once('close', (code, signal) => {
    clearTimeout(watchdog)
    const ending = signal === null ? `exited with ${code}` : `was ended by ${signal}`
    const detail = `the process for the full backup ${failure ?? ending}`
    done(taken === undefined ? { error: incomplete(detail) } : { value: taken })
  })
  return child
}
