// The interface between the harness and a feature's workload and checker. The harness runs the cluster, the topic under
// test and the faults, and calls each feature's hooks at fixed points of the run. all-features.ts lists the features.
import type { ClusterAddition, SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import type { FeatureFaults } from '../faults/faults.ts'
import type { Workload } from '../workloads/workload.ts'

/** Returns the feature's hooks for one run, or undefined if the fault plan does not use it. No node has started yet. */
export type Feature = (context: FeatureContext) => FeatureHooks | undefined

/** The parts of a run that a feature may use. */
export interface FeatureContext {
  readonly plan: Plan
  readonly cluster: SimulatedCluster
  readonly workload: Workload
  readonly damages: Damages
  /** The nodes that were told to leave the cluster. */
  readonly leaving: ReadonlySet<string>
  /** The hooks of the features that are listed before this one and take part in the run. */
  readonly earlier: readonly FeatureHooks[]
  /**
   * Starts or replaces the absent nodes if the cluster is below the feature level `level`, because the level rises only
   * while all nodes are connected. Returns true if it did, and the cluster is healthy with them.
   */
  finishUpgrade(level: number): boolean
}

/**
 * A step of the run, which may let simulated time pass. `run` returns the violations that it has found, or only whether
 * it has succeeded. If it returns false and there is no other violation, `failure` is reported.
 */
export type Phase = readonly [failure: string, run: () => boolean | readonly string[]]

/** A step of the run that features can delay: creating the topic under test, starting the traffic, or the final checks. */
export type RunStep = 'topic' | 'traffic' | 'checks'

/** Numbers, or tables of numbers, by the name under which they appear in the result of a run. */
export type FeatureCounters = Readonly<Record<string, number | Readonly<Record<string, number>>>>

/**
 * The hooks of a feature, in the order in which the harness uses them. All are optional. A feature may also add a
 * violation to `cluster.alarms` at any time, which ends the run.
 */
export interface FeatureHooks extends ClusterAddition, FeatureFaults {
  /** The earliest simulated time at which the nodes may start. */
  readonly startMs?: number
  /** Returns false while the harness must not begin `step` yet. It is called after every event, so it must be cheap. */
  isReadyFor?(step: RunStep): boolean
  /** Sends requests at the moment when the topic under test is requested. It must not let time pass. */
  createTopics?(): void
  /** Sets up the feature once the topic under test has leaders, and returns false if that fails. It may let time pass. */
  prepare?(): boolean
  /** Starts the traffic, at the moment when the faults begin. */
  start?(): void
  /** Stops the traffic, just before the faults are healed. */
  stop?(): void
  /** Called when all faults have been undone. The cluster has not recovered from them yet. */
  healed?(): void
  /** Completes and checks the feature's work in the healthy cluster. It is skipped after more damage than a cluster must survive. */
  readonly finish?: Phase
  /** Like `finish`, but runs when nothing is written any more and the topic under test has been read back. */
  readonly afterReadBack?: Phase
  /** Returns the violations in what has happened. It is called even if `finish` has failed or was skipped. */
  check?(): readonly string[]
  /** Runs checks that may destroy the cluster, and returns the violations. It is called only if there are none so far. */
  conclude?(): readonly string[]
  /** Says how much the feature has done, so that tests can require that its checks had something to check. */
  counters?(): FeatureCounters
}

export interface FeatureList {
  /** The features, in the order in which their hooks are called. */
  readonly all: readonly Feature[]
  /** For some hooks, the features that are called before all others, in this order. */
  readonly first?: Readonly<Partial<Record<OrderedHook, readonly Feature[]>>>
}

export type OrderedHook = 'prepare' | 'stop' | 'finish'
