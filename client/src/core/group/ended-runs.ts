// Remembers the runs (the leased records of one key) that have ended while more of their records may be in transit.
// Such a record must not be started, because it would overtake the one that failed or was given back.
import type { RunName } from '@quorate/protocol'

export class EndedRuns {
  readonly #names = new Set<string>()
  /**
   * For each run whose end the node has confirmed, the sequence number of the last `take` reply that can
   * still contain records of that run. After that reply, the run can be forgotten.
   */
  readonly #lastAnswers = new Map<string, number>()

  has(run: RunName): boolean {
    return this.#names.size > 0 && this.#names.has(nameOf(run))
  }

  add(run: RunName, lastAnswer?: number): void {
    const name = nameOf(run)
    this.#names.add(name)
    if (lastAnswer !== undefined) this.#lastAnswers.set(name, lastAnswer)
  }

  received(answer: number): void {
    for (const [name, lastAnswer] of this.#lastAnswers) {
      if (lastAnswer > answer) continue
      this.#lastAnswers.delete(name)
      this.#names.delete(name)
    }
  }

  clear(): void {
    this.#names.clear()
    this.#lastAnswers.clear()
  }
}

function nameOf({ member, partition, term, token }: RunName): string {
  return `${member}/${partition}/${term}/${token}`
}
