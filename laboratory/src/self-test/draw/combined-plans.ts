// Generates fault plans that combine the features of groups: rate limits, filters, patterns, ttl, loops,
// members that disagree, rolling deploys and everything that an operator does to a backlog. The faults come
// from an ordinary plan, or from a plan in which nodes come and go. Clocks are always right, because the
// checkers compare expiry times and rates with them. These plans shrink like all others.

import { backlogLevel } from '@quorate/node/limits/level'
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import type { CombinedGroup, PlanCombined, Version } from '../../simulator/plan/plan-features.ts'
import {
  appends,
  deliveries,
  disks,
  latencies,
  sizes,
  usualTiming,
} from '../../simulator/plan/plan-menu.ts'
import { planArbitrary } from './basic-plans.ts'
import { membershipPlans } from './membership-plans.ts'
import { stepDraft, stepOf } from './steps.ts'

const durationMs = 7_000
const lengthsMs: readonly number[] = [100, 400, 1_500, 4_000]
/**
 * The maximum number of faults kept from the base plan. That plan has up to 24, under which a group would
 * hardly make progress.
 */
const baseStepsMax = 8

const version: fc.Arbitrary<Version> = fc.record({
  rate: fc.constantFrom(0, 0, 0, 5, 10, 10),
  filter: fc.constantFrom(0, 0, 1, 2, 3),
  attempts: fc.constantFrom(2, 3, 8),
})

const group: fc.Arbitrary<CombinedGroup> = fc.record({
  orderBy: fc.constantFrom('key', 'key', 'key', 'partition', 'none'),
  versions: fc.array(version, { minLength: 2, maxLength: 3 }),
  pattern: fc.constantFrom(1, 1, 0),
  disagree: fc.constantFrom(0, 1),
  loops: fc.constantFrom(0, 1, 1, 2),
  workMs: fc.constantFrom(0, 20, 200, 1_000),
  failPerMille: fc.constantFrom(0, 50, 300),
  terminalPerMille: fc.constantFrom(0, 50),
  leavePerMille: fc.constantFrom(0, 30, 100),
})

const features: fc.Arbitrary<PlanCombined> = fc.record({
  partitions: fc.constantFrom(1, 1, 2, 2, 3),
  everyMs: fc.constantFrom(200, 400),
  keys: fc.constantFrom(1, 3, 20),
  ttlMs: fc.constantFrom(0, 400, 1_500, 1_500),
  relayDelayMs: fc.constantFrom(0, 1_800, 1_800),
  retentionMs: fc.constantFrom(0, 0, 2_000),
  upgradeAtMs: fc.constantFrom(0, 0, 0, 0, 0, 0, 1_000, 3_000),
  groups: fc.oneof(
    { weight: 4, arbitrary: fc.tuple(group) },
    { weight: 1, arbitrary: fc.tuple(group, group) },
  ),
})

/** The operator actions that every plan draws from. Those listed twice are twice as likely. */
const operations: readonly FaultName[] = [
  ...(['deploy', 'deploy', 'add-member', 'add-member', 'add-topic', 'add-topic'] as const),
  ...(['park-records', 'park-records', 'replay-parked', 'replay-parked', 'drop-parked'] as const),
  ...(['forward-records', 'remove-group', 'reset-group', 'replay-letters', 'degrade'] as const),
  ...(['pause-group', 'close-member', 'abort-member', 'pause-member'] as const),
]

const clientFaults: readonly FaultName[] = [
  ...(['crash-client', 'pause-client', 'lose-requests', 'lose-replies'] as const),
  ...(['repeat-settlements', 'delay-settlements', 'transfer-storm', 'rolling-restart'] as const),
]

const drawn = fc.record({
  base: fc.oneof(
    { weight: 5, arbitrary: planArbitrary },
    { weight: 1, arbitrary: membershipPlans },
  ),
  combined: features,
  unsettled: fc.constantFrom('keep', 'expire'),
  latency: fc.constantFrom(...latencies),
  disk: fc.constantFrom(...disks.slice(0, 3)),
  operated: fc.array(stepDraft, { minLength: 6, maxLength: 16, size: 'max' }),
  disturbed: fc.array(stepDraft, { maxLength: 3 }),
})

export const combinedPlans: fc.Arbitrary<Plan> = fc
  .noBias(drawn)
  .map(({ base, combined, unsettled, latency, disk, operated, disturbed }): Plan => {
    const { upgradeAtMs } = combined
    const upgrade: Step = {
      atMs: upgradeAtMs,
      fault: 'rolling-restart',
      target: 'all',
      forMs: 1_500,
    }
    const steps = [
      ...base.steps
        .filter(({ fault, atMs }) => !fault.endsWith('-clock') && atMs < durationMs)
        .filter((_, at, { length }) => at % Math.ceil(length / baseStepsMax) === 0),
      ...operated.map((each) => stepOf(each, operations, durationMs, lengthsMs)),
      ...disturbed.map((each) => stepOf(each, clientFaults, durationMs, lengthsMs)),
      ...(upgradeAtMs > 0 ? [upgrade] : []),
    ]
    return {
      ...base,
      settings: {
        ...{ ...base.settings, ...usualTiming, ...latency, ...disk },
        ...{ ...appends[0], ...sizes[0], ...deliveries[0] },
        ...(upgradeAtMs > 0 && { formedAtLevel: backlogLevel }),
      },
      workload: {
        ...{ durationMs, partitions: 1, replicas: base.workload.replicas, producers: 2 },
        ...{ everyMs: 2_000, burst: 15, valueBytes: 32, keys: 0 },
        ...{ churnEveryMs: 0, endsEveryMs: 5_000 },
      },
      combined,
      unsettled,
      steps: steps.toSorted((one, other) => one.atMs - other.atMs),
    }
  })
