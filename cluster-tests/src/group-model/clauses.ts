// Lists the protocol rules that the group model can omit, each with the faults that make it
// necessary and the harm of omitting it. mutants/group-mutants.ts has the same bugs for the real
// code.
import type { Bounds, ModelFault } from './world.ts'

export interface ClauseRow {
  readonly rule: string
  readonly harm: RegExp
  readonly bounds: Omit<Bounds, 'without'>
}

export type Clause =
  | 'order-check'
  | 'drop-under-way'
  | 'remember-until-answer'
  | 'only-known-runs'
  | 'only-the-term-before'
  | 'ended-session-named'
  | 'free-after-commit'
  | 'attempt-named'
  | 'repeated-ack-is-done'
  | 'tell-on-new-connection'
  | 'nothing-told-later'
  | 'new-session-has-nothing'
  | 'reset-ends-runs'
  | 'nothing-of-older-terms'
  | 'alone-after-an-attempt'

function under(...kinds: readonly ModelFault[]): ClauseRow['bounds'] {
  return { records: 2, members: 2, attempts: 2, faults: kinds.length, kinds }
}

export const clauses: Readonly<Record<Clause, ClauseRow>> = {
  'order-check': {
    rule: 'a settlement counts only behind those of the earlier records of its key',
    harm: /1 is settled before 0/,
    bounds: under(),
  },
  'drop-under-way': {
    rule: 'a member drops what is under way of a run that it has ended',
    harm: /1 starts while 0 is open/,
    bounds: under('failure'),
  },
  'remember-until-answer': {
    rule: 'it remembers such a run until the answer has come that the reply names',
    harm: /1 starts while 0 is open/,
    bounds: under('give-back'),
  },
  'only-known-runs': {
    rule: 'a settlement counts only while the leader knows its run',
    harm: /a later run has undone/,
    bounds: under('silence'),
  },
  // The next two follow from "a new leader knows no runs". They are rules of their own only for a
  // leader that takes runs over, and each is left out by letting it do so.
  'only-the-term-before': {
    rule: 'no run counts that the leader before did not know',
    harm: /a later run has undone/,
    bounds: under('fail-over', 'fail-over'),
  },
  'ended-session-named': {
    rule: 'no run of the leader before counts, whose session may have ended there',
    harm: /a later run has undone/,
    bounds: under('silence', 'fail-over'),
  },
  'free-after-commit': {
    rule: 'a key is free only when all of its run is committed',
    harm: /1 starts while 0 is open/,
    bounds: under(),
  },
  'attempt-named': {
    rule: 'a failure names its attempt, by the token',
    harm: /counts twice/,
    bounds: under('failure'),
  },
  'repeated-ack-is-done': {
    rule: 'an ack that is repeated while its run goes on is not answered as lost',
    harm: /1 is never settled/,
    bounds: under(),
  },
  'tell-on-new-connection': {
    rule: 'on a new connection the answers that never came are taken back',
    harm: /0 is never settled/,
    bounds: under('connection'),
  },
  'nothing-told-later': {
    rule: 'only the first word on a new connection takes answers back',
    harm: /starts too often/,
    bounds: { ...under('connection'), attempts: 1 },
  },
  'new-session-has-nothing': {
    rule: 'a new session starts with nothing',
    harm: /knows its run is over/,
    bounds: under('silence'),
  },
  'reset-ends-runs': {
    rule: 'a reset ends all runs',
    harm: /not handled again after a reset/,
    bounds: under('reset'),
  },
  'nothing-of-older-terms': {
    rule: 'a member that has seen a term keeps and takes nothing of older ones',
    harm: /knows its run is over/,
    bounds: under('fail-over'),
  },
  'alone-after-an-attempt': {
    rule: 'a record with an attempt is handed out alone',
    harm: /0 is a dead letter, and has never failed/,
    bounds: { ...under(), killer: 1 },
  },
}
