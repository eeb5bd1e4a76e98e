// The argument checks that several calls of `quorate/testing` share. Option names are checked by the
// client's `checkOptions`.
import { inspect } from 'node:util'
import { QuorateError } from '@quorate/protocol'

export function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

/** Returns the error for a wrong value. Strings are quoted, so that `'3'` can be distinguished from 3. */
export function isNot(name: string, value: unknown, wanted: string): QuorateError {
  const shown =
    value instanceof Promise ? 'a Promise' : inspect(value, { depth: 0, maxStringLength: 60 })
  return invalid(`${name} is ${shown}, not ${wanted}`)
}

export function checkWhole(name: string, value: number, from: number): void {
  if (!Number.isSafeInteger(value) || value < from)
    throw isNot(name, value, `a whole number of at least ${from}`)
}

export function checkNodes(nodes: number): void {
  if (![1, 3, 5].includes(nodes)) throw isNot('nodes', nodes, '1, 3 or 5')
}

export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== 'function') throw isNot(name, value, 'a function')
}

/**
 * Whether the client accepts this value as a callback. Callers leave other values unwrapped, so that the
 * client refuses them.
 */
export function isCallback(value: unknown): value is (...given: unknown[]) => unknown {
  const tag = Object.prototype.toString.call(value)
  return typeof value === 'function' && !tag.endsWith('GeneratorFunction]')
}
