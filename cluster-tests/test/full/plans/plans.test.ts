// Runs a fixed sample of random fault plans of every kind. The sample guards against regressions, while the nightly
// workflow and `npm run chaos -- sim` search for new bugs with new seeds. The long tier runs the whole sample. The full
// tier runs the first plans of each kind, and further ones until they have reached every required probe.
import { faultTable, type PlanKind, planKinds, planOfSeed, type Totals } from 'quorate/laboratory'
import { afterAll, describe, expect, test } from 'vitest'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { backgroundWorkers } from '../../support/background-workers.ts'
import { runPlans, type SampleSize, seedsOf } from '../../support/plans.ts'
import { missed } from '../../support/rare-probes.ts'

/**
 * The size and the seeds of the sample for each kind of fault plan. Each seed generates one plan. A mutant is a
 * deliberate bug in the broker (src/mutants), and a seed detects it if its plan fails when that bug is present.
 */
const samples: Readonly<Record<PlanKind, SampleSize>> = {
  // Seed 42 injects the faults `ring` and `isolate-majority`. Seeds 57, 62 and 217 each detect a mutant.
  sim: { plansMin: 29, plansMax: 400, chosenSeeds: [42, 57, 62, 217], promisingSeeds: [49] },
  // Seed 49 detects the mutant `damage-ends-the-log`.
  'sim-storage': { plansMin: 12, plansMax: 120, chosenSeeds: [49] },
  'sim-beyond': { plansMin: 12, plansMax: 120 },
  // Seed 45 detects the mutant `learner-counted`.
  'sim-membership': { plansMin: 10, plansMax: 120, chosenSeeds: [45], promisingSeeds: [14] },
  // Seeds 11 and 25 inject the faults `replay-old-messages` and `pause-reader`. Seed 19 shrinks the sparse index.
  'sim-mixed': { plansMin: 10, plansMax: 120, chosenSeeds: [11, 19, 25], promisingSeeds: [21] },
  'sim-shaped': { plansMin: 12, plansMax: 120 },
  // Each soak test simulates days of a cluster, and costs as much as several other plans.
  'sim-life': { plansMin: 2, plansMax: 6 },
  // Seeds 21 and 24 inject the faults `misdirect-read`, `alter-topic` and `slow-disk`. Seeds 33, 59 and 125 each detect
  // a mutant. In seed 201, failing keys fill a window.
  'sim-groups': { plansMin: 20, plansMax: 120, chosenSeeds: [21, 24, 33, 59, 125, 201] },
  // These seeds draw each scene, and a few plans of other kinds.
  'sim-held': { plansMin: 20, plansMax: 120 },
  // Seed 73 detects the mutant `settings-outlive-member`. Seeds 505 to 517 roll a deploy back, and reset a group.
  'sim-combined': {
    plansMin: 27,
    plansMax: 240,
    chosenSeeds: [73, 505, 515, 517],
    promisingSeeds: [56, 67],
  },
  // These seeds draw one plan of each kind but `sim-life`.
  'sim-fabric': { plansMin: 9, plansMax: 9 },
  // These seeds build on every kind but `sim-life`. With the promising ones, a node receives timers in a snapshot.
  'sim-timers': { plansMin: 12, plansMax: 90, promisingSeeds: [70, 90] },
  // Odd seeds lose each of three zones in turn, and even seeds change the membership.
  'sim-zones': { plansMin: 6, plansMax: 6 },
  // These seeds draw each of the six scenes, and then build on other kinds.
  'sim-backup': { plansMin: 10, plansMax: 31 },
  'sim-mistakes': { plansMin: 8, plansMax: 24 },
  // These seeds draw each of the eight scenes, and then build on each of nine other kinds.
  'sim-kafka': { plansMin: 17, plansMax: 49 },
  // These seeds draw each scene, and then build on plans of `sim-kafka`.
  'sim-streams': { plansMin: 10, plansMax: 30 },
  // These seeds draw each of the seven scenes, and then add large records to other plans. Seed 21 has a deploy and a
  // restore, and seed 48 sends 16 MiB. Seed 7420035 has `LogAppendTime`, `fetch.min.bytes` and a changing size limit.
  'sim-consumers': { plansMin: 14, plansMax: 40, chosenSeeds: [21, 48, 7420035] },
  // Seeds 1 to 4 draw the four scenes. Seed 51 restores a point that its standby has passed, seed 52 copies ahead of
  // its cuts, and seed 158 prunes a directory.
  'sim-journal': { plansMin: 8, plansMax: 30, chosenSeeds: [51, 52, 158] },
  // Seeds 1 to 5 draw the five scenes, and the next seven build on each of seven other kinds.
  'sim-quotas': { plansMin: 12, plansMax: 40 },
}
/**
 * How many plans the full tier runs at least, for the kinds whose floors only the long tier checks. Both tiers run the
 * whole sample of the other kinds, because their floors are the tests of guarantees.
 */
