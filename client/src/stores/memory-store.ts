// An in-memory store for tests. It outlives the simulated processes that share it. When one of them crashes,
// any key that the process was working on is unlocked immediately.
import { type Decision, QuorateError } from '@quorate/protocol'
import { type NoteTable, type StoreCaller, unlessAborted } from './caller.ts'
import type { NoteRange } from './notes.ts'
import { publicStore } from './public-store.ts'
import { type CalledStore, keptText } from './sql-store.ts'
import type { DatabaseStore, Lease, StoreEntry, StoreResult } from './store.ts'
import { afterWork } from './store-errors.ts'
import { storeLimits } from './store-limits.ts'
import { committedFence, drawId, keptResult, type OnceSteps, type StoreRow } from './table.ts'
import { Turns } from './turns.ts'

/**
 * Creates a store for tests, which keeps its keys in the memory of this process. Pass it to
 * `client.consume`, `client.producer` or `runOnce`. The work gets a `Lease` as its `tx`.
 *
 * The store rolls nothing back, and its keys never expire. Once it has 1,000,000 keys, a call with
 * a new key fails with QUORATE_OVERLOADED.
 */
export function memoryStore(): DatabaseStore<Lease> {
  return publicStore(new MemoryStore())
}

class MemoryStore implements CalledStore<Lease>, NoteTable {
  readonly size = Number.POSITIVE_INFINITY
  readonly rollsBack = false
  readonly #rows = new Map<string, StoreRow>()
  /** A lock for each key that a call is working on or waiting for. */
  readonly #running = new Map<string, Turns>()
  /** The `fenceKey` of each running transaction. */
  readonly #fenceKeys = new Set<string>()
  readonly #notes = new Set<string>()
  #token = 0
  #id: string | undefined

  /** Nested calls are allowed, because this store has no connections that could run out. */
  refuseNested(): void {}

  repeats(): boolean {
    return false
  }

  async databaseId(caller: StoreCaller): Promise<string> {
    this.#id ??= drawId('memory', caller)
    return this.#id
  }

  async attempt(
    entry: StoreEntry,
    steps: OnceSteps<Lease>,
    caller: StoreCaller,
  ): Promise<StoreResult> {
    const { fenceKey } = steps
    caller.signal?.throwIfAborted()
    const turns = this.#running.get(entry.key) ?? new Turns(1)
    this.#running.set(entry.key, turns)
    if (!(await turns.take(caller, entry.waitMs))) return { state: 'in-progress' }
    if (fenceKey !== undefined) this.#fenceKeys.add(fenceKey)
    return this.#run(entry, steps, caller).finally(() => {
      if (fenceKey !== undefined) this.#fenceKeys.delete(fenceKey)
      turns.give()
      if (turns.idle) this.#running.delete(entry.key)
    })
  }

  async decide(key: string): Promise<Decision> {
    if (this.#running.has(key) || this.#fenceKeys.has(key)) return 'unknown'
    if (!this.#rows.has(key)) this.#rows.set(key, { signature: '', result: null })
    return this.#rows.get(key)?.result === null ? 'rollback' : 'commit'
  }

  async forget(keys: readonly string[]): Promise<void> {
    for (const key of keys) if (!this.#notes.delete(key)) this.#rows.delete(key)
  }

  async notes({ after, before, limit }: NoteRange): Promise<readonly string[]> {
    const keys = [...this.#notes].filter((key) => key > after && key < before)
    return keys.sort().slice(0, limit)
  }

  async #run(
    entry: StoreEntry,
    steps: OnceSteps<Lease>,
    caller: StoreCaller,
  ): Promise<StoreResult> {
    const { key, signature } = entry
    const known = this.#rows.get(key)
    if (known !== undefined) return keptResult(key, known)
    if (this.#rows.size >= storeLimits.memoryKeys) {
      throw new QuorateError(
        'QUORATE_OVERLOADED',
        `memoryStore has reached its limit of ${this.#rows.size} keys`,
      )
    }
    this.#token += 1
    const result = await unlessAborted(caller.signal, () => steps.work({ token: this.#token }))
    const row = { signature, result: afterWork(() => keptText('the result', result)) }
    if (steps.beforeCommit !== undefined) await steps.beforeCommit()
    this.#rows.set(key, row)
    if (steps.fenceKey !== undefined) this.#rows.set(steps.fenceKey, committedFence)
    const noteKey = steps.noteKey?.()
    if (noteKey !== undefined) this.#notes.add(noteKey)
    return keptResult(key, row, true)
  }
}
