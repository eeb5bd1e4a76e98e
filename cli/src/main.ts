// The entry point of `quorate`. It runs one command and returns the exit code: 0 for success, 1 for
// a failure and 2 for a usage error. Results go to standard output, and everything else goes to
// standard error. program.ts lists the commands, and failure.ts formats their errors.

import { printable } from '@quorate/node/observe/printable'
import { CommanderError } from 'commander'
import { isVerbose } from './common/command.ts'
import { endWithReader } from './common/output.ts'
import { createProgram, type Starting } from './program.ts'

/** Runs one command, and returns its exit code. `argv` holds the arguments after `quorate`. */
export async function main(argv: readonly string[]): Promise<number> {
  endWithReader()
  sayWarnings()
  let running: Starting = { command: 'quorate' }
  const onStart = (starting: Starting): void => {
    running = starting
  }
  try {
    const program = await createProgram(process.env, onStart, argv)
    await program.parseAsync(argv, { from: 'user' })
    return Number(process.exitCode ?? 0)
  } catch (error) {
    // Commander also throws after it has printed the help or the version, so there is nothing more to print.
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2
    const { describeFailure } = await import('./failure.ts')
    const { inFlagWords } = await import('./flag-wording.ts')
    const { targetFlags } = await import('./common/connection.ts')
    const flags = running.target === undefined ? '' : targetFlags(running.target)
    const verbose = isVerbose(argv)
    const { text, exitCode } = describeFailure(inFlagWords(error, argv), {
      ...running,
      flags,
      verbose,
    })
    process.stderr.write(text)
    return exitCode
  }
}

/** Prints process warnings as plain notes, without the pid and the hints that Node.js adds. */
function sayWarnings(): void {
  process.removeAllListeners('warning')
  process.on('warning', ({ name, message }) => {
    const text = message.split('\n').map(printable).join('\n')
    process.stderr.write(`${name === 'QuorateWarning' ? 'note' : name}: ${text}\n`)
  })
}
