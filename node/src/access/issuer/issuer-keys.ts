// Holds the signing keys of the OpenID Connect issuer, and decides when to fetch them again. The node fetches them on a
// schedule, and sooner when a token names an unknown key. Anybody can send such a token, so fetches keep a minimum
// distance. The last keys stay in use for as long as the issuer cannot be reached.

import type { Host, TimerHandle } from '@quorate/actors'
import type { EventLog } from '../../observe/log.ts'

/** The interval of the scheduled fetches. With `fetchTimeoutMs`, it lets a node learn of any change within 30 s. */
export const refreshIntervalMs = 20_000
/** The time after which a fetch must have failed. */
export const fetchTimeoutMs = 5000
/** The least time between the starts of two fetches. A token can wait this long and still meet the 5 s of a login. */
export const fetchDistanceMs = 3000
/** A failure that lasts is logged again after this time. */
const reminderMs = 600_000

/** The public keys that the issuer has published at one time. */
export interface KeySet {
  /** The keys as a JSON Web Key Set. Two sets with the same keys have the same text. */
  readonly text: string
  /** The ids of the keys, for the log. */
  readonly ids: readonly string[]
}

export interface IssuerKeysOptions {
  readonly host: Pick<Host, 'monotonicMs' | 'setTimer' | 'clearTimer'>
  readonly log: EventLog
  /** The keys of the node's last run, if it has any. */
  readonly stored: KeySet | undefined
  /** Asks the issuer for its keys. It must call `done` once, after it has returned and within `fetchTimeoutMs`. */
  fetch(done: (result: KeySet | Error) => void): void
}

export type IssuerKeysStatus = Pick<
  IssuerKeys,
  'current' | 'isFailing' | 'startedFetches' | 'failedFetches'
>

export class IssuerKeys {
  readonly #options: IssuerKeysOptions
  #current: KeySet | undefined
  #startedFetches = 0
  #failedFetches = 0
  #lastStartMs = Number.NEGATIVE_INFINITY
  /** The timer of the next fetch. Invariant: after `start`, it is absent exactly while a fetch runs. */
  #timer: TimerHandle | undefined
  /** True if the next fetch begins as soon as `fetchDistanceMs` allows. */
  #isHurried = false
  /** The time at which the current outage was last logged. It is absent if the last fetch succeeded. */
  #failureLoggedMs: number | undefined
  readonly #listeners: (() => void)[] = []

  constructor(options: IssuerKeysOptions) {
    this.#options = options
    this.#current = options.stored
  }

  /** The latest keys. The object stays the same until the keys change. */
  get current(): KeySet | undefined {
    return this.#current
  }

  /** The number of fetches that have begun. Only one runs at a time. */
  get startedFetches(): number {
    return this.#startedFetches
  }

  get failedFetches(): number {
    return this.#failedFetches
  }

  /** True if the last fetch that has ended was a failure. */
  get isFailing(): boolean {
    return this.#failureLoggedMs !== undefined
  }

  /** Calls `listener` at the end of each fetch, also of a failed one. */
  onFetched(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Begins the first fetch. */
  start(): void {
    this.#fetch()
  }

  /** Makes another fetch begin as soon as that is allowed. */
  hurry(): void {
    if (this.#isHurried) return
    this.#isHurried = true
    if (this.#timer === undefined) return
    this.#options.host.clearTimer(this.#timer)
    this.#schedule()
  }

  #schedule(): void {
    const { host } = this.#options
    const dueMs = this.#lastStartMs + (this.#isHurried ? fetchDistanceMs : refreshIntervalMs)
    this.#timer = host.setTimer(() => this.#fetch(), Math.max(0, dueMs - host.monotonicMs()))
  }

  #fetch(): void {
    this.#timer = undefined
    this.#isHurried = false
    this.#startedFetches += 1
    this.#lastStartMs = this.#options.host.monotonicMs()
    this.#options.fetch((result) => {
      if (result instanceof Error) this.#fail(result)
      else this.#accept(result)
      this.#schedule()
      for (const listener of this.#listeners) listener()
    })
  }

  #accept(keys: KeySet): void {
    const isChanged = keys.text !== this.#current?.text
    if (isChanged || this.isFailing || this.#startedFetches === 1)
      this.#options.log.info('oidc.keys-fetched', { keys: keys.ids })
    if (isChanged) this.#current = keys
    this.#failureLoggedMs = undefined
  }

  #fail({ message: reason }: Error): void {
    const { host, log } = this.#options
    this.#failedFetches += 1
    const nowMs = host.monotonicMs()
    if (this.#failureLoggedMs !== undefined && nowMs < this.#failureLoggedMs + reminderMs) return
    this.#failureLoggedMs = nowMs
    log.warn('oidc.fetch-failed', { reason, keys: this.#current?.ids ?? [] })
  }
}
