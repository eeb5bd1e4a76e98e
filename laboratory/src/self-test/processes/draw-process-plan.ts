// Generates a fault plan for real processes from a seed. The requested kinds of fault take turns,
// so that a run of a few minutes has several of each. The exact fault, its target, its duration and
// the gap to the next one are random, and faults may overlap. The result is an ordinary plan
// (../plan/plan.ts), whose simulation settings are unused and have their mildest values.
import { keyedRandom, type Random } from '@quorate/actors'
import { faultTable } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import {
  appends,
  deliveries,
  disks,
  latencies,
  sizes,
  usualTiming,
} from '../../simulator/plan/plan-menu.ts'
import type { TargetKind } from '../../simulator/plan/target-grammar.ts'
import {
  type FaultWord,
  fabricFaultWords,
  faultWords,
  type ProcessFault,
} from './applicable-faults.ts'

export interface DrawOptions {
  readonly seed: number
  readonly nodes: 1 | 3 | 5
  readonly durationMs: number
  readonly partitions: number
  readonly faults: readonly FaultWord[]
  /** Whether the cluster runs over a fabric, whose servers then get faults too. Defaults to false. */
  readonly fabric?: boolean
}

const firstMs = 2_000
/** The gaps between the start of one fault and the start of the next. */
const gapsMs: readonly number[] = [500, 1_500, 3_000, 4_000, 6_000]
const soakGapsMs: readonly number[] = [30_000, 45_000, 60_000, 75_000, 90_000]
/** The values of a soak test are large, so that caches fill and WAL files are reused early in the run. */
const soakValueBytes = 2_000

const lastingMs: Readonly<Record<FaultWord, readonly number[]>> = {
  kill: [0, 200, 1_000, 3_000],
  // Some pauses are shorter than the election timeout, and some are longer.
  pause: [300, 1_500, 3_000, 6_000],
  partition: [500, 2_000, 4_000, 8_000],
  link: [500, 2_000, 4_000],
  'disk-full': [2_000, 4_000, 8_000],
  damage: [100, 500, 2_000],
}

export function drawProcessPlan(options: DrawOptions): Plan {
  const { seed, nodes, durationMs, partitions } = options
  const settings = {
    ...usualTiming,
    ...appends[0]!,
    ...latencies[0]!,
    ...disks[0]!,
    ...sizes[0]!,
    ...deliveries[0]!,
    splitPerMille: 0,
  }
  const load = { producers: 4, everyMs: 10, burst: 1, valueBytes: 100, keys: 0, churnEveryMs: 0 }
  const replicas = nodes === 1 ? 1 : 3
  const workload = { ...load, durationMs, partitions, replicas } as const
  return { version: 1, seed, nodes, settings, workload, steps: drawSteps(options) }
}

/**
 * Generates the fault plan of a soak test, which has a fault about every minute. No fault ends the process of the first
 * node, because a restart would hide a leak.
 */
export function drawSoakPlan(options: DrawOptions): Plan {
  const plan = drawProcessPlan({ ...options, faults: [] })
  const random = keyedRandom(`soak/${options.seed}`)
  const ending: readonly string[] = [...faultWords.kill, ...faultWords.damage, 'full-disk']
  const steps = drawSteps(options, soakGapsMs).map((step) => {
    if (!ending.includes(step.fault)) return step
    return { ...step, target: `node:${1 + random.integer('node', options.nodes - 1)}` }
  })
  return { ...plan, workload: { ...plan.workload, valueBytes: soakValueBytes }, steps }
}

function drawSteps(
  { seed, durationMs, partitions, faults, fabric }: DrawOptions,
  gaps = gapsMs,
): Step[] {
  const menus = fabric === true ? fabricFaultWords : faultWords
  const random = keyedRandom(`processes/${seed}`)
  const steps: Step[] = []
  let turn: FaultWord[] = []
  for (let atMs = firstMs; faults.length > 0; atMs += pick(random, 'gap', gaps)) {
    if (turn.length === 0) turn = shuffled(random, faults)
    const word = turn.pop()!
    const forMs = pick(random, 'for', lastingMs[word])
    if (atMs + forMs >= durationMs) break
    const fault: ProcessFault = pick(random, 'fault', menus[word])
    const target = drawTarget(random, fault, partitions)
    const detail = word === 'damage' ? { detail: 'any' } : {}
    steps.push({ atMs, fault, target, forMs, ...detail })
  }
  return steps
}

function drawTarget(random: Random, fault: ProcessFault, partitions: number): string {
  const allowed: readonly TargetKind[] = faultTable[fault].targets
  const shard = ['metadata', ...Array(partitions).keys()][random.integer('group', partitions + 1)]!
  if (!allowed.includes('one'))
    return `leader:${shard}/follower:${shard}:${random.integer('to', 2)}`
  if (allowed.includes('all') && random.integer('all', 8) === 0) return 'all'
  const leader = `leader:${shard}`
  return pick(random, 'role', [leader, leader, `follower:${shard}:${random.integer('which', 2)}`])
}

function pick<Value>(random: Random, purpose: string, menu: readonly Value[]): Value {
  return menu[random.integer(purpose, menu.length)]!
}

function shuffled<Value>(random: Random, values: readonly Value[]): Value[] {
  const rest = [...values]
  return values.map(() => rest.splice(random.integer('turn', rest.length), 1)[0]!)
}
