import { expect, test } from 'vitest'
import { compaction } from '../../../src/compaction.ts'

test('the compaction benchmark measures the rate and the size of a compacted topic', async () => {
  const { tables } = await compaction({ minutes: 0.03, rounds: 1, keys: 1000, parts: ['load'] })
  const highest = new Map(tables[0]!.rows.map((row) => [row[0], +row[3]!.replaceAll(',', '')]))
  expect(highest.get('Sends per second')).toBeGreaterThan(0)
  expect(highest.get('The same without compaction')).toBeGreaterThan(0)
  expect(highest.get('Log, including the WAL, ÷ live size')).toBeGreaterThanOrEqual(1)
})
