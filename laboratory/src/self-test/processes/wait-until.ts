// Polls a condition until it holds, so that process tests need no polling loops of their own. A condition
// that throws counts as not yet true. On timeout, the error says what was awaited and what the last attempt
// returned or threw, followed by the text from the `explain` option.

export interface WaitOptions {
  /** How long to wait before rejecting. Defaults to 10,000. */
  readonly timeoutMs?: number
  /**
   * The pause between two attempts. By default it is five times the duration of the last attempt, but between 25 and 250,
   * so that polling leaves a busy machine's CPU to the processes that it waits for.
   */
  readonly everyMs?: number
  /** Describes the current state, for the error on timeout. */
  readonly explain?: () => Promise<string> | string
}

type Falsy = undefined | null | false

/** Resolves with the first value of `condition` that is not undefined, null or false. */
export async function waitUntil<Value>(
  what: string,
  condition: () => Value | Falsy | Promise<Value | Falsy>,
  { timeoutMs = 10_000, everyMs, explain }: WaitOptions = {},
): Promise<Value> {
  const startMs = performance.now()
  let last: unknown
  for (;;) {
    const attemptStartMs = performance.now()
    try {
      const value = await condition()
      if (value !== undefined && value !== null && value !== false) return value
      last = value
    } catch (error) {
      last = error
    }
    const waitedMs = Math.round(performance.now() - startMs)
    if (waitedMs > timeoutMs) {
      const details = [
        `timed out after ${waitedMs} ms waiting until ${what}`,
        `last result: ${String(last)}`,
      ]
      if (explain !== undefined) details.push(await explanation(explain))
      throw new Error(details.join('\n'), { cause: last })
    }
    const attemptMs = performance.now() - attemptStartMs
    await pause(everyMs ?? Math.min(Math.max(25, 5 * attemptMs), 250))
  }
}

async function explanation(explain: () => Promise<string> | string): Promise<string> {
  try {
    return await explain()
  } catch (error) {
    return `no explanation: ${String(error)}`
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
