// Generates the fault plans of the kind `sim-backup`. Most are plans of other kinds during which backups are taken. A
// few are short scenes, which aim at moments that those plans seldom reach.
import fc from 'fast-check'
import { type FaultName, type FaultRow, faultTable } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { losses, type PlanBackup, tameBackup } from '../../simulator/plan/plan-backup.ts'
import { tameGroup } from '../../simulator/plan/plan-consumers.ts'
import {
  appends,
  deliveries,
  disks,
  latencies,
  sizes,
  usualTiming,
} from '../../simulator/plan/plan-menu.ts'
import { tameHeld } from '../../simulator/plan/plan-senders.ts'
import { lighter } from './timer-plans.ts'

/** This age exceeds the default retention, and the default window of idempotency keys. */
const monthMs = 30 * 86_400_000
/** The pause between the backups of a soak test, whose faults last for many minutes. */
const soakEveryMs = 30_000

const backups: fc.Arbitrary<PlanBackup> = fc.record({
  everyMs: fc.constantFrom(300, 1_000, 2_500),
  bytesPerSecond: fc.constantFrom(0, 0, 32 * 1024),
  keep: fc.constantFrom(0, 1, 3),
  powerCutPerMille: fc.constantFrom(0, 300),
  givesUp: fc.constantFrom(0, 1),
  loss: fc.constantFrom(losses.none, losses.none, losses.simultaneous, losses.sequential),
  lagMs: fc.constantFrom(0, 400, 1_500),
  restores: fc.constantFrom(1, 1, 1, 2),
  nodes: fc.constantFrom(1, 3, 5),
  ageMs: fc.constantFrom(0, 3_600_000, monthMs),
})

/** The faults after which the loss of a majority may leave no survivor with a usable data directory. */
const replacing: readonly FaultName[] = [
  ...(['lose-disk', 'restore-disk', 'spoil-majority', 'spoil-all'] as const),
  ...(['add-node', 'remove-node', 'replace-node', 'move-partition', 'rebalance'] as const),
]

export function canLoseMajority({ nodes, workload, steps, zones }: Plan): boolean {
  const isHarmful = ({ fault }: Step): boolean => {
    const row: FaultRow = faultTable[fault]
    return replacing.includes(fault) || row.detail === 'file'
  }
  return nodes > 1 && workload.replicas > 1 && zones === undefined && !steps.some(isHarmful)
}

/** Returns the versions of `base` that also have backups. */
export function withBackups(base: Plan): fc.Arbitrary<Plan> {
  const plan = lighter(base)
  const ofSoakTest = plan.settings.calendarSpeed !== undefined && { everyMs: soakEveryMs }
  const withoutLoss = !canLoseMajority(plan) && { loss: losses.none }
  return fc
    .noBias(backups)
    .map((backup) => ({ ...plan, backup: { ...backup, ...ofSoakTest, ...withoutLoss } }))
}

/** A short plan without faults, on which scenes build. */
export const calm: Plan = {
  version: 1,
  seed: 0,
  nodes: 3,
  settings: {
    ...{ ...latencies[1]!, ...disks[0]!, ...appends[0]!, ...sizes[0]!, ...deliveries[0]! },
    ...{ ...usualTiming, splitPerMille: 0 },
  },
  workload: {
    ...{ durationMs: 2_000, partitions: 3, replicas: 3, producers: 1, everyMs: 50, burst: 1 },
    ...{ valueBytes: 32, keys: 0, churnEveryMs: 0 },
  },
  steps: [],
}

/** With these settings, a backup takes so little time that a scene has many. */
const quick = { ...calm.settings, ...latencies[0]! }
const transactions = { ...tameHeld, transactionEveryMs: 100, outputEvery: 5 }
const manyCuts = { ...tameBackup, everyMs: 1, keep: 2, givesUp: 1 }
const recovery = { ...tameBackup, restores: 1, lagMs: 400 }

/** Makes a node hand its leaderships over, and delays the messages from which it would learn of its successors. */
function unnoticedHandOver(atMs: number, target: string): Step[] {
  const delays = ['votes', 'appends', 'heartbeats'].map((detail): Step => {
    return { atMs, fault: 'delay-messages', target, forMs: 50, detail }
  })
  return [...delays, { atMs, fault: 'transfer-storm', target, forMs: 50 }]
}

const scenes: readonly Plan[] = [
  // A restore of an old backup with held records, after the old cluster has gone on to issue ids of every kind.
  {
    ...calm,
    nodes: 1,
    workload: { ...calm.workload, partitions: 2, replicas: 1, everyMs: 100, churnEveryMs: 200 },
    steps: [{ atMs: 1_500, fault: 'power', target: 'all', forMs: 100 }],
    held: { ...transactions, halfEveryMs: 100, workMs: 1_000, delayEveryMs: 200 },
    backup: { ...tameBackup, everyMs: 900, restores: 2, ageMs: monthMs },
  },
  // Many cuts while records are written, topics change, and the requests to pause arrive at different times.
  {
    ...calm,
    settings: quick,
    workload: { ...calm.workload, durationMs: 1_500, everyMs: 10, churnEveryMs: 200 },
    steps: [
      { atMs: 0, fault: 'reorder-messages', target: 'all', forMs: 1_500, detail: 'requests' },
    ],
    backup: manyCuts,
  },
  // A survivor whose partitions have got differently far, while dead letters move.
  {
    ...calm,
    groups: [{ ...tameGroup, orderBy: 'none', terminalPerMille: 500 }],
    backup: { ...recovery, loss: losses.simultaneous },
  },
  // Cuts while a node hands its leaderships over, and is slow to learn that it has been replaced. Then cuts
  // whose requests take longer than a pause lasts.
  {
    ...calm,
    settings: quick,
    workload: { ...calm.workload, durationMs: 2_500, everyMs: 4 },
    steps: [
      ...unnoticedHandOver(300, 'node:2'),
      ...unnoticedHandOver(900, 'node:1'),
      { atMs: 1_500, fault: 'delay-messages', target: 'all', forMs: 1_000, detail: 'requests' },
    ],
    backup: manyCuts,
  },
  { ...calm, held: transactions, backup: { ...recovery, loss: losses.simultaneous, nodes: 3 } },
  { ...calm, held: transactions, backup: { ...recovery, loss: losses.sequential } },
]

/** The first seeds of each run of this many draw the scenes in turn. */
const scenesEvery = 25

/** Returns the scene that a seed draws, or undefined if the seed builds on a plan of another kind. */
export function backupSceneOf(seed: number): Plan | undefined {
  const scene = scenes[(seed % scenesEvery) - 1]
  return scene && { ...scene, seed }
}
