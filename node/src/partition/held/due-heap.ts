// Numbers of delayed records by their due time, and those of one time by their number: a binary heap in two
// lists, 16 bytes for each. Used by due-records.ts.

export class DueHeap {
  readonly #dueMs: number[] = []
  readonly #numbers: number[] = []

  get size(): number {
    return this.#numbers.length
  }
  get firstDueMs(): number {
    return this.#dueMs[0] ?? Number.POSITIVE_INFINITY
  }

  add(number: number, dueMs: number): void {
    let at = this.size
    while (at > 0 && !this.#isBefore((at - 1) >> 1, number, dueMs))
      at = this.#fill(at, (at - 1) >> 1)
    this.#numbers[at] = number
    this.#dueMs[at] = dueMs
  }

  /** Not of an empty one. */
  takeFirst(): number {
    const first = this.#numbers[0]!
    const [number, dueMs] = [this.#numbers.pop()!, this.#dueMs.pop()!]
    const { size } = this
    if (size === 0) return first
    let at = 0
    for (let child = 1; child < size; child = 2 * at + 1) {
      if (child + 1 < size && this.#isBefore(child + 1, this.#numbers[child]!, this.#dueMs[child]!))
        child += 1
      if (!this.#isBefore(child, number, dueMs)) break
      at = this.#fill(at, child)
    }
    this.#numbers[at] = number
    this.#dueMs[at] = dueMs
    return first
  }

  #isBefore(at: number, number: number, dueMs: number): boolean {
    return this.#dueMs[at] === dueMs ? this.#numbers[at]! < number : this.#dueMs[at]! < dueMs
  }

  /** Gives the place that is free then. */
  #fill(free: number, from: number): number {
    this.#numbers[free] = this.#numbers[from]!
    this.#dueMs[free] = this.#dueMs[from]!
    return from
  }
}
