// Mutants for transactions, half messages, delays and idempotency keys, in node and client. Most
// omit a clause of the models in held-model/. Where `apply` would halt at the wrong entry, that
// check is removed too, so that the history checkers must find the harm.
import { inFile, type Mutant } from './mutant.ts'

const inPartition = (name: string) => inFile(`node/src/partition/${name}.ts`)
const inRules = inPartition('held/transaction-rules')
const inService = inPartition('held/held-service')
const inHolds = inPartition('parts/holds')
const inCommits = inPartition('parts/commits')

/** A decided half message can be decided again, and then has its batches back. */
const reopened = (state: 'committed' | 'aborted') => [
  // A decision is stored packed and has no room for its hold, so the build keeps the holds in a map of its own.
  inHolds(
    'committed === true,\n      isHalf,\n',
    'committed === true,\n      isHalf, kept: endedHolds.set(id, hold),\n',
  ),
  inHolds('const unasked: Checks', 'const endedHolds = new Map()\nconst unasked: Checks'),
  inHolds('  checkInvariants(): void {\n', '  checkInvariants(): void {\n    return\n'),
  inHolds(
    '  all(): Iterable<Hold> {',
    `  ended(id) {
    const decision = this.#decided.get(id)
    return decision?.isHalf && !this.get(id) && this.stateOf(id) === '${state}' ? endedHolds.get(id) : undefined
  }
  all(): Iterable<Hold> {`,
  ),
  inHolds(
    '    const state = this.stateOf(id)\n',
    `    if (this.ended(id)) this.#held.set(id, { ...this.ended(id), committed: false })
    const state = this.stateOf(id)\n`,
  ),
  inRules(
    'const hold = table.get(id)\n  if (hold === undefined || hold.committed)',
    'const hold = table.ended(id) ? { ...table.ended(id), committed: false } : table.get(id)\n  if (hold === undefined || hold.committed)',
  ),
]

