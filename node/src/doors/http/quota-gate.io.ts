// Makes requests to the HTTP API wait for the quota of their user. A request waits before its body is read or records
// are taken, and before it counts against the limits that all users share. HTTP clients give up after some seconds, so a
// request whose turn does not come in time is refused with 429, and has then had no effect.
//
// Each request in progress counts as one connection. An idle connection does not count, because a reverse proxy uses it
// for many users, and because it would lock its user out of all doors while it does nothing.

import { performance } from 'node:perf_hooks'
import type { Direction, QuotaHolder, Quotas } from '../../access/quotas.ts'
import type { CurrentAccess } from '../../access/table.ts'
import type { Caller } from '../../api/caller.ts'
import { required } from '../../observe/invariants.ts'
import { closedError, HttpError } from './statuses.ts'

type Requester = Pick<Caller, 'login' | 'closed' | 'whenClosed'>

/** Counts the bytes of a request that has had its turn. */
export type CountBytes = (bytes: number) => void

/** The longest time for which a request of unknown size keeps the next one of its user waiting. */
const holdMsMax = 250

/** The requests of one user that wait. */
interface Lines extends Readonly<Record<Direction, RateLine>> {
  /** For each request that waits for a connection, oldest first, a function that tries to take one. */
  readonly connections: Set<() => void>
  /** True while a request uses the connection above the user's limit. */
  isSpareInUse: boolean
}

export interface ConnectionRequest {
  /** The time of `performance.now()` at which the request is refused. */
  readonly untilMs: number
  /** True if the request may use one connection above the limit. */
  readonly mayUseSpare: boolean
  /** Is called if the limit is lowered so far that the request no longer fits. */
  evict(): void
}

export class QuotaGate {
  readonly #quotas: Quotas
  readonly #waitersMax: number
  /** The lines of the users with a quota. Invariant: a removed user has none. */
  readonly #lines = new Map<string, Lines>()

