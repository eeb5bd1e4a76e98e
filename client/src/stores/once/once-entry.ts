// What a store keeps of a call of `runOnce`: key, signature and how the work has ended. Rows outlive
// versions of this library, so none of the three forms may change.
import { createHash } from 'node:crypto'
import { invalid, isGiven, shown, text } from '../../arguments.ts'
import { type Duration, durationMs } from '../../duration.ts'
import { TerminalError } from '../../handler-errors.ts'
import { checkOptions } from '../../options.ts'
import type { StoreEntry } from '../store.ts'
import { storeLimits } from '../store-limits.ts'
import { resultJson, signatureOf } from './plain-json.ts'

/** What is to be done, so that a repetition is known. */
export interface OnceOptions {
  /** What is done, e.g. `'charge'`. */
  readonly operation: string
  /** Who asks, so that two customers never share a result. `null` when there is nobody. */
  readonly caller: string | null
  /** The caller's own key, e.g. the header `Idempotency-Key`. Default: `input` is the key. */
  readonly key?: string | null | undefined
  /**
   * Plain JSON or URLSearchParams, of at most 32 MiB and 256 levels; the order of fields does not
   * matter. The same key with other input is refused with QUORATE_IDEMPOTENCY_MISMATCH.
   */
  readonly input: unknown
  /** How long to wait while the first call still runs; then QUORATE_IN_PROGRESS. Default `'10s'`. */
  readonly wait?: Duration
}

const known = { operation: true, caller: true, key: true, input: true, wait: true } as const

export function entryOf(options: OnceOptions): StoreEntry {
  checkOptions('runOnce', options, known)
  const operation = text('operation', options.operation)
  const { caller } = options
  if (caller !== null && (typeof caller !== 'string' || caller === '')) {
    throw invalid(`caller is ${shown(caller)}, not a text that says who asks, or null for nobody`)
  }
  const waitMs = durationMs('wait', options.wait ?? '10s')
  const signature = signatureOf(options.input)
  // In an array, which no key of a caller can imitate.
  const key = isGiven(options.key) ? text('key', options.key) : [signature]
  const hash = createHash('sha256').update(JSON.stringify([operation, caller, key]))
  return { key: `once/${hash.digest('hex')}`, signature, waitMs }
}

export function keptValue(value: unknown): string {
  return value === undefined ? '{}' : `{"value":${resultJson(value)}}`
}

/** Neither cause nor stack: they may hold passwords. */
export function keptTerminal({ message }: Error): string {
  return JSON.stringify({ terminal: String(message).slice(0, storeLimits.terminalLength) })
}

/** Returns or throws as the work did. Each caller gets a copy of its own. */
export function replay(kept: string): unknown {
  let end: { readonly value?: unknown; readonly terminal?: string }
  try {
    end = JSON.parse(kept.startsWith('{') ? kept : '')
  } catch (cause) {
    throw invalid(`the store gave the result ${shown(kept)}, which runOnce has not written`, cause)
  }
  if (end.terminal === undefined) return end.value
  throw new TerminalError(end.terminal)
}
