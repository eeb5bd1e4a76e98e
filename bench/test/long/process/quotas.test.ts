import { expect, test } from 'vitest'
import { quotas } from '../../../src/quotas/quotas.ts'

test('the quota benchmark gives a rate and a ratio of latencies for each flood', async () => {
  const { tables } = await quotas({ seconds: 1, rounds: 1 })
  expect(tables[0]!.rows).toHaveLength(7)
  for (const [flood, share, _range, _alone, _flooded, ratio] of tables[0]!.rows) {
    expect(Number(share), flood).toBeGreaterThan(0)
    expect(Number(ratio), flood).toBeGreaterThan(0)
  }
})
