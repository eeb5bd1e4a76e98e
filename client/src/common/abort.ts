// Turns callback-based work into a promise that an AbortSignal can cancel.
import type { Host } from '@quorate/actors'

/**
 * Runs `start`, which may return a function that cancels the work. Aborting the signal calls that
 * function, and rejects with the signal's reason.
 */
export function abortable<Result>(
  signal: AbortSignal | undefined,
  start: (
    resolve: (result: Result) => void,
    reject: (error: unknown) => void,
  ) => (() => void) | undefined,
): Promise<Result> {
  return new Promise<Result>((resolve, reject) => {
    if (signal === undefined) {
      start(resolve, reject)
      return
    }
    if (signal.aborted) {
      reject(signal.reason)
      return
    }
    let giveUp = () => {}
    const onAbort = () => {
      giveUp()
      reject(signal.reason)
    }
    const settle =
      <Value>(finish: (value: Value) => void) =>
      (value: Value) => {
        signal.removeEventListener('abort', onAbort)
        finish(value)
      }
    signal.addEventListener('abort', onAbort, { once: true })
    // Call `start` after adding the listener, so that the listener is also removed if the work finishes synchronously.
    giveUp = start(settle(resolve), settle(reject)) ?? giveUp
  })
}

/** Resolves after `ms`, or rejects with the signal's reason when it is aborted. */
export function pause(
  { host, signal }: { readonly host: Host; readonly signal?: AbortSignal | undefined },
  ms: number,
): Promise<void> {
  return abortable<void>(signal, (resolve) => {
    const timer = host.setTimer(resolve, ms)
    return () => host.clearTimer(timer)
  })
}
