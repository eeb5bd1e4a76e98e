// Counts what each user sends and reads on this node, and enforces the user's rates and its limit of connections. All
// doors share one account for each user. A rate is a token bucket that may go into debt: a request is never split or
// refused, and the next one waits until the debt is paid. Other nodes, the owner and anonymous clients have no quota.

import type { Host, TimerHandle } from '@quorate/actors'
import { type QuotaName, quotaLimit } from '@quorate/protocol/private'
import type { Caller } from '../api/caller.ts'
import type { CurrentAccess } from './table.ts'

export type Direction = 'produce' | 'consume'
export type QuotaHolder = Pick<Caller, 'login'>

/** What a user has done in one direction on this node. */
export interface DirectionUsage {
  /** The bytes since the node started. */
  readonly bytes: number
  /** The rate during the last 10 to 20 seconds. */
  readonly bytesPerSecond: number
  /** The time for which the user has been over its rate since the node started. */
  readonly throttledMs: number
  /** True if the user has been over its rate during the last 10 to 20 seconds. */
  readonly isThrottled: boolean
}

export interface LocalUserUsage extends Readonly<Record<Direction, DirectionUsage>> {
  readonly user: string
  readonly connections: number
}

type QuotaHost = Pick<Host, 'monotonicMs' | 'setTimer' | 'clearTimer'>

/** An idle user saves up the bytes of this much time, and may then use them at once. */
const burstMs = 1000
const windowMs = 10_000
/** The debt at which `mayOverdraw` ends. It covers a user's waiting messages together with the buffers of a socket. */
const overdraftBytesMax = 16 * 1024 * 1024
/** Longer delays overflow the timers of Node.js. */
const timerMsMax = 3_600_000

export class Quotas {
  readonly #current: CurrentAccess
  readonly #host: QuotaHost
  /** The accounts of the users that have been active. Invariant: each user is in the current table. */
  readonly #accounts = new Map<string, Account>()

