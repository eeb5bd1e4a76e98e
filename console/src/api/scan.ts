// Runs a long search as a series of short requests. A node keeps nothing between them, so it stops working as soon as the
// user stops the search or leaves the view.
import { useEffect, useState } from 'preact/hooks'
import { ApiError } from './client.ts'
import { isRefusal } from './load.ts'

export interface Scan<Found> {
  readonly found: Found
  /** The failure of the latest step. The step is repeated unless the node has refused it. */
  readonly error: Error | undefined
  readonly isRunning: boolean
  readonly isStopped: boolean
  stop(): void
  /** Continues the search, after changing these fields of `found`. */
  resume(changes?: Partial<Found>): void
}

interface ScanState<Found> {
  readonly key: string
  readonly found: Found
  readonly error?: Error
  readonly isStopped?: boolean
}

const retryMs = 1000

function isFinal(error: Error): boolean {
  return isRefusal(error) || (error instanceof ApiError && error.code === 'QUORATE_UNSUPPORTED')
}

/** Repeats `step` while `wantsMore` returns true. It starts again from `empty` whenever `key` changes. */
export function useScan<Found>(
  key: string,
  empty: Found,
  wantsMore: (found: Found) => boolean,
  step: (found: Found, signal: AbortSignal) => Promise<Found>,
): Scan<Found> {
  const [stored, setState] = useState<ScanState<Found>>({ key, found: empty })
  const current = (state: ScanState<Found>): ScanState<Found> =>
    state.key === key ? state : { key, found: empty }
  const { found, error, isStopped = false } = current(stored)
  const isRunning = !isStopped && wantsMore(found) && !(error && isFinal(error))
  useEffect(() => {
    if (!isRunning) return undefined
    const ended = new AbortController()
    // A reply can arrive between a click and the cleanup of this effect, and must not undo the click.
    const report = (next: ScanState<Found>): void => {
      if (!ended.signal.aborted) setState((latest) => (latest === stored ? next : latest))
    }
    const run = (): Promise<void> =>
      step(found, ended.signal).then(
        (next) => report({ key, found: next }),
        (failure: Error) => report({ key, found, error: failure }),
      )
    const timer = setTimeout(run, error ? retryMs : 0)
    return () => {
      clearTimeout(timer)
      ended.abort()
    }
  }, [key, stored])
  return {
    found,
    error,
    isRunning,
    isStopped,
    stop: () => setState((latest) => ({ key, found: current(latest).found, isStopped: true })),
    resume: (changes) =>
      setState((latest) => ({ key, found: { ...current(latest).found, ...changes } })),
  }
}

/** Returns the error for a reply that shows that the node has ignored a part of the search. */
export function olderNodeError(): Error {
  const message = 'The node that answered is too old for this search. Upgrade all nodes.'
  return new ApiError(message, 501, 'QUORATE_UNSUPPORTED', false)
}
