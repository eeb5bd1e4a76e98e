// Decides whether a user may store more records under its quota `maxDiskBytes`. handlers/activity/disk-meter.ts measures
// what the user's topics take on each node, and a user is refused while the largest figure is at its cap.
//
// A flood could store a lot between two measurements. This node therefore admits only an allowance of bytes from each
// user, and further requests wait for the next measurement. The allowance shrinks as the use approaches the cap.

import { carrying } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { roughSizeText, sizeText } from '../../text/units.ts'

/** What the topics of a user with a cap took at the latest measurement. */
export interface UserDiskUse {
  readonly user: string
  readonly capBytes: number
  /** The size of the user's topics on the node where they take the most. */
  readonly usedBytes: number
}

export interface DiskMeasurement extends Pick<UserDiskUse, 'usedBytes'> {
  /** Searches for the user's largest topic on the node that `usedBytes` is from. */
  largestTopic(): string | undefined
}

/** What `DiskCaps` needs from the code that measures. */
export interface DiskGauge {
  /** Returns the user's current cap, which is `Infinity` if it has none. */
  capOf(user: string): number
  nodeCount(): number
  monotonicMs(): number
  /** Requests a measurement before the periodic one. It must not measure before it returns. */
  measureSoon(): void
}

/** Receives undefined if the records may be stored, and otherwise the detail for a QUORATE_OVERLOADED error. */
export type DiskVerdict = (refusal: string | undefined) => void

interface Account {
  use: DiskMeasurement | undefined
  /** The bytes that this node has admitted and that `use` may not include. */
  chargedBytes: number
  /** The part of `chargedBytes` that was admitted before the current measurement began. */
  coveredBytes: number
  /** The requests that wait for a measurement, oldest first. */
  readonly waiting: Set<{ readonly bytes: number; readonly done: DiskVerdict }>
  waitingBytes: number
  /** When this node last refused records of the user. */
  refusedMs?: number | undefined
}

/** A batch that may be held is charged this many times, because releasing it appends a copy. */
export const heldCopies = 2

/** The allowances of all nodes together are at most this part of the cap. */
const allowancePart = 0.1
/** A node's allowance is at least this large, unless the user has less room. That keeps a user with a small cap fast. */
const allowanceBytesMin = 1024 * 1024
const recentMs = 60_000

export class DiskCaps {
  #gauge: DiskGauge | undefined
  readonly #accounts = new Map<string, Account>()

  /** No user has a cap until this is called. */
  follow(gauge: DiskGauge): void {
    this.#gauge = gauge
  }

  get isEmpty(): boolean {
    return this.#accounts.size === 0
  }

  isCapped(user: string | undefined): boolean {
    return user !== undefined && this.#capOf(user) !== Number.POSITIVE_INFINITY
  }

