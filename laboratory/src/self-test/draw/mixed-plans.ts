// Generates fault plans that mix everything: faults of the network, messages, processes, disks, clocks and
// clients, membership changes, and damage that a cluster must survive. Each plan uses only a few of these
// faults, because a mix of all faults hides bugs that need a mostly quiet cluster.
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, PlanSettings } from '../../simulator/plan/plan.ts'
import { limitNames, type PlanLimits, tinyLimits } from '../../simulator/plan/plan-limits.ts'
import { forMenuMs, hasSlowDisk } from '../../simulator/plan/plan-menu.ts'
import { settings, traffic } from './basic-plans.ts'
import { asDrawn, beginning, leaving, retiring } from './shaped-plans.ts'
import { bothCopies, stepDraft, stepOf } from './steps.ts'

const stepsMax = 20
const roundTripMs = 10

/** Generates a plan's size limits. Most keep their defaults, and on average one or two are made tiny. */
const limits: fc.Arbitrary<PlanLimits> = fc
  .tuple(
    ...limitNames
      .filter((name) => name !== 'indexRowsMax')
      .map((name) =>
        fc.oneof(
          { weight: 7, arbitrary: fc.constant({}) },
          { weight: 1, arbitrary: fc.constant({ [name]: tinyLimits[name] }) },
        ),
      ),
  )
  .map((some) => Object.assign({}, ...some))

/** Shrinks the sparse index in one plan of 16. It follows from the seed, so that it changes no other draw. */
function indexLimit(seed: number): PlanLimits {
  return seed % 16 === 11 ? { indexRowsMax: tinyLimits.indexRowsMax } : {}
}

/**
 * Removes a tiny batch size if the cluster could not keep up with it. With one record per batch,
 * batches stored or read one at a time, and slow disks or links, throughput drops to about ten
 * records per second. Ten seconds of sends would then take minutes even without a fault.
 */
function bearable({ batchBytes, ...others }: PlanSettings): PlanSettings {
  const { inflightMessagesMax, inflightBytesMax, diskMaxMs, latencyMaxMs } = others
  const areStored = inflightMessagesMax === 1 || inflightBytesMax === 1
  const areRead = others.readerBufferBytes !== undefined || others.fetchBytes !== undefined
  const isTooSlow = (areStored || areRead) && diskMaxMs + 2 * latencyMaxMs > roundTripMs
  return isTooSlow || batchBytes === undefined ? others : { ...others, batchBytes }
}

/**
 * Removes the limit of one background disk operation at a time if the disk is slow and each append carries one entry.
 * A lagging replica would get only two entries a second, and need minutes for what it missed in a few seconds.
 */
function withRoomToCatchUp(settings: PlanSettings): PlanSettings {
  const { backgroundIoMax: _, ...others } = settings
  return settings.appendBytesMax === 1 && hasSlowDisk(settings) ? others : settings
}

/** The choices of send timeouts. One in four is so short that it causes retry storms. */
const deliveries: readonly Partial<PlanSettings>[] = [
  {},
  {},
  {},
  { writeTimeoutMs: 40, deliveryTimeoutMs: 3_000 },
]

/** The sets of faults for plans that concentrate on one family of faults. */
const swarms: readonly (readonly FaultName[])[] = [
  ['crash-client', 'pause-client', 'lose-requests', 'lose-replies', 'repeat-produces'],
  ['crash-client', 'lose-replies', 'pause-reader', 'isolate-peers'],
  ['slow-node', 'slow-disk', 'stall-file', 'rolling-restart'],
  ['transfer-storm', 'isolate-peers', 'reset', 'power'],
  ['jump-clock', 'freeze-clock', 'drift-clock', 'jump-client-clock', 'pause'],
]

type Bundle = readonly FaultName[]
const alone = (...faults: readonly FaultName[]): readonly Bundle[] => faults.map((each) => [each])

/**
 * The faults for plans that mix everything, grouped by theme, such as network or disk. A theme is a list of
 * bundles, and a plan takes at most one bundle from each theme. A bundle is a fault together with those it
 * depends on, such as adding a node before a rebalance.
 */
