// The rules of groups as a model in which every order of events is tried (src/group-model). Larger
// bounds: npm run chaos -- group-model.
import { describe, expect, test } from 'vitest'
import { type Clause, clauses } from '../../src/group-model/clauses.ts'
import { groupModel } from '../../src/group-model/model.ts'
import { faults } from '../../src/group-model/world.ts'
import { inCircle, search } from '../../src/model/search.ts'

describe('a key is handled in order, and from every state all of it gets settled', () => {
  test.each([
    { records: 2, members: 2, attempts: 2, faults: 2 },
    { records: 2, members: 2, attempts: 1, faults: 2 },
    { records: 3, members: 3, attempts: 2, faults: 1 },
    { records: 3, members: 2, attempts: 2, faults: 1, killer: 1 },
  ])('within %j', (bounds) => {
    const { states, ...found } = search(groupModel({ ...bounds, kinds: faults }))
    expect(found).toEqual({})
    expect(states).toBeGreaterThan(1000)
  })
})

describe('each clause is needed', () => {
  const rows = Object.entries(clauses).map(([name, row]) => [row.rule, name as Clause] as const)
  test.each(rows)('%s', (_, without) => {
    const { bounds, harm } = clauses[without]
    expect(search(groupModel(bounds)).violation).toBeUndefined()
    expect(search(groupModel({ ...bounds, without })).violation).toMatch(harm)
  })
})

test('steps that go round for ever are found', () => {
  expect(inCircle([[1, 2], [2], []])).toBeUndefined()
  expect(inCircle([[1], [2], [1, 3], []])).toBe(1)
})
