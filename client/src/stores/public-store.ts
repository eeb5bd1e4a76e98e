// Adapts between the public `DatabaseStore` interface and the richer `CalledStore` that producers
// need. The built-in stores are exposed as the former, and custom stores are wrapped as the latter.
import { QuorateError } from '@quorate/protocol'
import { checkFunction, invalid, shown, text, wholeNumber } from '../common/arguments.ts'
import { forProcess, inTime, type NoteTable, type StoreCaller, unlessAborted } from './caller.ts'
import { type CalledStore, keptText, repeating } from './sql-store.ts'
import type { DatabaseStore, Store, StoreEntry, StoreResult } from './store.ts'
import { DatabaseChanged } from './store-errors.ts'
import { storeLimits } from './store-limits.ts'
import { halfKeyPrefix, type OnceSteps } from './table.ts'

const ownStores = new WeakMap<object, CalledStore<unknown>>()
/** The `decide` methods of the stores that undo nothing. A spread copy of such a store has the same method. */
const withoutRollback = new WeakSet<object>()
const ownOnces = new WeakMap<object, CalledOnce<unknown>>()
/** The tables of the built-in database stores, by their `once` methods. */
const noteTables = new WeakMap<object, NoteTable>()

/** The `once` method of any store, extended with a caller that supplies the clock and the abort signal. */
export type CalledOnce<Tx> = (
  entry: StoreEntry,
  steps: Pick<OnceSteps<Tx>, 'work' | 'turnMs'>,
  caller: StoreCaller,
) => Promise<StoreResult>

export function publicOnce<Tx>(called: CalledOnce<Tx>): Store<Tx> {
  const once: Store<Tx>['once'] = (entry, work) =>
    forProcess(async (caller) => {
      const checked = {
        key: checkedKey(entry?.key),
        signature: keptText('signature', entry.signature),
        waitMs: wholeNumber('waitMs', entry.waitMs),
      }
      checkFunction('work', work)
      return called(checked, { work }, caller)
    })
  ownOnces.set(once, called)
  return { once }
}

export function publicStore<Tx>(store: CalledStore<Tx> & NoteTable): DatabaseStore<Tx> {
  const shownStore: DatabaseStore<Tx> = {
    ...publicOnce<Tx>(async (entry, steps, caller) => {
      store.refuseNested()
      // Do not retry a producer's transaction after the database has changed. A producer that uses this store
      // through a custom wrapper must see the error, so that it joins the new database's producer group.
      const repeats = (error: unknown): boolean =>
        error instanceof DatabaseChanged
          ? !entry.key.startsWith(halfKeyPrefix)
          : store.repeats(error)
      const noteKey = (): string | undefined => caller.noteKey?.(store)
      return repeating({ repeats }, caller, (alone) =>
        store.attempt(entry, { ...steps, alone, noteKey }, caller),
      )
    }),
    databaseId: () => forProcess((caller) => store.databaseId(caller)),
    decide: (key) => forProcess(async (caller) => store.decide(checkedKey(key), caller)),
  }
  ownStores.set(shownStore, store)
  noteTables.set(shownStore.once, store)
  if (!store.rollsBack) withoutRollback.add(shownStore.decide)
  return shownStore
}

/** Whether `store` is one of the library's own database stores. Only those support `OnceSteps.fenceKey`. */
export function isBuiltIn(store: object): boolean {
  return ownStores.has(store)
}

export function noteTableOf({ once }: Store<unknown>): NoteTable | undefined {
  return noteTables.get(once)
}

/** Whether `store` undoes work that fails. A custom store is taken to do so if it is a `DatabaseStore`. */
export function rollsBack(store: object): boolean {
  return 'decide' in store && !withoutRollback.has(store.decide as object)
}

