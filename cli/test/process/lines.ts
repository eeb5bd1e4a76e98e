// Keeps a test from leaving out a command that a page has gained.
import { expect } from 'vitest'

/** Lines of which each has to be taken once at least. */
export class Lines {
  readonly left: Set<string>
  readonly #all: readonly string[]

  constructor(lines: readonly string[]) {
    this.left = new Set(lines)
    this.#all = [...this.left]
  }

  take(begin: string): string {
    const found = this.#all.includes(begin)
      ? [begin]
      : this.#all.filter((line) => line.startsWith(begin))
    expect(found, `lines that begin with ${begin}`).toHaveLength(1)
    this.left.delete(found[0]!)
    return found[0]!
  }
}
