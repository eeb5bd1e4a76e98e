// The plans of every run of the suite. Long runs: npm run chaos -- sim.
import { type PlanKind, planKinds, type Totals } from 'quorate/laboratory'
import { afterAll, describe, expect, test } from 'vitest'
import { backgroundWorkers } from '../../support/background-workers.ts'
import { runPlans } from '../../support/plans.ts'
import { missed } from '../../support/rare-probes.ts'

/** Without lives, groups, held records, combined features and the fabric. Plans without damage are the many; every other kind has the same share. */
const plansInAll = 450
const plansOfOtherKind = 36
const countedMin = 500
const zeroAcksMax = 0.01
/** The plans wait while the tests with real processes need the CPU, so one kind can take most of the tier. */
const timeoutMs = 2_400_000

/** Each is days of a cluster, and costs as much as twenty others. */
const lives = 6
const withGroups = 36
/** Each scene, and a few plans of other kinds. */
const withHeld = 20
const withCombined = 80
/** One plan of each kind but `sim-life`. */
const overFabric = 9

const plansOf = (kind: PlanKind) => {
  if (kind === 'sim-life') return lives
  if (kind === 'sim-groups') return withGroups
  if (kind === 'sim-held') return withHeld
  if (kind === 'sim-combined') return withCombined
  if (kind === 'sim-fabric') return overFabric
  const others = planKinds.length - 6
  return kind === 'sim' ? plansInAll - others * plansOfOtherKind : plansOfOtherKind
}

/** What plans of a kind must have met besides. */
const met: Readonly<Partial<Record<PlanKind, (totals: Totals) => void>>> = {
  sim: ({ coverage }) => {
    // Without damage it would be a false alarm.
    expect(coverage['replicas.amnesiac']).toBe(0)
  },
  'sim-storage': (totals) => {
    const damages = ['flip', 'zero', 'truncate', 'delete', 'swap', 'stale']
    const done = damages.map((kind) => totals.of(`damage ${kind}`))
    expect(done.reduce((sum, count) => sum + count, 0)).toBeGreaterThan(totals.runs / 2)
    expect(totals.of('away')).toBeGreaterThan(0)
    expect(totals.of('storage.repaired')).toBeGreaterThan(0)
  },
  'sim-beyond': (totals) => {
    expect(totals.of('beyond')).toBeGreaterThan(totals.runs)
    // Entries that no disk holds any more: each is named, and nobody gets it.
    expect(totals.of('lost')).toBeGreaterThan(totals.runs / 2)
    expect(totals.of('stopped')).toBeGreaterThan(0)
  },
  'sim-groups': (totals) => {
    expect(totals.of('groups started')).toBeGreaterThan(100 * totals.runs)
    for (const name of ['attempts', 'failed', 'resets', 'overtaken', 'copies', 'replays']) {
      expect(totals.of(`groups ${name}`), name).toBeGreaterThan(0)
    }
  },
  'sim-held': (totals) => {
    expect(totals.of('held release')).toBeGreaterThan(30 * totals.runs)
    const judged = [
      ...['carry', 'close', 'unanswered', 'checks sent', 'duplicates', 'mismatches'],
      ...['hold aborted', 'commit aborted', 'commit lease-lost', 'commit unknown'],
      ...['cancel aborted', 'cancel unknown', 'output told decided', 'half told rolled-back'],
    ]
    expect(judged.filter((name) => totals.of(`held ${name}`) === 0)).toEqual([])
    expect(totals.of('snapshot.installed')).toBeGreaterThan(0)
  },
  'sim-combined': (totals) => {
    expect(totals.of('combined handled')).toBeGreaterThan(20 * totals.runs)
    const reached = [
      ...['filtered', 'expired', 'skipped', 'lost', 'dropped', 'forwarded', 'parked', 'displaced'],
      ...['dead letters', 'dead letters replayed', 'dead letters skipped'],
      ...['parked records replayed', 'replayed with a ttl', 'handled after a replay'],
      ...['headers passed on', 'loops that broke', 'loops that threw'],
      ...['sends refused while degraded', 'rates measured', 'disagreements resolved', 'upgrades'],
    ]
    expect(reached.filter((name) => totals.of(`combined ${name}`) === 0)).toEqual([])
    for (const fault of ['deploy', 'add-member', 'add-topic', 'remove-group'])
      expect(totals.of(`fault ${fault}`), fault).toBeGreaterThan(0)
  },
  'sim-fabric': (totals) => {
    expect(totals.of('fabric bytes')).toBeGreaterThan(100 * totals.of('acked'))
  },
  'sim-mixed': (totals) => {
    expect(totals.of('users changes with unconfirmed nodes')).toBeGreaterThan(0)
  },
  'sim-membership': (totals) => {
    for (const kind of ['add-node', 'remove-node', 'replace-node', 'move-partition', 'rebalance']) {
      expect(totals.of(`change ${kind}`), kind).toBeGreaterThan(0)
    }
    expect(totals.of('snapshot.installed')).toBeGreaterThan(0)
    const ofUsers = [
      ...['removed', 'rotations finished', 'locked', 'unlocked'],
      ...['power cuts', 'damaged files', 'logins admitted', 'logins at a locked node'],
    ]
    expect(ofUsers.filter((name) => totals.of(`users ${name}`) === 0)).toEqual([])
  },
}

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
      const totals = await runPlans(workers, kind, plansOf(kind))
      all.set(kind, totals)
      expect(missed(kind, totals)).toEqual([])
      met[kind]?.(totals)
    },
  )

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
