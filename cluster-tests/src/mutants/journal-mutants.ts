// Bugs in the continuous backup and the standby. The scenes with which the plans of the kind `sim-journal` begin must find them.
import { inFile, type Mutant } from './mutant.ts'

const inBackup = (name: string) => inFile(`backup/src/${name}.ts`)

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'point-published-early',
    harm: 'a restore point gets its name before its entries are durable',
    patches: [
      inBackup('continuous/journal-writer')('yield* changing((done) => open.file.sync(done))', ''),
    ],
    says: /is published before its content is synced/,
  },
  {
    name: 'journal-chain-unchecked',
    harm: 'a reader of the journal does not check the hash chain of the entries',
    patches: [
      inBackup('journal/unpacked-log')(
        'const fault = verifyEntry(this.#last, entry)',
        'const fault = undefined',
      ),
    ],
    says: /does not name the damaged object/,
  },
  {
    name: 'base-after-point',
    harm: 'a restore point builds on a backup that was taken after it',
    patches: [inBackup('journal/points')('if (isPartlyAfter(shards, point.logs)) continue', '')],
    says: /which ends after it/,
  },
  {
    name: 'pruning-spares-nothing',
    harm: 'pruning deletes the files that another run in the same bucket uses',
    patches: [
      inBackup('files/prune')(
        'sparedIn(listed.manifests, baseIds)',
        '{ sequence: Infinity, sinceMs: Infinity }',
      ),
    ],
    says: /data\/[0-9a-f]{64}(?: is missing|, which is not stored)/,
  },
  {
    name: 'unstored-point-reported',
    harm: 'a round counts as stored although only some of the logs are unchanged',
    patches: [
      inBackup('continuous/rounds')('#changed.size === 0 &&', '#changed.size < cut.logs.length &&'),
    ],
    says: /reports what is not stored/,
  },
  {
    name: 'prepared-segment-kept',
    harm: 'a node keeps the segments that its standby has prepared beyond the restore point',
    patches: [
      inBackup('prepared/prepared-log')(
        '!isSameMark(lastOf(extent), end)',
        'lastOf(extent).index < end.index',
      ),
    ],
    says: /differs from that of a plain restore/,
  },
]

export const journalMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-journal',
  // The scenes return every 50 seeds, and two of these bugs show in only some runs of their scene.
  budget: { plans: 210, cpuSeconds: 900 },
}))
