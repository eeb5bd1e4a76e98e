// The immutable list of a cursor's failed records: those that wait for another attempt, and dead letters that
// have not moved yet. An outage fails thousands of records with a few error texts, so waiting records share
// the most recent texts and lose older ones. A dead letter always keeps its text.
import { limits } from '../../limits/limits.ts'
import { oldestKey, outOfBounds } from '../../observe/invariants.ts'
import { firstThat } from '../tables/first-that.ts'
import type { Ranges } from './offset-set.ts'

export interface Failure {
  readonly offset: number
  /** The number of attempts that have failed. */
  readonly attempts: number
  /** How many attempts failed because a session ended, up to 255. The record may be crashing consumers. */
  readonly crashes: number
  /** True for a dead letter. It gets no further attempt, and no longer blocks its key. */
  readonly dead: boolean
  /** The log time at which the next attempt is due or, for a dead letter, at which it failed. */
  readonly timeMs: number
  readonly error: ErrorText
}

export interface ErrorText {
  readonly text: string
  readonly byteLength: number
}

const encoder = new TextEncoder()

export function errorText(text: string): ErrorText {
  return { text, byteLength: encoder.encode(text).byteLength }
}

const forgotten = errorText('')

export class Failures {
  static readonly none: Failures = new Failures([], [])
  /** All failures. Invariant: they are sorted by offset. */
  readonly all: readonly Failure[]
  /**
   * The most recent distinct error texts, oldest first. Invariant: all failures with one of these texts share
   * its object.
   */
  readonly errors: readonly ErrorText[]
  readonly dead: readonly Failure[]
  /** The total size of the texts in `errors`, plus the older error texts that dead letters still keep. */
  readonly textBytes: number

  constructor(all: readonly Failure[], errors: readonly ErrorText[]) {
    this.all = all
    this.errors = errors
    this.dead = all.filter(({ dead }) => dead)
    const shared = new Set(errors)
    const own = this.dead.map(({ error }) => error).filter((error) => !shared.has(error))
    this.textBytes = errors.concat(own).reduce((sum, error) => sum + error.byteLength, 0)
  }

  at(offset: number): Failure | undefined {
    if (this.all.length === 0) return undefined
    const found = this.all[this.#from(offset)]
    return found?.offset === offset ? found : undefined
  }

  /** Returns a list with these failures added. Each replaces an earlier failure of the same record. */
  with(added: readonly Failure[]): Failures {
    if (added.length === 0) return this
    const latest = new Map(this.errors.map((error) => [error.text, error]))
    for (const { error } of added) {
      const known = latest.get(error.text) ?? error
      latest.delete(error.text)
      latest.set(error.text, known)
      if (latest.size > limits.errorTextsMax) latest.delete(oldestKey(latest))
    }
    const empty = latest.get(forgotten.text) ?? forgotten
    const all = this.#merged(added).map((failure) => {
      const error = latest.get(failure.error.text) ?? (failure.dead ? failure.error : empty)
      return error === failure.error ? failure : { ...failure, error }
    })
    return new Failures(all, [...latest.values()])
  }

  #merged(added: readonly Failure[]): Failure[] {
    const { all } = this
    const merged: Failure[] = []
    let at = 0
    for (const failure of added.toSorted((one, other) => one.offset - other.offset)) {
      for (let next = all[at]; next && next.offset <= failure.offset; next = all[++at])
        merged.push(next)
      if (merged.at(-1)?.offset === failure.offset) merged.pop()
      merged.push(failure)
    }
    return merged.concat(all.slice(at))
  }

  without(ranges: Ranges): Failures {
    const { all } = this
    const gone = new Set<number>()
    for (let range = 0; range < ranges.length && all.length > 0; range += 2) {
      const end = this.#from(ranges[range + 1] ?? outOfBounds())
      for (let at = this.#from(ranges[range] ?? outOfBounds()); at < end; at += 1) gone.add(at)
    }
    if (gone.size === 0) return this
    const left = all.filter((_failure, at) => !gone.has(at))
    return left.length === 0 ? Failures.none : new Failures(left, this.errors)
  }

  #from(offset: number): number {
    return firstThat(this.all, (failure) => failure.offset >= offset)
  }
}
