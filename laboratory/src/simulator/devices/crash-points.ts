// Crashes a simulated process exactly before or after one of its disk operations, including those
// of recovery, so that a test can visit every moment between two operations. Only operations that
// change the disk are counted, because a crash between two reads leaves the same disk as a crash
// between the surrounding changes. simulated-disk.ts applies the effects of the crash.

export interface CrashPoint {
  /** The operation at which to crash, where 1 is the next one that changes the disk. */
  readonly operation: number
  /** With `before`, the crash may leave the operation partly done. With `after`, it is complete. */
  readonly when: 'before' | 'after'
}

/** Thrown by a synchronous operation if its process crashes in it or has already crashed. */
export class DiskCrash extends Error {
  constructor(path: string) {
    super(`${path}: used during or after the crash of its process`)
    this.name = 'DiskCrash'
  }
}

export class CrashPoints {
  #count = 0
  #due: { readonly at: number; readonly point: CrashPoint; readonly crash: () => void } | undefined

  /** The number of operations so far that change the disk, including any that a crash interrupted. */
  get count(): number {
    return this.#count
  }

  /** Sets the crash point, replacing any earlier one. `crash` is called to end the process. */
  set(point: CrashPoint, crash: () => void): void {
    this.#due = { at: this.#count + point.operation, point, crash }
  }

  /** True if a crash point is set and has not been reached. */
  get pending(): boolean {
    return this.#due !== undefined
  }

  /** Removes the crash point. Returns false if it was still pending. */
  clear(): boolean {
    const reached = this.#due === undefined
    this.#due = undefined
    return reached
  }

  /** Call this before each operation that changes the disk. Returns true if the process crashed. */
  before(): boolean {
    this.#count += 1
    return this.#reached('before')
  }

  after(): boolean {
    return this.#reached('after')
  }

  #reached(when: CrashPoint['when']): boolean {
    const due = this.#due
    if (due === undefined || due.at !== this.#count || due.point.when !== when) return false
    this.#due = undefined
    due.crash()
    return true
  }
}
