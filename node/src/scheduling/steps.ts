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

/** Works like an array's `map`, but may pause before each item. */
export function* mapInSteps<Item, Result>(
  items: readonly Item[],
  convert: (item: Item, index: number) => Result,
): Steps<Result[]> {
  const results: Result[] = []
  for (const item of items) {
    yield
    results.push(convert(item, results.length))
  }
  return results
}
