// `runOnce` deduplicates work outside consumers, such as HTTP requests. Concurrent calls with the same key in
// one process share one execution, and the store coordinates between processes. The store keeps each call's
// key, the hash of its input (the signature) and its outcome. Later versions of this library read the same
// rows, so the formats of all three must never change.

import { createHash } from 'node:crypto'
import { QuorateError } from '@quorate/protocol'
import { checkFunction, invalid, isGiven, shown, text } from '../../common/arguments.ts'
import { refuseGenerator } from '../../common/callback.ts'
import { type Duration, durationMs, durationText } from '../../common/duration.ts'
import { TerminalError, verdictOf } from '../../common/handler-errors.ts'
import { checkOptions } from '../../common/options.ts'
import { forProcess, type StoreCaller, settlesWithin } from '../caller.ts'
import { type CalledOnce, calledOnce, rollsBack } from '../public-store.ts'
import type { Store, StoreEntry, StoreResult } from '../store.ts'
import { afterWork } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { resultJson, signatureOf } from './plain-json.ts'

/**
 * Runs `work` unless an earlier call with the same key has completed, in this or any other process.
 * Every call resolves with the first result, which must be plain JSON of at most 64 KiB. `runOnce`
 * needs a store, but no cluster. If the work also sends records, use `producer.runOnce`.
 *
 * If `work` throws, the call rejects with that error and the next call runs `work` again. The exception
 * is a `TerminalError`: the store remembers it, and later calls get one with the same message.
 *
 * Only what `work` does through the `tx` of a database store is rolled back. Pass an idempotency
 * key to any other service that it calls.
 *
 * The call can also fail with these codes:
 * - QUORATE_IN_PROGRESS: an earlier call is still running after `wait`. It is safe to call again.
 * - QUORATE_TIMEOUT, QUORATE_TRANSACTION_ABORTED: the store is unavailable. It is safe to call again,
 *   but if the error has `retriable: false`, fix its cause first.
 * - QUORATE_LEASE_LOST: with Redis, the work outlasted its lease and another call took over.
 * - QUORATE_IDEMPOTENCY_MISMATCH: `key` was already used with a different `input`.
 * - QUORATE_INVALID_ARGUMENT: an option is invalid, or the result is too large or not plain JSON.
 *
 * @example
 * const options = { operation: 'charge', caller: account, input: { order, cents } }
 * const receipt = await runOnce(store, options, async (tx) => {
 *   await tx.query('insert into charges (order_id, cents) values ($1, $2)', [order, cents])
 *   return { order, cents }
 * })
 */
export function runOnce<Tx, Result>(
  store: Store<Tx>,
  options: OnceOptions,
  work: (tx: Tx) => Result | Promise<Result>,
): Promise<Result> {
  return forProcess(async (caller) => {
    const once = calledOnce('runOnce', store)
    const entry = checkOnce(options, work)
    const call = { once, entry, work, caller, rollsBack: rollsBack(store) }
    return (await runChecked(runsOf(caller, store), options, call)) as Result
  })
}

/** Validates the options and the work of a `runOnce` call, and returns its entry in the store. */
export function checkOnce(options: OnceOptions, work: unknown): StoreEntry {
  const entry = entryOf(options)
  checkFunction('work', work)
  refuseGenerator('work', work)
  return entry
}

/**
 * Runs a call that has passed `checkOnce`, or joins the one in `runs` that has the same key. Resolves with the
 * first call's result.
 */
export async function runChecked<Tx>(
  runs: OnceRuns,
  { operation, key }: OnceOptions,
  call: OnceCall<Tx>,
): Promise<unknown> {
  const { entry } = call
  const end = await share(runs, call)
  const name = shown(operation) + (isGiven(key) ? ` with the key ${shown(key)}` : '')
  if (end.state === 'in-progress') {
    throw new QuorateError(
      'QUORATE_IN_PROGRESS',
      `waited ${durationText(entry.waitMs)} for ${name}`,
    )
  }
  if (end.state === 'other-input' || end.signature !== entry.signature) {
    throw new QuorateError(
      'QUORATE_IDEMPOTENCY_MISMATCH',
      `${name} was first called with a different input`,
    )
  }
  return replay(end.result)
}

export interface OnceCall<Tx> {
  readonly once: CalledOnce<Tx>
  readonly entry: StoreEntry
  readonly work: (tx: Tx) => unknown
  readonly caller: StoreCaller
  /** Whether the store has transactions, so that the work is rolled back if its result is invalid. */
  readonly rollsBack: boolean
}

/** The calls in progress, by their key in the store. */
export type OnceRuns = Map<string, Run>

interface Run {
  readonly signature: string
  /**
   * Whether the user's work has begun. Until then, the store may still report that this key was already used
   * with a different input.
   */
  readonly hasBegun: () => boolean
  readonly end: Promise<StoreResult>
}

/**
 * The `runOnce` calls in progress, by caller, store and key. Each simulated process is a separate caller,
 * because such processes share a store but crash separately.
 */
const allRuns = new WeakMap<StoreCaller, WeakMap<object, OnceRuns>>()

