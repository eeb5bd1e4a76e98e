// The checkers of a soak test. They compare what senders were told with what readers received.
import { QuorateError } from '@quorate/protocol'

/** Says whether the records of a call must be readable, must never be, or may be because its outcome is unknown. */
export type SoakOutcome = 'applied' | 'not-applied' | 'unknown'

/** Counts the calls of one kind, and checks that faults make only a few of them fail. */
export class CallTally {
  made = 0
  succeeded = 0
  #lastError = ''
  #hasLastFailed = false

  /** Waits for a call and counts it. An error counts as an unknown outcome unless it proves that nothing was stored. */
  async outcomeOf(call: Promise<unknown>): Promise<SoakOutcome> {
    this.made += 1
    try {
      await call
      this.succeeded += 1
      this.#hasLastFailed = false
      return 'applied'
    } catch (error) {
      this.#lastError = String(error)
      this.#hasLastFailed = true
      const isRefused = error instanceof QuorateError && error.outcome === 'not-applied'
      return isRefused ? 'not-applied' : 'unknown'
    }
  }

  /** Describes the failures if there are too many. The last call must have been made on a healthy cluster. */
  violation(failedShareMax: number): string | undefined {
    if (this.#hasLastFailed) return `a call failed after the faults had ended: ${this.#lastError}`
    const failed = this.made - this.succeeded
    if (failed <= Math.ceil(failedShareMax * this.made)) return undefined
    return `${failed} of ${this.made} calls failed, the last of them with ${this.#lastError}`
  }
}

/** Checks that records are stored exactly once, that every group receives them, and that transactions are atomic. */
export class DeliveryLedger {
  readonly #groups: readonly string[]
  readonly #calls: { readonly values: readonly string[]; readonly outcome: SoakOutcome }[] = []
  /** For each value, the position at which it was first received, and the groups that have received it. */
  readonly #received = new Map<string, { readonly position: string; readonly groups: string[] }>()
  readonly #duplicates = new Set<string>()

  constructor(groups: readonly string[]) {
    this.#groups = groups
  }

  /** Records the outcome of a call that stores either all of `values` or none. Each value must be unique. */
  sent(values: readonly string[], outcome: SoakOutcome): void {
    this.#calls.push({ values, outcome })
  }

  /** Records a delivery. A group may receive a value repeatedly, but only from one position. */
  received(group: string, value: string, position: string): void {
    const first = this.#received.get(value) ?? { position, groups: [] }
    this.#received.set(value, first)
    if (!first.groups.includes(group)) first.groups.push(group)
    if (first.position !== position)
      this.#duplicates.add(`${value} is stored twice, at ${first.position} and ${position}`)
  }

  /** Describes the deliveries that are still missing. */
  missing(): string[] {
    return this.#calls
      .filter(({ values, outcome }) =>
        outcome === 'unknown'
          ? values.some((value) => this.#received.has(value))
          : outcome === 'applied',
      )
      .flatMap(({ values }) => values)
      .flatMap((value) =>
        this.#groups
          .filter((group) => !this.#received.get(value)?.groups.includes(group))
          .map((group) => `the group ${group} has not received ${value}`),
      )
  }

  /** Describes all violations. Every call must have an outcome, and the groups must have had time to catch up. */
  violations(): string[] {
    const possible = this.#calls.filter(({ outcome }) => outcome !== 'not-applied')
    const allowed = new Set(possible.flatMap(({ values }) => values))
    const forbidden = [...this.#received.keys()]
      .filter((value) => !allowed.has(value))
      .map((value) => `${value} was delivered, although it was refused, cancelled or never sent`)
    return [...this.#duplicates, ...forbidden, ...this.missing()]
  }
}

/** Checks that a compacted topic has the last value of each key. `null` stands for a deleted key. */
export class LastValueLedger {
  /** A write with an unknown outcome may take effect at any later time, so its value stays possible. */
  readonly #keys = new Map<string, { last: string | null; readonly unknown: (string | null)[] }>()

  /** Records a write. Writes to one key must not overlap. */
  sent(key: string, value: string | null, outcome: SoakOutcome): void {
    const state = this.#keys.get(key) ?? { last: null, unknown: [] }
    this.#keys.set(key, state)
    if (outcome === 'applied') state.last = value
    else if (outcome === 'unknown') state.unknown.push(value)
  }

  violations(table: ReadonlyMap<string, string | null>): string[] {
    return [...new Set([...this.#keys.keys(), ...table.keys()])].flatMap((key) => {
      const { last = null, unknown = [] } = this.#keys.get(key) ?? {}
      const found = table.get(key) ?? null
      if (found === last || unknown.includes(found)) return []
      return [`the compacted key ${key} has the value ${found} instead of ${last}`]
    })
  }
}
