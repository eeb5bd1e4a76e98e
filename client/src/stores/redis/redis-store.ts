// The store for Redis. Takes the user's client by its shape, so nothing here depends on a driver.
import { invalid } from '../../arguments.ts'
import { type Duration, durationMs } from '../../duration.ts'
import { checkOptions } from '../../options.ts'
import { publicOnce } from '../public-store.ts'
import { keptText } from '../sql-store.ts'
import type { Lease, Store } from '../store.ts'
import { storeLimits } from '../store-limits.ts'
import { Connection } from './connection.ts'
import { LeasedRun } from './leased-run.ts'

export interface RedisStoreOptions {
  /** Begins every key. Default `'quorate:'`. */
  readonly prefix?: string
  /** How long a key is remembered. Default `'7d'`. */
  readonly keep?: Duration
  /**
   * Renewed while the work runs; after a crash the work may be done again then. At least 100 ms.
   * Default `'30s'`.
   */
  readonly lease?: Duration
}

/**
 * A client of `redis` or `ioredis`, also for a cluster or sentinels. Redis cannot commit your work with
 * its mark: when a process dies between the two, or stands still for longer than the lease, or Redis
 * loses the key, the work is done again. `tx.token` rises with each lease: whatever the work writes to
 * can refuse a lower one.
 */
export function redisStore(
  client:
    | { sendCommand(words: string[]): Promise<unknown> }
    | { call(command: string, ...words: string[]): Promise<unknown> }
    | { getSlotMaster(slot: number): unknown }
    | { getMasterNode(): unknown },
  options: RedisStoreOptions = {},
): Store<Lease> {
  const connection = new Connection(client)
  checkOptions('redisStore', options, { prefix: true, keep: true, lease: true })
  const prefix = keptText('prefix', options.prefix ?? 'quorate:')
  const keepMs = durationMs('keep', options.keep ?? '7d')
  const leaseMs = durationMs('lease', options.lease ?? '30s')
  if (keepMs < 1) throw invalid('keep is 0')
  // Whoever writes 30 means seconds, and would see work done twice.
  if (leaseMs < storeLimits.shortestLeaseMs) {
    throw invalid(
      `lease is ${leaseMs} ms, less than ${storeLimits.shortestLeaseMs} ms: write e.g. '30s'`,
    )
  }
  const settings = { connection, prefix, keepMs, leaseMs }
  return publicOnce((entry, { work }, caller) => new LeasedRun(settings, entry, caller).run(work))
}
