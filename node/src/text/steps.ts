// Defines a computation that can be interrupted. It yields wherever it may pause, at least every few milliseconds, so
// that its caller can let the event loop run in between.

export type Steps<Result = void> = Generator<void, Result, void>

/** Takes all steps at once, and returns their result. */
export function finished<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}
