// Checks that one process of a node ends expired logins and enforces quotas. It knows only when each request arrived and
// when it was answered, and not when the node began to serve it. It therefore reports only what no such moment can explain.

export type RateName = 'produceRate' | 'consumeRate'
/** The limits of a user, each of which is `Infinity` if there is none. */
export type UserLimits = Readonly<Record<RateName | 'maxConnections', number>>

export interface NodeClocks {
  monotonicMs(): number
  wallMs(): number
}

/** A connection whose client has presented a token or a certificate. */
export interface WatchedLogin {
  readonly user: string
  /** True at the NATS door, where a connection pays for its reads in advance, and may then read while its user is in debt. */
  readonly prepays?: boolean
  /** The latest expiry among the tokens that have arrived. It is `Infinity` for a certificate. */
  expiresMs: number
  /** The time of the node's first answer to a request, by which it has admitted the connection. */
  admittedMs?: number
  /** The time at which the latest answered request arrived, until which the node has kept the connection. */
  keptMs?: number
}

/** The bytes of records that a request has sent, and that its answer has returned. */
export type RecordBytes = Readonly<Record<RateName, number>>

/** A user may save up the bytes of this much time. */
const burstMs = 1_000
/** A node closes the surplus connections within this time after their limit was lowered. */
const evictMs = 100
/** A connection that prepays its reads does so for this much time, and its last answer may exceed that. */
const prepaidMs = 200
const rateNames: readonly RateName[] = ['produceRate', 'consumeRate']

export class QuotaLedger {
  readonly #node: string
  readonly #clocks: NodeClocks
  readonly #report: (violation: string) => void
  readonly #accounts = new Map<string, Account>()

  constructor(node: string, clocks: NodeClocks, report: (violation: string) => void) {
    this.#node = node
    this.#clocks = clocks
    this.#report = report
  }

  /** Records that the node knows these limits from now on. Until the first call, a user has none. */
  limit(user: string, limits: UserLimits): void {
    const account = this.#accountOf(user)
    const nowMs = this.#clocks.monotonicMs()
    for (const name of rateNames) account[name].setRate(limits[name], nowMs)
    account.connectionLimits.push({ fromMs: nowMs, limit: limits.maxConnections })
  }

  /** Records that a request has arrived. Returns the function to call if the node answers it. */
  arrived(login: WatchedLogin, what: string): (bytes: RecordBytes) => void {
    const account = this.#accountOf(login.user)
    const arrivedMs = this.#clocks.monotonicMs()
    const arrivedWallMs = this.#clocks.wallMs()
    const served = {
      produceRate: account.produceRate.arrived(arrivedMs),
      consumeRate: account.consumeRate.arrived(arrivedMs, login.prepays ? login : undefined),
    }
    return (bytes) => {
      const nowMs = this.#clocks.monotonicMs()
      const violated = (how: string): void =>
        this.#report(`${this.#node} serves ${what} of ${login.user} ${how}`)
      const lateMs = Math.min(arrivedWallMs, this.#clocks.wallMs()) - login.expiresMs
      if (lateMs >= 0)
        violated(`on a login that expired ${Math.round(lateMs)} ms before it arrived`)
      for (const name of rateNames) {
        const excess = served[name](bytes[name], nowMs)
        if (excess > 0) violated(`while it is ${excess} bytes over its ${name}`)
      }
      if (login.admittedMs === undefined) account.logins.push(login)
      login.admittedMs ??= nowMs
      login.keptMs = Math.max(login.keptMs ?? arrivedMs, arrivedMs)
    }
  }

  /** Reports the users that have had too many connections. Call it at the end, when it is known how long each was kept. */
  checkConnections(): void {
    for (const [user, { logins, connectionLimits }] of this.#accounts) {
      const admissions = logins.map(({ admittedMs = 0 }) => admittedMs)
      const changes = connectionLimits.map(({ fromMs }) => fromMs + evictMs)
      for (const atMs of [...admissions, ...changes]) {
        const open = logins.filter(
          ({ admittedMs = 0, keptMs = 0 }) => admittedMs <= atMs && atMs < keptMs,
        )
        const limit = highestLimit(connectionLimits, atMs - evictMs, atMs)
        if (open.length <= limit) continue
        this.#report(
          `${this.#node} serves ${open.length} connections of ${user}, whose limit is ${limit}`,
        )
        break
      }
    }
  }

  #accountOf(user: string): Account {
    const account = this.#accounts.get(user) ?? {
      produceRate: new RateAccount(),
      consumeRate: new RateAccount(),
      logins: [],
      connectionLimits: [{ fromMs: Number.NEGATIVE_INFINITY, limit: Number.POSITIVE_INFINITY }],
    }
    this.#accounts.set(user, account)
    return account
  }
}

interface LimitChange {
  readonly fromMs: number
  readonly limit: number
}

