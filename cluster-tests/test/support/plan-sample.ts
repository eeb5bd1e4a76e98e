// Runs one random fault plan of a kind, with a network partition. `runPlan` checks order, no loss and exactly-once
// results, and reports what broke them. full/plans/plans.test.ts runs many more plans of every kind.
import { type FaultName, type PlanKind, planOfSeed, runPlan } from 'quorate/laboratory'
import { expect } from 'vitest'

/**
 * The full tier starts at seed 1 and does not get this far, so it runs other plans. These seeds draw
 * light workloads, and partitions that take effect.
 */
const firstSeeds: Readonly<Partial<Record<PlanKind, number>>> = {
  'sim-shaped': 1005,
  'sim-groups': 1019,
  'sim-held': 1013,
  'sim-combined': 1005,
  'sim-fabric': 1014,
  'sim-timers': 1020,
  'sim-backup': 1060,
  'sim-mistakes': 1068,
  'sim-kafka': 1000,
}
const usualFirstSeed = 1009
const seedsTried = 200

const partitions: readonly FaultName[] = ['isolate', 'isolate-peers', 'split', 'cut', 'ring']

function firstSeedWithPartition(kind: PlanKind): number {
  const firstSeed = firstSeeds[kind] ?? usualFirstSeed
  for (let seed = firstSeed; seed < firstSeed + seedsTried; seed += 1) {
    const { steps, journal, backup } = planOfSeed(seed, kind)
    // The sample must restore a point, and such a plan restores a salvaged backup instead.
    if (journal && backup?.loss) continue
    if (steps.some(({ fault }) => partitions.includes(fault))) return seed
  }
  throw new Error(`None of ${seedsTried} plans of the kind ${kind} has a network partition.`)
}

/** The kinds that the quick tier samples. The plans of the others take several seconds each, so the long tier runs them. */
export const quickKinds: readonly PlanKind[] = [
  'sim-mixed',
  'sim-groups',
  'sim-held',
  'sim-kafka',
  'sim-journal',
]

export function expectSampleToPass(kind: PlanKind): void {
  const seed = firstSeedWithPartition(kind)
  const result = runPlan(planOfSeed(seed, kind))
  expect(result.violations, `npx quorate chaos replay ${seed} --kind ${kind}`).toEqual([])
  // A run proves something only if the partition took effect and there was work to check.
  expect(partitions.filter((fault) => result.applied[fault] > 0)).not.toEqual([])
  expect(result.acked).toBeGreaterThan(0)
  expect(result.copiesChecked).toBeGreaterThan(0)
  if (kind === 'sim-groups') expect(result.groups?.started).toBeGreaterThan(0)
  if (kind === 'sim-held') expect(result.held?.['release']).toBeGreaterThan(0)
  if (kind === 'sim-timers') expect(result.timers?.['ticks']).toBeGreaterThan(0)
  if (kind === 'sim-backup') expect(result.backup?.['records read']).toBeGreaterThan(0)
  if (kind === 'sim-journal') expect(result.backup?.['restored points']).toBe(1)
  if (kind === 'sim-mistakes') expect(result.mistake?.['second histories']).toBe(1)
  if (kind === 'sim-kafka') {
    expect(result.kafka?.['Produce NONE']).toBeGreaterThan(0)
    expect(result.kafka?.['mirrored lags']).toBeGreaterThan(0)
  }
  if (kind === 'sim-quotas') expect(result.quotas?.['renewals']).toBeGreaterThan(0)
  if (kind === 'sim-zones') expect(result.zoneOutages).toBe(3)
  if (kind === 'sim-combined') expect(result.combined?.['handled']).toBeGreaterThan(0)
}
