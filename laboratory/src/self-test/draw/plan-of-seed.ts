// Maps a seed to a fault plan, using fast-check. The same seed and kind always give the same plan,
// so reports, tests and people can refer to a plan by its seed. smallest-plan.ts shrinks failing
// plans.

import { firstLevel } from '@quorate/node/limits/level'
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import type { PlanUsers } from '../../simulator/plan/plan-users.ts'
import { backupSceneOf, withBackups } from './backup-plans.ts'
import { planArbitrary } from './basic-plans.ts'
import { combinedPlans } from './combined-plans.ts'
import { consumerPlans, consumerSceneOf, withDrawnOptions } from './consumer-plans.ts'
import { damagePlans } from './damage-plans.ts'
import { withDrawnEvictions } from './eviction-plans.ts'
import { overFabric } from './fabric-plans.ts'
import { groupPlans } from './group-plans.ts'
import { heldPlans } from './held-plans.ts'
import { journalSceneOf, kindsUnderJournal, withJournal } from './journal-plans.ts'
import { kafkaSceneOf, kindsUnderKafka, withKafka } from './kafka-plans.ts'
import { longPlans } from './long-plans.ts'
import { membershipPlans } from './membership-plans.ts'
import { mistakePlans } from './mistake-plans.ts'
import { mixedPlans } from './mixed-plans.ts'
import { type PlanKind, planKinds } from './plan-kinds.ts'
import { kindsUnderQuotas, quotaSceneOf, withQuotas } from './quota-plans.ts'
import { hasRecovery, withRecovery } from './recovery-plans.ts'
import { shapedPlans } from './shaped-plans.ts'
import { soakPlans } from './soak-plans.ts'
import { streamsPlans } from './streams-plans.ts'
import { withDrawnTables } from './table-plans.ts'
import { withTimers } from './timer-plans.ts'
import { zonePlans } from './zone-plans.ts'

/**
 * The generator for one kind of fault plan. Some are built from the seed, so that consecutive seeds cycle
 * through a list of scenarios.
 */
type Drawing = fc.Arbitrary<Plan> | ((seed: number) => fc.Arbitrary<Plan>)

/** The kinds whose plans build on those of other kinds. */
type Overlay =
  | 'sim-fabric'
  | 'sim-timers'
  | 'sim-backup'
  | 'sim-kafka'
  | 'sim-streams'
  | 'sim-consumers'
  | 'sim-journal'
  | 'sim-quotas'

const drawings: Readonly<Record<Exclude<PlanKind, Overlay>, Drawing>> = {
  sim: planArbitrary,
  'sim-storage': damagePlans.within,
  'sim-beyond': damagePlans.beyond,
  'sim-membership': membershipPlans,
  'sim-mixed': fc.oneof({ weight: 9, arbitrary: mixedPlans }, { weight: 1, arbitrary: longPlans }),
  'sim-shaped': shapedPlans,
  'sim-life': soakPlans,
  'sim-groups': groupPlans,
  'sim-held': heldPlans,
  'sim-combined': combinedPlans,
  'sim-zones': zonePlans,
  'sim-mistakes': mistakePlans,
}

/** For one seed in this many, the cluster starts at the first feature level and upgrades during the faults. */
const upgradedEvery = 4

/** In plans of these kinds, users change for one seed in `usersEvery`. They are drawn apart from the rest of the plan. */
const kindsWithUsers: readonly PlanKind[] = ['sim-membership', 'sim-mixed', 'sim-combined']
const usersEvery = 3
const users: fc.Arbitrary<PlanUsers> = fc.noBias(
  fc.record({
    everyMs: fc.constantFrom(150, 400),
    locks: fc.constantFrom(0, 1, 1, 1),
    powerCutPerMille: fc.constantFrom(0, 100, 300),
    damagePerMille: fc.constantFrom(0, 300),
  }),
)

/** A soak test costs far more than other plans, so only one seed in this many builds on one. */
const soakEvery = 100
/** Each kind counts its seeds from a different number, because the same seed gives similar plans in several kinds. */
const seedsApart = 1_000_003

/** Returns the plan that a seed of `kind` builds on. The seeds take the kinds before `kind` in turn. */
function basePlanOfSeed(seed: number, kind: PlanKind): Plan {
  if (seed % soakEvery === 0) return drawnPlan(seed / soakEvery, 'sim-life')
  if (kind === 'sim-journal') return planInTurn(seed, kindsUnderJournal)
  const kinds = planKinds.slice(0, planKinds.indexOf(kind)).filter((each) => each !== 'sim-life')
  return planInTurn(seed, kinds)
}

function planInTurn(seed: number, kinds: readonly PlanKind[]): Plan {
  const turn = seed % kinds.length
  return drawnPlan(Math.floor(seed / kinds.length) + turn * seedsApart, kinds[turn])
}

export function planOfSeed(seed: number, kind: PlanKind = 'sim'): Plan {
  const drawn = drawnPlan(seed, kind)
  const plan =
    kind === 'sim-combined' && hasRecovery(seed) ? draw(withRecovery(drawn), seed) : drawn
  return withDrawnTables(withDrawnEvictions(plan, seed), seed)
}

function drawnPlan(seed: number, kind: PlanKind = 'sim'): Plan {
  if (kind === 'sim-fabric') return draw(overFabric(basePlanOfSeed(seed, kind)), seed)
  if (kind === 'sim-timers') return draw(withTimers(basePlanOfSeed(seed, kind), seed), seed)
  if (kind === 'sim-backup')
    return backupSceneOf(seed) ?? draw(withBackups(basePlanOfSeed(seed, kind)), seed)
  if (kind === 'sim-journal')
    return journalSceneOf(seed) ?? draw(withJournal(basePlanOfSeed(seed, kind)), seed)
  if (kind === 'sim-kafka')
    return kafkaSceneOf(seed) ?? draw(withKafka(planInTurn(seed, kindsUnderKafka), seed), seed)
  if (kind === 'sim-quotas')
    return quotaSceneOf(seed) ?? draw(withQuotas(planInTurn(seed, kindsUnderQuotas), seed), seed)
  if (kind === 'sim-streams') {
    const kafkaPlan = (): Plan => drawnPlan(seed + seedsApart, 'sim-kafka')
    return draw(streamsPlans(seed, kafkaPlan), seed)
  }
  if (kind === 'sim-consumers') {
    const kafkaPlan = (): Plan => drawnPlan(seed + 2 * seedsApart, 'sim-kafka')
    return (
      consumerSceneOf(seed) ?? withDrawnOptions(draw(consumerPlans(kafkaPlan(), seed), seed), seed)
    )
  }
  const drawing = drawings[kind]
  const drawn = draw(typeof drawing === 'function' ? drawing(seed) : drawing, seed)
  const hasUsers = kindsWithUsers.includes(kind) && seed % usersEvery === 0
  const plan = hasUsers ? { ...drawn, users: { ...draw(users, seed) } } : drawn
  if (seed % upgradedEvery !== 0) return plan
  return { ...plan, settings: { ...plan.settings, formedAtLevel: firstLevel } }
}

function draw<Value>(values: fc.Arbitrary<Value>, seed: number): Value {
  let drawn: Value | undefined
  const property = fc.property(values, (value) => {
    drawn = value
  })
  fc.assert(property, { seed, numRuns: 1 })
  return drawn!
}
