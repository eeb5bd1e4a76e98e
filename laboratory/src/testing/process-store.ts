// A small durable key-value store on the machine of a simulated process. A write reaches the disk
// first, and the process learns of it later, so a crash can happen before, between or after the two. Each
// call is atomic, and values are copied, as in a database.
import type { Host } from '@quorate/actors'

/**
 * The key-value store of a simulated process, which survives its crashes. Every call takes 2 to 6 ms of
 * virtual time.
 */
export interface ProcessStore {
  /**
   * Resolves with the value that was last written under the key, or with `undefined` if there is none.
   */
  get<Value = unknown>(key: string): Promise<Value | undefined>
  /** Writes one value, and resolves when it is durable. Writing `undefined` deletes the key. */
  set(key: string, value: unknown): Promise<void>
  /** Writes several values atomically: after a crash, either all of them are stored or none is. */
  write(changes: Readonly<Record<string, unknown>>): Promise<void>
  /** Resolves with the entries whose keys start with `prefix`, sorted by key. Default: all entries. */
  entries<Value = unknown>(prefix?: string): Promise<readonly (readonly [string, Value])[]>
}

export interface StoreProcess {
  readonly host: Host
  /**
   * Returns a simulated latency. Each operation waits twice: before it takes effect, and again before it
   * resolves.
   */
  delayMs(): number
  track<Result>(what: string, promise: Promise<Result>): Promise<Result>
}

/** The contents of the store. They belong to the machine, and outlive each incarnation of its process. */
export class StoredValues {
  readonly #values = new Map<string, unknown>()

  /** Returns a copy of the stored value. Like a write, it converts the key to a string, so numeric keys work too. */
  get(key: string): unknown {
    return structuredClone(this.#values.get(String(key)))
  }

  write(changes: ReadonlyMap<string, unknown>): void {
    for (const [key, value] of changes) {
      if (value === undefined) this.#values.delete(key)
      else this.#values.set(key, value)
    }
  }

  entries(prefix: string): (readonly [string, unknown])[] {
    const keys = [...this.#values.keys()].filter((key) => key.startsWith(prefix)).sort()
    return keys.map((key) => [key, this.get(key)] as const)
  }
}

/** Returns the `ProcessStore` through which one incarnation of a process accesses the machine's stored values. */
export function processStore(values: StoredValues, owner: StoreProcess): ProcessStore {
  const later = <Result>(what: string, effect: () => Result): Promise<Result> => {
    const { host } = owner
    const done = new Promise<Result>((resolve) => {
      host.setTimer(() => {
        const result = effect()
        host.setTimer(() => resolve(result), owner.delayMs())
      }, owner.delayMs())
    })
    return owner.track(what, done)
  }
  const write = (what: string, changes: Readonly<Record<string, unknown>>): Promise<void> => {
    // Copy the values now, so that the caller's later changes are not written.
    const copy = new Map(
      Object.entries(
        structuredClone(changes instanceof Map ? Object.fromEntries(changes) : changes),
      ),
    )
    return later(what, () => values.write(copy))
  }
  return {
    get: <Value>(key: string) =>
      later(`store.get(${key})`, () => values.get(key)) as Promise<Value | undefined>,
    set: (key, value) => write(`store.set(${key})`, { [key]: value }),
    write: (changes) => write('store.write', changes),
    entries: <Value>(prefix = '') =>
      later('store.entries', () => values.entries(prefix)) as Promise<
        readonly (readonly [string, Value])[]
      >,
  }
}
