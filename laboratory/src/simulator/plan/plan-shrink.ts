// Proposes smaller versions of a failing fault plan, in stages: a shorter run, fewer steps (none, halves,
// quarters, single ones), simpler settings, fewer steps again, and finally simpler steps. Steps are removed
// twice because the failure may need fewer of them with simple settings; if many are left, other seeds are
// tried too. Each candidate says where to continue if it also fails, so no stage is entered twice. The code
// calls the simplest value of a setting "tame". Only a few values are tried for each number, because each
// candidate costs a whole run. The caller, smallest-plan.ts or fast-check, runs the candidates.

import { type FaultRow, faultTable } from './fault-table.ts'
import { fewer, type Piece } from './fewer.ts'
import type { Plan, PlanSettings, Step, WorkloadSettings } from './plan.ts'
import { tameBackup } from './plan-backup.ts'
import { tameCompaction } from './plan-compaction.ts'
import { tameConsumerProtocol } from './plan-consumer-protocol.ts'
import { tameGroup } from './plan-consumers.ts'
import { tameFabric } from './plan-fabric.ts'
import {
  type CombinedGroup,
  type PlanCombined,
  tameFeatures,
  tameMembers,
  tameVersion,
} from './plan-features.ts'
import { tameGrowth } from './plan-growth.ts'
import { tameJournal } from './plan-journal.ts'
import { tameKafka } from './plan-kafka.ts'
import { tameLarge } from './plan-large.ts'
import { limitNames, type PlanLimitName } from './plan-limits.ts'
import {
  appends,
  deliveries,
  disks,
  durationsMs,
  latencies,
  sizes,
  splitsPerMille,
  usualTiming,
} from './plan-menu.ts'
import { tameMistake } from './plan-mistake.ts'
import { tameQuotas } from './plan-quotas.ts'
import { tameHeld } from './plan-senders.ts'
import { type TableName, tableNames } from './plan-tables.ts'
import { tameTimers } from './plan-timers.ts'
import { tameUsers } from './plan-users.ts'
import { type ProvokeSite, provokeSites, sitesOf } from './probe-table.ts'
import { parseTarget } from './target-grammar.ts'

/** The point at which shrinking resumes: a stage and a position within it. */
export interface ShrinkCursor extends Piece {
  readonly stage: number
}

export interface ShrinkCandidate {
  readonly plan: Plan
  readonly next: ShrinkCursor
}

export const firstCursor: ShrinkCursor = { stage: 0, chunk: Number.POSITIVE_INFINITY, position: 0 }

/** One stage of shrinking. It yields smaller versions of `plan`, starting at the position `from`. */
type Stage = (plan: Plan, from: ShrinkCursor) => Generator<ShrinkCandidate>

const stages: readonly Stage[] = [
  (plan, from) => each(plan, from, shorterRuns),
  fewerSteps,
  tamer,
  (plan, from) => fewerSteps(plan, { ...from, chunk: Math.min(from.chunk, 1) }),
  fewerStepsOfOtherSeeds,
  (plan, from) => each(plan, from, easedSteps),
]

export function* simpler(plan: Plan, from: ShrinkCursor): Generator<ShrinkCandidate> {
  for (let stage = from.stage; stage < stages.length; stage += 1) {
    yield* stages[stage]!(plan, stage === from.stage ? from : { ...firstCursor, stage })
  }
}

/**
 * Turns `candidates` into a shrinking stage. `candidates` yields each smaller plan with the position at which
 * to continue if that plan still fails.
 */
function* each(
  plan: Plan,
  { stage, position }: ShrinkCursor,
  candidates: (plan: Plan, from: number) => Iterable<readonly [Plan, number]>,
): Generator<ShrinkCandidate> {
  for (const [candidate, next] of candidates(plan, position)) {
    yield { plan: candidate, next: { stage, chunk: Number.POSITIVE_INFINITY, position: next } }
  }
}

function* fewerSteps(plan: Plan, { stage, ...from }: ShrinkCursor): Generator<ShrinkCandidate> {
  const { steps } = plan
  if (from.chunk === Number.POSITIVE_INFINITY && steps.length > 1) {
    yield { plan: { ...plan, steps: [] }, next: { stage: stage + 1, ...restart } }
  }
  for (const { left, next } of fewer(steps, from)) {
    yield { plan: { ...plan, steps: left }, next: { stage, ...next } }
  }
}

/**
 * If a failing fault plan still has more steps than this, shrinking also tries other seeds, which may
 * reproduce the failure with fewer steps.
 */
const manySteps = 4
const otherSeeds = [1, 2, 3] as const

/** Retries the removal of steps under other seeds, with which the failure may need fewer steps. */
function* fewerStepsOfOtherSeeds(
  plan: Plan,
  { stage, ...from }: ShrinkCursor,
): Generator<ShrinkCandidate> {
  if (plan.steps.length <= manySteps) return
  for (const { left, next } of fewer(plan.steps, from)) {
    for (const more of otherSeeds) {
      yield { plan: { ...plan, seed: plan.seed + more, steps: left }, next: { stage, ...next } }
    }
  }
}

