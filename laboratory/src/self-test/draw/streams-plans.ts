// Generates the fault plans of the kind `sim-streams`. Each is a plan of the kind `sim-kafka`, or a scene, with one more
// section for each feature that stream processors rely on.
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import { compactionScenes, withCompaction, withNewGroups } from './compaction-plans.ts'
import { growthScenes, withGrowth } from './growth-plans.ts'
import { kafkaTransactionScenes, withKafkaTransactions } from './kafka-transaction-plans.ts'

/** Returns the versions of a plan that use one feature. A plan that already has the feature's section keeps it. */
type StreamsFeature = (base: Plan) => fc.Arbitrary<Plan>

const features: readonly StreamsFeature[] = [withGrowth, withKafkaTransactions, withCompaction]

/** Short, fixed plans for situations that random ones seldom reach. Add new ones at the end, because mutants name seeds. */
const scenes: readonly Plan[] = [...growthScenes, ...kafkaTransactionScenes, ...compactionScenes]

/** The scenes repeat after this many seeds. Seed 1 gives the first scene, seed 2 the second, and so on. */
const scenesEvery = 101

/** Returns a generator of the plans for a seed. `kafkaPlan` is called only if the seed draws no scene. */
export function streamsPlans(seed: number, kafkaPlan: () => Plan): fc.Arbitrary<Plan> {
  const scene = scenes[(seed % scenesEvery) - 1]
  const base = fc.constant<Plan>({ ...(scene ?? kafkaPlan()), seed })
  const plans = features.reduce((drawn, feature) => drawn.chain(feature), base)
  return scene === undefined ? plans.map(withNewGroups) : plans
}
