// Asks a child process to run fault plans on a patched build. mutant-main.ts lists the questions.
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { MutantResult } from './mutant-main.ts'

type Question = readonly (string | number)[]

const program = fileURLToPath(new URL('./mutant-main.ts', import.meta.url))
const resolveHook = new URL('../../../scripts/resolve-sources.ts', import.meta.url).href

/** A child process that answers questions about any number of mutants. It starts with the first question. */
export class MutantProcess {
  #child: ChildProcess | undefined
  #isBusy = false

  /**
   * Rejects if the child fails, for example because a patch does not fit. The next question then starts a new child. A
   * new child also starts if the previous question is still unanswered, as after a test has timed out.
   */
  ask(...question: Question): Promise<MutantResult> {
    if (this.#isBusy) this.stop()
    this.#isBusy = true
    // The child inherits this process's options, which in a test include the simulator's V8 flags.
    this.#child ??= fork(program, {
      execArgv: [...process.execArgv, '--import', resolveHook],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    const child = this.#child
    return new Promise((resolve, reject) => {
      let errors = ''
      const collect = (text: Buffer): void => {
        errors += text
      }
      const fail = (): void => reject(new Error(`${question.join(' ')} failed:\n${errors}`))
      child.stderr?.on('data', collect)
      child.once('close', fail)
      child.once('message', (answer: MutantResult) => {
        child.stderr?.off('data', collect)
        child.off('close', fail)
        this.#isBusy = false
        resolve(answer)
      })
      child.send(question.map(String), (error) => error && reject(error))
    })
  }

  /** Kills the child, whatever it is doing. */
  stop(): void {
    this.#child?.kill('SIGKILL')
    this.#child = undefined
  }
}

/** Asks one question in a process of its own. */
export async function askMutant(...question: Question): Promise<MutantResult> {
  const child = new MutantProcess()
  try {
    return await child.ask(...question)
  } finally {
    child.stop()
  }
}
