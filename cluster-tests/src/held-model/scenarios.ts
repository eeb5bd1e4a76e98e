// The scenarios in which the models of transactions and half messages are searched, by name: small ones for
// every run of the tests, and large ones for `npm run chaos -- held-model`.
import { type Searched, search } from '../model/search.ts'
import { type HalfClause, halfClauses } from './half-clauses.ts'
import { halfModel } from './half-model.ts'
import type { HalfScenario } from './half-world.ts'
import { type TransactionClause, transactionClauses } from './transaction-clauses.ts'
import { transactionModel } from './transaction-model.ts'
import type { TransactionScenario, TransactionShape } from './transaction-world.ts'

export type ScenarioClause = readonly [rule: string, scenario: string, harm: RegExp]
type Scenarios = Readonly<Record<string, TransactionScenario | HalfScenario>>

const over = (home: number, ...others: number[]): TransactionShape => ({ home, others })

const one = { partitions: 3, transactions: [over(0, 1, 2)] }
const race: TransactionScenario = {
  partitions: 2,
  transactions: [over(0, 1), over(0, 1)],
  consumes: true,
}
const crossing = { partitions: 2, transactions: [over(0, 1), over(1, 0)], deleted: [0, 1] }
const store = { messages: 1, checks: 2, tail: 3, fenced: true, silence: true }

export const smallScenarios: Scenarios = {
  one,
  deleted: { ...one, deleted: [0, 1, 2] },
  race,
  crossing,
  store,
  checker: { ...store, fenced: false, silence: false },
  silent: { ...store, fenced: false },
  ordered: { ...store, messages: 2, checks: 1, tail: 1 },
}

export const largeScenarios: Scenarios = {
  'wide-race': {
    ...race,
    partitions: 3,
    transactions: [over(0, 1, 2), over(0, 1, 2)],
  },
  'race-of-three': { ...race, transactions: [...race.transactions, over(0, 1)] },
  'wide-crossing': {
    partitions: 3,
    transactions: [over(0, 1, 2), over(1, 0, 2)],
  },
  ring: { partitions: 3, transactions: [over(0, 1), over(1, 2), over(2, 0)] },
  'long-ordered': { ...store, messages: 2 },
}

export const clauses: Readonly<Record<string, ScenarioClause>> = {
  ...transactionClauses,
  ...halfClauses,
}

export function searchScenario(scenario: TransactionScenario | HalfScenario): Searched {
  return 'messages' in scenario ? search(halfModel(scenario)) : search(transactionModel(scenario))
}

/** Searches the model without one clause, in the scenario that the clause's row names. */
export function searchWithout(clause: string): Searched {
  const scenario = smallScenarios[clauses[clause]![1]]!
  return 'messages' in scenario
    ? searchScenario({ ...scenario, without: clause as HalfClause })
    : searchScenario({ ...scenario, without: clause as TransactionClause })
}
