// A map of bounded size that forgets the keys which were seen longest ago. It drops a whole generation of keys at a time,
// so it needs no order among them.

export class RecentValues<Value> {
  readonly #generationSize: number
  #newer = new Map<string, Value>()
  #older = new Map<string, Value>()

  /** The map keeps at least the `generationSize` most recently seen keys, and at most twice as many. */
  constructor(generationSize: number) {
    this.#generationSize = generationSize
  }

  /** Returns the value with which the key was first seen. An unknown key is recorded with `value`. */
  see(key: string, value: Value): Value {
    const recent = this.#newer.get(key)
    if (recent !== undefined) return recent
    const first = this.#older.get(key) ?? value
    if (this.#newer.size >= this.#generationSize)
      [this.#older, this.#newer] = [this.#newer, new Map()]
    this.#newer.set(key, first)
    return first
  }
}
