// The clauses of transactions that the model can leave out, each with a scenario in which it is needed and
// what goes wrong without it. Bugs of these kinds in the real code: mutants/held-mutants.ts.
import type { ScenarioClause } from './scenarios.ts'

export type TransactionClause =
  | 'deadline-at-holder'
  | 'part-known-by-id'
  | 'holder-remembers'
  | 'commit-after-holds'
  | 'deadline-at-home'
  | 'passed-for-ever'
  | 'lease-checked'
  | 'ack-in-commit'
  | 'refusal-logged'
  | 'told-when-committed'
  | 'told-again'
  | 'resolved-when-released'
  | 'no-drop-after-commit'
  | 'holder-asks'
  | 'aborted-by-log-time'
  | 'empty-entry'
  | 'kept-until-released'
  | 'kept-beyond-deadline'
  | 'unknown-when-forgotten'
  | 'topic-waits'
  | 'closed-commits-nothing'
  | 'gone-has-released'
  | 'gone-home-has-aborted'

const twice = /readable twice/
const lost = /committed, and lost/
const untrue = /its client hears: aborted/
const stuck = /held for ever/

export const transactionClauses: Readonly<Record<TransactionClause, ScenarioClause>> = {
  'deadline-at-holder': ['no hold is accepted from the deadline on', 'one', twice],
  'part-known-by-id': ['a repeated hold is known by id and part', 'one', twice],
  'holder-remembers': ['a holder remembers a release until the deadline', 'one', twice],
  'commit-after-holds': ['the commit is sent when all hold', 'one', lost],
  'deadline-at-home': ['no commit is accepted from the deadline on', 'one', lost],
  'passed-for-ever': ['a deadline that has passed never comes back', 'one', /lost|hears: aborted/],
  'lease-checked': ['a commit needs the lease of its message', 'race', /2 have sent/],
  'ack-in-commit': ['the ack is part of the commit', 'race', /is open, and 1 have sent/],
  'refusal-logged': ['a lost lease is answered when the refusal is logged', 'race', untrue],
  'told-when-committed': [
    'holders are told when the entry is committed',
    'one',
    /without a commit/,
  ],
  'told-again': ['holders are told until they have released', 'one', stuck],
  'resolved-when-released': ['the call resolves when all have released', 'one', /resolves before/],
  'no-drop-after-commit': ['a client that has sent the commit drops nothing', 'one', lost],
  'holder-asks': ['who still holds asks the home', 'one', stuck],
  'aborted-by-log-time': ['the home says aborted when its log is past the deadline', 'one', lost],
  'empty-entry': ['a home that is asked moves its log past the deadline', 'one', stuck],
  'kept-until-released': ['a commit is remembered until all have released', 'one', lost],
  'kept-beyond-deadline': ['and beyond its deadline', 'one', /committed twice/],
  'unknown-when-forgotten': ['what may be forgotten is answered as unknown', 'one', untrue],
  'topic-waits': ['a topic goes when what it has committed is released', 'deleted', lost],
  'closed-commits-nothing': ['a closed partition accepts no commit', 'deleted', lost],
  'gone-has-released': ['a holder that is gone counts as released', 'deleted', /never finished/],
  'gone-home-has-aborted': ['a home that is gone means aborted', 'deleted', stuck],
}