export function calledOnce<Tx>(call: string, store: Store<Tx>): CalledOnce<Tx> {
  if (typeof store?.once !== 'function') {
    // Do not show a string, because it may be a URL with a password.
    const given = typeof store === 'string' ? 'a string' : shown(store)
    throw invalid(
      `${call}: store is ${given} without \`once\`; pass a store such as postgresStore(pool)`,
    )
  }
  // Pools and clients also have a method `once`, because they are event emitters.
  if ('emit' in store) {
    throw invalid(
      `${call}: store is an event emitter, not a store; pass postgresStore(pool) or redisStore(client)`,
    )
  }
  const own = ownOnces.get(store.once)
  if (own !== undefined) return own as CalledOnce<Tx>
  return async (entry, { work }, { signal }) => {
    const end = await unlessAborted(signal, () =>
      store.once(entry, (tx) => unlessAborted(signal, () => work(tx))),
    )
    if (end?.state === 'in-progress') return end
    if (end?.state === 'done' && typeof end.result === 'string') return end
    throw invalid(`${call}: the store's \`once\` returned ${shown(end)}, not a StoreResult`)
  }
}

function checkedKey(given: unknown): string {
  const key = keptText('key', text('key', given))
  if (Buffer.byteLength(key) <= storeLimits.keyBytes) return key
  throw invalid(`key ${shown(key)} has more than ${storeLimits.keyBytes} bytes`)
}

class WorkRepeated extends QuorateError {
  constructor() {
    super('QUORATE_TRANSACTION_ABORTED', 'the store rolled the work back on every attempt')
  }
}

export function calledStore<Tx>(store: DatabaseStore<Tx>): CalledStore<Tx> {
  const own = ownStores.get(store)
  if (own !== undefined) return own as CalledStore<Tx>
  for (const method of ['once', 'databaseId', 'decide'] as const) {
    if (typeof store[method] === 'function') continue
    const hint = 'pass postgresStore(pool) or sqliteStore(database)'
    throw invalid(`producer: store is ${shown(store)} without \`${method}\`: ${hint}`)
  }
  const databaseId = (caller: StoreCaller): Promise<string> =>
    inTime(caller, storeLimits.answerMs, () => store.databaseId())
  return {
    size: Number.POSITIVE_INFINITY,
    rollsBack: true,
    refuseNested: () => {},
    databaseId,
    attempt: (entry, steps, caller) => attemptAt(store, entry, steps, caller),
    repeats: (error) => error instanceof WorkRepeated || error instanceof DatabaseChanged,
    decide: async (key, caller, expectedId) => {
      const decision = await inTime(caller, storeLimits.answerMs, () => store.decide(key))
      // If the database has been replaced, a missing row does not prove that the transaction was rolled back.
      if (decision === 'rollback' && (await databaseId(caller)) !== expectedId) {
        throw new DatabaseChanged()
      }
      if (['commit', 'rollback', 'unknown'].includes(decision)) return decision
      throw invalid(
        `the store's \`decide\` returned ${shown(decision)}, not 'commit', 'rollback' or 'unknown'`,
      )
    },
    forget: async () => {},
  }
}

/**
 * Runs one attempt of a transaction on a custom store. If the store calls the work a second time, that call
 * fails, because committing it would deliver the records of the first call. The producer then retries with a
 * new key.
 */
async function attemptAt<Tx>(
  store: DatabaseStore<Tx>,
  entry: StoreEntry,
  steps: OnceSteps<Tx>,
  { signal }: StoreCaller,
): Promise<StoreResult> {
  let runs = 0
  const work = async (tx: Tx): Promise<string> => {
    runs += 1
    if (runs > 1) throw new WorkRepeated()
    const result = await unlessAborted(signal, () => steps.work(tx))
    await steps.beforeCommit?.()
    return result
  }
  return unlessAborted(signal, () => store.once(entry, work)).finally(() => {
    // Throw `WorkRepeated` again, in case the custom store has wrapped or swallowed it.
    if (runs > 1) throw new WorkRepeated()
  })
}
