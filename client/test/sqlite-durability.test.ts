import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { expect, onTestFinished, test, vi } from 'vitest'
import { runOnce, sqliteStore } from '../src/index.ts'

const [full, extra] = [2, 3]
const call = { operation: 'look', caller: null, input: 1 }

function fileDatabase(): { database: DatabaseSync; folder: string } {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-sqlite-'))
  // The defensive mode would ignore `journal_mode = off`.
  const database = new DatabaseSync(join(folder, 'shop'), { defensive: false })
  onTestFinished(() => {
    database.close()
    rmSync(folder, { recursive: true })
  })
  return { database, folder }
}

test.each([
  ['wal', 'off', full],
  ['wal', 'normal', full],
  ['wal', 'extra', extra],
  ['truncate', 'normal', full],
  ['delete', 'full', extra],
])(
  'with journal_mode %s and synchronous %s, every transaction commits with synchronous %i',
  async (journalMode, synchronous, expected) => {
    const { database } = fileDatabase()
    database.exec(`pragma journal_mode = ${journalMode}`)
    const store = sqliteStore(database)
    // The second round shows that the setting is raised again after the program has lowered it.
    for (const input of [1, 2]) {
      database.exec(`pragma synchronous = ${synchronous}`)
      const used = await runOnce(
        store,
        { operation: 'look', caller: null, input },
        (tx) => tx.prepare('pragma synchronous').get()!['synchronous'],
      )
      expect(used).toBe(expected)
    }
  },
)

test.each(['off', 'memory'])('journal_mode %s is replaced by a journal on disk', async (mode) => {
  const { database } = fileDatabase()
  database.exec(`pragma journal_mode = ${mode}`)
  const used = await runOnce(
    sqliteStore(database),
    call,
    (tx) => tx.prepare('pragma journal_mode').get()!['journal_mode'],
  )
  expect(used).toBe('truncate')
})

test('an attached file is reported once, and a database in memory is not', async () => {
  using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const { database, folder } = fileDatabase()
  const store = sqliteStore(database)
  database.exec(`attach ':memory:' as cache; create temp table scratch (id)`)
  await runOnce(store, call, () => {})
  database.prepare('attach ? as stock').run(join(folder, 'stock'))
  for (const input of [2, 3]) await runOnce(store, { ...call, input }, () => {})
  expect(warned.mock.calls.map(([text]) => text)).toEqual([
    expect.stringMatching(/the database .stock. is attached/),
  ])
})
