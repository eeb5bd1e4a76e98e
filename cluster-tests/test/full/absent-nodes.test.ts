// Tests the exceptions by which the harness brings back a node that was meant to stay down. Each plan passes with its
// exception and fails without it. interrupted-upgrade.test.ts does the same for the feature level.
import { NeededNodes } from '@quorate/laboratory/self-test/faults/needed-nodes'
import { allFeatures } from '@quorate/laboratory/self-test/features/all-features'
import type { Feature } from '@quorate/laboratory/self-test/features/feature'
import { runWithFeatures } from '@quorate/laboratory/self-test/harness/run-plan'
import { KafkaWitness } from '@quorate/laboratory/simulator/cluster/kafka-witness'
import { MembershipDriver } from '@quorate/node/replication/membership-driver'
import { RaftHost } from '@quorate/node/replication/raft-host'
import { entriesMethod } from '@quorate/node/replication/repair-methods'
import type { EventLog, Plan, Step } from 'quorate/laboratory'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { smallPlan } from '../support/small-plan.ts'

/** A change of timing anywhere shifts whether a power cut tears a write, so further seeds are tried. */
const seedsTried = 100
const timeout = 120_000

afterEach(() => void vi.restoreAllMocks())

function planOf(steps: Partial<Step>[], more: Partial<Plan>, load: Partial<Plan['workload']> = {}) {
  const { settings, workload } = smallPlan([])
  const slowDisks = { diskMinMs: 20, diskMaxMs: 80 }
  const pace = { heartbeatMs: 200, electionTimeoutMinMs: 1_000, electionTimeoutMaxMs: 1_500 }
  const light = { durationMs: 1_000, partitions: 1, producers: 1, burst: 1, everyMs: 100 }
  return smallPlan(steps, {
    settings: { ...settings, ...slowDisks, ...pace, deliveryTimeoutMs: 3_000 },
    workload: { ...workload, ...light, ...load },
    heal: 'majority',
    ...more,
  })
}

/** Runs the plan. `causes` says why nodes were brought back, and `reports` lists the kinds of waits that nodes logged. */
function run(plan: Plan, ...features: Feature[]) {
  const causes: string[] = []
  const reports = new Set<string>()
  const all = [...allFeatures.all, ...features]
  const { violations } = runWithFeatures(plan, { ...allFeatures, all }, (_atMs, event, fields) => {
    if (event === 'called-back') causes.push(...(fields as { waiting: string[] }).waiting)
    if (event === 'replica.waits-for' || event === 'membership.waiting') reports.add(event)
  })
  return { plan, violations, causes, reports }
}

type Outcome = ReturnType<typeof run>

function firstRun(plan: Plan, isWanted: (outcome: Outcome) => boolean, ...features: Feature[]) {
  for (let seed = plan.seed; seed < plan.seed + seedsTried; seed += 1) {
    const outcome = run({ ...plan, seed }, ...features)
    if (isWanted(outcome)) return outcome
  }
  throw new Error(`none of ${seedsTried} seeds from ${plan.seed} on gives the wanted run`)
}

function violationsWithoutExceptions(plan: Plan): readonly string[] {
  vi.spyOn(NeededNodes.prototype, 'undecidableShards').mockReturnValue([])
  vi.spyOn(NeededNodes.prototype, 'forMove').mockReturnValue([])
  vi.spyOn(NeededNodes.prototype, 'lacksMoveTarget').mockReturnValue(false)
  const { causes, violations } = run(plan)
  expect(causes).toEqual([])
  return violations
}

const busy = { everyMs: 25, valueBytes: 1_000 }
const tornPartition: Partial<Step>[] = [
  { atMs: 200, fault: 'isolate', target: 'follower:0:0' },
  { atMs: 700, fault: 'power', target: 'leader:0' },
]
const isolateFromMetadata = { fault: 'isolate-peers', target: 'follower:metadata:0' } as const
const moveToFourthNode = {
  atMs: 100,
  fault: 'move-partition',
  target: 'node:3',
  detail: '1',
} as const
const killFourthNode = { atMs: 0, fault: 'kill', target: 'node:3' } as const
const loseFourthDisk = { atMs: 500, fault: 'lose-disk', target: 'node:3' } as const

const partitionKey = /^[1-9]\d*-0$/
const noWrites = 'partitions take no writes after healing'
const stillMoves = 'chaos/0 moves'