const firstPlans: Readonly<Partial<Record<PlanKind, number>>> = {
  sim: 8,
  'sim-storage': 4,
  'sim-beyond': 4,
  'sim-membership': 4,
  'sim-mixed': 4,
  'sim-shaped': 4,
  'sim-life': 1,
  'sim-groups': 8,
  'sim-held': 8,
  'sim-combined': 11,
  'sim-fabric': 3,
  'sim-timers': 4,
  'sim-zones': 2,
  'sim-kafka': 8,
  'sim-streams': 6,
  'sim-consumers': 1,
  // Guarantees 98 and 99.
  'sim-quotas': 4,
}
const countedMin = 160
const zeroAcksMax = 0.01
/** The plans wait while the tests with real processes need the CPU, so one kind can take most of the tier. */
const timeoutMs = 2_400_000

/** Maps the name of a sum in `Totals` to the value that the sum must exceed. */
type Floors = Readonly<Record<string, number>>

const atLeastOnce = (prefix: string, names: readonly string[]): Floors =>
  Object.fromEntries(names.map((name) => [`${prefix} ${name}`, 0]))

/** What the plans of a kind must have reached, besides its probes. */
const floors: Readonly<Partial<Record<PlanKind, (totals: Totals) => Floors>>> = {
  'sim-storage': () => ({ away: 0, 'storage.repaired': 0 }),
  'sim-beyond': ({ runs }) => ({ beyond: runs, lost: runs / 2, stopped: 0 }),
  'sim-groups': ({ runs }) => ({
    'groups started': 100 * runs,
    ...atLeastOnce('groups', ['attempts', 'failed', 'resets', 'overtaken', 'copies', 'replays']),
  }),
  'sim-held': ({ runs }) => ({
    'held release': 30 * runs,
    ...atLeastOnce('held', [
      ...['carry', 'close', 'unanswered', 'checks sent', 'duplicates', 'mismatches'],
      ...['hold aborted', 'commit aborted', 'commit lease-lost', 'commit unknown'],
      ...['cancel aborted', 'cancel unknown', 'output told decided', 'half told rolled-back'],
    ]),
    'snapshot.installed': 0,
  }),
  'sim-combined': ({ runs }) => ({
    'combined handled': 20 * runs,
    ...atLeastOnce('combined', [
      ...['filtered', 'expired', 'skipped', 'lost', 'dropped', 'forwarded', 'parked', 'displaced'],
      ...['dead letters', 'dead letters replayed', 'displaced after a rollback'],
      ...['dead letters below a reset', 'dead letters repeated by a reset'],
      ...['parked or dead records kept by a reset', 'parked again after a reset'],
      ...['parked records replayed', 'replayed with a ttl', 'handled after a replay'],
      ...['headers passed on', 'loops that broke', 'loops that threw'],
      ...['sends refused while degraded', 'rates measured', 'disagreements resolved', 'upgrades'],
    ]),
    ...atLeastOnce('fault', ['deploy', 'add-member', 'add-topic', 'remove-group']),
  }),
  'sim-fabric': (totals) => ({ 'fabric bytes': 100 * totals.of('acked') }),
  'sim-timers': ({ runs }) => ({
    'timers fired': 30 * runs,
    'timers ticks': 10 * runs,
    'timers cancel true': 10 * runs,
    'timers cancel false': 10 * runs,
    'timers cancels after an event': 5 * runs,
    ...atLeastOnce('timers', [
      ...[
        'far timers fired',
        'cancellations in transactions',
        'schedule-pause true',
        'schedule-resume true',
      ],
      ...['cron ticks', 'skips', 'schedule unchanged', 'snapshots', 'copies for retention'],
      ...['timer unknown', 'schedule unknown', 'cancel unknown', 'transaction unknown'],
      ...['transaction stored', 'transaction refused', 'handler committed', 'corrected clocks'],
      ...['half message committed', 'half message rolled back', 'half message left to a check'],
    ]),
    ...atLeastOnce('fault', ['jump-clock', 'power']),
  }),
  // Each of the three plans with an odd seed has three outages.
  'sim-zones': () => ({ zoneOutages: 8, ...atLeastOnce('change', ['add-node', 'remove-node']) }),
  // Guarantees 73 and 78.
  'sim-backup': ({ runs }) => ({
    'backup incremental backups': 2 * runs,
    'backup records read': 50 * runs,
    ...atLeastOnce('backup', [
      ...['interrupted backups', 'prunings', 'simultaneous losses', 'sequential losses'],
      ...['restores onto 1', 'restores onto 3', 'restores onto 5', 'second restores'],
      ...['restores of old backups', 'restored records handled', 'dead letters replayed'],
      ...['torn transactions', 'open transactions committed', 'open transactions not committed'],
      ...['open half messages committed', 'open half messages not committed'],
    ]),
  }),
  // Guarantees 93, 94, 95, 96 and 97.
  'sim-journal': ({ runs }) => ({
    'backup points': 5 * runs,
    'backup restored points': runs / 2,
    ...atLeastOnce('backup', [
      ...['reports', 'last points', 'partial objects', 'objects that restart a log'],
      ...['reads ahead of a cut', 'bursts', 'prunings of a bucket', 'prunings of a directory'],
      ...['faults of requests', 'kills at an operation', 'pauses', 'outages', 'clock jumps'],
      ...['journals with two writers', 'damaged objects', 'damaged metadata entries'],
      ...['formats from a standby', 'formats behind a standby', 'power cuts of the standby'],
      'salvages that used a point',
    ]),
  }),
  // Guarantee 80.
  'sim-mistakes': () =>
    atLeastOnce('mistake', [
      ...['formats', 'refused formats', 'old copies', 'second histories'],
      ...['clusters that serve', 'clusters that refuse'],
    ]),
  'sim-kafka': ({ runs }) => ({
    'kafka Produce NONE': 30 * runs,
    'kafka OffsetCommit NONE': 20 * runs,
    'kafka mirrored lags': runs,
    ...atLeastOnce('kafka', [
      ...['Produce REQUEST_TIMED_OUT', 'Produce NOT_ENOUGH_REPLICAS', 'reused sequences'],
      ...['Produce OUT_OF_ORDER_SEQUENCE_NUMBER', 'Fetch OFFSET_OUT_OF_RANGE'],
      ...['OffsetCommit ILLEGAL_GENERATION', 'OffsetCommit FENCED_INSTANCE_ID'],
      ...['cooperative revocations', 'requests after their timeout', 'SaslAuthenticate NONE'],
      ...['fetches inside a gap', 'lost memberships', 'restored offsets'],
    ]),
  }),
  'sim-streams': ({ runs }) => ({
    'growth records in added partitions': 3 * runs,
    'growth additions under faults': runs / 2,
    ...atLeastOnce('growth', ['transactions acked', 'deliveries within a rate']),
    'backup partitions added after a restore': 0,
    'compaction plans with passes under faults': (2 * runs) / 3,
    'compaction replaced records': 50 * runs,
    'compaction skips of removed records': 20 * runs,
    'compaction tables loaded by new groups': 0,
    ...atLeastOnce('compaction', [
      ...['keeps that rewrite', 'expired tombstones', 'deletions of survivors', 'alterations'],
      ...['groups that got every record', 'restores with survivors', 'passes across a gap'],
      ...['raft.leader-elected', 'snapshot.installed', 'storage.repaired'],
    ]),
    'kafka keeps of transactional records': 0,
  }),
  'sim-consumers': ({ runs }) => ({
    'kafka converged groups': runs,
    ...atLeastOnce('kafka', [
      ...['revocations of consumers', 'leaves of static consumers', 'transactions of consumers'],
      ...[
        'deploys of the consumer protocol',
        'deploys of the classic protocol',
        'lost memberships',
      ],
      ...['failovers without a rebalance', 'OffsetCommit STALE_MEMBER_EPOCH'],
      ...['fetches below their minimum', 'fetches that reach their minimum'],
      ...[
        'ConsumerGroupHeartbeat UNRELEASED_INSTANCE_ID',
        'ConsumerGroupHeartbeat UNSUPPORTED_VERSION',
      ],
    ]),
    ...atLeastOnce('large', [
      ...['native sends acked', 'native transactions acked', 'compressed sends acked'],
      ...['Kafka sends acked', 'Kafka transactions acked', 'sends of 16 MiB acked'],
      ...['handled by the group', 'dead letters replayed', 'survivors of compaction'],
      ...['append times of responses', 'append times of resends', 'append times in the group'],
      ...['append times read after an election', 'deliveries under a lowered limit'],
      ...['native refusals as too large', 'Kafka refusals as too large', 'limits raised'],
    ]),
  }),
  'sim-quotas': ({ runs }) => ({
    'quotas renewals': 3 * runs,
    'quotas throttled users': runs,
    ...atLeastOnce('quotas', [
      'outages',
      'AlterClientQuotas NONE',
      'changes of maxConnections',
      'changes of maxDiskBytes',
    ]),
    ...atLeastOnce('kafka', ['throttled responses', 'SaslAuthenticate SASL_AUTHENTICATION_FAILED']),
  }),
  'sim-mixed': () => ({ 'users changes with unconfirmed nodes': 0 }),
  'sim-membership': () => ({
    ...atLeastOnce('change', [
      ...['add-node', 'remove-node', 'replace-node'],
      ...['move-partition', 'rebalance'],
    ]),
    'snapshot.installed': 0,
    ...atLeastOnce('users', [
      ...['removed', 'rotations finished', 'locked', 'unlocked'],
      ...['power cuts', 'damaged files', 'logins admitted', 'logins at a locked node'],
    ]),
  }),
}

