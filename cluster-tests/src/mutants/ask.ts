// Asks a child process to run plans on a patched build: a patched module cannot be unloaded, so each
// question gets a process of its own. What it does is mutant-main.ts.
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { MutantResult } from './mutant-main.ts'

const program = fileURLToPath(new URL('./mutant-main.ts', import.meta.url))
const resolveHook = new URL('../../../scripts/resolve-sources.ts', import.meta.url).href
const outputBytesMax = 16 * 1024 * 1024

/** Fails when the child does, for example since a patch does not fit any more. */
export function askMutant(...commandLine: readonly (string | number)[]): Promise<MutantResult> {
  // The child inherits this process's options, which in a test include the simulator's V8 flags.
  const words = [...process.execArgv, '--import', resolveHook, program, ...commandLine.map(String)]
  return new Promise((answer, fail) => {
    execFile(process.execPath, words, { maxBuffer: outputBytesMax }, (error, stdout) => {
      if (error === null) answer(JSON.parse(stdout) as MutantResult)
      else fail(error)
    })
  })
}
