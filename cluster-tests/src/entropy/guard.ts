// Throws when code reads a nondeterministic source during a simulation. Install it before loading
// any product code, so that references captured at load time are guarded too. It records each leak,
// so that a swallowed exception still counts.
import { watchSources } from './sources.ts'

export interface EntropyGuard {
  /** Runs `call` with the guard on. Scheduling anything for later also counts as a leak. */
  during<Result>(call: () => Result): Result
  /** What was read and from where: the stack, one line per leak. */
  readonly leaks: readonly string[]
}

const framesShown = 4
const leaksMax = 20

export function guardEntropy(): EntropyGuard {
  const leaks: string[] = []
  let armed = false
  watchSources((name) => {
    if (!armed) return
    const error = new Error(`entropy: ${name} was read in a simulation`)
    const frames = String(error.stack).split('\n').slice(1)
    const outside = frames.filter((frame) => !frame.includes('/src/entropy/'))
    const shown = outside.slice(0, framesShown).map((each) => each.trim())
    if (leaks.length < leaksMax) leaks.push([error.message, ...shown].join(' '))
    throw error
  })
  return {
    leaks,
    during: (call) => {
      armed = true
      try {
        return call()
      } finally {
        armed = false
      }
    },
  }
}
