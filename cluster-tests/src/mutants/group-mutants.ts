// Mutants for groups, in node and client. They cover the clauses that the model can omit
// (group-model/clauses.ts), and what it does not model: cut keys, retention and dead letters.
import { inFile, type Mutant, type Patch } from './mutant.ts'

const inNode = (name: string) => inFile(`node/src/partition/delivery/${name}.ts`)
const inLeases = (name: string) => inFile(`node/src/partition/leases/${name}.ts`)
const inDeadLetters = (name: string) => inFile(`node/src/partition/dead-letters/${name}.ts`)
const inClient = (name: string) => inFile(`client/src/core/group/${name}.ts`)

/** A patch that credits a settlement of an unknown run to the run that holds its record. */
const anyRun = (when: string): Patch =>
  inLeases('leases')(
    'const run = this.runOf(settlement.token)\n',
    `const run = this.runOf(settlement.token) ?? this.runs().find((each) =>
      ${when} && each.leased > 0 && this.#window.offsetAt(this.#window.firstOf(each.key)) === offset)\n`,
  )

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'settled-out-of-order',
    harm: 'an ack that overtakes an earlier one of its key counts',
    patches: [inLeases('leases')('if (offset > first) return this.#early(run, offset)', '')],
    says: /is settled or fails before/,
  },
  {
    name: 'ended-run-goes-on',
    harm: 'a record that was under way starts although the one before it has failed',
    patches: [inClient('lease')('if (this.session.endedRuns.has(taken)) return false', '')],
    says: /starts before the handler of/,
  },
  {
    name: 'unknown-run-counts',
    harm: 'a late ack settles what has to be handled again',
    patches: [anyRun("kind === 'ack'")],
    says: /without an ack of its last lease|confirmed before its commit/,
  },
  {
    name: 'older-term-counts',
    harm: 'a new leader takes an ack of a run of an earlier one',
    patches: [
      anyRun("kind === 'ack' && settlement.term !== this.#context.term"),
      inNode('group-delivery')('settlement.term !== this.term || ', ''),
    ],
    says: /without an ack of its last lease/,
  },
  {
    name: 'free-before-commit',
    harm: 'a key goes to another run while a new leader could still lose what the last one did',
    patches: [
      inLeases('leases')(
        'if (run.leased > 0 || run.uncommitted > 0) return',
        'if (run.leased > 0 || !this.#byToken.has(run.token)) return',
      ),
    ],
    says: /not in the same run|while somebody has it/,
  },
  {
    name: 'failure-counts-twice',
    harm: 'a failure that arrives again ends the next attempt too',
    patches: [anyRun("kind === 'fail'")],
    says: /is charged an attempt/,
  },
  {
    name: 'lost-answer-kept',
    harm: 'records that were lost with a connection stay leased for ever',
    patches: [inNode('open-takes')('leases.giveBack(run, offset + at)', 'continue')],
    says: /is never settled/,
  },
  {
    name: 'told-later-counts',
    harm: 'any session request takes back what is on its way to the member',
    patches: [
      inNode('sessions')(
        'if (isNew) this.#moveTo(caller)',
        'if (isNew) this.#moveTo(caller)\nelse this.#takes.takeBack()',
      ),
    ],
    says: /while somebody has it|again after its ack/,
  },
  {
    name: 'new-session-keeps-records',
    harm: 'handlers of an ended session are not aborted',
    patches: [
      inClient('session')(
        'this.#settlements.loseAll()\n    for (const member of this.#members.values()) {\n      member.loseAll(',
        'this.#settlements.loseAll()\n    for (const member of this.#members.values()) {\n      void (',
      ),
    ],
    says: /has begun a new session/,
  },
  {
    name: 'reset-keeps-runs',
    harm: 'what members had before a reset stays leased, and counts after it',
    patches: [inNode('group-delivery')('offset })\n    this.beginAnew()', 'offset })')],
    says: /without an ack of its last lease|in no state or in two/,
  },
  {
    name: 'older-term-handled',
    harm: 'a member goes on with what an earlier leader gave it',
    patches: [
      inClient('consumed-topic')('return term === known', 'return true'),
      inClient('consumed-topic')(
        'this.subscriptions) {\n      for (const member of members.values()) member.loseBefore(partition, term)',
        'this.subscriptions) {\n      for (const member of members.values()) continue',
      ),
    ],
    says: /of a later term|starts beside/,
  },
  {
    name: 'retry-not-alone',
    harm: 'a record with an attempt is blamed again when the next one ends the process',
    patches: [
      inLeases('hand-out')('if (attempts > 0) leases.end(run)', 'if (false) leases.end(run)'),
    ],
    says: /shares a run/,
  },
  {
    name: 'cut-key-forgotten',
    harm: 'a new leader never hands out the records of a key that was cut',
    patches: [inLeases('cut-keys')('of context.cursor.cuts)', 'of [])')],
    says: /not in the same run|is never settled/,
  },
  {
    name: 'cut-key-overtaken',
    harm: 'a new record of a cut key gets a place before the earlier ones',
    patches: [inLeases('window-filler')('return offset >= cut.from', 'return false')],
    says: /not in the same run/,
  },
  {
    name: 'group-holds-nothing',
    harm: 'retention takes unsettled records of a topic that keeps them',
    patches: [inNode('retention-pins')("unsettled === 'expire'", "unsettled !== 'never'")],
    says: /that the topic keeps/,
  },
  {
    name: 'failed-record-retired',
    harm: 'retention takes a record that has failed for good, and nobody is told',
    patches: [
      inFile('node/src/partition/cursors/cursor.ts')('cursor.failures.dead[0]?.offset ?? ', ''),
    ],
    says: /by retention in silence/,
  },
  {
    name: 'moved-after-reset',
    harm: 'a record gets a copy among the dead letters although a reset has brought it back',
    patches: [inDeadLetters('mover')("if (!areDead) return 'lost'", '')],
    says: /is moved, and is no dead letter/,
  },
  {
    name: 'replayed-twice',
    harm: 'two requests at once both replay or discard one dead letter',
    patches: [inDeadLetters('dead-letter-index')('this.#stillDead(chosen)', 'chosen')],
    says: /is not dead at its/,
  },
  {
    name: 'successor-delivers-at-once',
    harm: 'two leaders deliver the records of one key at the same time',
    patches: [inNode('delivery-service')(' + node.overlapMs', '')],
    says: /successor already delivers/,
  },
]

export const groupMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-groups',
  budget: { plans: 200, cpuSeconds: 300 },
}))