interface Account extends Readonly<Record<RateName, RateAccount>> {
  /** The connections that have had an answer. */
  readonly logins: WatchedLogin[]
  /** Each limit on connections that the node has known, oldest first. */
  readonly connectionLimits: LimitChange[]
}

function highestLimit(changes: readonly LimitChange[], fromMs: number, toMs: number): number {
  const first = changes.findLastIndex((change) => change.fromMs <= fromMs)
  const last = changes.findLastIndex((change) => change.fromMs <= toMs)
  return Math.max(...changes.slice(first, last + 1).map(({ limit }) => limit))
}

/** An answered request with records. */
interface Charge {
  readonly arrivedMs: number
  readonly answeredMs: number
  readonly bytes: number
  /** The bytes that the user had been allowed when the request arrived, without those that it may have saved up. */
  readonly allowedBefore: number
  /** The request's connection, if it may have paid in advance. */
  readonly prepayer: WatchedLogin | undefined
}

/**
 * Checks one rate of one user. A request may put the user into debt, but no request with records may be served until the
 * debt is paid. Take a request, and any earlier moment. The requests that came after that moment, and were answered before
 * this one arrived, must fit into what the user was allowed until its answer. The only tolerance is for prepaid reads.
 */
class RateAccount {
  #bytesPerSecond = Number.POSITIVE_INFINITY
  /** The highest of the rates so far, at which a connection may have paid in advance. */
  #highestRate = 0
  /** The bytes that the rates have allowed up to `#allowedAtMs`. */
  #allowed = 0
  #allowedAtMs = 0
  /** The charges in the order of their arrival. A new list begins whenever the user has no rate, which ends its debt. */
  #charges: Charge[] = []

  setRate(bytesPerSecond: number, nowMs: number): void {
    const before = this.#bytesPerSecond
    if (before === Number.POSITIVE_INFINITY || bytesPerSecond === Number.POSITIVE_INFINITY) {
      this.#charges = []
      this.#allowed = 0
    } else this.#allowed = this.#allowedAt(nowMs) + burstOf(Math.max(0, bytesPerSecond - before))
    this.#allowedAtMs = nowMs
    this.#bytesPerSecond = bytesPerSecond
    if (Number.isFinite(bytesPerSecond))
      this.#highestRate = Math.max(this.#highestRate, bytesPerSecond)
  }

  /** Returns the function that records the request's answer, and returns the debt despite which it was served. */
  arrived(
    arrivedMs: number,
    prepayer?: WatchedLogin,
  ): (bytes: number, answeredMs: number) => number {
    if (this.#bytesPerSecond === Number.POSITIVE_INFINITY) return () => 0
    const charges = this.#charges
    const allowedBefore = this.#allowedAt(arrivedMs) - burstOf(this.#bytesPerSecond)
    return (bytes, answeredMs) => {
      if (bytes === 0 || charges !== this.#charges) return 0
      const allowed = this.#allowedAt(answeredMs)
      let used = 0
      let debt = 0
      let largest = 0
      const prepayers = new Set(prepayer && [prepayer])
      const paidFromMs = prepayer ? this.#earliestPaymentMs(prepayer, arrivedMs) : arrivedMs
      for (const earlier of charges.toReversed()) {
        if (earlier.answeredMs >= paidFromMs) continue
        used += earlier.bytes
        if (earlier.prepayer !== undefined) {
          prepayers.add(earlier.prepayer)
          largest = Math.max(largest, earlier.bytes)
        }
        const prepaid = prepayers.size * (this.#prepaidBytes + largest)
        debt = Math.max(debt, Math.floor(used - prepaid - (allowed - earlier.allowedBefore)))
      }
      const position = charges.findLastIndex((each) => each.arrivedMs <= arrivedMs) + 1
      charges.splice(position, 0, { arrivedMs, answeredMs, bytes, allowedBefore, prepayer })
      return debt
    }
  }

  get #prepaidBytes(): number {
    return Math.ceil((this.#highestRate * prepaidMs) / 1000)
  }

  /**
   * Returns the earliest time at which a connection can have paid for a request that has arrived at `arrivedMs`. A payment
   * stays valid until the connection has read its bytes, whatever debt other connections cause meanwhile.
   */
  #earliestPaymentMs(prepayer: WatchedLogin, arrivedMs: number): number {
    let bytes = 0
    for (const earlier of this.#charges.toReversed()) {
      if (earlier.prepayer !== prepayer || earlier.answeredMs >= arrivedMs) continue
      bytes += earlier.bytes
      if (bytes >= this.#prepaidBytes) return earlier.arrivedMs
    }
    return Number.NEGATIVE_INFINITY
  }

  #allowedAt(nowMs: number): number {
    return this.#allowed + (this.#bytesPerSecond * (nowMs - this.#allowedAtMs)) / 1000
  }
}

function burstOf(bytesPerSecond: number): number {
  return (bytesPerSecond * burstMs) / 1000
}
