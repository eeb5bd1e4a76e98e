// Stores the leases of consecutive unordered records with one object for each range, instead of one `Run` for each
// record. Every record still has its own token, so members cannot tell the difference. A range only supports acks:
// before anything else happens to one of its records, leases.ts moves that record into a `Run`.

import { outOfBounds } from '../../observe/invariants.ts'
import { firstThat } from '../tables/first-that.ts'
import type { Member } from './member.ts'
import { none } from './window.ts'

export interface LeaseRange {
  readonly member: Member
  /** The token of the first record. Each further record has the next token. */
  readonly token: number
  /**
   * The window's key of each record, or `none` if the record has left the range. A key without a record is
   * acknowledged, and waits for the commit.
   */
  readonly keys: number[]
  /** The monotonic time at which the records were leased. */
  readonly sinceMs: number
  /** The number of `keys` that are not `none`. */
  size: number
}

export class LeaseRanges {
  /** Invariant: the ranges are sorted by token. */
  readonly #ranges: LeaseRange[] = []
  /** The range that was found last. The next settlement usually belongs to it too. */
  #last: LeaseRange | undefined
  #size = 0

  /** The number of records in all ranges. */
  get size(): number {
    return this.#size
  }

  /** Returns the tokens of all records, in rising order. */
  tokens(): number[] {
    const tokens: number[] = []
    for (const { token, keys } of this.#ranges) {
      for (let at = 0; at < keys.length; at += 1) if (keys[at] !== none) tokens.push(token + at)
    }
    return tokens
  }

  /** Adds an empty range. `token` must be higher than the tokens of all earlier records. */
  begin(member: Member, token: number, sinceMs: number): LeaseRange {
    const range: LeaseRange = { member, token, keys: [], sinceMs, size: 0 }
    this.#ranges.push(range)
    return range
  }

  append(range: LeaseRange, key: number): void {
    range.keys.push(key)
    range.size += 1
    this.#size += 1
  }

  /** Returns the range that has the record with this token. */
  find(token: number): LeaseRange | undefined {
    if (this.#size === 0) return undefined
    if (has(this.#last, token)) return this.#last
    this.#last = this.#ranges[this.#indexOf(token)]
    return has(this.#last, token) ? this.#last : undefined
  }

  /** Removes a record from the range that `find` has returned for it, and returns its key. */
  remove(range: LeaseRange, token: number): number {
    const key = keyIn(range, token)
    range.keys[token - range.token] = none
    range.size -= 1
    this.#size -= 1
    if (range.size === 0) {
      this.#ranges.splice(this.#indexOf(token), 1)
      this.#last = undefined
    }
    return key
  }

  clear(): void {
    this.#ranges.length = 0
    this.#last = undefined
    this.#size = 0
  }

  #indexOf(token: number): number {
    return firstThat(this.#ranges, (range) => range.token + range.keys.length > token)
  }
}

/** Returns the key that is leased with this token, which must belong to the range. */
export function keyIn(range: LeaseRange, token: number): number {
  return range.keys[token - range.token] ?? outOfBounds()
}

function has(range: LeaseRange | undefined, token: number): boolean {
  if (range === undefined || token < range.token) return false
  return token < range.token + range.keys.length && keyIn(range, token) !== none
}
