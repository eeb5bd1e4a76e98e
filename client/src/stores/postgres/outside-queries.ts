// Warns when the work takes a second connection from the store's pool, instead of using `tx`, and then changes rows
// or waits for long. Such a change is outside the transaction, and such a wait is often for a row that `tx` has
// locked. This file only listens to events of `pg`, so it cannot affect a query. It misses a query that has to wait
// for a free connection, because `pg` then reports it in the asynchronous context of another caller.
import { AsyncLocalStorage } from 'node:async_hooks'
import { EventEmitter } from 'node:events'
import { type StoreCaller, unlessAborted } from '../caller.ts'
import { storeLimits } from '../store-limits.ts'
import type { Pool } from './connection.ts'

interface WatchedWork {
  readonly watch: PoolWatch
  readonly key: string
  readonly caller: StoreCaller
  /** The functions that stop watching each connection that the work has now. It is undefined once the work has ended. */
  stops: Set<() => void> | undefined
}

interface WatchedClient {
  /** Emits the messages that the server sends. */
  readonly connection?: unknown
}

const current = new AsyncLocalStorage<WatchedWork>()
const watches = new WeakMap<object, PoolWatch>()
/** Matches the server's reply to a statement that has changed at least one row. */
const change = /^(INSERT|UPDATE|DELETE|MERGE)(?: 0)? [1-9]/

/** Runs the work of the transaction with `key`, and reports its queries on other connections of `pool`. */
export async function watchOutsideQueries<Result>(
  pool: Pool,
  key: string,
  caller: StoreCaller,
  run: () => Promise<Result>,
): Promise<Result> {
  if (!(pool instanceof EventEmitter)) return run()
  const watch = watches.get(pool) ?? new PoolWatch(pool)
  watches.set(pool, watch)
  const work: WatchedWork = { watch, key, caller, stops: new Set() }
  try {
    return await unlessAborted(caller.signal, () => current.run(work, run))
  } finally {
    for (const stop of work.stops ?? []) stop()
    work.stops = undefined
  }
}

class PoolWatch {
  readonly #stops = new Map<WatchedClient, () => void>()
  /** The kinds of warning that were emitted. Each is emitted once for a pool. */
  readonly #warned = new Set<'change' | 'wait'>()

  constructor(pool: EventEmitter & Pool) {
    /** The connection that the pool is passing from its last user straight to a caller that was waiting. */
    let passedOn: WatchedClient | undefined
    pool.on('release', (_error: unknown, client: WatchedClient) => {
      this.#stops.get(client)?.()
      passedOn = (pool.waitingCount ?? 0) > 0 ? client : undefined
    })
    pool.on('acquire', (client: WatchedClient) => {
      const work = current.getStore()
      if (client === passedOn) passedOn = undefined
      else if (work?.watch === this && work.stops !== undefined) this.#watch(client, work)
    })
  }

  #watch(client: WatchedClient, work: WatchedWork): void {
    const { connection } = client
    if (!(connection instanceof EventEmitter) || this.#warned.size === 2) return
    const { host } = work.caller
    const { outsideWaitMs } = storeLimits
    const completed = ({ text }: { readonly text?: string }): void => {
      const statement = change.exec(text ?? '')?.[1]
      if (statement === undefined) return
      const harm = 'That change is not rolled back with the work, and can take effect twice'
      this.#warn('change', work, `ran ${statement} on another connection than tx. ${harm}`)
    }
    const timer = host.setTimer(() => {
      const harm = 'If it needs a row that tx has locked, it waits until the work times out'
      const what = `has used another connection than tx for ${outsideWaitMs / 1000} s`
      this.#warn('wait', work, `${what}. ${harm}`)
    }, outsideWaitMs)
    const stop = (): void => {
      connection.off('commandComplete', completed)
      host.clearTimer(timer)
      this.#stops.delete(client)
      work.stops?.delete(stop)
    }
    connection.on('commandComplete', completed)
    this.#stops.set(client, stop)
    work.stops?.add(stop)
  }

  #warn(kind: 'change' | 'wait', { key, caller }: WatchedWork, text: string): void {
    if (this.#warned.has(kind)) return
    this.#warned.add(kind)
    caller.warn?.(
      'QUORATE_INVALID_ARGUMENT',
      `postgresStore: the work for ${key} ${text}. Run the query on tx, not on the pool or the ORM's own client`,
    )
  }
}
