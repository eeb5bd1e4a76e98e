// Changes a shard's Raft configuration, one step per tick, until it matches the desired one in the metadata, and then
// reports the change as complete. membership.ts chooses each step, and the raft package decides whether the step is
// legal. replica-shell.ts creates a new driver whenever a partition or metadata replica becomes the leader.

import type { Clock } from '@quorate/actors'
import type { ReplicaId } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import type { LogFields } from '../observe/log.ts'
import type { NodeProbe } from '../observe/probes.ts'
import { handOversMax, type MembershipStep, nextStep } from './membership.ts'
import { type DesiredConfiguration, isInFlight, type ReplicasNow } from './places.ts'
import type { RaftHost } from './raft-host.ts'
import type { ShardNodes } from './shard-nodes.ts'

export interface DriverDependencies {
  readonly host: RaftHost
  readonly nodes: ShardNodes
  readonly clock: Clock
  readonly probe: NodeProbe
  /** A peer that has not answered for this long counts as down. */
  readonly silenceMs: number
  desired(): DesiredConfiguration | undefined
  transfer(to: ReplicaId): void
  /** Returns true if a leadership transfer was requested but is waiting for consumers to finish. */
  draining?(): boolean
  /**
   * Reports the committed configuration to the metadata log, so that removed replicas can be deleted. `done`
   * is called when the report has been applied or has failed.
   */
  changed(now: ReplicasNow, done: () => void): void
  event(name: string, fields: LogFields): void
}

/** The pause between two ticks is this fraction of the time since the change last made progress. */
const pausePart = 1 / 8
const pauseMsMax = 5_000

export class MembershipDriver {
  readonly #dependencies: DriverDependencies
  #handOvers = 0
  #telling = false
  /** The reason for waiting that was logged last. An unchanged reason is not logged again. */
  #waitsFor = ''
  /** The monotonic time at which the change began or last made progress. It is undefined between changes. */
  #progressMs: number | undefined
  /** The sum of the match indexes of the replicas that the change waits for. If it rises, they are catching up. */
  #awaitedMatch = 0

  constructor(dependencies: DriverDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Performs the next step of the membership change. Returns the pause before the next tick, or undefined if nothing is
   * left to do. The pause grows during a long wait, because thousands of shards can be waiting for one new node.
   */
  tick(): number | undefined {
    if (!this.#step()) {
      this.#progressMs = undefined
      return undefined
    }
    const nowMs = this.#dependencies.clock.monotonicMs()
    this.#progressMs ??= nowMs
    const pauseMs = Math.floor(pausePart * (nowMs - this.#progressMs))
    return Math.min(pauseMsMax, Math.max(limits.membershipIntervalMs, pauseMs))
  }

  /** Returns false if the change is complete. */
  #step(): boolean {
    const { desired, nodes } = this.#dependencies
    const wanted = desired()
    if (wanted === undefined) return false
    if (this.#dependencies.probe.provoke('membership.step-later')) return true
    const voters = wanted.voters.map(({ replicaId }) => replicaId)
    const learners = wanted.learners.map(({ replicaId }) => replicaId)
    let step = this.#nextStep(voters, learners, this.#handOvers)
    if (
      step.kind === 'hand-over' &&
      this.#dependencies.probe.provoke('membership.hand-over-left-out')
    ) {
      step = this.#nextStep(voters, learners, handOversMax)
    }
    if (step.kind === 'propose') {
      // A configuration entry names the node of each member, so learn the nodes from the desired placement.
      for (const { replicaId, nodeId } of [...wanted.voters, ...wanted.learners])
        nodes.learn(replicaId, nodeId)
      const replicas = nodes.unknownIn(step.configuration)
      if (replicas.length > 0) step = { kind: 'wait', reason: 'nodes-unknown', replicas }
    }
    this.#tellWhy(step)
    if (this.#isProgress(step)) this.#progressMs = undefined
    switch (step.kind) {
      case 'done':
        if (!isInFlight(wanted)) return false
        this.#tell({ voters, learners, changedIndex: wanted.changedIndex ?? 0 })
        return true
      case 'hand-over':
        this.#handOvers += 1
        this.#dependencies.transfer(step.to)
        return true
      case 'propose':
        this.#dependencies.host.proposeConfiguration(step.configuration)
        return true
      case 'wait':
        return true
    }
  }

  /** Returns true if the step changes something, or if a replica that it waits for has stored more entries. */
  #isProgress(step: MembershipStep): boolean {
    if (step.kind !== 'wait') return step.kind !== 'done'
    const before = this.#awaitedMatch
    const { progress } = this.#dependencies.host.inspect()
    const awaited = progress.filter(({ id }) => step.replicas.includes(id))
    this.#awaitedMatch = awaited.reduce((sum, { match }) => sum + match, 0)
    return this.#awaitedMatch > before
  }

  #nextStep(
    voters: readonly ReplicaId[],
    learners: readonly ReplicaId[],
    handOvers: number,
  ): MembershipStep {
    const { host, clock, silenceMs } = this.#dependencies
    const inspection = host.inspect()
    const nowMs = clock.monotonicMs()
    const shard = {
      self: host.replicaId,
      configuration: inspection.configuration,
      configurationIndex: inspection.configurationIndex,
      settled: inspection.configurationCommitted && inspection.serving,
      transferring: inspection.transferring !== 0 || this.#dependencies.draining?.() === true,
      lastIndex: inspection.lastIndex,
      handOvers,
      peers: inspection.progress.map(
        ({ id, match, recovering, replaying, state, session: bootId, heardMs }) => ({
          id,
          match,
          incomplete: recovering || replaying || state === 'snapshot',
          // A peer's `bootId` is 0 until its first reply arrives.
          alive: bootId !== 0 && nowMs - heardMs < silenceMs,
        }),
      ),
    }
    return nextStep(shard, { voters, learners })
  }

  #tell(now: ReplicasNow): void {
    if (this.#telling) return
    this.#telling = true
    this.#dependencies.changed(now, () => {
      this.#telling = false
    })
  }

  #tellWhy(step: MembershipStep): void {
    const waitsFor = step.kind === 'wait' ? `${step.reason} ${step.replicas.join()}` : ''
    if (waitsFor === this.#waitsFor) return
    this.#waitsFor = waitsFor
    if (step.kind !== 'wait' || step.replicas.length === 0) return
    const { reason, replicas } = step
    const nodes = replicas.map(
      (replica) => this.#dependencies.nodes.nodeOf(replica) ?? `${replica}`,
    )
    this.#dependencies.event('membership.waiting', { reason, replicas, nodes })
  }
}
