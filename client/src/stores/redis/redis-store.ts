// The Redis store. The user's client is described by a structural type, so no driver is imported. A call of
// `once` takes a lease, renews it while the work runs, and stores the result. This file decides how long to
// wait and what to report to the caller, and scripts.ts decides who owns a key.

import { randomUUID } from 'node:crypto'
import { QuorateError } from '@quorate/protocol'
import { pause } from '../../common/abort.ts'
import { invalid } from '../../common/arguments.ts'
import { type Duration, durationMs, durationText } from '../../common/duration.ts'
import { checkOptions } from '../../common/options.ts'
import { inTime, type StoreCaller, unlessAborted } from '../caller.ts'
import { publicOnce } from '../public-store.ts'
import { keptText } from '../sql-store.ts'
import type { Lease, Store, StoreEntry, StoreResult } from '../store.ts'
import { aborted, afterWork, lasting, textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { keepRule } from '../table.ts'
import { RedisConnection, type ScriptReply } from './connection.ts'
import { type ScriptName, scripts } from './scripts.ts'

/** The options of `redisStore`. */
export interface RedisStoreOptions {
  /** The prefix of every Redis key that the store writes. Default: `'quorate:'`. */
  readonly prefix?: string
  /**
   * How long the store remembers that work was done. A number means milliseconds. By default, it remembers a handled
   * message for 40 days, which outlasts a dead letter, and a call of `runOnce` for 7 days.
   */
  readonly keep?: Duration
  /**
   * How long a key stays locked after the process that works on it has crashed. After that, the
   * work may run again. The store renews the lease while the work runs. A number means
   * milliseconds, and the minimum is 100 ms. Default: `'30s'`.
   */
  readonly lease?: Duration
}

/**
 * Creates a store on a `redis` or `ioredis` client, including clients for Redis Cluster and
 * Sentinel. Pass it to `client.consume` or `runOnce`. The store never closes the client.
 *
 * Redis cannot commit a key atomically with your work, so this store gives at-least-once processing. The work
 * runs again if the process crashes before the result is stored, if it stalls for longer than `lease`, or if
 * Redis loses the key. Each new run gets a higher `tx.token`, which you can use as a fencing token.
 *
 * Throws QUORATE_INVALID_ARGUMENT if `client` is not such a client or an option is invalid.
 *
 * @example
 * const store = redisStore(redis, { lease: '1m' })
 * await runOnce(store, { operation: 'welcome', caller: null, input: user }, () => sendWelcomeMail(user))
 */
export function redisStore(
  client:
    | { sendCommand(words: string[]): Promise<unknown> }
    | { call(command: string, ...words: string[]): Promise<unknown> }
    | { getSlotMaster(slot: number): unknown }
    | { getMasterNode(): unknown },
  options: RedisStoreOptions = {},
): Store<Lease> {
  const connection = new RedisConnection(client)
  checkOptions('redisStore', options, { prefix: true, keep: true, lease: true })
  const prefix = keptText('prefix', options.prefix ?? 'quorate:')
  const keepMsOf = keepRule(options.keep)
  const leaseMs = durationMs('lease', options.lease ?? '30s')
  // Someone who writes `lease: 30` probably means seconds, and would see work run twice.
  if (leaseMs < storeLimits.shortestLeaseMs) {
    throw invalid(
      `lease is ${typeof options.lease === 'string' ? options.lease : `${leaseMs} ms`}, but must be at least ${durationText(storeLimits.shortestLeaseMs)}; use a duration such as '30s'`,
    )
  }
  const settings = { connection, prefix, keepMsOf, leaseMs }
  return publicOnce((entry, { work }, caller) => new LeasedRun(settings, entry, caller).run(work))
}

interface RedisSettings {
  readonly connection: RedisConnection
  readonly prefix: string
  readonly leaseMs: number
  keepMsOf(key: string): number
}

class LeasedRun {
  readonly #settings: RedisSettings
  readonly #entry: StoreEntry
  readonly #caller: StoreCaller
  /**
   * A copy of the `StoreCaller` without its abort signal, so that an abort cannot prevent storing the result of
   * finished work.
   */
  readonly #uninterruptible: StoreCaller
  readonly #key: string
  readonly #owner = randomUUID()
  #pauses = 0

  constructor(settings: RedisSettings, entry: StoreEntry, caller: StoreCaller) {
    this.#settings = settings
    this.#entry = entry
    this.#caller = caller
    this.#uninterruptible = { ...caller, signal: undefined }
    this.#key = settings.prefix + entry.key
  }

  async run(work: (lease: Lease) => Promise<string>): Promise<StoreResult> {
    const { signal } = this.#caller
    const claimed = await this.#claim().catch((error: unknown) => {
      signal?.throwIfAborted()
      throw failureOf(error)
    })
    void this.#settings.connection.warnOfEviction(this.#key, this.#caller)
    if (claimed[0] !== 'leased') return resultOf(claimed)
    const token = Number(claimed[1])
    const endRenewing = this.#beginRenewing()
    const working = (async (): Promise<string> => {
      signal?.throwIfAborted()
      const returned = await work({ token })
      return afterWork(() => keptText('the result', returned))
    })()
    const result = await unlessAborted(signal, () => working)
      .finally(endRenewing)
      .catch(async (error: unknown) => {
        // Aborted work may still be running, so release the lease only once the work has ended. If it never
        // ends, the lease expires.
        const released = Promise.allSettled([working]).then(() => this.#release())
        await inTime(this.#caller, storeLimits.redisAnswerMs, () => released).catch(() => {})
        throw error
      })
    return this.#finish(token, result)
  }

  /**
   * Takes the lease on the key. Returns the stored result instead if there is one, or the last refusal once
   * `waitMs` has passed. The request that takes the lease carries a deadline on the Redis server's clock, so it
   * has no effect if it arrives after the caller has given up.
   */
  async #claim(): Promise<ScriptReply> {
    const leftMs = this.#countDown(this.#entry.waitMs)
    const answerMs = (): number => Math.max(leftMs(), storeLimits.redisAnswerMs)
    for (;;) {
      let answer = await inTime(this.#caller, answerMs(), () => this.#send('claim', 0))
      if (answer[0] === 'free') answer = await this.#take(Number(answer[1]), answerMs())
      if ((answer[0] !== 'busy' && answer[0] !== 'free') || leftMs() === 0) return answer
      await this.#pause(this.#caller, leftMs())
    }
  }

  async #take(redisMs: number, answerMs: number): Promise<ScriptReply> {
    try {
      return await inTime(this.#caller, answerMs, () => this.#send('claim', redisMs + answerMs))
    } catch (error) {
      // Redis may have granted the lease even though its answer was lost.
      void this.#release()
      throw error
    }
  }

  /** Stores the result. Retries for up to one lease duration, because giving up would make the work run again. */
  async #finish(token: number, result: string): Promise<StoreResult> {
    const { signature, waitMs } = this.#entry
    const [tryingMs, waitingMs] = [this.#countDown(this.#settings.leaseMs), this.#countDown(waitMs)]
    for (;;) {
      const answerMs = Math.max(tryingMs(), storeLimits.redisAnswerMs)
      const answer = await inTime(this.#uninterruptible, answerMs, () =>
        this.#send('finish', token, signature, result),
      ).catch((cause: unknown) => {
        if (tryingMs() > 0) return undefined
        const detail = `the work has run, but Redis has not confirmed its result: ${textOf(cause)}`
        throw new QuorateError('QUORATE_TIMEOUT', detail, { cause })
      })
      if (answer === undefined) await this.#pause(this.#uninterruptible, tryingMs())
      else if (answer[0] === 'kept') return { state: 'done', first: true, signature, result }
      else if (answer[0] === 'lost') throw this.#overtaken()
      else if (answer[0] !== 'busy' || waitingMs() === 0) return resultOf(answer)
      else await this.#pause(this.#caller, waitingMs())
    }
  }

  /**
   * Returns the error for a lost lease. The key is not marked as done, because the later run may
   * have partly overwritten the effects of this one.
   */
  #overtaken(): QuorateError {
    const lease = `its lease of ${durationText(this.#settings.leaseMs)} in Redis`
    const detail = `the work took longer than ${lease}, and the run that took over stored no result; call again`
    return new QuorateError('QUORATE_LEASE_LOST', detail, { outcome: 'unknown' })
  }

  #beginRenewing(): () => void {
    const { host } = this.#caller
    const everyMs = Math.ceil(this.#settings.leaseMs / 3)
    let unanswered = false
    const answered = (): void => {
      unanswered = false
    }
    const renew = (): void => {
      timer = host.setTimer(renew, everyMs)
      if (unanswered) return
      unanswered = true
      this.#send('renew').then(answered, answered)
    }
    let timer = host.setTimer(renew, everyMs)
    return () => host.clearTimer(timer)
  }

  /** Releases the lease. A failure is ignored, because the lease expires anyway. */
  async #release(): Promise<void> {
    await this.#send('release').catch(() => {})
  }

  #send(step: ScriptName, ...values: (string | number)[]): Promise<ScriptReply> {
    const { connection, leaseMs, keepMsOf } = this.#settings
    const keepMs = keepMsOf(this.#entry.key)
    return connection.run(scripts[step], this.#key, [this.#owner, leaseMs, keepMs, ...values])
  }

  #pause(caller: StoreCaller, mostMs: number): Promise<void> {
    this.#pauses += 1
    return pause(caller, Math.min(2 ** this.#pauses, storeLimits.redisPollMs, mostMs))
  }

  #countDown(ms: number): () => number {
    const { host } = this.#caller
    const endMs = host.monotonicMs() + ms
    return () => Math.max(0, endMs - host.monotonicMs())
  }
}

/** Returns the error for a failed attempt to take a lease. The first word of a Redis error identifies its kind. */
function failureOf(cause: unknown): QuorateError {
  const text = textOf(cause)
  if (/^(?:NOAUTH|WRONGPASS|NOPERM)\b|^ERR The user executing the script/.test(text)) {
    return lasting('Redis', cause, "check the client's user, password and rights")
  }
  if (/\bWRONGTYPE\b/.test(text)) return lasting('Redis', cause, 'give the store its own `prefix`')
  // The store cannot reconnect to the primary itself, because the Redis client belongs to the program.
  if (/\bREADONLY\b/.test(text)) {
    return aborted('Redis is a replica, so the client must reconnect to the primary', cause)
  }
  return aborted('Redis', cause)
}

function resultOf([state, signature, result]: ScriptReply): StoreResult {
  if (signature === undefined || result === undefined) return { state: 'in-progress' }
  return { state: 'done', first: state === 'first', signature, result }
}
