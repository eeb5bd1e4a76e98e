import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { expect, onTestFinished, test } from 'vitest'
import { runOnce, sqliteStore } from '../src/index.ts'

const [full, extra] = [2, 3]

test.each([
  ['wal', 'off', full],
  ['wal', 'normal', full],
  ['wal', 'extra', extra],
  ['truncate', 'normal', full],
  ['delete', 'full', extra],
])(
  'with journal_mode %s and synchronous %s, every transaction commits with synchronous %i',
  async (journalMode, synchronous, expected) => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-sqlite-'))
    const database = new DatabaseSync(join(folder, 'shop'))
    onTestFinished(() => {
      database.close()
      rmSync(folder, { recursive: true })
    })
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
