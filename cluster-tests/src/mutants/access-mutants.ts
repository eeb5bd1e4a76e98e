// Bugs in how nodes keep the users and the lock. Each lets a node admit a client that it must refuse. Fault plans
// that change users must find them.
import { inFile, type Mutant } from './mutant.ts'

const inAccess = inFile('node/src/duties/node-access.ts')

const bugs: readonly Omit<Mutant, 'kind' | 'budget' | 'says'>[] = [
  {
    name: 'removal-confirmed-unwritten',
    harm: 'a node confirms the removal of a user before it is on disk, and a power cut brings the user back',
    patches: [
      inAccess('savedIndex: this.#savedIndex,', 'savedIndex: this.#current.table?.index ?? -1,'),
    ],
  },
  {
    name: 'access-file-ignored',
    harm: 'a restarted node is open until its metadata has caught up',
    patches: [inAccess('tableWithoutFile(parts) : found', 'tableWithoutFile(parts) : openTable')],
  },
  {
    name: 'added-node-starts-open',
    harm: 'a node that joins a locked cluster admits everybody at first',
    patches: [inAccess('isBelow && hasTakenPart(parts) ?', 'isBelow || !hasTakenPart(parts) ?')],
  },
  {
    name: 'lost-table-from-old-metadata',
    harm: 'a node whose access table is damaged trusts metadata that has not caught up',
    patches: [inAccess('health.isCaughtUp', 'true')],
  },
]

export const accessMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-membership',
  budget: { plans: 200, cpuSeconds: 300 },
  says: /whose removal is confirmed|after the lock is confirmed/,
}))
