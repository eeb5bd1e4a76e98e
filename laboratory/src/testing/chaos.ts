// Runs a scenario under one random list of faults after another, each time in a new cluster. The first
// failure is shrunk by rerunning it with fewer and simpler faults, and is then thrown as a
// ChaosFailure.
import type { Duration } from '@quorate/client'
import { checkOptions, durationMs } from '@quorate/client/testing'
import type { RunTimeline } from '../simulator/report/model.ts'
import { ChaosFailure, type ChaosFailureParts, failureKind } from './chaos-failure.ts'
import { type Fault, type FaultPlan, parseFaultPlan } from './fault.ts'
import {
  type FaultOptions,
  firstFaultCursor,
  planOfSeed,
  simplerFaults,
} from './fault-arbitrary.ts'
import { checkFunction, checkWhole, invalid } from './invalid.ts'
import { type FinishedMessage, lostAckFaults, repeatedRuns } from './lost-acks.ts'
import { chartOf, TestCluster } from './test-cluster.ts'
import type { TestUser } from './test-cluster-options.ts'
import type { TimelineEntry } from './timeline.ts'
import { drawSeed, nodeTurns } from './turns.io.ts'
import { Users } from './users.ts'

/**
 * A test that must pass under any faults. It receives a new cluster and the faults of this run. It must
 * do its work inside `c.underFaults(faults, work)`, and then throw if the result is wrong.
 */
export type Scenario = (c: TestCluster, faults: readonly Fault[]) => Promise<void>

/** Options of `runChaos`. */
export interface ChaosOptions {
  /**
   * The number of runs, each with its own random faults. If the scenario consumes with a group, each of
   * the first five runs is repeated with lost acknowledgements. Default: 50.
   */
  readonly runs?: number
  /**
   * The seed of the first run. Run n makes all its random choices from `seed + n - 1`. Default: a
   * random seed.
   */
  readonly seed?: number
  /** The number of nodes in the cluster. Default: 3. */
  readonly nodes?: 1 | 3 | 5
  /** Creates these users and locks the cluster of each run, as the same option of `testCluster` does. */
  readonly users?: Readonly<Record<string, TestUser>>
  /** Limits the kinds, number and timing of the generated faults. */
  readonly faults?: FaultOptions
  /** Runs only this fault plan, once and without shrinking. Use it to reproduce a failure. */
  readonly plan?: FaultPlan
  /** How much real time may be spent on shrinking a failing fault plan. Default: `'30s'`. */
  readonly shrinkFor?: Duration
}

/** The summary that `runChaos` returns when every run has passed. */
export interface ChaosReport {
  /** The seed of the first run. */
  readonly seed: number
  /** The number of runs, all of which passed. */
  readonly runs: number
  /** The total virtual time of all runs, in milliseconds. */
  readonly virtualMs: number
}

interface Outcome {
  readonly plan: FaultPlan
  readonly failed: boolean
  readonly error: unknown
  readonly timeline: readonly TimelineEntry[]
  /** Returns the timeline for an HTML report. It is built only on demand, because most runs need none. */
  readonly chart: () => RunTimeline
  readonly virtualMs: number
  /** The messages that groups handled after `underFaults` was called, in order and without redeliveries. */
  readonly finished: readonly FinishedMessage[]
}

const runsDefault = 50

export const chaosOptionNames = {
  runs: true,
  seed: true,
  nodes: true,
  users: true,
  faults: true,
  plan: true,
  shrinkFor: true,
} as const

/**
 * Runs the scenario many times, each time in a new simulated cluster with random faults. Resolves with
 * a report if every run passes. At the first failure, it shrinks the faults to a small plan that still
 * fails, and rejects with a `ChaosFailure`.
 */
export function runChaos(
  name: string,
  scenario: Scenario,
  options: ChaosOptions = {},
): Promise<ChaosReport> {
  return runScenario(name, scenario, options)
}

/** Writes the HTML report of a failure, and returns a sentence about it for the failure's message. */
type PageWriter = (parts: ChaosFailureParts, chart: () => RunTimeline) => string

