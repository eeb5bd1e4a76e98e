// Checks the names of options. `checkOptions` refuses a name that looks like a misspelling of an omitted
// option, because the caller would otherwise silently get the default. For any other unknown name it only emits
// a process warning, because some programs pass a whole configuration object. `refuseUnknown` refuses every
// unknown name.
import { nearestName } from '@quorate/protocol'
import { checkSignal, invalid, isGiven, shown } from './arguments.ts'
import type { Duration } from './duration.ts'
import { warnOnce } from './warning.io.ts'

/**
 * The set of option names that a call accepts. A name that is added to a released call is marked `'exact'`. Similar
 * names are then not refused as misspellings of it, because programs that pass them must keep working.
 */
export type KnownOptions<Options> = Readonly<Record<keyof Options, true | 'exact'>>

/** The time limit and cancellation of a call. */
export interface CallSettings {
  /**
   * The time limit for the call, including its retries. Default: `'10s'`, unless the method documents another
   * default.
   */
  readonly timeout?: Duration
  /**
   * Aborting this signal rejects the call with the signal's reason. The cluster may still carry out the
   * operation.
   */
  readonly signal?: AbortSignal
}

export const callSettings: KnownOptions<CallSettings> = { timeout: true, signal: true }

/** Throws unless `options` is an object without misspelt names. */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  known: KnownOptions<Options>,
): void {
  // Accept a number as `options`, because `names.map(topic)` passes the array index there. `send` still
  // refuses a number, which the caller probably meant as a key.
  if (typeof options === 'number' && call !== 'send') return
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw invalid(`${call}: options are ${shown(options)}, not an object`)
  }
  for (const name in options) {
    if (!Object.hasOwn(known, name) && options[name] !== undefined)
      unknown(call, options, known, name)
  }
}

/** Throws for any unknown option. Use it for calls in which ignoring an option could do harm. */
export function refuseUnknown(call: string, options: object, names: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw invalid(`${call}: options are ${shown(options)}, not an object with ${names.join(', ')}`)
  for (const [name, value] of Object.entries(options)) {
    if (names.includes(name) || !isGiven(value)) continue
    const meant = nearestName(name, names)
    const hint = meant === undefined ? '' : ` (did you mean '${meant}'?)`
    throw invalid(`${call} has no option '${name}'${hint}; it takes ${names.join(', ')}`)
  }
}

/**
 * Returns the signal from the options of `close` or `flush`. These functions are often used directly as
 * listeners, as in `process.on('SIGTERM', consumer.close)`, so an argument that is not an options object is
 * not an error.
 */
export function endingSignal(
  call: string,
  options: { readonly signal?: AbortSignal } | undefined,
): { readonly signal?: AbortSignal } {
  if (typeof options !== 'object' || options === null) return {}
  if (Object.getPrototypeOf(options) === Object.prototype) {
    checkOptions(call, options, { signal: true })
  }
  const { signal } = options
  checkSignal(call, signal)
  return isGiven(signal) ? { signal } : {}
}

function unknown(call: string, options: object, known: object, name: string): void {
  const names = Object.keys(known)
  const takes = `it takes ${names.join(', ')}`
  const guessable = names.filter((each) => Reflect.get(known, each) === true)
  const meant = nearestName(name, guessable)
  const isGiven = meant !== undefined && (options as Record<string, unknown>)[meant] !== undefined
  if (meant !== undefined && !isGiven) {
    throw invalid(`${call} has no option '${name}' (did you mean '${meant}'?); ${takes}`)
  }
  // The command line and HTTP set a schedule with the call that sends a record, so people try that here too.
  const isRecurrence = call === 'send' && (name === 'cron' || name === 'every')
  const advice = isRecurrence ? 'to repeat a record, use producer.schedule' : takes
  const text = `${call} has no option '${name}' and ignores it; ${advice}`
  warnOnce(text, 'QUORATE_INVALID_ARGUMENT', text)
}
