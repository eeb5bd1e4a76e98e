// The rules of transactions and half messages as models in which every order of events is tried
// (src/held-model). Larger scenarios: npm run chaos -- held-model.
import { describe, expect, test } from 'vitest'
import {
  clauses,
  searchScenario,
  searchWithout,
  smallScenarios,
} from '../src/held-model/scenarios.ts'

describe('all or nothing is delivered, once, and from every state that ends without a client', () => {
  test.each(Object.entries(smallScenarios))('in the scenario %s', (_, scenario) => {
    const { states, ...found } = searchScenario(scenario)
    expect(found).toEqual({})
    expect(states).toBeGreaterThan(200)
  })
})

describe('each clause is needed', () => {
  const rows = Object.entries(clauses).map(([name, [rule, , harm]]) => [rule, name, harm] as const)
  test.each(rows)('%s', (_, clause, harm) => {
    expect(searchWithout(clause).violation).toMatch(harm)
  })
})
