// Tracks the promises that the test, or one incarnation of a process, waits for. Every promise that the
// simulation gives to user code passes through here. The driver advances virtual time only while the test has a
// pending wait. Error messages list the pending waits. After a process has crashed, its waits never settle, so
// its code never resumes.

interface Pending {
  readonly what: string
  readonly sinceMs: number
  /** Whether the promise will settle by itself at a known time. */
  readonly timed: boolean
  readonly reject: (error: unknown) => void
}

export interface WaitsListener {
  nowMs(): number
  /** Called when a new wait begins. */
  began(): void
  /** Called when a promise has settled. If this callback returns false, the waiting code never sees the result. */
  settled(): boolean
}

export class Waits {
  readonly #listener: WaitsListener
  readonly #pending = new Set<Pending>()
  #silent = false

  constructor(listener: WaitsListener) {
    this.#listener = listener
  }

  get waiting(): boolean {
    return this.#pending.size > 0
  }

  /** Whether any wait ends at a known time. */
  get timed(): boolean {
    return [...this.#pending].some(({ timed }) => timed)
  }

  /** Describes the pending waits in one line, oldest first. */
  get text(): string {
    return [...this.#pending].map(({ what, sinceMs }) => `${what} since ${sinceMs} ms`).join(', ')
  }

  track<Result>(
    what: string,
    promise: PromiseLike<Result>,
    options: { readonly timed?: boolean } = {},
  ): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      const sinceMs = Math.floor(this.#listener.nowMs())
      const pending: Pending = { what, sinceMs, timed: options.timed === true, reject }
      const settle = (finish: () => void): void => {
        if (this.#pending.delete(pending) && this.#listener.settled()) finish()
      }
      if (!this.#silent) this.#pending.add(pending)
      this.#listener.began()
      promise.then(
        (result) => settle(() => resolve(result)),
        (error: unknown) => settle(() => reject(error)),
      )
    })
  }

  /** Rejects all pending waits. */
  fail(error: unknown): void {
    const pending = [...this.#pending]
    this.#pending.clear()
    for (const { reject } of pending) reject(error)
  }

  /** Makes sure that no pending or future wait ever settles. */
  silence(): void {
    this.#silent = true
    this.#pending.clear()
  }
}