  constructor(current: CurrentAccess, host: QuotaHost) {
    this.#current = current
    this.#host = host
    current.whenChanged(() => this.#review())
  }

  /** Returns the limit that holds for the caller, which is `Infinity` if there is none. */
  limitOf({ login }: QuotaHolder, name: QuotaName): number {
    return this.#limit(login?.user ?? '', name)
  }

  /** Counts bytes that the caller has sent or read. Returns `delayMs`. */
  charge(caller: QuotaHolder, direction: Direction, bytes: number): number {
    return this.#accountOf(caller)?.[direction].charge(bytes) ?? 0
  }

  /** Adds bytes to the caller's figures, but not to its debt. It is for traffic that the caller cannot slow down. */
  count(caller: QuotaHolder, direction: Direction, bytes: number): void {
    this.#accountOf(caller)?.[direction].count(bytes)
  }

  /** Returns the bytes that are left in the caller's token bucket. That is 0 if the bucket is empty or the caller has no rate. */
  savedBytes(caller: QuotaHolder, direction: Direction): number {
    return this.#accountOf(caller)?.[direction].savedBytes() ?? 0
  }

  /** Returns the time until the caller's debt is paid, or 0 if it has none. */
  delayMs(caller: QuotaHolder, direction: Direction): number {
    return this.#accountOf(caller)?.[direction].delayMs() ?? 0
  }

  /** True if the caller may go on now, because it has no debt and none of its user's connections waits. */
  allows(caller: QuotaHolder, direction: Direction): boolean {
    return this.#accountOf(caller)?.[direction].isOpen ?? true
  }

  /**
   * True if a message that would otherwise be lost may be served ahead of the produce rate. It is charged as usual, and the
   * debt is bounded, so a client that keeps ending its connections gains nothing in the long run.
   */
  mayOverdraw(caller: QuotaHolder): boolean {
    const debtMs = this.delayMs(caller, 'produce')
    return debtMs === 0 || (debtMs * this.limitOf(caller, 'produceRate')) / 1000 < overdraftBytesMax
  }

  /**
   * Calls `resume` once, when the caller may go on, and before it returns if `allows` is true. The connections of a user
   * resume in the order in which they began to wait. If `resume` charges its bytes at once, the next one waits for that
   * debt too. Returns a function that cancels the wait. Whoever waits must bound the number of waiters.
   */
  whenAllowed(caller: QuotaHolder, direction: Direction, resume: () => void): () => void {
    const meter = this.#accountOf(caller)?.[direction]
    if (meter !== undefined && !meter.isOpen) return meter.wait(resume)
    resume()
    return () => {}
  }

  /**
   * Counts a connection that has logged in. Returns the function to call when it closes, or undefined if the user has
   * too many. If the limit is lowered later, `evict` is called for the newest connections, which then no longer count.
   */
  connect(caller: QuotaHolder, evict: () => void): (() => void) | undefined {
    const account = this.#accountOf(caller)
    if (account === undefined) return () => {}
    if (account.connections.size >= this.limitOf(caller, 'maxConnections')) return undefined
    const connection = { evict }
    account.connections.add(connection)
    return () => void account.connections.delete(connection)
  }

  /** Returns the figures of all users that have been active on this node. */
  usage(): LocalUserUsage[] {
    return Array.from(this.#accounts, ([user, { produce, consume, connections }]) => ({
      user,
      connections: connections.size,
      produce: produce.usage(),
      consume: consume.usage(),
    }))
  }

  #limit(name: string, limit: QuotaName): number {
    const { table } = this.#current
    const user = table?.users.get(name)
    return user ? quotaLimit(limit, user.quota, table?.defaultQuota) : Number.POSITIVE_INFINITY
  }

  #accountOf({ login }: QuotaHolder): Account | undefined {
    if (login === undefined) return undefined
    const { user } = login
    const known = this.#accounts.get(user)
    if (known !== undefined || !this.#current.table?.users.has(user)) return known
    const account: Account = {
      produce: new Meter(this.#host, this.#limit(user, 'produceRate')),
      consume: new Meter(this.#host, this.#limit(user, 'consumeRate')),
      connections: new Set(),
    }
    this.#accounts.set(user, account)
    return account
  }

  /** Applies changed quotas to the accounts, and forgets the users that have been removed. */
  #review(): void {
    for (const [user, { produce, consume, connections }] of this.#accounts) {
      if (!this.#current.table?.users.has(user)) this.#accounts.delete(user)
      produce.setRate(this.#limit(user, 'produceRate'))
      consume.setRate(this.#limit(user, 'consumeRate'))
      const connectionsMax = this.#limit(user, 'maxConnections')
      if (connections.size <= connectionsMax) continue
      for (const connection of [...connections].slice(connectionsMax)) {
        connections.delete(connection)
        // The table changes inside the metadata's actor, where no connection may be closed.
        this.#host.setTimer(connection.evict, 0)
      }
    }
  }
}

interface Account extends Readonly<Record<Direction, Meter>> {
  /** The open connections, oldest first. */
  readonly connections: Set<{ readonly evict: () => void }>
}

/** Measures and limits the bytes of one user in one direction. */
class Meter {
  readonly #host: QuotaHost
  #bytesPerSecond: number
  /** The bytes that the user could use at `#balanceMs`. It is negative if the user was in debt, and 0 without a rate. */
  #balance = 0
  #balanceMs: number
  /** The callbacks that wait, oldest first. Invariant: `#timer` is set while there are any, except inside `#release`. */
  readonly #waiting = new Set<{ readonly resume: () => void }>()
  #timer: TimerHandle | undefined
  #bytes = 0
  #throttledMs = 0
  #lastThrottledMs = Number.NEGATIVE_INFINITY
  /** The start of the current window, the bytes in it, and the bytes in the window before it. */
  #windowFromMs: number
  #windowBytes = 0
  #earlierBytes = 0

  constructor(host: QuotaHost, bytesPerSecond: number) {
    this.#host = host
    this.#bytesPerSecond = bytesPerSecond
    this.#balanceMs = host.monotonicMs()
    this.#windowFromMs = this.#balanceMs
    if (this.#isLimited) this.#balance = this.#bytesIn(burstMs)
  }

  get isOpen(): boolean {
    return this.#waiting.size === 0 && this.delayMs() === 0
  }

  get #isLimited(): boolean {
    return this.#bytesPerSecond !== Number.POSITIVE_INFINITY
  }

  count(bytes: number): void {
    this.#advance()
    this.#bytes += bytes
    this.#windowBytes += bytes
  }

  charge(bytes: number): number {
    this.count(bytes)
    if (this.#isLimited) this.#balance -= bytes
    return this.#debtMs()
  }

  savedBytes(): number {
    if (this.#isLimited) this.#advance()
    return Math.max(0, this.#balance)
  }

  delayMs(): number {
    if (this.#balance < 0) this.#advance()
    return this.#debtMs()
  }

  wait(resume: () => void): () => void {
    const waiter = { resume }
    this.#waiting.add(waiter)
    if (this.#timer === undefined) this.#schedule()
    return () => void this.#waiting.delete(waiter)
  }

  setRate(bytesPerSecond: number): void {
    if (bytesPerSecond === this.#bytesPerSecond) return
    this.#advance()
    this.#bytesPerSecond = bytesPerSecond
    this.#balance = this.#isLimited ? Math.min(this.#balance, this.#bytesIn(burstMs)) : 0
    this.#schedule()
  }

  usage(): DirectionUsage {
    this.#advance()
    const spanMs = windowMs + this.#balanceMs - this.#windowFromMs
    return {
      bytes: this.#bytes,
      bytesPerSecond: Math.round(((this.#earlierBytes + this.#windowBytes) * 1000) / spanMs),
      throttledMs: Math.round(this.#throttledMs),
      isThrottled: this.#balanceMs - this.#lastThrottledMs < spanMs,
    }
  }

  #bytesIn(timeMs: number): number {
    return (this.#bytesPerSecond * timeMs) / 1000
  }

  #debtMs(): number {
    return this.#balance < 0 ? Math.ceil((-this.#balance * 1000) / this.#bytesPerSecond) : 0
  }

  /** Brings the balance and the windows up to the present. */
  #advance(): void {
    const nowMs = this.#host.monotonicMs()
    const passedMs = nowMs - this.#balanceMs
    const throttledMs = Math.min(passedMs, this.#debtMs())
    if (this.#balance < 0) this.#lastThrottledMs = this.#balanceMs + throttledMs
    this.#throttledMs += throttledMs
    if (this.#isLimited)
      this.#balance = Math.min(this.#balance + this.#bytesIn(passedMs), this.#bytesIn(burstMs))
    this.#balanceMs = nowMs
    const windows = Math.floor((nowMs - this.#windowFromMs) / windowMs)
    if (windows === 0) return
    this.#earlierBytes = windows === 1 ? this.#windowBytes : 0
    this.#windowBytes = 0
    this.#windowFromMs += windows * windowMs
  }

  #schedule(): void {
    if (this.#timer !== undefined) this.#host.clearTimer(this.#timer)
    this.#timer = undefined
    if (this.#waiting.size === 0) return
    this.#timer = this.#host.setTimer(() => this.#release(), Math.min(this.delayMs(), timerMsMax))
  }

  #release(): void {
    this.#timer = undefined
    try {
      // Those that wait again during this call are left for the next one, so that the loop ends.
      for (const waiter of [...this.#waiting]) {
        if (this.delayMs() > 0) break
        if (this.#waiting.delete(waiter)) waiter.resume()
      }
    } finally {
      this.#schedule()
    }
  }
}
