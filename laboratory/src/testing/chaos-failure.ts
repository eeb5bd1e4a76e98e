// Describes a failed chaos run: the error, the smallest fault plan that still causes it, what
// happened in that run, and how to reproduce it.

import { counted } from '@quorate/node/text/units'
import { violationKind } from '../simulator/plan/smallest-plan.ts'
import type { FaultPlan } from './fault.ts'
import { userPlace } from './stack-place.ts'
import { TestClusterError } from './test-cluster-error.ts'
import { type TimelineEntry, timelineText } from './timeline.ts'

export interface ChaosFailureParts {
  readonly name: string
  /** The seed of the first run. */
  readonly seed: number
  /** The number of the run that failed, counted from 1. */
  readonly run: number
  readonly runs: number
  /** The smallest failing fault plan that was found. */
  readonly plan: FaultPlan
  /** How the fault plan was shrunk, or undefined if the caller supplied the plan. */
  readonly shrinking:
    | { readonly drawnFaults: number; readonly runs: number; readonly done: boolean }
    | undefined
  readonly timeline: readonly TimelineEntry[]
  readonly cause: unknown
  /** A sentence about the HTML report, if one was requested. */
  readonly pageNote?: string | undefined
}

const timelineLinesMax = 40

/**
 * The error with which `runChaos` and `chaosTest` report a failed scenario. Its message has the fault
 * plan, the timeline, and how to reproduce the failure. `cause` is the error that the scenario threw
 * under the smallest fault plan.
 */
export class ChaosFailure extends Error {
  override readonly name: string = 'ChaosFailure'
  /**
   * The seed of the first run. Pass it as `seed`, with `runs` set to `run`, to generate the same faults
   * again.
   */
  readonly seed: number
  /** The number of the run that failed, counted from 1. */
  readonly run: number
  /**
   * The smallest fault plan found that still fails. Pass it as the option `plan` to reproduce the
   * failure.
   */
  readonly plan: FaultPlan
  /** The events of the run with that fault plan, oldest first. */
  readonly timeline: readonly TimelineEntry[]

  constructor(parts: ChaosFailureParts) {
    super(messageOf(parts), { cause: parts.cause })
    this.seed = parts.seed
    this.run = parts.run
    this.plan = parts.plan
    this.timeline = parts.timeline
  }
}

function messageOf(parts: ChaosFailureParts): string {
  const { name, seed, run, runs, plan, timeline, cause } = parts
  return [
    `${name}: ${parts.shrinking === undefined ? 'failed' : `failed in run ${run} of ${runs}`}`,
    causeText(cause),
    '',
    shrinkingText(parts),
    `plan ${JSON.stringify(plan)}`,
    '',
    'timeline',
    timelineText(timeline, timelineLinesMax),
    '',
    'To reproduce the failure, pass this plan as the option `plan`' +
      (parts.shrinking === undefined ? '.' : `, or pass \`seed: ${seed}, runs: ${run}\`.`),
    ...(parts.pageNote === undefined ? [] : [parts.pageNote]),
  ].join('\n')
}

export function causeText(cause: unknown): string {
  return cause instanceof Error ? `${cause.name}: ${cause.message}` : String(cause)
}

export function shrinkingText({ seed, plan, shrinking }: ChaosFailureParts): string {
  if (shrinking === undefined) return 'it failed under the fault plan that you gave'
  const { drawnFaults, runs, done } = shrinking
  const kept = plan.faults.length
  const enough =
    kept === 0
      ? 'it fails without any fault'
      : `${kept} of ${counted(drawnFaults, 'fault')} ${kept === 1 ? 'is' : 'are'} enough to make it fail`
  const effort = `${done ? 'took' : 'ran out of time after'} ${counted(runs, 'more run')}`
  return `seed ${seed}; ${enough} (shrinking ${effort})`
}

/**
 * Returns a text that classifies a failure, so that shrinking keeps only fault plans that fail in the same
 * way. Two failures match if they have the same error name and reason, the same message apart from values,
 * and the same line of user code.
 */
export function failureKind(error: unknown): string {
  if (!(error instanceof Error)) return typeof error
  const reason = error instanceof TestClusterError ? error.reason : ''
  // If a process threw, its own error has the relevant stack.
  const thrown = reason !== '' && error.cause instanceof Error ? error.cause : error
  const place = userPlace(thrown.stack ?? '') ?? ''
  return [error.name, reason, violationKind(error.message), place].join(' | ')
}
