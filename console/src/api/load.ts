// Keeps the data of a view up to date. Nothing is requested while the page is hidden, and a request that keeps the
// node busy is repeated less often, so that an open console costs a large cluster little.
import { useEffect, useRef, useState } from 'preact/hooks'
import { StateStore } from '../store.ts'
import { takeCost } from './cost.ts'
import { earlyPauseMs, regularPauseMs } from './pauses.ts'

/** The state of a request. After a failure, `data` is the last result that was loaded, if any. */
export interface Loaded<Value> {
  readonly data?: Value | undefined
  readonly error?: Error | undefined
}

export interface LoadOptions {
  /** If true, the request follows a change of the cluster within a second, whatever it costs. */
  readonly showsElections?: boolean
  /** If true, the view keeps its polling interval, however long a request keeps the node busy. */
  readonly ignoresCost?: boolean
}

const refreshes = new StateStore(0)
const clusterChanges = new StateStore(0)

/** Makes every view that repeats its request do so now, because something has changed. */
export function refreshAll(): void {
  refreshes.set(refreshes.value + 1)
}

/** Makes every view repeat its request early, but the later the more it costs. A failover calls this many times. */
export function refreshSoon(): void {
  clusterChanges.set(clusterChanges.value + 1)
}

export const isVisible: StateStore<boolean> = new StateStore(!document.hidden)
document.addEventListener('visibilitychange', () => isVisible.set(!document.hidden))

const retryMs = 1000
const refusedRetryMs = 20_000
/** The changes that arrive within this time share one request. */
const gatherMs = 200
/** A view estimates how expensive its request is from this many recent replies. */
const costsKept = 5

/**
 * Loads a value whenever `key` changes, and again every `everyMs` unless that is `once`. `load` receives the previous
 * result for the same key. A failed request is always repeated, unless the node has refused it.
 */
export function useLoad<Value>(
  key: string,
  load: (signal: AbortSignal, previous: Value | undefined) => Promise<Value>,
  everyMs: number | 'once' = 3000,
  { showsElections = false, ignoresCost = false }: LoadOptions = {},
): Loaded<Value> {
  const [state, setState] = useState<Loaded<Value> & { key?: string }>({})
  const latest = useRef(load)
  latest.current = load
  useEffect(() => {
    const poller = new Poller<Value>(
      (signal, previous) => latest.current(signal, previous),
      everyMs,
      { showsElections, ignoresCost },
      (loaded) => setState({ ...loaded, key }),
    )
    return () => poller.stop()
  }, [key, everyMs, showsElections, ignoresCost])
  return state.key === key ? state : {}
}

class Poller<Value> {
  readonly #load: (signal: AbortSignal, previous: Value | undefined) => Promise<Value>
  readonly #everyMs: number | 'once'
  readonly #options: Required<LoadOptions>
  readonly #report: (loaded: Loaded<Value>) => void
  readonly #stopped = new AbortController()
  readonly #subscriptions: readonly (() => void)[]
  #data: Value | undefined
  #timer: number | undefined
  /** The time at which `#timer` starts the next request. */
  #dueMs = Number.POSITIVE_INFINITY
  #isLoading = false
  /** Set if a refresh was asked for during a request, whose result may therefore be outdated. */
  #wanted: 'now' | 'soon' | undefined
  /** The latest regular pause. */
  #pauseMs = 0
  /** The earliest time at which a change of the cluster may start the next request. */
  #restedMs = 0
  /** How long the node was busy during each of the latest successful requests, newest first. */
  #costsMs: readonly number[] = []

  constructor(
    load: (signal: AbortSignal, previous: Value | undefined) => Promise<Value>,
    everyMs: number | 'once',
    options: Required<LoadOptions>,
    report: (loaded: Loaded<Value>) => void,
  ) {
    this.#load = load
    this.#everyMs = everyMs
    this.#options = options
    this.#report = report
    const ifRepeated = (start: () => void) => (): void => {
      if (everyMs !== 'once' || this.#data === undefined) start()
    }
    const refresh = ifRepeated(() => this.#start())
    this.#subscriptions = [
      refreshes.subscribe(refresh),
      isVisible.subscribe(refresh),
      clusterChanges.subscribe(ifRepeated(() => this.#startSoon())),
    ]
    this.#start()
  }

  stop(): void {
    this.#stopped.abort()
    clearTimeout(this.#timer)
    for (const unsubscribe of this.#subscriptions) unsubscribe()
  }

  #start(): void {
    clearTimeout(this.#timer)
    this.#dueMs = Number.POSITIVE_INFINITY
    if (this.#isLoading) this.#wanted = 'now'
    else if (isVisible.value) void this.#run()
  }

  #startSoon(): void {
    if (this.#isLoading) this.#wanted ??= 'soon'
    else this.#startWithin(Math.max(gatherMs, this.#restedMs - performance.now()))
  }

  /** Schedules the next request, unless it is already due earlier. */
  #startWithin(delayMs: number): void {
    const dueMs = performance.now() + delayMs
    if (dueMs >= this.#dueMs) return
    clearTimeout(this.#timer)
    this.#dueMs = dueMs
    this.#timer = setTimeout(() => this.#start(), delayMs)
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopped
    let error: Error | undefined
    this.#isLoading = true
    this.#wanted = undefined
    try {
      this.#data = await this.#load(signal, this.#data)
    } catch (failure) {
      error = failure as Error
      // Data that the user may no longer see, or that no longer exists, is not shown any longer.
      if (isRefusal(error)) this.#data = undefined
    }
    this.#isLoading = false
    if (signal.aborted) return
    this.#report({ data: this.#data, error })
    const costMs = takeCost(signal)
    this.#scheduleAfter(error, this.#options.ignoresCost ? 0 : costMs)
  }

  #scheduleAfter(error: Error | undefined, costMs: number): void {
    const everyMs = this.#everyMs
    if (error === undefined) this.#costsMs = [costMs, ...this.#costsMs].slice(0, costsKept)
    const restMs = earlyPauseMs(error ? [costMs] : this.#costsMs, this.#options.showsElections)
    this.#restedMs = performance.now() + restMs
    if (error !== undefined && !isRefusal(error)) {
      this.#startWithin(Math.max(retryMs, restMs))
      return
    }
    if (everyMs === 'once') return
    this.#pauseMs = regularPauseMs(everyMs, costMs, this.#pauseMs)
    this.#startWithin(error === undefined ? this.#pauseMs : refusedRetryMs)
    if (this.#wanted === 'now') this.#startWithin(0)
    else if (this.#wanted === 'soon') this.#startSoon()
  }
}

/** Returns true if the node has understood the request and refused it, so that repeating it would not help. */
export function isRefusal(error: Error): boolean {
  const status = 'status' in error ? Number(error.status) : 0
  return status >= 400 && status < 500 && status !== 429
}