const damages = ['flip', 'zero', 'truncate', 'delete', 'swap', 'stale']

/** Describes everything that the plans of a kind must reach, and have not reached yet. */
function unreached(kind: PlanKind, totals: Totals): string[] {
  const tooLow = Object.entries(floors[kind]?.(totals) ?? {})
    .filter(([name, floor]) => totals.of(name) <= floor)
    .map(([name, floor]) => `${name} is ${totals.of(name)}, but must exceed ${floor}`)
  const damaged = damages.reduce((sum, damage) => sum + totals.of(`damage ${damage}`), 0)
  if (kind === 'sim-storage' && damaged <= totals.runs / 2)
    tooLow.push(`only ${damaged} files were damaged`)
  return [...missed(kind, totals), ...tooLow]
}

/** Returns the sample of a kind in this tier, and a function that describes what its plans have not reached yet. */
function partOf(kind: PlanKind): [SampleSize, (totals: Totals) => readonly string[]] {
  const plansMin = isLongTier ? undefined : firstPlans[kind]
  if (plansMin === undefined) return [samples[kind], (totals) => unreached(kind, totals)]
  // The seeds keep their order, so that the probes are reached no later than in the whole sample.
  return [
    { plansMin, plansMax: samples[kind].plansMax, chosenSeeds: seedsOf(samples[kind]) },
    (totals) => [
      ...missed(kind, totals),
      ...(totals.of('acked') === 0 ? ['no send was acknowledged'] : []),
    ],
  ]
}

