// A histogram with fixed buckets, which counts how many observed values fall into each. Observing a value allocates
// nothing, so hot paths can do it. Histograms with the same bounds can be added bucket by bucket, also across nodes.

/**
 * The upper bounds of the buckets of every latency histogram, in seconds. They begin at 1 ms, because the node's clock
 * counts whole milliseconds.
 */
export const latencyBoundsSeconds: readonly number[] = [
  0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30,
]

export class Histogram {
  /** The inclusive upper bound of each bucket, in increasing order. The last bucket has no bound, and is not listed. */
  readonly bounds: readonly number[]
  readonly #counts: number[]
  #sum = 0

  constructor(bounds: readonly number[] = latencyBoundsSeconds) {
    if (bounds.some((bound, index) => !(bound > (bounds[index - 1] ?? -Infinity)))) {
      throw new Error(`the bounds of a histogram must rise, but are ${bounds.join(', ')}`)
    }
    this.bounds = bounds
    this.#counts = [...bounds.map(() => 0), 0]
  }

  /**
   * The number of values in each bucket, not cumulative. There is one more count than there are bounds. The array
   * changes with later observations, so copy it to keep a reading.
   */
  get counts(): readonly number[] {
    return this.#counts
  }

  /** The sum of all observed values. */
  get sum(): number {
    return this.#sum
  }

  /** Records `count` observations of the same value. */
  observe(value: number, count = 1): void {
    const { bounds } = this
    let index = 0
    while (index < bounds.length && value > bounds[index]!) index += 1
    this.#counts[index]! += count
    this.#sum += value * count
  }
}
