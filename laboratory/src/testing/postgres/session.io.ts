// Runs requests in the only session of the user's PGlite, with the simulation's clock and random numbers. PGlite has no
// options for these, but it runs a request synchronously, so they can be replaced for just that time.
import type { Random } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import {
  decodeMessages,
  encodeMessages,
  type PostgresMessage,
  query,
  refusingCopy,
} from './wire.ts'

/** An instance of `PGlite` from the package `@electric-sql/pglite`. */
export interface PGliteDatabase {
  readonly ready: boolean
  execProtocolRaw(message: Uint8Array): Promise<Uint8Array>
}

/** The members of the class `PGlite` that this file uses. The type that `clone()` returns does not declare them all. */
interface Engine extends PGliteDatabase {
  execProtocolRawSync(message: Uint8Array): Uint8Array
  /** PGlite's own `query` and `exec` go through this method. */
  execProtocolStream(...given: unknown[]): Promise<unknown>
  readonly Module: {
    readonly FS: {
      stat(path: string): { readonly rdev: number }
      getDevice(id: number): { readonly stream_ops: object }
    }
  }
}

export interface SessionSources {
  wallMs(): number
  readonly random: Random
}

/**
 * The clocks stand still during a request, but `pg_sleep` polls `performance.now` and would never return. After this
 * many reads in one request, each further read therefore adds 1 ms.
 */
const frozenReadsMax = 10_000

/** The databases that an open cluster uses. */
const inUse = new WeakSet<PGliteDatabase>()

export class PGliteSession {
  readonly #engine: Engine
  readonly #sources: SessionSources
  readonly #removeGuard: () => void

  /** `holder` returns the name of the machine that has a transaction open. */
  constructor(database: PGliteDatabase, sources: SessionSources, holder: () => string | undefined) {
    const engine = database as Engine
    if (typeof engine?.execProtocolRawSync !== 'function' || !engine.ready || !engine.Module)
      throw refusal('database is not an open PGlite; pass the result of `await PGlite.create()`')
    if (typeof engine.execProtocolStream !== 'function')
      throw refusal('this version of PGlite is not supported; install version 0.6')
    if (inUse.has(database))
      throw refusal('another test cluster uses this PGlite; close that cluster, or pass a clone')
    inUse.add(database)
    this.#engine = engine
    this.#sources = sources
    const direct = engine.execProtocolStream.bind(engine)
    this.#removeGuard = replace(engine, 'execProtocolStream', async (...given: unknown[]) => {
      if (holder() === undefined || !engine.ready) return direct(...given)
      throw refusal(
        `a direct query on PGlite would run in the open transaction of ${holder()}; use new pg.Pool(c.postgres(database))`,
      )
    })
    // Nothing that an earlier cluster has left in the session may affect this run.
    const seed = sources.random.integer('postgres/seed', 2 ** 31) / 2 ** 31
    for (const sql of ['discard all', "set time zone 'UTC'", `select setseed(${seed})`])
      this.run([query(sql)])
  }

  get isOpen(): boolean {
    return this.#engine.ready
  }

  /** Returns PostgreSQL's answer to a request. The database must be open. */
  run(request: readonly PostgresMessage[]): PostgresMessage[] {
    const { wallMs, random } = this.#sources
    const { FS } = this.#engine.Module
    let reads = 0
    const now = (): number => Math.floor(wallMs()) + Math.max(0, reads - frozenReadsMax)
    const poll = (): number => {
      reads += 1
      return now()
    }
    const clock = new Proxy(Date, {
      get: (real, key) => (key === 'now' ? now : Reflect.get(real, key)),
    })
    const read = (_file: unknown, bytes: Int8Array, from: number, length: number): number => {
      for (let at = from; at < from + length; at += 1)
        bytes[at] = random.integer('postgres/byte', 256)
      return length
    }
    const restorers = [
      replace(globalThis, 'Date', clock),
      replace(performance, 'now', poll),
      // PostgreSQL's own timeouts would fire in real time.
      replace(globalThis, 'setTimeout', () => undefined),
      replace(FS.getDevice(FS.stat('/dev/urandom').rdev).stream_ops, 'read', read),
    ]
    try {
      const answer = this.#engine.execProtocolRawSync(encodeMessages(refusingCopy(request)))
      return decodeMessages(Buffer.from(answer))
    } finally {
      for (const restore of restorers) restore()
    }
  }

  /** Gives the database back to the user, without closing it. */
  release(): void {
    this.#removeGuard()
    inUse.delete(this.#engine)
  }
}

/** Replaces a property, and returns a function that restores it. */
function replace(object: object, key: string, value: unknown): () => void {
  const before: unknown = Reflect.get(object, key)
  Reflect.set(object, key, value)
  return () => Reflect.set(object, key, before)
}

function refusal(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', `postgres: ${detail}`)
}
