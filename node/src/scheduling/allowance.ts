// Limits something that the users of a node share, such as the requests in progress. One user may use the whole limit.
// A reserve above the limit is open only to users who use little, so that one user cannot lock the others out.

import { invariant } from '../observe/invariants.ts'
import type { Payer } from './time-shares.ts'

/** The size of the reserve, and the most that a user of the reserve may have in use, as shares of the limit. */
const reserveShare = 1 / 4
const modestShare = 1 / 16

export class Allowance {
  readonly limit: number
  #used = 0
  /** What each user has in use. Callers without a login count as one user. Invariant: no value is 0. */
  readonly #byUser = new Map<string | undefined, number>()

  constructor(limit: number) {
    this.limit = limit
  }

  /** Counts `amount` as used and returns true, or returns false if there is no room for it. */
  take(login: Payer['login'], amount: number): boolean {
    const own = (this.#byUser.get(login?.user) ?? 0) + amount
    const reserve = own <= this.limit * modestShare ? this.limit * reserveShare : 0
    if (this.#used + amount > this.limit + reserve) return false
    this.#add(login, amount)
    return true
  }

  /** Ends the use of an amount that was taken with the same login. */
  release(login: Payer['login'], amount: number): void {
    this.#add(login, -amount)
  }

  #add(login: Payer['login'], amount: number): void {
    const own = (this.#byUser.get(login?.user) ?? 0) + amount
    invariant(own >= 0, 'a user releases no more than it has taken')
    this.#used += amount
    if (own === 0) this.#byUser.delete(login?.user)
    else this.#byUser.set(login?.user, own)
  }
}
