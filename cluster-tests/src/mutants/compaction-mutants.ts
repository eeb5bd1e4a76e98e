// Bugs in compaction. Plans of the kind `sim-streams` must find them.
import { inFile, type Mutant } from './mutant.ts'

const inPlan = inFile('node/src/partition/compaction/pass-plan.ts')
const inPass = inFile('node/src/partition/compaction/pass.ts')
const inKept = inFile('node/src/partition/parts/kept.ts')
const inReads = inFile('node/src/partition/reading/log-reads.ts')
const inReplay = inFile('backup/src/replay/replay.ts')

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'compaction-skips-unchecked-range',
    harm: 'a pass leaves an old value of a key, which returns once its tombstone has expired',
    patches: [
      inPlan('range.checkedTo < end ||', ''),
      inKept("invariant(checkedTo >= this.end, 'no covered record replaces a kept one')", ''),
    ],
    says: /leaves the record \d+, which the covered record \d+ replaces/,
  },
  {
    name: 'tombstone-expires-in-first-pass',
    harm: 'a reader that has seen a value never learns that its key was deleted',
    patches: [
      inPass(
        'hasExpired(facts, record.keptMs)',
        'hasExpired(facts, record.isTombstone ? record.storedMs : 0)',
      ),
    ],
    says: /a tombstone in its first pass/,
  },
  {
    name: 'group-skips-survivors',
    harm: 'a new group takes all survivors after the first range for removed, and loads an incomplete table',
    patches: [inReads('const to = Math.min(end, range.nextOffset)', 'const to = end')],
    says: /has loaded the table without the record/,
  },
  {
    name: 'salvage-lacks-kept-range',
    harm: 'a recovery counts a log as whole although it lacks records that compaction has kept',
    patches: [
      inReplay('return isCompacted && retirableRoll(machine).index < index', 'return false'),
    ],
    says: /after a restore, in the compacted topic/,
  },
]

export const compactionMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-streams',
  budget: { plans: 12, cpuSeconds: 120 },
}))
