// Bugs in named timers, schedules and the delayed records of transactions. Plans of the kind `sim-timers` must find
// them. Where `apply` would halt at the wrong entry, that check is removed too, so that the checker must find the harm.
import { inFile, type Mutant } from './mutant.ts'

const inPartition = (name: string) => inFile(`node/src/partition/${name}.ts`)
const inTicks = inPartition('held/ticks')
const inDelays = inPartition('parts/delays')
const inTransactionRules = inPartition('held/transaction-rules')

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'overdue-tick-missing',
    harm: 'only the latest of several overdue ticks is written',
    patches: [
      inTicks(
        'turn.due = result.value',
        'turn.due = result.value; turn.due.ticks.splice(0, turn.due.ticks.length - 1)',
      ),
    ],
    says: /the tick of .* is missing/,
  },
  {
    name: 'tick-doubled',
    harm: 'a new leader writes the last tick of its predecessor again',
    patches: [
      inTicks(
        '    if (skipped === 0) return true\n',
        `    const { lastTickMs, throughMs } = draft.part(schedules).get(number)!
    const isInherited = lastTickMs === throughMs && !this.planned?.has(number)
    this.planned = (this.planned ?? new Set()).add(number)
    if (isInherited && skipped === 0) ticks.unshift(lastTickMs)
    if (skipped === 0) return true\n`,
      ),
      inPartition('parts/schedules')('throughMs <= schedule.throughMs || ', ''),
      inDelays(' || change.throughMs < record.dueMs', ''),
    ],
    says: /the tick of .* is doubled/,
  },
  {
    name: 'replaced-timer-fires',
    harm: 'a replaced timer loses its name, but stays pending',
    patches: [
      inDelays("change.kind === 'cancel' || change.kind === 'replace'", "change.kind === 'cancel'"),
    ],
    says: /of timer-\d+ fires after .* has replaced it/,
  },
  {
    name: 'cancelled-timer-fires',
    harm: 'a cancel frees the name of a timer and reports success, but leaves its record pending',
    patches: [
      inDelays(
        "      this.#remove(record)\n      if (change.kind === 'cancel')",
        "      if (change.kind === 'replace') this.#remove(record)\n      if (change.kind === 'cancel')",
      ),
      inDelays(
        "invariant(!this.wasCancelled(record.number), 'a cancelled record is not held')",
        '',
      ),
    ],
    says: /of timer-\d+ fires after it was cancelled/,
  },
  {
    name: 'aborted-delay-delivered',
    harm: 'a partition that holds only delayed records of a transaction keeps them at the rollback',
    patches: [
      inTransactionRules(
        "  draft.add({ kind: 'decide', id, commits: false })\n",
        `  const parts = table.get(id)?.places.length
  const commits = draft.part(heldDelays).of(id).length === parts
  draft.add({ kind: 'decide', id, commits })
  if (commits) activateDelays(id, draft)\n`,
      ),
      inTransactionRules(
        "import { holds } from '../parts/holds.ts'\n",
        "import { holds } from '../parts/holds.ts'\nimport { heldDelays } from '../parts/held-delays.ts'\n",
      ),
    ],
    says: /fires although its call was refused or aborted/,
  },
  {
    name: 'cancel-overtakes-commit',
    harm: 'a cancel does not wait for the undecided transaction that sets its timer',
    patches: [
      inPartition('held/timer-rules')(
        "  if (draft.part(heldDelays).holdsName(hash)) return 'open'\n",
        '',
      ),
    ],
    says: /fires after a cancel has missed it|returns false, although/,
  },
  {
    name: 'committed-cancellation-ignored',
    harm: 'the commit of a transaction leaves the timer that it cancels pending',
    patches: [
      inPartition('held/held-delay-rules')(
        "freeName(draft, 'cancel', required(hash, 'a cancellation has a name'), order)",
        '',
      ),
    ],
    says: /after .* has cancelled it/,
  },
  {
    name: 'pause-lost-at-change',
    harm: 'a paused schedule ticks again when its definition changes',
    patches: [
      inPartition('held/schedule-rules')('draft.part(schedules).isPaused(old.number)', 'false'),
    ],
    says: /ticks while it is paused/,
  },
]

export const timerMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-timers',
  budget: { plans: 30, cpuSeconds: 150 },
}))
