// The errors with which a handler controls its retries, and the error text that the broker stores for a
// failed attempt. The errors are recognised by name instead of `instanceof`, because a program often
// contains two copies of this package.
import { isDate } from 'node:util/types'
import { keptError, type Settlement } from '@quorate/protocol'
import { timeMs } from './arguments.ts'
import { type Duration, looksLikeTimestamp, quietDurationMs, timestampText } from './duration.ts'
import { warnOnce } from './warning.io.ts'

/**
 * Throw this from a handler when a retry cannot help. The message becomes a dead letter immediately. If the
 * `work` callback of a half message throws it, the half message is rolled back.
 */
export class TerminalError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options)
  }
}

/**
 * Throw this from a handler to retry the message after a given pause instead of the usual backoff. The
 * failure still counts as an attempt. A pause of more than 30 days is shortened to 30 days, with a
 * process warning.
 *
 * @example
 * throw new RetryAfterError('the warehouse is closed', '10m')
 */
export class RetryAfterError extends Error {
  /**
   * When to retry: after a duration, or at a `Date` on this process's clock. A number is a duration in
   * milliseconds, not a timestamp.
   */
  readonly after: Duration | Date

  constructor(message: string, after: Duration | Date, options?: ErrorOptions) {
    super(message, options)
    pauseMs(after, 0)
    this.after = after
  }
}

// The names are set on the prototypes, where `isNamed` finds them even if a subclass has its own name.
TerminalError.prototype.name = 'TerminalError'
RetryAfterError.prototype.name = 'RetryAfterError'

/** Decides how an attempt is settled after its handler threw. It never throws, whatever the value is. */
export function verdictOf(
  thrown: unknown,
  wallMs: number,
): Pick<Settlement, 'kind' | 'afterMs' | 'error'> {
  const error = keptErrorText(thrown)
  try {
    if (isNamed(thrown, 'TerminalError')) return { kind: 'terminal', error }
    if (!isNamed(thrown, 'RetryAfterError')) return { kind: 'fail', error }
    const { after } = thrown as RetryAfterError
    return { kind: 'fail', error, afterMs: boundedPauseMs(after, wallMs) }
  } catch {
    // Another library's error may be named `RetryAfterError` but have no valid `after`. Treat it as an
    // ordinary failure.
    return { kind: 'fail', error }
  }
}

/** Formats an error for display, without shortening it: its message, its causes, and then its stack. */
export function errorText(thrown: unknown): string {
  return textOf(thrown, (links) => links)
}

/**
 * Returns the error text that the broker stores for a failed attempt. Long messages are shortened so that the
 * error and all its causes fit into the size limit.
 */
export function keptErrorText(thrown: unknown): string {
  return keptError(textOf(thrown, shortenedToFit))
}

function textOf(thrown: unknown, shorten: (links: string[]) => string[]): string {
  try {
    const { stack } = Object(thrown) as Partial<Error>
    const frames = typeof stack === 'string' ? stack.match(/\n {4}at .*/g) : null
    // Drop the library's frames below the handler, which are of no use to the handler's author.
    const [own = ''] = (frames?.join('') ?? '').split(/\n {4}at [\w.]*#callHandler /)
    return shorten(chainOf(thrown, causesMax)).join(causedBy) + own
  } catch {
    return 'something was thrown that cannot be shown'
  }
}

const causesMax = 3
const causedBy = '\ncaused by '
/** The maximum size of the error text that the broker stores. `keptError` truncates longer texts to this size. */
const keptBytes = 512
const ellipsis = ' ... '

/**
 * Shortens the messages of an error and its causes (`links`) to fit into `keptBytes` together. Each message
 * gets an equal share of the bytes, and long messages also get what short ones leave unused.
 */
function shortenedToFit(links: readonly string[]): string[] {
  const sizes = links.map((link) => Buffer.byteLength(link)).sort((a, b) => a - b)
  let left = keptBytes - causedBy.length * (links.length - 1)
  for (const [index, size] of sizes.entries()) {
    const share = Math.floor(left / (sizes.length - index))
    if (size > share) return links.map((link) => withoutMiddle(link, share))
    left -= size
  }
  return [...links]
}

/**
 * Shortens a text to `bytesMax` by removing its middle. Both ends are kept, because the errors of query
 * builders put the SQL first and the database's reason last.
 */
function withoutMiddle(text: string, bytesMax: number): string {
  const bytes = Buffer.from(text)
  if (bytes.length <= bytesMax) return text
  const kept = bytesMax - ellipsis.length
  const half = Math.floor(kept / 2)
  // Splitting a multi-byte character produces replacement characters (U+FFFD), so remove them.
  const head = bytes.toString('utf8', 0, half).replace(/\uFFFD+$/, '')
  const tail = bytes.toString('utf8', bytes.length - (kept - half)).replace(/^\uFFFD+/, '')
  return head + ellipsis + tail
}

/**
 * Returns one line for an error and one for each of its first few causes, with the name, code, status and message.
 * Other fields are left out, because in the errors of HTTP and database clients they can contain passwords.
 */
function chainOf(thrown: unknown, causes: number): string[] {
  if (typeof thrown !== 'object' || thrown === null) return [String(thrown)]
  const { name, message, code, status, cause, errors } = thrown as Record<string, unknown>
  const kind = isPlain(name) ? name : `an object with { ${Object.keys(thrown).join(', ')} }`
  const marks = [code, status].filter(isPlain).map((mark) => ` [${mark}]`)
  // Dead letters are grouped by an error's first line, which is empty in Prisma's messages.
  const detail = isPlain(message) ? `: ${String(message).trimStart()}` : ''
  const text = `${kind}${marks.join('')}${detail}`
  const inner = cause ?? (Array.isArray(errors) ? errors[0] : undefined)
  if (inner === undefined || causes === 0) return [text]
  return [text, ...chainOf(inner, causes - 1)]
}

function isPlain(value: unknown): value is string | number {
  return typeof value === 'number' || (typeof value === 'string' && value !== '')
}

const afterName = 'the pause given to RetryAfterError'
/**
 * The maximum pause before a retry, in days. `retry.backoff` has the same limit. The client enforces it
 * because older nodes do not.
 */
const pauseDaysMax = 30
const dayMs = 86_400_000

function pauseMs(after: Duration | Date, wallMs: number): number {
  if (isDate(after)) return Math.max(timeMs(afterName, after) - wallMs, 0)
  return quietDurationMs(afterName, after)
}

function boundedPauseMs(after: Duration | Date, wallMs: number): number {
  const askedMs = pauseMs(after, wallMs)
  if (askedMs <= pauseDaysMax * dayMs) return askedMs
  const isSlip = looksLikeTimestamp(after)
  const cause = isSlip
    ? `${timestampText(afterName, askedMs)} Pass a duration such as '60s', or a Date.`
    : `RetryAfterError asks for a pause of ${Math.ceil(askedMs / dayMs)} days.`
  const result = `The message waits ${pauseDaysMax} days, which is the longest pause.`
  warnOnce(`long pause ${isSlip}`, 'QUORATE_INVALID_ARGUMENT', `${cause} ${result}`)
  return pauseDaysMax * dayMs
}

function isNamed(thrown: unknown, name: string): boolean {
  for (
    let each = thrown;
    typeof each === 'object' && each !== null;
    each = Object.getPrototypeOf(each)
  ) {
    if ((each as Partial<Error>).name === name) return true
  }
  return false
}