  constructor(quotas: Quotas, current: CurrentAccess, waitersMax: number) {
    this.#quotas = quotas
    this.#waitersMax = waitersMax
    current.whenChanged(() => {
      for (const user of this.#lines.keys())
        if (!current.table?.users.has(user)) this.#lines.delete(user)
    })
  }

  /** Resolves when the request counts as a connection of its user, which it then does until it closes. */
  async connect(caller: Requester, request: ConnectionRequest): Promise<void> {
    if (this.#tryToConnect(caller, request)) return
    const waiters = this.#linesOf(caller).connections
    const attempt = (): boolean => this.#tryToConnect(caller, request)
    // No event says that a connection at another door has closed, so the request tries once more at the end.
    if ((await this.#wait(caller, waiters, request.untilMs, attempt)) || attempt()) return
    const limit = this.#quotas.limitOf(caller, 'maxConnections')
    throw tooMany(
      `user ${caller.login?.user} has reached its limit of ${limit} ${limit === 1 ? 'connection' : 'connections'} to this node, and each HTTP request in progress counts as one`,
      0,
    )
  }

  /**
   * Resolves when the user's rate lets the request go on. If the request knows its size, `bytes` is counted at that
   * moment. Otherwise it must count its bytes with the returned function. `untilMs` is a time of `performance.now()`, or
   * `Infinity` for an open stream, which is never refused.
   */
  async turn(
    caller: Requester,
    direction: Direction,
    untilMs: number,
    bytes?: number,
  ): Promise<CountBytes> {
    let count = this.pass(caller, direction, Number.POSITIVE_INFINITY)
    if (this.rateOf(caller, direction) === Number.POSITIVE_INFINITY) {
      if (bytes !== undefined) count(bytes)
      return count
    }
    const line = this.#linesOf(caller)[direction]
    const waited = this.#wait(caller, line.waiters, untilMs, () => {
      count = line.beginTurn(bytes)
      return true
    })
    line.advance()
    if (await waited) return count
    throw this.#overRate(caller, direction)
  }

  /**
   * Lets a request go on without waiting, and returns the function that counts its bytes. It throws if the user needs more
   * than `debtMsMax` to pay its debt.
   */
  pass(caller: QuotaHolder, direction: Direction, debtMsMax: number): CountBytes {
    if (this.#quotas.delayMs(caller, direction) > debtMsMax)
      throw this.#overRate(caller, direction, debtMsMax)
    return (bytes) => void this.#quotas.charge(caller, direction, bytes)
  }

  /** Returns the user's rate in bytes per second, which is `Infinity` if it has none. */
  rateOf(caller: QuotaHolder, direction: Direction): number {
    return this.#quotas.limitOf(caller, direction === 'produce' ? 'produceRate' : 'consumeRate')
  }

  #overRate(caller: QuotaHolder, direction: Direction, debtMsMax = 0): HttpError {
    return tooMany(
      `user ${caller.login?.user} is over its ${direction} rate of ${this.rateOf(caller, direction)} bytes per second on this node`,
      this.#quotas.delayMs(caller, direction) - debtMsMax,
    )
  }

  #tryToConnect(caller: Requester, { mayUseSpare, evict }: ConnectionRequest): boolean {
    let release = this.#quotas.connect(caller, evict)
    if (release === undefined) {
      const lines = this.#linesOf(caller)
      if (!mayUseSpare || lines.isSpareInUse) return false
      lines.isSpareInUse = true
      release = () => {
        lines.isSpareInUse = false
      }
    }
    caller.whenClosed(() => {
      release()
      for (const attempt of this.#lines.get(caller.login?.user ?? '')?.connections ?? []) attempt()
    })
    return true
  }

  /**
   * Keeps a function in `waiters` that calls `attempt`. Resolves with true once `attempt` has succeeded, and with false if
   * the time is up or too many wait. It rejects if the request closes.
   */
  #wait(
    caller: Requester,
    waiters: Set<() => void>,
    untilMs: number,
    attempt: () => boolean,
  ): Promise<boolean> {
    // The door's limit on streams bounds the waiters that have no deadline.
    const hasDeadline = untilMs !== Number.POSITIVE_INFINITY
    if (caller.closed) return Promise.reject(closedError())
    if (hasDeadline && waiters.size >= this.#waitersMax) return Promise.resolve(false)
    const { promise, resolve, reject } = Promise.withResolvers<boolean>()
    const finish = (result: boolean | Error): void => {
      waiters.delete(waiter)
      clearTimeout(timer)
      unwatch()
      if (result instanceof Error) reject(result)
      else resolve(result)
    }
    const waiter = (): void => {
      if (attempt()) finish(true)
    }
    const leftMs = Math.max(0, untilMs - performance.now())
    const timer = hasDeadline ? setTimeout(finish, leftMs, false) : undefined
    const unwatch = caller.whenClosed(() => finish(closedError()))
    waiters.add(waiter)
    return promise
  }

  #linesOf({ login }: QuotaHolder): Lines {
    const user = required(login, 'only a user has a quota').user
    const lines = this.#lines.get(user) ?? {
      produce: new RateLine(this.#quotas, { login }, 'produce'),
      consume: new RateLine(this.#quotas, { login }, 'consume'),
      connections: new Set(),
      isSpareInUse: false,
    }
    this.#lines.set(user, lines)
    return lines
  }
}

/**
 * Gives the requests of one user their turns in one direction. The size of a reply is known only afterwards. If all
 * waiting readers went on as soon as the debt is paid, they could together take many times the rate. A request of unknown
 * size therefore keeps the next one waiting until it has been counted, but only for as long as the latest ones were worth.
 */
class RateLine {
  /** For each waiting request, oldest first, a function that calls `beginTurn` and removes the request. */
  readonly waiters = new Set<() => void>()
  readonly #quotas: Quotas
  readonly #holder: QuotaHolder
  readonly #direction: Direction
  /** True while the line waits for the user's debt to be paid, or for a request to be counted. */
  #isBlocked = false
  #isAdvancing = false
  /** It halves with each request that takes longer, so that idle long polls do not delay each other. */
  #holdMs = holdMsMax

  constructor(quotas: Quotas, holder: QuotaHolder, direction: Direction) {
    this.#quotas = quotas
    this.#holder = holder
    this.#direction = direction
  }

  /** Starts as many of the waiting requests as may go on now. */
  advance(): void {
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    while (!this.#isBlocked && this.waiters.size > 0) {
      this.#isBlocked = true
      this.#quotas.whenAllowed(this.#holder, this.#direction, () => {
        this.#isBlocked = false
        const [first] = this.waiters
        first?.()
        this.advance()
      })
    }
    this.#isAdvancing = false
  }

  beginTurn(knownBytes: number | undefined): CountBytes {
    let timer: NodeJS.Timeout | undefined
    const unblock = (): void => {
      if (timer === undefined) return
      clearTimeout(timer)
      timer = undefined
      this.#isBlocked = false
      this.advance()
    }
    if (knownBytes !== undefined) this.#quotas.charge(this.#holder, this.#direction, knownBytes)
    else if (this.#holdMs >= 1) {
      this.#isBlocked = true
      timer = setTimeout(() => {
        this.#holdMs /= 2
        unblock()
      }, this.#holdMs)
    }
    return (bytes) => {
      this.#quotas.charge(this.#holder, this.#direction, bytes)
      const worthMs = (bytes * 1000) / this.#quotas.limitOf(this.#holder, `${this.#direction}Rate`)
      this.#holdMs = Math.min(holdMsMax, Math.max(worthMs, this.#holdMs / 2))
      unblock()
    }
  }
}

function tooMany(detail: string, delayMs: number): HttpError {
  const seconds = Math.max(1, Math.ceil(delayMs / 1000))
  return new HttpError(429, 'QUORATE_OVERLOADED', detail, { 'retry-after': `${seconds}` })
}
