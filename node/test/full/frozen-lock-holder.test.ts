import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { dataFolderHolder, lockDataFolder } from '../../src/storage/folder/lock.io.ts'

test('a holder that accepts no connections, as when it is frozen, is found however often it is asked for', async ({
  skip,
}) => {
  skip(
    process.platform !== 'linux',
    'Only Linux reports a full socket backlog. Run the tests on Linux.',
  )
  const folder = mkdtempSync(join(tmpdir(), 'quorate-lock-'))
  const lock = await lockDataFolder(folder)
  onTestFinished(async () => {
    await lock.release()
    rmSync(folder, { recursive: true })
  })
  // All connect before this process accepts one, which overflows the backlog of 511.
  const holders = await Promise.all(Array.from({ length: 600 }, () => dataFolderHolder(folder)))
  expect(new Set(holders)).toEqual(new Set([process.pid]))
})
