import { EventEmitter } from 'node:events'
import { DatabaseSync } from 'node:sqlite'
import { describe, expect, test, vi } from 'vitest'
import { memoryStore, runOnce, type Store, sqliteStore, TerminalError } from '../src/index.ts'

const call = { operation: 'charge', caller: 'a', key: 'k', input: 1 }
const mismatch = { code: 'QUORATE_IDEMPOTENCY_MISMATCH' }

/** As another process has it: it shares no run. */
const apart = (store: Store<unknown>): Store<unknown> => ({
  once: (entry, work) => store.once(entry, work),
})

async function begun(store: Store<unknown>) {
  const [start, end] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
  const done = runOnce(store, call, () => {
    start.resolve()
    return end.promise
  })
  await start.promise
  return { done, ...end }
}

const stores: [string, () => Store<unknown>][] = [
  ['memoryStore', memoryStore],
  ['sqliteStore', () => sqliteStore(new DatabaseSync(':memory:'))],
]

describe.each(stores)('runOnce with %s', (_name, open) => {
  test('calls in one process share a run, and each gets a copy of the result', async () => {
    const store = open()
    const asked = vi.spyOn(store, 'once')
    const work = () => ({ paid: true, note: undefined })
    const all = await Promise.all(Array.from({ length: 50 }, () => runOnce(store, call, work)))
    expect([...new Set(all)]).toStrictEqual(Array(50).fill({ paid: true }))
    expect(asked).toHaveBeenCalledOnce()
  })

  test.each([undefined, null, 0, '', '\0\ud800', { terminal: 'no' }])(
    'keeps the result %j',
    async (result) => {
      const store = open()
      for (const given of [result, 'second'])
        expect(await runOnce(store, call, () => given)).toEqual(result)
    },
  )

  test('callers and operations never share a result', async () => {
    const store = open()
    const pairs = [
      ['x', 'a'],
      ['x', 'b'],
      ['x', null],
      ['x', 'null'],
      ['x', 'y:z'],
      ['x:y', 'z'],
    ] as const
    const all = pairs.map(([operation, caller]) =>
      runOnce(store, { ...call, operation, caller }, () => [operation, caller]),
    )
    expect(await Promise.all(all)).toEqual(pairs)
    await expect(runOnce(store, { ...call, caller: undefined as never }, () => 1)).rejects.toThrow(
      'pass null if there is none',
    )
  })

  test('other input is refused during and after the run, and misleads no right call', async () => {
    const store = open()
    const other = (at = store) =>
      expect(runOnce(at, { ...call, input: 2 }, () => 'other')).rejects.toMatchObject(mismatch)
    const running = await begun(store)
    await other()
    const far = other(apart(store))
    running.resolve('first')
    await Promise.all([far, running.done])
    const [, right] = await Promise.all([other(), runOnce(store, call, () => 'again')])
    expect(right).toBe('first')
  })

  test('each call has its own wait, also behind one that gives up', async () => {
    const store = open()
    const [running, far] = [await begun(store), apart(store)]
    const hasty = [store, far].map((at) =>
      runOnce(at, { ...call, wait: 1 }, () => 'hasty').catch((error) => error.code),
    )
    const patient = runOnce(far, call, () => 'patient')
    expect(await Promise.all(hasty)).toEqual(Array(2).fill('QUORATE_IN_PROGRESS'))
    running.resolve('first')
    expect(await patient).toBe('first')
  })
})

describe.each(stores)('work that fails with %s', (_name, open) => {
  test('work that throws runs again, with all it does outside; a TerminalError stays', async () => {
    const store = open()
    const [failed, declined] = [new Error('no mail'), new TerminalError('declined')]
    const charge = vi.fn().mockRejectedValueOnce(failed).mockRejectedValueOnce(declined)
    await expect(runOnce(store, call, charge)).rejects.toBe(failed)
    await expect(runOnce(store, call, charge)).rejects.toBe(declined)
    await expect(runOnce(store, call, charge)).rejects.toStrictEqual(declined)
    expect(charge).toHaveBeenCalledTimes(2)
  })

  test('corrected input does not get the error of the call before it', async () => {
    const store = open()
    const wrong = runOnce(store, call, () => Promise.reject('wrong')).catch(String)
    const right = runOnce(store, { ...call, input: 2 }, () => 'right')
    expect(await Promise.all([wrong, right])).toEqual(['wrong', 'right'])
  })

  test('nobody hears a TerminalError when another process has done the work before it was kept', async () => {
    const store = open()
    const running = await begun(store)
    const far = runOnce(apart(store), call, () => 'paid')
    running.reject(new TerminalError('declined'))
    expect(await Promise.all([running.done, far])).toEqual(['paid', 'paid'])
  })
})

test('a pool in the place of its store is answered with what to write', async () => {
  const done = runOnce(new EventEmitter() as never, call, () => 1)
  await expect(done).rejects.toThrow('pass postgresStore(pool)')
})

test('a store that answers nonsense is named', async () => {
  await expect(runOnce({ once: async () => 7 as never }, call, () => 1)).rejects.toThrow(
    'returned 7',
  )
})

test('an SQLite database that is closed in the work fails by name, and works when it is open again', async () => {
  const database = new DatabaseSync(':memory:')
  const store = sqliteStore(database)
  for (const work of [() => database.close(), () => {}]) {
    await expect(runOnce(store, call, work)).rejects.toMatchObject({
      code: 'QUORATE_TRANSACTION_ABORTED',
    })
  }
  database.open()
  expect(await runOnce(store, call, () => 'paid')).toBe('paid')
})

test.each([
  ['memoryStore', 'unknown', memoryStore()],
  ['a copy of a memoryStore', 'unknown', { ...memoryStore() }],
  ['a custom store', 'unknown', apart(memoryStore())],
  ['sqliteStore', 'not-applied', sqliteStore(new DatabaseSync(':memory:'))],
] as [string, string, Store<unknown>][])(
  'a result that is refused with %s has the outcome %s',
  async (_name, outcome, store) => {
    const refusal = { code: 'QUORATE_INVALID_ARGUMENT', outcome }
    for (const result of [new Date(0), 'x'.repeat(100_000)]) {
      await expect(runOnce(store, call, () => result)).rejects.toMatchObject(refusal)
    }
  },
)

test('a text that memoryStore refuses to keep has the outcome unknown', async () => {
  const done = memoryStore().once({ key: 'a', signature: '', waitMs: 0 }, async () => '\0')
  await expect(done).rejects.toMatchObject({ outcome: 'unknown' })
})
