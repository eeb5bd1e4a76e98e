import { expect, test } from 'vitest'
import { security } from '../../../src/security/security.ts'

test('the security benchmark gives a ratio for each workload, with rights and with TLS', async () => {
  const { tables } = await security({ minutes: 0.002, seconds: 0.01 })
  expect(tables.map(({ rows }) => rows.length)).toEqual([9, 9])
  for (const [workload, unit, _open, _secured, ratio] of tables.flatMap(({ rows }) => rows)) {
    expect(Number(ratio), `${workload}, ${unit}`).toBeGreaterThan(0)
  }
})
