// Defines the `StoreCaller`, which supplies the clock and the abort signal that a store uses while it waits. A
// producer passes its own `StoreCaller`. A store that is called directly uses the real clock or, in a simulation,
// the clock of the calling process.
import { AsyncLocalStorage } from 'node:async_hooks'
import { QuorateError } from '@quorate/protocol'
import { abortable } from '../common/abort.ts'
import { warn } from '../common/warning.io.ts'
import type { CoreEnvironment } from '../core/base/environment.ts'
import { nodeHost, nodeRandom } from '../host/host.io.ts'
import type { NoteRange } from './notes.ts'

export interface StoreCaller extends Pick<CoreEnvironment, 'host' | 'random' | 'warn'> {
  /** Aborting this signal rolls the transaction back, unless COMMIT has already been sent. */
  readonly signal?: AbortSignal | undefined
  /** Aborts when a simulated process crashes. Invariant: `signal` is then aborted too. */
  readonly death?: AbortSignal | undefined
  /**
   * Called after the work, and returns the key of a note to commit with it. It is part of the caller, so that it also
   * reaches a built-in store that a custom one wraps.
   */
  readonly noteKey?: ((table: NoteTable) => string | undefined) | undefined
}

/** A store that can keep notes. */
export interface NoteTable {
  /** Returns the keys of the committed notes in the range, in ascending order. */
  notes(range: NoteRange, caller: StoreCaller): Promise<readonly string[]>
  forget(keys: readonly string[], caller: StoreCaller): Promise<void>
}

const real: StoreCaller = { host: nodeHost(), random: nodeRandom(), warn }
const current = new AsyncLocalStorage<StoreCaller>()

/**
 * Runs `start` so that every store it uses takes its clock and abort signal from `caller`. Consumers do this
 * for each attempt. Simulated processes do it so that their store locks are freed when they crash.
 */
export function withStoreCaller<Result>(caller: StoreCaller, start: () => Result): Result {
  return current.run(caller, start)
}

export function processCaller(): StoreCaller {
  return current.getStore() ?? real
}

/**
 * Calls `run` with the current `StoreCaller`. In a simulation, the promise never settles if the calling process
 * has crashed.
 */
export function forProcess<Result>(run: (caller: StoreCaller) => Promise<Result>): Promise<Result> {
  const caller = processCaller()
  return run(caller).finally(() => (caller.death?.aborted ? new Promise(() => {}) : undefined))
}

export function settlesWithin(
  { host, signal }: StoreCaller,
  ms: number,
  promise: Promise<unknown>,
): Promise<boolean> {
  return abortable<boolean>(signal, (resolve) => {
    const timer = host.setTimer(() => resolve(false), ms)
    const settled = (): void => {
      host.clearTimer(timer)
      resolve(true)
    }
    promise.then(settled, settled)
    return () => host.clearTimer(timer)
  })
}

/** Returns the result of `run`, or rejects as soon as the signal aborts. A later result is ignored. */
export function unlessAborted<Result>(
  signal: AbortSignal | undefined,
  run: () => Result | PromiseLike<Result>,
): Promise<Result> {
  return abortable<Result>(signal, (resolve, reject) => {
    new Promise<Result>((given) => given(run())).then(resolve, reject)
  })
}

/** Like `unlessAborted`, but also rejects with QUORATE_TIMEOUT after `ms`. */
export function inTime<Result>(
  { host, signal }: StoreCaller,
  ms: number,
  run: () => Result | PromiseLike<Result>,
): Promise<Result> {
  let timer: unknown
  const late = new Promise<never>((_resolve, reject) => {
    const detail = `the database did not answer within ${ms} ms`
    timer = host.setTimer(() => reject(new QuorateError('QUORATE_TIMEOUT', detail)), ms)
  })
  return Promise.race([unlessAborted(signal, run), late]).finally(() => host.clearTimer(timer))
}
