// Remembers which transactions a participant's leader was told to end during the last seconds. A batch of a Kafka
// transaction can reach the partition after the decision, although the coordinator had found the transaction open. The
// deadline in the id normally refuses such a batch once the decision is forgotten, but not if the transaction is
// prolonged. This memory is not replicated, because a new leader refuses every batch that was looked up before its term.

/** An id is remembered for at least this long. */
const generationMs = 5000

export class RecentEnds {
  /** The ids since `#currentFromMs`, and those from `#previousFromMs` until then. Times are monotonic. */
  #current: Set<string> | undefined
  #previous: Set<string> | undefined
  #currentFromMs: number
  #previousFromMs: number

  constructor(nowMs: number) {
    this.#currentFromMs = nowMs
    this.#previousFromMs = nowMs
  }

  add(id: string, nowMs: number): void {
    this.tick(nowMs)
    this.#current ??= new Set()
    this.#current.add(id)
  }

  /** Returns false only if the transaction has certainly not ended here since that time. */
  mayHaveEnded(id: string, sinceMs: number): boolean {
    if (sinceMs < this.#previousFromMs) return true
    return this.#current?.has(id) === true || this.#previous?.has(id) === true
  }

  /** Forgets the older generation of ids, if it is time. */
  tick(nowMs: number): void {
    if (nowMs - this.#currentFromMs < generationMs) return
    this.#previous = this.#current
    this.#previousFromMs = this.#currentFromMs
    this.#current = undefined
    this.#currentFromMs = nowMs
  }
}
