// Reports problems that do not make a call fail. `warn` and `warnOnce` emit a Node.js process warning with an
// error code, which also reaches `process.on('warning')`. `printError` only writes to standard error.
import type { ErrorCode } from '@quorate/protocol'

export function warn(code: ErrorCode, text: string): void {
  process.emitWarning(text, { type: 'QuorateWarning', code })
}

/**
 * The subjects that have been warned about. The set is cleared at its limit, so warnings may then
 * repeat.
 */
const warned = new Set<string>()
const warnedMax = 10_000

/** Emits a warning only the first time that it is called with this `subject` in the process. */
export function warnOnce(subject: string, code: ErrorCode, text: string): void {
  if (warned.has(subject)) return
  if (warned.size >= warnedMax) warned.clear()
  warned.add(subject)
  warn(code, text)
}

/** Prints an indented error text. Control characters are escaped, because the text may quote a record. */
export function printError(heading: string, text: string): void {
  const escaped = (character: string): string =>
    `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  const plain = text.replace(/(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu, escaped)
  console.error(`quorate: ${heading}\n${plain.replace(/^/gm, '  ')}`)
}