/** Does the work of `runChaos`. If a run fails, it also calls `writePage`. */
export async function runScenario(
  name: string,
  scenario: Scenario,
  options: ChaosOptions,
  writePage?: PageWriter,
): Promise<ChaosReport> {
  checkFunction('scenario', scenario)
  checkOptions('runChaos', options, chaosOptionNames)
  const { seed = drawSeed(), nodes = 3, faults = {}, shrinkFor = '30s' } = options
  const plan = options.plan === undefined ? undefined : parseFaultPlan(options.plan)
  const runs = plan === undefined ? (options.runs ?? runsDefault) : 1
  checkWhole('runs', runs, 1)
  checkWhole('seed', seed, 0)
  if (Array.isArray(faults))
    throw invalid('faults is a list: pass { kinds: […] }, or a plan as `plan`')
  const shrinkMs = durationMs('shrinkFor', shrinkFor)
  const users = new Users(options.users)
  const where = { name, seed: plan?.seed ?? seed, runs }
  let virtualMs = 0
  for (let run = 1; run <= runs; run += 1) {
    const drawn = plan ?? planOfSeed(seed + run - 1, { ...faults, nodes })
    let outcome = await runOnce(scenario, users, drawn)
    virtualMs += outcome.virtualMs
    const isRepeated = !outcome.failed && plan === undefined && run <= repeatedRuns
    const lostAcks = isRepeated ? lostAckFaults(outcome.finished, drawn.seed, faults) : []
    if (lostAcks.length > 0) {
      outcome = await runOnce(scenario, users, { ...drawn, faults: lostAcks })
      virtualMs += outcome.virtualMs
    }
    if (!outcome.failed) continue
    if (plan !== undefined) throw failure({ ...where, run, outcome }, writePage)
    const small = await shrink(scenario, users, outcome, shrinkMs)
    const shrinking = { ...small, drawnFaults: outcome.plan.faults.length }
    throw failure({ ...where, run, outcome: small.outcome, shrinking }, writePage)
  }
  return { seed, runs, virtualMs }
}

function failure(
  parts: Pick<ChaosFailureParts, 'name' | 'seed' | 'run' | 'runs'> & {
    readonly outcome: Outcome
    readonly shrinking?: ChaosFailureParts['shrinking']
  },
  writePage: PageWriter | undefined,
): ChaosFailure {
  const { outcome, shrinking, ...where } = parts
  const { plan, timeline, error: cause } = outcome
  const failed = { ...where, plan, timeline, cause, shrinking }
  return new ChaosFailure({ ...failed, pageNote: writePage?.(failed, outcome.chart) })
}

async function runOnce(scenario: Scenario, users: Users, plan: FaultPlan): Promise<Outcome> {
  const { seed, nodes } = plan
  const byKey = new Map<string, FinishedMessage>()
  const c: TestCluster = new TestCluster({ seed, nodes, time: 'virtual', users }, (message) => {
    if (c.wasUnderFaults && !byKey.has(message.key)) byKey.set(message.key, message)
  })
  const startMs = c.now()
  const errors: unknown[] = []
  try {
    await scenario(c, plan.faults)
    if (!c.wasUnderFaults) throw invalid('the scenario has not called c.underFaults(faults, work)')
  } catch (error) {
    errors.push(error)
  }
  const virtualMs = c.now() - startMs
  try {
    await c.close()
  } catch (error) {
    errors.push(error)
  }
  const { timeline } = c
  const finished = [...byKey.values()]
  const chart = (): RunTimeline => chartOf(c)
  return { plan, failed: errors.length > 0, error: errors[0], timeline, chart, virtualMs, finished }
}

/** Returns the smallest failing fault plan that can be derived from this one within the time limit. */
async function shrink(
  scenario: Scenario,
  users: Users,
  failing: Outcome,
  limitMs: number,
): Promise<{ outcome: Outcome; runs: number; done: boolean }> {
  const deadlineMs = nodeTurns.realMs() + limitMs
  const kind = failureKind(failing.error)
  let smallest = failing
  let cursor = firstFaultCursor
  let runs = 0
  for (;;) {
    const before = smallest
    for (const { faults, next } of simplerFaults(before.plan.faults, cursor)) {
      if (nodeTurns.realMs() >= deadlineMs) return { outcome: smallest, runs, done: false }
      const outcome = await runOnce(scenario, users, { ...before.plan, faults })
      runs += 1
      if (!outcome.failed || failureKind(outcome.error) !== kind) continue
      smallest = outcome
      cursor = next
      break
    }
    if (smallest === before) return { outcome: smallest, runs, done: true }
  }
}
