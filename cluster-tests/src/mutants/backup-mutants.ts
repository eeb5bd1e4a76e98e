// Bugs in backups, recovery and restores. The scenes with which the plans of the kind `sim-backup` begin must find them.
import { inFile, type Mutant } from './mutant.ts'

const inSource = (name: string) => inFile(`node/src/${name}.ts`)
const inBackup = (name: string) => inFile(`backup/src/${name}.ts`)
const inCut = inSource('handlers/backup/cut')
const inPause = inSource('partition/cut/node-pause')
const inWriter = inBackup('files/writer')
const inEntries = inSource('partition/restore/restore-entries')
const inMetadata = inBackup('restore/restored-metadata')

const noInstant = /shows no instant/

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'cut-resumed-early',
    harm: 'the leaders of a node resume as soon as it has reported their indexes',
    patches: [
      inPause(
        '    const pause = { id, leaders }\n',
        '    const pause = { id, leaders }\n    for (const { leader } of leaders) leader.resume()\n',
      ),
    ],
    says: noInstant,
  },
  {
    // The node that takes the cut gives up before a pause can expire, unless it is frozen itself. That limit goes too.
    name: 'expired-pause-counted',
    harm: 'a cut counts the indexes of a node whose pause has expired',
    patches: [
      inPause('leader.resume()\n    this.#pause = undefined', 'leader.resume()\n    '),
      inCut('const answerShare = 0.8', 'const answerShare = 8'),
    ],
    says: noInstant,
  },
  {
    name: 'cut-leader-unconfirmed',
    harm: 'a cut counts the index of a leader that has been replaced',
    patches: [inPause('isConfirmed ? at.index : notConfirmed', 'at.index')],
    says: noInstant,
  },
  {
    name: 'cut-confirmed-by-old-heartbeat',
    harm: 'a node heartbeat from before the pause confirms a leader that has been replaced',
    patches: [inPause('const sequence = this.#beat()', 'const sequence = 0')],
    says: noInstant,
  },
  {
    name: 'metadata-before-cut',
    harm: 'a backup has the metadata from before its cut',
    patches: [
      inCut(
        '  const before = topicsOf(context.metadata())\n',
        `  const before = topicsOf(context.metadata())
  const early = context.metadata().constructor.restore(context.metadata().snapshot())\n`,
      ),
      inCut('const metadata = context.metadata()\n', 'const metadata = early\n'),
      inCut(
        'topicRows(context, reports',
        'topicRows({ ...context, metadata: () => early }, reports',
      ),
    ],
    says: /lacks metadata entry/,
  },
  {
    name: 'files-reused-unchecked',
    harm: 'a backup reuses stored entries that the cluster has overwritten',
    patches: [inBackup('online/reusing-copy')('sameChain(point.chain, mark.chain)', 'true')],
    says: /was never committed|healed cluster cannot be backed up/,
  },
  {
    name: 'manifest-published-first',
    harm: 'a manifest is published before the names of its data files are durable',
    patches: [
      // The line that follows, which syncs the directory of the data files, becomes the body of the function.
      inWriter(
        'else this.#checkShared(listed, id, files)\n',
        'else this.#checkShared(listed, id, files)\nconst syncData = () =>\n',
      ),
      inWriter(
        'disk.renameSync(temporary, path)\n',
        'disk.renameSync(temporary, path)\nsyncData()\n',
      ),
    ],
    says: /is published before its data is synced/,
  },
  {
    name: 'salvage-drops-tail',
    harm: 'a recovery drops the entries that it does not know to be committed',
    patches: [inBackup('salvage/survivor')('walEntries.map(({ entry }) => entry)', '[]')],
    says: /the recovery loses the committed entry/,
  },
  {
    name: 'torn-transaction-unreported',
    harm: 'the report of a recovery leaves out torn transactions',
    patches: [
      inBackup('replay/build-report')(
        'listed.map((mismatch) => transactionOf(',
        '[].map((mismatch) => transactionOf(',
      ),
    ],
    says: /the torn transaction \S+ is not reported/,
  },
  {
    name: 'dead-letters-unreconciled',
    harm: 'a partition and its dead-letter queue keep different counts after a recovery',
    patches: [inEntries('const moved = movedCounts(machine, restore)', 'const moved = []')],
    says: /dlq-\w+ \S+ fails|but their queue counts/,
  },
  {
    name: 'cluster-id-kept',
    harm: 'a restored cluster has the id of the old one',
    patches: [
      inBackup('restore/restore-plan')(
        '  const { backup, old } = metadataOf(point, request)\n',
        '  const { backup, old } = metadataOf(point, request)\n  plan = { ...plan, clusterId: old.clusterId }\n',
      ),
    ],
    says: /has the id of the old cluster/,
  },
  {
    name: 'mark-scope-changed',
    harm: 'the marks of a restored group are no longer found',
    patches: [
      inSource('handlers/consumers/join')(
        'context.cluster.topicIds.issuerOf(id)',
        'context.cluster.topicIds.issuerOf(Infinity)',
      ),
    ],
    says: /had the mark scope/,
  },
  {
    name: 'offsets-not-advanced',
    harm: 'a restored partition issues the offsets of the lost history again',
    patches: [inEntries('const offset = restoredOffset(restore, used)', 'const offset = used + 1')],
    says: /the offsets of \S+ continue at/,
  },
  {
    name: 'delayed-numbers-not-advanced',
    harm: 'a saved delay id of the lost history cancels another record',
    patches: [
      inEntries(
        'const delayedNumber = offset\n',
        'const delayedNumber = machine.part(delays).nextNumber\n',
      ),
    ],
    says: /the delayed numbers of \S+ continue at/,
  },
  {
    name: 'producer-ids-not-advanced',
    harm: 'a restored cluster issues the producer ids of the lost history again',
    patches: [
      inMetadata(
        'nextProducerId = restoreTimeMs * 1000',
        'nextProducerId = old.state.nextProducerId',
      ),
    ],
    says: /the producer ids continue at/,
  },
  {
    name: 'partition-term-not-advanced',
    harm: 'a restored partition elects leaders in the terms of the lost history',
    patches: [inEntries('applied.term + termsSkipped', 'applied.term')],
    says: /the terms of (?!0-0)\S+ continue at/,
  },
  {
    name: 'metadata-term-not-advanced',
    harm: 'the restored metadata log elects leaders in the terms of the lost history',
    patches: [inMetadata('old.applied.term + termAdvance', 'old.applied.term')],
    says: /the terms of 0-0 continue at/,
  },
  {
    name: 'metadata-index-not-advanced',
    harm: 'new topics and groups get the ids of lost ones',
    patches: [inMetadata(' + indexAdvance + Math.floor(calendarJumpMs / 1000)', ' + 1')],
    says: /but the lost history has reached the id/,
  },
  {
    name: 'calendar-jump-omitted',
    harm: 'the records of an old backup expire as soon as it is restored',
    patches: [
      inEntries(
        'const calendarJumpMs = Math.max(0, appendTimeMs',
        'const calendarJumpMs = 0 * Math.max(0, appendTimeMs',
      ),
    ],
    says: /has expired because its backup was old/,
  },
  {
    name: 'restored-half-rolled-back',
    harm: 'a check rolls back a restored half message whose database row was cleaned up',
    patches: [
      inSource('partition/checks/watched-half')(
        "decision === 'rollback' && hold.restored",
        'false',
      ),
    ],
    says: /a check has rolled back the restored half message/,
  },
]

export const backupMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-backup',
  budget: { plans: 6, cpuSeconds: 30 },
}))
