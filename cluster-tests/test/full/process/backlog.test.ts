import { expect, test } from 'vitest'
import { runBacklog } from '../../../src/process/backlog-run.ts'

// Guarantees 56 and 57.
test('while nodes are killed a backlog is forwarded, parked and replayed: once, in order', async () => {
  expect(await runBacklog(20_000, 1)).toMatchObject({ kills: 3, problems: [] })
})
