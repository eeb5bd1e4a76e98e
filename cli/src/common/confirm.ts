// Asks the user to confirm an irreversible action by typing a name.
import { createInterface } from 'node:readline/promises'
import { InterruptedError, UsageError } from './errors.ts'

/** The result of the prompt if the user presses Ctrl-C or Ctrl-D instead of answering. */
const unanswered = Symbol('unanswered')

interface Terminal {
  readonly input: NodeJS.ReadableStream & { readonly isTTY?: boolean }
  readonly output: NodeJS.WritableStream
}

/**
 * Asks `question`, and throws unless the user types `name`. `undone` begins the error message, and says what
 * was not done, such as "nothing was removed".
 */
export async function confirmByName(
  question: string,
  name: string,
  undone: string,
  { input, output }: Terminal = { input: process.stdin, output: process.stderr },
): Promise<void> {
  if (input.isTTY !== true)
    throw new UsageError(`${undone}: there is no terminal to ask for confirmation, so add --yes`)
  const lines = createInterface({ input, output })
  const closed = new Promise<typeof unanswered>((resolve) => {
    lines.once('close', () => resolve(unanswered))
  })
  try {
    const answer = await Promise.race([
      lines.question(`${question} Type ${name} to confirm: `),
      closed,
    ])
    if (answer === unanswered) throw new InterruptedError(undone)
    if (answer.trim() !== name) throw new UsageError(`${undone}: the answer was not ${name}`)
  } catch (error) {
    if (error instanceof Error && error.name === 'AbortError') throw new InterruptedError(undone)
    throw error
  } finally {
    lines.close()
  }
}
