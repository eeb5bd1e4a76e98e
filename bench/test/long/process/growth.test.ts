import { expect, test } from 'vitest'
import { growth } from '../../../src/growth/growth.ts'

test('the growth benchmark gives each cost of a workload at both sizes', async () => {
  const sizes = { partitions: 10, connections: 10, groups: 10, backlog: 100 }
  const { tables } = await growth({ rounds: 1, seconds: 0.001, sizes, parts: ['partitions'] })
  expect(tables.map(({ rows }) => rows.length)).toEqual([6])
  for (const [title, usual, large] of tables.flatMap(({ rows }) => rows)) {
    expect(`${usual} ${large}`, title).toMatch(/^-?\d\S* -?\d\S*$/)
  }
})