  /**
   * Decides whether the user may store `bytes`, and calls `done` once. That happens before this returns, unless the
   * allowance is spent. The requests of a user are decided in their order of arrival.
   */
  admit(user: string | undefined, bytes: number, done: DiskVerdict): void {
    const account = user === undefined ? undefined : this.#accountOf(user)
    if (user === undefined || account === undefined) done(undefined)
    else if (account.waiting.size === 0 && !this.#mustWait(user, account))
      done(this.#decide(user, account, bytes))
    else if (account.waitingBytes > limits.uncommittedBytesMax)
      done(`too many records of user ${user} are waiting for a check of its disk quota`)
    else {
      account.waiting.add({ bytes, done })
      account.waitingBytes += bytes
      this.#gauge?.measureSoon()
    }
  }

  /** Works like `admit` for records that can be tried again later. Returns false instead of waiting or refusing. */
  tryAdmit(user: string | undefined, bytes: number): boolean {
    const account = user === undefined ? undefined : this.#accountOf(user)
    if (user === undefined || account === undefined) return true
    if (!this.#mustWait(user, account)) return this.#decide(user, account, bytes) === undefined
    this.#gauge?.measureSoon()
    return false
  }

  /** Returns true if the user's topics have reached its cap. */
  isExceeded(user: string | undefined): boolean {
    if (user === undefined) return false
    return (this.#accounts.get(user)?.use?.usedBytes ?? 0) >= this.#capOf(user)
  }

  /** Returns undefined if the user has no cap, or has not been measured yet. */
  useOf(user: string): UserDiskUse | undefined {
    const usedBytes = this.#accounts.get(user)?.use?.usedBytes
    if (usedBytes === undefined || !this.isCapped(user)) return undefined
    return { user, capBytes: this.#capOf(user), usedBytes }
  }

  /** Returns the latest measurement of each user that has a cap. It covers all nodes that are up. */
  uses(): UserDiskUse[] {
    return this.users().flatMap((user) => this.useOf(user) ?? [])
  }

  /** Returns the users that this node keeps figures for. Each needs a call of `measured`, even if it has lost its cap. */
  users(): string[] {
    return [...this.#accounts.keys()]
  }

  /** Returns the users at their cap whose records this node has refused in the last minute. */
  refusedUsers(): string[] {
    const sinceMs = (this.#gauge?.monotonicMs() ?? 0) - recentMs
    return [...this.#accounts].flatMap(([user, { refusedMs }]) =>
      refusedMs !== undefined && refusedMs > sinceMs && this.isExceeded(user) ? user : [],
    )
  }

  /** Must be called before the nodes are asked for their sizes. */
  beginMeasurement(): void {
    for (const account of this.#accounts.values()) account.coveredBytes = account.chargedBytes
  }

  /** Records a user's use, which is undefined if it has no cap, and decides the requests that wait. */
  measured(user: string, use: DiskMeasurement | undefined): void {
    const account = this.#accountOf(user)
    if (account === undefined) return
    account.use = use
    account.chargedBytes -= account.coveredBytes
    account.coveredBytes = 0
    for (const request of account.waiting) {
      if (this.#mustWait(user, account)) break
      account.waiting.delete(request)
      account.waitingBytes -= request.bytes
      request.done(this.#decide(user, account, request.bytes))
    }
    if (account.waiting.size > 0) this.#gauge?.measureSoon()
    else if (use === undefined) this.#accounts.delete(user)
  }

  #capOf(user: string): number {
    return this.#gauge?.capOf(user) ?? Number.POSITIVE_INFINITY
  }

  /** An account outlasts its user's cap until the next measurement, so that no request overtakes those that wait. */
  #accountOf(user: string): Account | undefined {
    if (!this.#accounts.has(user) && this.isCapped(user)) {
      const bytes = { chargedBytes: 0, coveredBytes: 0, waitingBytes: 0 }
      this.#accounts.set(user, { ...bytes, use: undefined, waiting: new Set() })
    }
    return this.#accounts.get(user)
  }

  #mustWait(user: string, account: Account): boolean {
    return !this.isExceeded(user) && account.chargedBytes >= this.#allowanceBytes(user, account)
  }

  #allowanceBytes(user: string, { use }: Account): number {
    const capBytes = this.#capOf(user)
    if (capBytes === Number.POSITIVE_INFINITY) return capBytes
    // A user that has not been measured yet may be over its cap.
    if (use === undefined) return 0
    const roomBytes = capBytes - use.usedBytes
    const sharedBytes = Math.min(roomBytes, allowancePart * capBytes)
    const nodeCount = this.#gauge?.nodeCount() ?? 1
    return Math.max(sharedBytes / nodeCount, Math.min(roomBytes, allowanceBytesMin))
  }

  #decide(user: string, account: Account, bytes: number): string | undefined {
    if (account.use !== undefined && this.isExceeded(user)) {
      account.refusedMs = this.#gauge?.monotonicMs()
      return refusalOf(user, this.#capOf(user), account.use)
    }
    account.chargedBytes += bytes
    if (2 * account.chargedBytes >= this.#allowanceBytes(user, account)) this.#gauge?.measureSoon()
    return undefined
  }
}

function refusalOf(user: string, capBytes: number, use: DiskMeasurement): string {
  const cause = `the topics of user ${user} take ${roughSizeText(use.usedBytes)} on one node, and its quota is ${sizeText(capBytes)}`
  const remedy = `shorten the retention of a topic or delete one (the largest is ${use.largestTopic()}), or ask an admin to run: quorate user quota ${user} --max-disk SIZE`
  return carrying('QUORATE_DISK_QUOTA_EXCEEDED', `${cause}; ${remedy}`)
}