/** For each plan, `cause` is what the trace gives as the cause, and `failure` is the violation without the exception. */
const cases = [
  {
    why: 'to decide a torn write in a partition',
    plan: planOf(tornPartition, { seed: 7 }, busy),
    cause: partitionKey,
    failure: noWrites,
  },
  {
    why: 'to decide a torn write in the metadata log, before a node can be added',
    plan: planOf(
      [
        { atMs: 200, ...isolateFromMetadata },
        { atMs: 500, fault: 'add-node' },
        { atMs: 520, fault: 'power' },
      ],
      { seed: 3 },
    ),
    cause: /^0-0$/,
    failure: 'sends do not settle after healing',
  },
  {
    why: 'to decide a torn write in the metadata log, before restarted nodes serve a new topic',
    plan: planOf(
      [
        { atMs: 0, ...isolateFromMetadata },
        { atMs: 130, fault: 'power' },
      ],
      { seed: 16 },
      { churnEveryMs: 100, durationMs: 300 },
    ),
    cause: /^0-0$/,
    failure: noWrites,
  },
  {
    why: 'as a replacement, if a torn write waits for its lost disk',
    plan: planOf(
      tornPartition.toSpliced(1, 0, { atMs: 700, fault: 'lose-disk', target: 'follower:0:1' }),
      { seed: 7, heal: 'all' },
      busy,
    ),
    cause: partitionKey,
    failure: noWrites,
  },
  {
    why: 'as the target of a move',
    plan: planOf([killFourthNode, moveToFourthNode], { seed: 1, nodes: 5 }),
    cause: /^a move$/,
    failure: stillMoves,
  },
  {
    why: 'as a replacement, if the target of a move has lost its disk',
    plan: planOf([killFourthNode, moveToFourthNode, loseFourthDisk], {
      seed: 1,
      nodes: 5,
      heal: 'all',
    }),
    cause: /^a move$/,
    failure: stillMoves,
  },
  {
    why: 'as a replacement, if no other node can take the replicas of a leaving node',
    plan: planOf(
      [
        { atMs: 0, fault: 'add-node' },
        loseFourthDisk,
        { atMs: 600, fault: 'remove-node', target: 'node:0' },
      ],
      { seed: 1, heal: 'all' },
    ),
    cause: /^a leaving node$/,
    failure: 'n1 has not left',
  },
]

for (const { why, plan, cause, failure } of cases) {
  test(`an absent node is needed ${why}`, { timeout }, () => {
    const helped = firstRun(plan, ({ causes }) => causes.some((each) => cause.test(each)))
    expect(helped.violations).toEqual([])
    expect(violationsWithoutExceptions(helped.plan)).toContain(failure)
  })
}

test('an absent node is needed to decide a torn write in the topic of Kafka groups', {
  timeout,
}, () => {
  const producers = { strictProducers: 1, expiringProducers: 0, reusingProducers: 0, everyMs: 100 }
  const consumers = { readers: 0, eagerMembers: 0, cooperativeMembers: 3, staticMembers: 0 }
  const times = {
    fetchWaitMs: 500,
    metadataAgeMs: 300_000,
    requestTimeoutMs: 3_000,
    sessionMs: 1_500,
  }
  const kafka = { ...producers, ...consumers, ...times, restartPerMille: 300, latePerMille: 0 }
  const steps: Partial<Step>[] = [
    { atMs: 1_500, fault: 'isolate-peers', target: 'node:2', forMs: 3_000 },
    { atMs: 2_100, fault: 'power' },
  ]
  let witness: KafkaWitness | undefined
  const helped = firstRun(
    planOf(steps, { seed: 2, kafka }, { durationMs: 2_300, everyMs: 2_000 }),
    ({ causes }) => causes.length > 0 && causes.every((key) => witness?.isCoordinatorShard(key)),
    ({ cluster }) => {
      witness = cluster.witness(KafkaWitness)
      return undefined
    },
  )
  expect(helped.violations).toEqual([])
  expect(violationsWithoutExceptions(helped.plan)).toContainEqual(
    expect.stringContaining('Kafka clients do not finish'),
  )
})

describe('a broker that reports a needless wait fails the run', { timeout }, () => {
  const hasFailed = ({ violations }: Outcome) => violations.length > 0

  test('if a present replica has an intact copy of the torn write', () => {
    // In this broker, a replica with a torn write gets no repair and does not vote while a node is absent.
    const { serve } = entriesMethod
    const { step } = RaftHost.prototype
    const bug: Feature = ({ cluster }) => {
      vi.spyOn(entriesMethod, 'serve').mockImplementation((...call) => {
        if (cluster.away.size === 0) serve(...call)
      })
      vi.spyOn(RaftHost.prototype, 'step').mockImplementation(function (this: RaftHost, input) {
        const isVote = input.type === 'message' && input.message.type === 'vote-request'
        const isTorn = this.log.cleanThrough < Infinity
        if (!isVote || !isTorn || cluster.away.size === 0) step.call(this, input)
      })
      return undefined
    }
    const steps: Partial<Step>[] = [
      { atMs: 500, fault: 'power', target: 'follower:0:0' },
      { atMs: 900, fault: 'power' },
    ]
    expect(firstRun(planOf(steps, { seed: 18 }, busy), hasFailed, bug)).toMatchObject({
      violations: [noWrites],
      reports: new Set(['replica.waits-for']),
      causes: [],
    })
  })

  test('if the target of a move and a quorum are present', () => {
    // In this broker, a membership change waits for every node that is down.
    const { tick } = MembershipDriver.prototype
    const bug: Feature = ({ cluster }) => {
      let log: EventLog | undefined
      vi.spyOn(MembershipDriver.prototype, 'tick').mockImplementation(function (
        this: MembershipDriver,
      ) {
        const nodes = cluster.nodes.filter(({ running }) => !running).map(({ name }) => name)
        if (nodes.length === 0) return tick.call(this)
        log?.info('membership.waiting', { group: cluster.keyOf(0), nodes })
        return 250
      })
      return {
        nodeEnvironment: (node, given) => {
          if (node === 'n4') log = given.log
          return {}
        },
      }
    }
    const plan = planOf([{ atMs: 0, fault: 'kill', target: 'node:4' }, moveToFourthNode], {
      seed: 2,
      nodes: 5,
    })
    expect(firstRun(plan, hasFailed, bug)).toMatchObject({
      violations: [stillMoves],
      reports: new Set(['membership.waiting']),
      causes: [],
    })
  })
})
