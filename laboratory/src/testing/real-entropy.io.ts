// Patches the global objects to report each use of the real clock or of real randomness. The values
// that they return do not change. real-io.io.ts finds out which process made the call.

/**
 * Called before each use of the real clock or of real randomness, with a text that names the call and its
 * simulated replacement.
 */
type Used = (what: string) => void

const clock = 'use `now` from its context instead'
const randomness = 'use `random` from its context instead'

let watchedDate: DateConstructor | undefined
let tell: Used = () => {}

/**
 * Starts reporting each use of the real clock or of real randomness to `used`. It patches `Date` again if a
 * test runner has replaced it in the meantime.
 */
export function watchEntropy(used: Used): void {
  tell = used
  if (globalThis.Date === watchedDate) return
  const isFirst = watchedDate === undefined
  watchedDate = watchDate(globalThis.Date)
  globalThis.Date = watchedDate
  if (!isFirst) return
  watchMethod(Math, 'random', `Math.random(): ${randomness}`)
  watchMethod(performance, 'now', `performance.now(): ${clock}`)
  watchMethod(crypto, 'randomUUID', `crypto.randomUUID(): ${randomness}`)
  watchMethod(crypto, 'getRandomValues', `crypto.getRandomValues(): ${randomness}`)
}

function watchDate(real: DateConstructor): DateConstructor {
  const now = (): number => {
    tell(`Date.now(): ${clock}`)
    return real.now()
  }
  return new Proxy(real, {
    // Dates keep the real prototype, so `instanceof` works with both the proxy and the real class.
    get: (target, key) => (key === 'now' ? now : Reflect.get(target, key)),
    apply: () => {
      tell(`Date(): ${clock}`)
      return real()
    },
    construct: (target, given, made) => {
      if (given.length === 0) tell(`new Date(): ${clock}`)
      return Reflect.construct(target, given, made)
    },
  })
}

function watchMethod<Key extends string>(
  holder: { [Each in Key]: (...given: never[]) => unknown },
  key: Key,
  what: string,
): void {
  const real = holder[key] as (...given: unknown[]) => unknown
  const watched = (...given: unknown[]): unknown => {
    tell(what)
    return real.apply(holder, given)
  }
  Object.defineProperty(holder, key, { value: watched, configurable: true, writable: true })
}
