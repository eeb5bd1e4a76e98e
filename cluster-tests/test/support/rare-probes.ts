// Branches and sites that 100 plans without damage may miss. All others must be met: a mix of plans
// that no longer gets there proves less than it seems to. Long runs ask more, of every site.
import { type PlanKind, type ProbeName, probeNames, type Totals } from 'quorate/laboratory'

const rare: ReadonlySet<ProbeName> = new Set<ProbeName>([
  // Nobody asks for metrics under the faults of a plan: node/test/node/background.test.ts does.
  'background.metrics',
  'client.redirected',
  'compaction.whole-batch',
  'compaction.yielded-to-group',
  'held.ended-while-copied',
  // Only plans with small tables fill them: test/full/small-tables.test.ts has them.
  ...probeNames.filter((name) => name.startsWith('limit.')),
  'membership.hand-over-left-out',
  // Only plans with tiny tables evict: test/full/evictions.test.ts has them.
  'partition.producer-evicted',
  'partition.producer-restored',
  'partition.transactional-id-evicted',
  'partition.producer-fenced',
  'partition.producer-unknown',
  'partition.retired-while-read',
  'partition.sequence-refused',
  'raft.ack-capped',
  'raft.campaign-at-once',
  'raft.fence-passed',
  'raft.fence-raised',
  'raft.hand-over-damaged',
  'raft.joint-left-by-another',
  'raft.leader-left',
  'raft.quarantined',
  'raft.round-dropped',
  'raft.round-found',
  'raft.round-in-term',
  'raft.round-without-lost',
  'raft.snapshot-chunk-small',
  'raft.snapshot-installed',
  'raft.snapshot-resumed',
  'raft.snapshot-started',
  'raft.tail-recovered',
  'raft.tail-unknown',
  'raft.transfer-expired',
  'raft.voter-from-learner',
  'replica.apply-read-outdated',
  'replica.snapshot-instead',
  'replicas.amnesiac',
  // It needs a tiny `pendingBytesMax`, as in cluster-tests/test/full/limits.test.ts.
  'storage.append-dropped',
  'storage.disk-full',
  'storage.record-lost',
  'storage.torn-batch-dropped',
  'storage.writable-again',
  'storage.write-again',
])

/** What needs more time than an ordinary plan has. */
const ofOtherKind: Readonly<Partial<Record<ProbeName, PlanKind>>> = {
  'background.scrub': 'sim-life',
  'delivery.among-survivors': 'sim-streams',
  'storage.index-thinned': 'sim-mixed',
}

function kindOf(name: ProbeName): PlanKind {
  if (name.startsWith('held.')) return 'sim-held'
  return ofOtherKind[name] ?? (name.startsWith('delivery.') ? 'sim-groups' : 'sim')
}

/** What the plans of a kind must meet, and these did not. */
export function missed(kind: PlanKind, { coverage }: Totals): readonly ProbeName[] {
  const due = probeNames.filter((name) => !rare.has(name) && kindOf(name) === kind)
  return due.filter((name) => coverage[name] === 0)
}

/** One line: in how many plans the rare ones were met. */
export function rareLine({ coverage }: Totals): string {
  const counts = [...rare].map((name) => `${name} ${coverage[name]}`)
  return `rare probes, plans that met them: ${counts.join(', ')}`
}