const restart = { chunk: firstCursor.chunk, position: firstCursor.position } as const

/** Yields plans with simpler settings: first with all settings at their simplest, and then with one at a time. */
function* tamer(plan: Plan, { stage, position }: ShrinkCursor): Generator<ShrinkCandidate> {
  const isOther = (tame: Plan) => JSON.stringify(tame) !== JSON.stringify(plan)
  const tamest = tamings.reduce((tame, taming) => taming(tame), plan)
  if (position === 0 && isOther(tamest)) {
    yield { plan: tamest, next: { stage: stage + 1, ...restart } }
  }
  for (let number = position; number < tamings.length; number += 1) {
    const tame = tamings[number]!(plan)
    if (isOther(tame)) {
      yield { plan: tame, next: { stage, chunk: restart.chunk, position: number + 1 } }
    }
  }
}

const work =
  (change: Partial<WorkloadSettings>) =>
  (plan: Plan): Plan => ({ ...plan, workload: { ...plan.workload, ...change } })
const knobs =
  (change: Partial<PlanSettings>) =>
  (plan: Plan): Plan => ({ ...plan, settings: { ...plan.settings, ...change } })

const withoutWork =
  (name: 'endsEveryMs' | 'remadeTopics' | 'producerSends' | 'searchEveryMs') =>
  (plan: Plan): Plan => {
    const { [name]: _, ...workload } = plan.workload
    return { ...plan, workload }
  }

/** Restores the normal speed of the wall clock, and the default retention and segment age. */
function usualWallClock(plan: Plan): Plan {
  const { calendarSpeed: _, retentionMs: __, segmentMs: ___, ...settings } = plan.settings
  return { ...plan, settings }
}

/** Returns a function that stops a plan from forcing the rare choice at `site`. Its other sites stay enabled. */
const without =
  (site: ProvokeSite) =>
  (plan: Plan): Plan => {
    const sites = sitesOf(plan)
    return sites.includes(site) ? { ...plan, provoke: sites.filter((each) => each !== site) } : plan
  }

const withoutLimit =
  (name: PlanLimitName | 'memoryShortMs') =>
  (plan: Plan): Plan => {
    const { [name]: limit, ...settings } = plan.settings
    return limit === undefined ? plan : { ...plan, settings }
  }

const withoutTable =
  (name: TableName) =>
  (plan: Plan): Plan => {
    const { [name]: limit, ...tables } = plan.tables ?? {}
    return limit === undefined ? plan : { ...plan, tables }
  }

const onlyGroup =
  (at: number) =>
  (plan: Plan): Plan => {
    const group = plan.groups?.at(at)
    return group === undefined ? plan : { ...plan, groups: [group] }
  }

const inGroups =
  ([name, value]: readonly [string, unknown]) =>
  (plan: Plan): Plan => {
    const groups = plan.groups?.map((group) => ({ ...group, [name]: value }))
    return groups === undefined ? plan : { ...plan, groups }
  }

/** Returns one function for each of the `tame` values, which sets it in that section if the plan has the section. */
function inSection<
  Name extends
    | 'held'
    | 'users'
    | 'timers'
    | 'backup'
    | 'journal'
    | 'mistake'
    | 'fabric'
    | 'growth'
    | 'compaction'
    | 'consumerProtocol'
    | 'large'
    | 'quotas'
    | 'kafka',
>(section: Name, tame: Partial<NonNullable<Plan[Name]>>): ((plan: Plan) => Plan)[] {
  return Object.entries(tame).map(
    ([name, value]) =>
      (plan) =>
        plan[section] ? { ...plan, [section]: { ...plan[section], [name]: value } } : plan,
  )
}

/** Removes the traffic of the plan to which the timers were added. */
function onlyTimers(plan: Plan): Plan {
  const { groups: _, held: __, combined: ___, ...rest } = plan
  return plan.timers === undefined ? plan : rest
}

const inCombined =
  (change: (combined: PlanCombined) => Partial<PlanCombined>) =>
  (plan: Plan): Plan =>
    plan.combined ? { ...plan, combined: { ...plan.combined, ...change(plan.combined) } } : plan

const inCombinedGroups = (change: (group: CombinedGroup) => Partial<CombinedGroup>) =>
  inCombined(({ groups }) => ({ groups: groups.map((group) => ({ ...group, ...change(group) })) }))