test('the smallest sample draws every fault', () => {
  const plans = planKinds.flatMap((kind) =>
    seedsOf(samples[kind])
      .slice(0, samples[kind].plansMin)
      .map((seed) => planOfSeed(seed, kind)),
  )
  const drawn = new Set<string>(plans.flatMap(({ steps }) => steps.map(({ fault }) => fault)))
  expect(Object.keys(faultTable).filter((fault) => !drawn.has(fault))).toEqual([])
})

describe('a cluster keeps its promises', () => {
  const all = new Map<PlanKind, Totals>()
  const workers = backgroundWorkers()
  afterAll(() => {
    for (const worker of workers) worker.stop()
  })

  test.each(planKinds)(
    'under random plans of the kind %s',
    { timeout: timeoutMs },
    async (kind) => {
      const [sample, lacking] = partOf(kind)
      const totals = await runPlans(workers, kind, sample, (soFar) => lacking(soFar).length === 0)
      all.set(kind, totals)
      expect(lacking(totals)).toEqual([])
      // These plans damage no file, so an amnesiac replica would be a false alarm.
      if (kind === 'sim') expect(totals.coverage['replicas.amnesiac']).toBe(0)
    },
  )

  if (!isLongTier) return

  test(`under at least ${countedMin} plans that count, of every kind`, () => {
    const sum = (of: (totals: Totals) => number) =>
      [...all.values()].reduce((total, each) => total + of(each), 0)
    const [runs, counted, zeroAcks] = [
      sum((each) => each.runs),
      sum((each) => each.counted),
      sum((each) => each.zeroAcks),
    ]
    const hours = (sum((each) => each.of('simulatedSeconds')) / 3_600).toFixed(2)
    process.stdout.write(`${runs} plans, ${counted} of them count, ${hours} simulated hours\n`)
    expect([...all.keys()]).toEqual(planKinds)
    expect(counted).toBeGreaterThanOrEqual(countedMin)
    expect(zeroAcks).toBeLessThan(runs * zeroAcksMax)
  })
})
