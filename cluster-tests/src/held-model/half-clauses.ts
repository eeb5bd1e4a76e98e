// The clauses of half messages that the model can leave out, each with a scenario in which it is needed and
// what goes wrong without it. Bugs of these kinds in the real code: mutants/held-mutants.ts.
import type { ScenarioClause } from './scenarios.ts'

export type HalfClause =
  | 'held-when-committed'
  | 'hold-before-deadline'
  | 'kept-until-deadline'
  | 'second-commit-is-none'
  | 'no-commit-after-rollback'
  | 'no-rollback-after-commit'
  | 'decided-at-log-end'
  | 'check-when-committed'
  | 'no-check-after-decision'
  | 'only-the-sender'
  | 'fence'
  | 'never-dropped'
  | 'order-of-holds'
  | 'unanswered-holds-nobody'

const rolledBack = /has a row, and is rolled back/

export const halfClauses: Readonly<Record<HalfClause, ScenarioClause>> = {
  'held-when-committed': ['a hold is answered when it is durable', 'store', /is lost/],
  'hold-before-deadline': ['no half message is held from its deadline on', 'store', /held again/],
  'kept-until-deadline': ['a decision is remembered at least until then', 'store', /held again/],
  'second-commit-is-none': ['a second commit changes nothing', 'store', /delivered twice/],
  'no-commit-after-rollback': [
    'nor does a commit after a rollback',
    'silent',
    /after its rollback/,
  ],
  'no-rollback-after-commit': ['nor a rollback after a commit', 'silent', /after its commit/],
  'decided-at-log-end': ['a decision counts before it is committed', 'silent', /delivered twice/],
  'check-when-committed': ['a check is sent when its entry is committed', 'store', /not counted/],
  'no-check-after-decision': ['no check follows the decision', 'store', /check after/],
  'only-the-sender': ['while its session lives only the sender is asked', 'checker', rolledBack],
  fence: ['who finds no row sees to it that none can come', 'store', rolledBack],
  'never-dropped': ['what nobody answers for is kept', 'store', rolledBack],
  'order-of-holds': ['a key is released in the order of its holds', 'ordered', /overtaken/],
  'unanswered-holds-nobody': ['nobody waits for an unanswered one', 'ordered', /held for ever/],
}