const combinedTamings: readonly ((plan: Plan) => Plan)[] = [
  inCombined(({ groups }) => ({ groups: groups.slice(0, 1) })),
  inCombined(({ groups }) => ({ groups: groups.slice(-1) })),
  ...Object.entries(tameFeatures).map(([name, value]) => inCombined(() => ({ [name]: value }))),
  ...Object.entries(tameMembers).map(([name, value]) =>
    inCombinedGroups(() => ({ [name]: value })),
  ),
  ...Object.entries(tameVersion).map(([name, value]) =>
    inCombinedGroups(({ versions }) => ({
      versions: versions.map((version) => ({ ...version, [name]: value })),
    })),
  ),
]

/** Each function resets one setting of a plan to its simplest value. */
const tamings: readonly ((plan: Plan) => Plan)[] = [
  ({ large: _, ...plan }) => plan,
  ...inSection('large', tameLarge),
  ...inSection('quotas', tameQuotas),
  ...inSection('backup', tameBackup),
  ...inSection('journal', tameJournal),
  ...inSection('kafka', tameKafka),
  (plan) =>
    plan.kafka?.fetchMinBytes ? { ...plan, kafka: { ...plan.kafka, fetchMinBytes: 1 } } : plan,
  ...inSection('consumerProtocol', tameConsumerProtocol),
  ...inSection('growth', tameGrowth),
  ...inSection('compaction', tameCompaction),
  ...inSection('mistake', tameMistake),
  ...inSection('held', tameHeld),
  ({ provoke: _, ...plan }) => plan,
  ...provokeSites.map(without),
  ({ heal: _, ...plan }) => plan,
  (plan) => (plan.nodes === 5 ? { ...work({ replicas: 3 })(plan), nodes: 3 } : plan),
  work({ churnEveryMs: 0 }),
  withoutWork('endsEveryMs'),
  withoutWork('remadeTopics'),
  withoutWork('producerSends'),
  withoutWork('searchEveryMs'),
  usualWallClock,
  work({ partitions: 1 }),
  work({ producers: 1 }),
  work({ keys: 0 }),
  work({ burst: 1 }),
  work({ valueBytes: 32 }),
  ...limitNames.map(withoutLimit),
  withoutLimit('memoryShortMs'),
  ...tableNames.map(withoutTable),
  knobs({ splitPerMille: splitsPerMille[0]! }),
  knobs(sizes[0]!),
  knobs(deliveries[0]!),
  knobs(appends[0]!),
  knobs(latencies[0]!),
  knobs(disks[0]!),
  knobs(usualTiming),
  onlyGroup(0),
  onlyGroup(-1),
  ...Object.entries(tameGroup).map(inGroups),
  ...combinedTamings,
  ({ unsettled: _, ...plan }) => plan,
  ({ users: _, ...plan }) => plan,
  ...inSection('users', tameUsers),
  ({ fabric: _, ...plan }) => plan,
  ...inSection('fabric', tameFabric),
  onlyTimers,
  ...inSection('timers', tameTimers),
]

/** The durations to which shrinking tries to shorten a run. Steps after the new end are dropped. */
const endsMs = [1_000, 2_000, 4_000, 7_000, durationsMs[0], 60_000, 150_000] as const

/** Yields shorter versions of the plan. The shortest comes first, because it is also the cheapest to try. */
export function* shorterRuns(plan: Plan, from: number): Generator<readonly [Plan, number]> {
  for (let number = from; number < endsMs.length; number += 1) {
    const durationMs = endsMs[number]!
    if (durationMs >= plan.workload.durationMs) return
    const steps = plan.steps.filter(({ atMs }) => atMs < durationMs)
    yield [{ ...work({ durationMs })(plan), steps }, endsMs.length]
  }
}

type Easing = (step: Step) => Step

const easings: readonly Easing[] = [
  (step) => ({ ...step, target: calmTarget(step.target) }),
  (step) => ({ ...step, target: singleTarget(step) }),
  // Try a round duration, which is easier to read.
  (step) => (step.forMs === 0 ? step : { ...step, forMs: step.forMs <= 100 ? 100 : 1_000 }),
]

/** Removes the delay after the election from a target, so that `new-leader:0+50` becomes `new-leader:0`. */
function calmTarget(target: string): string {
  return target.replace(/\+\d+$/, '')
}

/** Replaces a target of several nodes with a single node, if the fault accepts one. */
function singleTarget({ fault, target }: Step): string {
  const row: FaultRow = faultTable[fault]
  const isWide = target === 'all' || parseTarget(target)?.kind === 'minority'
  return isWide && row.targets.includes('one') ? 'leader:0' : target
}

/** Yields plans in which one simplification is applied to one step. */
export function* easedSteps(plan: Plan, from: number): Generator<readonly [Plan, number]> {
  const { steps } = plan
  for (let number = from; number < steps.length * easings.length; number += 1) {
    const place = Math.floor(number / easings.length)
    const step = steps[place]!
    const eased = easings[number % easings.length]!(step)
    if (JSON.stringify(eased) === JSON.stringify(step)) continue
    yield [{ ...plan, steps: steps.with(place, eased) }, number + 1]
  }
}
