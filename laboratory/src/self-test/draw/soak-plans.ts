// Generates soak tests (the kind `sim-life`). The wall clock runs fast, so that a lightly loaded
// cluster goes through days in minutes of timer time, and its hourly and daily work coincides with
// faults. Topics are deleted and recreated, and producers are short-lived. Machines stay away for
// longer than the retention, are replaced, or have a clock that is wrong by years. The run ends
// with a day without faults (quiet-day.ts).
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, PlanSettings, Step, WorkloadSettings } from '../../simulator/plan/plan.ts'
import { disks, latencies } from '../../simulator/plan/plan-menu.ts'
import { provokeSites } from '../../simulator/plan/probe-table.ts'

const hourMs = 3_600_000
const dayMs = 24 * hourMs
/**
 * How many times faster than the timers the wall clock runs. A wall-clock day then takes 96 s, and the 300 ms
 * between heartbeats are 4.5 minutes.
 */
const calendarSpeed = 900
/** The timing is slow because heartbeats account for most of the cost of simulating a quiet cluster. */
const calmTiming = {
  heartbeatMs: 300,
  electionTimeoutMinMs: 1_800,
  electionTimeoutMaxMs: 2_700,
  suspectAfterMs: 0,
}
const dayOfRunMs = dayMs / calendarSpeed
const daysMenu: readonly number[] = [3, 3, 3, 3, 8]
const stepsMax = 10
/**
 * These background tasks are never made to fail. Only the checkers read metrics, and if segments
 * could not be written for days, the WAL would fill up and stop all writes.
 */
const spared: readonly string[] = ['background.metrics', 'background.segments']
/**
 * The background jobs that are made to fail repeatedly in every second soak test. Other plans are too short
 * for a scrub to start.
 */
const failingWork = provokeSites.filter(
  (site) => site.startsWith('background.') && !spared.includes(site),
)

const yearMs = 365 * dayMs
/** The amounts by which wall clocks jump, in milliseconds. */
const jumps: readonly string[] = [
  `+${20 * yearMs}`,
  `-${20 * yearMs}`,
  `+${yearMs}`,
  `+${9 * dayMs}`,
  `-${9 * dayMs}`,
  `+${hourMs}`,
  `-${hourMs}`,
]

/**
 * The possible durations of a fault. On the accelerated wall clock, they are a few minutes, half an hour,
 * some hours, and longer than the retention.
 */
const lengthsMs: readonly number[] = [500, 2_000, 15_000, 90_000]

type Drawn = Pick<Step, 'fault' | 'target' | 'detail'>
const nodes = ['node:0', 'node:1', 'node:2', 'leader:0', 'leader:1', 'leader:metadata'] as const
const on = (targets: readonly string[], ...faults: readonly FaultName[]): readonly Drawn[] =>
  faults.flatMap((fault) => targets.map((target) => ({ fault, target })))

/**
 * The sets of faults. Each plan uses one set. Clock faults are not mixed with outages, because a wrong clock
 * is detected only while two other nodes are up.
 */
const swarms: readonly (readonly Drawn[])[] = [
  jumps.flatMap((detail) => on(nodes, 'jump-clock').map((step) => ({ ...step, detail }))),
  on(nodes, 'freeze-clock'),
  [...on(nodes, 'kill', 'power', 'stop'), ...on(['all'], 'rolling-restart')],
  [...on(nodes, 'kill', 'slow-disk'), ...on(['all'], 'slow-disk', 'power')],
  [...on(nodes, 'replace-node', 'restore-disk', 'stop'), ...on(['all'], 'rebalance')],
  [...on(nodes, 'pause', 'isolate', 'isolate-peers'), ...on(['client:0'], 'crash-client')],
  [
    ...on(nodes, 'remove-node', 'kill'),
    ...on(['all'], 'add-node', 'add-node', 'rebalance'),
    ...on(['node:3'], 'move-partition').map((step) => ({ ...step, detail: '1' })),
  ],
]

const settings: fc.Arbitrary<PlanSettings> = fc
  .record({
    latency: fc.constantFrom(...latencies.slice(0, 2)),
    disk: fc.constantFrom(...disks.slice(0, 3)),
    /** Some plans also limit retention by size, in addition to age. */
    retentionBytes: fc.constantFrom(0, 0, 0, 64 * 1024),
  })
  .map(({ latency, disk, retentionBytes }) => ({
    ...calmTiming,
    ...latency,
    ...disk,
    appendBytesMax: 512 * 1024,
    inflightMessagesMax: 64,
    splitPerMille: 0,
    walFileBytes: 512 * 1024,
    segmentBytes: 16 * 1024,
    retentionBytes,
    cacheBytesMax: 64 * 1024,
    writeTimeoutMs: 5_000,
    deliveryTimeoutMs: 30_000,
    calendarSpeed,
    retentionMs: 12 * hourMs,
    segmentMs: 3 * hourMs,
  }))

const workload: WorkloadSettings = {
  durationMs: 0,
  partitions: 2,
  replicas: 3,
  producers: 2,
  everyMs: 5_000,
  burst: 2,
  valueBytes: 300,
  keys: 5,
  churnEveryMs: 10_000,
  endsEveryMs: 10_000,
  remadeTopics: 2,
  producerSends: 4,
}

export const soakPlans: fc.Arbitrary<Plan> = fc
  .record({
    seed: fc.nat(1_000_000),
    settings,
    days: fc.constantFrom(...daysMenu),
    swarm: fc.constantFrom(...swarms),
    steps: fc.array(
      fc.record({ at: fc.nat(95), what: fc.nat(999), length: fc.constantFrom(...lengthsMs) }),
      { minLength: 1, maxLength: stepsMax, size: 'max' },
    ),
  })
  .map(({ seed, days, swarm, steps, ...rest }): Plan => {
    const durationMs = days * dayOfRunMs
    const dated = steps.map(({ at, what, length: forMs }): Step => {
      const { detail, ...drawn } = swarm[what % swarm.length]!
      const step = { atMs: Math.floor((at * durationMs) / 100), ...drawn, forMs }
      return detail === undefined ? step : { ...step, detail }
    })
    return {
      version: 1,
      seed,
      nodes: 3,
      provoke: seed % 2 === 0 ? 'none' : failingWork,
      ...rest,
      workload: { ...workload, durationMs },
      steps: dated.sort((one, other) => one.atMs - other.atMs),
    }
  })