function runsOf(caller: StoreCaller, store: object): OnceRuns {
  const ofCaller = allRuns.get(caller) ?? new WeakMap<object, OnceRuns>()
  const runs = ofCaller.get(store) ?? new Map<string, Run>()
  allRuns.set(caller, ofCaller.set(store, runs))
  return runs
}

async function share<Tx>(
  runs: OnceRuns,
  call: OnceCall<Tx>,
): Promise<StoreResult | { readonly state: 'other-input' }> {
  const { entry, caller } = call
  const { key, signature } = entry
  const deadlineMs = caller.host.monotonicMs() + entry.waitMs
  let { waitMs } = entry
  for (let run = runs.get(key); run !== undefined; run = runs.get(key)) {
    const isSame = run.signature === signature
    if (!isSame && run.hasBegun()) return { state: 'other-input' }
    // The earlier call may only be fetching a stored result, so give it some time even if
    // `wait` is very short.
    const leastMs = run.hasBegun() ? 0 : storeLimits.shortestLockMs
    if (!(await settlesWithin(caller, Math.max(waitMs, leastMs), run.end))) {
      return { state: 'in-progress' }
    }
    const end = await (isSame ? run.end : run.end.catch(() => undefined))
    waitMs = Math.max(0, deadlineMs - caller.host.monotonicMs())
    if (end !== undefined && (end.state === 'done' || waitMs === 0)) return end
  }
  let hasBegun = false
  const work = (tx: Tx): unknown => {
    hasBegun = true
    return call.work(tx)
  }
  const end = runAtStore({ ...call, work, entry: { ...entry, waitMs } }).finally(() =>
    runs.delete(key),
  )
  runs.set(key, { signature, hasBegun: () => hasBegun, end })
  return end
}

async function runAtStore<Tx>(call: OnceCall<Tx>): Promise<StoreResult> {
  const { once, entry, work, caller } = call
  const keep = (result: unknown): string =>
    call.rollsBack ? keptValue(result) : afterWork(() => keptValue(result))
  const turnMs = Math.max(entry.waitMs, storeLimits.onceTurnMs)
  try {
    return await once(entry, { turnMs, work: async (tx) => keep(await work(tx)) }, caller)
  } catch (error) {
    if (verdictOf(error, 0).kind !== 'terminal') throw error
    // The failed attempt has freed the key, so store the terminal error in a second call. If another call has
    // taken the key in between, its outcome is returned instead.
    const kept = keptTerminal(error as Error)
    const end = await once(entry, { turnMs, work: async () => kept }, caller)
    if (end.state === 'done' && end.first) throw error
    return end
  }
}

/** The options of `runOnce`. They determine which calls count as repetitions of each other. */
export interface OnceOptions {
  /** The name of the operation, such as `'charge'`. Different operations never share a result. */
  readonly operation: string
  /**
   * Identifies who makes the call, so that two customers never share a result. Pass `null` if the call is not
   * made on behalf of anyone.
   */
  readonly caller: string | null
  /**
   * The caller's own idempotency key, such as the `Idempotency-Key` header. By default, `input`
   * serves as the key.
   */
  readonly key?: string | null | undefined
  /**
   * The arguments of the operation, as plain JSON or URLSearchParams, of at most 32 MiB and 256
   * levels of nesting. The order of fields does not matter. A call with the same `key` and a
   * different input fails with QUORATE_IDEMPOTENCY_MISMATCH.
   */
  readonly input: unknown
  /**
   * How long to wait for an earlier call that is still running, before failing with
   * QUORATE_IN_PROGRESS. A number means milliseconds. Default: `'10s'`.
   */
  readonly wait?: Duration
}

const known = { operation: true, caller: true, key: true, input: true, wait: true } as const

export function entryOf(options: OnceOptions): StoreEntry {
  checkOptions('runOnce', options, known)
  const operation = text('operation', options.operation)
  const { caller } = options
  if (caller !== null && (typeof caller !== 'string' || caller === '')) {
    throw invalid(
      `caller is ${shown(caller)}, not a string that identifies the caller; pass null if there is none`,
    )
  }
  const waitMs = durationMs('wait', options.wait ?? '10s')
  const signature = signatureOf(options.input)
  // The signature is wrapped in an array, so that it cannot collide with a key that a caller passes.
  const key = isGiven(options.key) ? text('key', options.key) : [signature]
  const hash = createHash('sha256').update(JSON.stringify([operation, caller, key]))
  return { key: `once/${hash.digest('hex')}`, signature, waitMs }
}

function keptValue(value: unknown): string {
  return value === undefined ? '{}' : `{"value":${resultJson(value)}}`
}

/** Serialises only the message of the error, because its cause and stack may contain passwords. */
function keptTerminal({ message }: Error): string {
  return JSON.stringify({ terminal: String(message).slice(0, storeLimits.terminalLength) })
}

/** Returns the stored result or throws the stored TerminalError. Each caller gets its own copy. */
function replay(kept: string): unknown {
  let end: { readonly value?: unknown; readonly terminal?: string }
  try {
    end = JSON.parse(kept.startsWith('{') ? kept : '')
  } catch (cause) {
    throw invalid(`the store returned ${shown(kept)}, which runOnce did not write`, cause)
  }
  if (end.terminal === undefined) return end.value
  throw new TerminalError(end.terminal)
}