const mixedThemes: readonly (readonly Bundle[])[] = [
  alone(
    ...(['isolate', 'isolate-peers', 'mute', 'deafen', 'cut', 'cut-forward', 'split'] as const),
    'cut-forward',
    ...(['isolate-majority', 'bridge', 'ring'] as const),
  ),
  alone('clog', 'swizzle', 'slow-link', 'reset', 'delay', 'delay'),
  alone(
    ...(['lose-messages', 'delay-messages', 'reorder-messages', 'repeat-messages'] as const),
    'replay-messages',
  ),
  alone(
    ...(['power', 'kill', 'stop', 'pause', 'slow-node', 'rolling-restart'] as const),
    ...(['power-at', 'power-loop', 'transfer-storm'] as const),
  ),
  alone(
    ...(['stall-disk', 'stall-file', 'slow-disk', 'full-disk'] as const),
    // Faults that seldom take effect are listed several times, as in the other themes.
    ...(['full-disk', 'fail-read', 'fail-read', 'fail-read', 'fail-read'] as const),
    ...(['fail-read', 'fail-write'] as const),
    ...(['fail-sync', 'fail-sync', 'fail-sync'] as const),
  ),
  alone('jump-clock', 'freeze-clock', 'drift-clock', 'jump-client-clock'),
  alone(
    ...(['crash-client', 'pause-client', 'lose-requests', 'lose-replies'] as const),
    ...(['repeat-produces', 'pause-reader'] as const),
  ),
  [
    ['add-node'],
    ['add-node', 'remove-node'],
    ['replace-node'],
    ['add-node', 'move-partition'],
    ['add-node', 'rebalance'],
  ],
  alone(
    ...(['flip', 'zero', 'truncate', 'delete', 'stale', 'swap', 'flip-read'] as const),
    ...([
      'zero',
      'flip-read',
      'truncate',
      'stale',
      'stale',
      'misdirect-read',
      'lose-disk',
      'lose-disk',
    ] as const),
  ),
]

/** Generates a plan's set of faults. Each theme contributes one bundle with a probability of one half. */
const mixedSwarm: fc.Arbitrary<readonly FaultName[]> = fc
  .tuple(
    ...mixedThemes.map((bundles) =>
      fc.oneof(fc.constant([]), fc.constantFrom<readonly FaultName[]>(...bundles)),
    ),
  )
  .map((chosen) => chosen.flat())
  .map((swarm) => (swarm.length === 0 ? swarms[0]! : swarm))

/** Returns the number of nodes for a plan, raised if the faults in `swarm` need more nodes to take effect. */
function nodesFor(nodes: Plan['nodes'], swarm: readonly FaultName[]): Plan['nodes'] {
  if (swarm.includes('ring')) return 5
  const changes = new Set(mixedThemes.at(-2)!.flat())
  return nodes === 1 && swarm.some((fault) => changes.has(fault)) ? 3 : nodes
}

export const mixedPlans: fc.Arbitrary<Plan> = fc
  .record({
    seed: fc.integer({ min: 0, max: 1_000_000 }),
    nodes: fc.constantFrom(...([3, 3, 3, 3, 3, 5, 1] as const)),
    everywhere: fc.boolean(),
    settings,
    limits,
    delivery: fc.constantFrom(...deliveries),
    traffic,
    swarm: fc.oneof(
      { weight: 1, arbitrary: fc.constantFrom(...swarms) },
      { weight: 4, arbitrary: mixedSwarm },
    ),
    drafts: fc.array(stepDraft, { minLength: 3, maxLength: stepsMax, size: 'max' }),
    shaped: fc.oneof(
      { weight: 11, arbitrary: asDrawn },
      { weight: 4, arbitrary: retiring },
      { weight: 3, arbitrary: leaving },
      { weight: 2, arbitrary: beginning },
    ),
  })
  .map(({ seed, nodes: wanted, everywhere, swarm, drafts, shaped, ...rest }): Plan => {
    const nodes = nodesFor(wanted, swarm)
    const replicas = everywhere || nodes === 1 ? nodes : 3
    const { durationMs } = rest.traffic
    const steps = drafts.flatMap((drawn) =>
      bothCopies(stepOf(drawn, swarm, durationMs, forMenuMs), drawn),
    )
    return shaped({
      version: 1,
      seed,
      provoke: 'drawn',
      nodes,
      settings: withRoomToCatchUp(
        bearable({
          ...rest.settings,
          ...rest.limits,
          ...indexLimit(seed),
          ...rest.delivery,
        }),
      ),
      workload: { ...rest.traffic, replicas },
      steps: steps.sort((a, b) => a.atMs - b.atMs),
    })
  })
