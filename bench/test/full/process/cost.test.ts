import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { cost } from '../../../src/cost/cost.ts'

test('the cost benchmark counts at least what a replicated write must cost', async () => {
  const { tables } = await cost({
    rounds: 1,
    seconds: 0.3,
    warmUpSeconds: 0.1,
    parts: ['200'],
    dataFolder: temporaryFolder('cost'),
  })
  const costs = new Map(tables[0]!.rows.map(([row, cell]) => [row, +cell!.replaceAll(',', '')]))
  for (const [row, value] of costs) expect(value, row).toBeGreaterThanOrEqual(0)
  expect(costs.get('Bytes allocated on the heap')).toBeGreaterThan(100)
  for (const row of ['Actor messages', 'Thread wake-ups', 'CPU of the main threads, in µs']) {
    expect(costs.get(row), row).toBeGreaterThan(0)
  }
})