/** Requests that consist of this kind of operation wait for no entry. */
const answeredAtOnce = (kind: string) =>
  inService(
    'request.index = draft.index',
    `request.index = draft.index
      if (request.operations.every(({ kind }) => kind === '${kind}')) {
        const { done, results } = request
        request.done = () => {}
        this.leadership.runLater(() => done(results))
      }`,
  )

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'hold-after-deadline',
    harm: 'a late copy of a hold is taken when its release is forgotten',
    patches: [
      inRules("if (table.passed.has(id)) return 'aborted'", ''),
      inHolds('if (this.passed.has(id))', 'if (false)'),
    ],
    says: /is held again/,
  },
  {
    name: 'commit-after-deadline',
    harm: 'a transaction commits that its holders may have dropped',
    patches: [inCommits('return lateMs >= 0 || this.isClosed', 'return this.isClosed')],
    says: /is committed when it counts as aborted/,
  },
  {
    name: 'aborted-before-deadline',
    harm: 'a holder whose clock is ahead drops what then commits',
    patches: [
      inRules(
        'return draft.part(commits).stateOf(id)',
        "return draft.part(commits).stateOf(id).replace('open', 'aborted')",
      ),
    ],
    says: /aborted while it can still commit|is committed, and lost/,
  },
  {
    name: 'forgotten-before-released',
    harm: 'a holder that was away never gets its part of a commit',
    patches: [
      inService(
        'this.#notifier.add(takeApplied(this.#proposed, index))',
        '{ const due = takeApplied(this.#proposed, index); this.#finished.push(...due.map(({ id }) => id)); this.#notifier.add(due) }',
      ),
      inService('this.#finished.push(...ids)', ''),
    ],
    says: /is committed, and (lost|not readable)|forgotten too soon|before it is readable/,
  },
  {
    name: 'told-again-too-late',
    harm: 'a transaction stays half readable long after a fault has ended',
    patches: [
      inPartition('held/commit-notifier')(
        'Math.min(2 * pauseMs + pauseMsMin, pauseMsMax)',
        '12_000',
      ),
    ],
    says: /is committed, and not readable within 5000 ms/,
  },
  {
    name: 'forgotten-is-aborted',
    harm: 'a late copy of a commit that has counted is told that it has not',
    patches: [inCommits("if (lateMs >= limits.commitMemoryMs) return 'unknown'", '')],
    says: /is answered aborted and is committed/,
  },
  {
    name: 'drop-after-commit',
    harm: 'a client without an answer drops a part of what is committed',
    patches: [
      inFile('client/src/core/transact/transaction.ts')(
        '(this.#uncertain) this.#end(undecided(',
        '(this.#uncertain) this.#drop(), this.#end(undecided(',
      ),
    ],
    says: /is committed, and lost/,
  },
  {
    name: 'refusal-not-logged',
    harm: 'a client drops its holds while nothing in the log refuses a copy of its commit',
    patches: [inRules("draft.add({ kind: 'refuse', id })", '')],
    says: /no entry refuses a late copy/,
  },
  {
    name: 'commit-without-lease',
    harm: 'the output of a message commits without its ack',
    patches: [inRules("if (settled === 'lost') {", 'if (false) {')],
    says: /is committed (apart from its ack|twice)/,
  },
  {
    name: 'topic-goes-at-once',
    harm: 'the deletion of a topic takes a part of a transaction in another one',
    patches: [
      inFile('node/src/metadata/metadata-request.ts')(
        'if (atOnce || topic === undefined',
        'if (true || topic === undefined',
      ),
    ],
    says: /is committed, and (lost|not readable)/,
  },
  {
    name: 'second-commit-delivers',
    harm: 'a half message whose commit is repeated is delivered twice',
    patches: reopened('committed'),
    says: /is readable twice/,
  },
  {
    name: 'commit-after-rollback',
    harm: 'a half message is delivered that was rolled back',
    patches: reopened('aborted'),
    says: /is decided both ways/,
  },
  {
    name: 'begin-not-durable',
    harm: 'the work of a half message begins while the message may still be lost',
    patches: [answeredAtOnce('half')],
    says: /before it is durable/,
  },
  {
    name: 'check-not-durable',
    harm: 'a check is sent that the next leader may not count',
    patches: [answeredAtOnce('check')],
    says: /is sent before its entry is committed/,
  },
  {
    name: 'check-after-decision',
    harm: 'a half message that is decided is asked about again',
    patches: [
      inPartition('checks/producer-members')(
        'const checks = this.#takeChecks()',
        `const fresh = this.#takeChecks()
    const checks = [...fresh, ...(this.before ?? [])]
    this.before = fresh`,
      ),
    ],
    says: /is sent after the decision/,
  },
  {
    name: 'never-unanswered',
    harm: 'a half message that nobody can be asked about never shows as unanswered',
    patches: [inPartition('checks/watched-half')("? 'wait' : 'give-up'", "? 'wait' : 'rest'")],
    says: /is not unanswered/,
  },
  {
    name: 'half-overtakes',
    harm: 'two changes of one row are delivered the wrong way round',
    patches: [inPartition('held/release-order')('if (queued.behind === 0) this', 'this')],
    says: /overtakes .* of its key/,
  },
  {
    name: 'delay-ends-early',
    harm: 'a delayed record is released with one that is due before it',
    patches: [
      inPartition('held/due-records')('firstDueMs <= nowMs &&', 'firstDueMs <= nowMs + 20 &&'),
      inPartition('held/due-records')('if (dueMs <= nowMs) return false', 'return false'),
    ],
    says: /is early by/,
  },
  {
    name: 'delayed-key-forgotten',
    harm: 'a reminder that is sent twice while it waits comes twice',
    patches: [
      inPartition('parts/idempotency-keys')(
        '? stored : this.#delayed.get(key)',
        '? stored : undefined',
      ),
    ],
    says: /repeats the idempotency key/,
  },
]

export const heldMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-held',
  budget: { plans: 100, cpuSeconds: 400 },
}))
