// The checks of a fault plan with zones. While a zone is lost, every partition must keep taking writes. After the
// faults, one rebalancing must leave no shard at a risk that the cluster's nodes could avoid.
import { eventClass } from '@quorate/actors/testing'
import type { ClusterStatus } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { aim } from '../../simulator/cluster/targets.ts'
import { ZoneWitness } from '../../simulator/cluster/zone-witness.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { parseTarget } from '../../simulator/plan/target-grammar.ts'
import { isChange } from '../faults/membership.ts'
import { undecidableShards } from '../faults/torn-writes.ts'
import type { Workload } from '../workloads/workload.ts'
import type {
  Feature,
  FeatureContext,
  FeatureCounters,
  FeatureHooks,
  Phase,
  RunStep,
} from './feature.ts'

/** Once a zone's outage is the only fault, the cluster has this long to acknowledge a write in every partition. */
const failoverMs = 4_000
/** The writes that prove this are sent this long before the outage ends. */
const probeMs = 2_000
const spreadMs = 120_000
const askAgainMs = 500
const askOptions = { deadlineMs: 5_000, repeatable: true }

export const zoneFeature: Feature = (context) => context.plan.zones && new ZoneChecks(context)

class ZoneChecks implements FeatureHooks {
  readonly witness: ZoneWitness
  readonly finish: Phase = ['rebalancing does not spread over the zones', () => this.#spread()]
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  readonly #workload: Workload
  readonly #leaving: ReadonlySet<string>
  /** The number of outages in which every partition has acknowledged a write. */
  #survived = 0

  constructor({ cluster, damages, workload, leaving }: FeatureContext) {
    this.witness = cluster.witness(ZoneWitness)
    this.#cluster = cluster
    this.#damages = damages
    this.#workload = workload
    this.#leaving = leaving
  }

  /** Delays the topic until every node is ready. From feature level 6 on, the metadata then has every node's zone. */
  isReadyFor(step: RunStep): boolean {
    const { nodes } = this.#cluster
    return step !== 'topic' || nodes.every(({ broker }) => broker?.ready().every(({ ok }) => ok))
  }

  /** Schedules the writes that test each outage. */
  start(): void {
    const { simulation, plan, alarms, nodes } = this.#cluster
    for (const { atMs, forMs, target } of outagesToSurvive(plan)) {
      const endMs = simulation.nowMs + atMs + forMs
      // Writes must succeed only if the zone outage is the only fault. A node that is still shutting down is a second
      // fault, even if the fault plan's `stop` step has ended.
      let isOnlyFault = true
      simulation.at(endMs - failoverMs, eventClass.fault, () => {
        isOnlyFault = !nodes.some(({ stopping }) => stopping)
      })
      simulation.at(endMs - probeMs, eventClass.fault, () => {
        const from = this.#workload.sends.length
        this.#workload.sendLast()
        const probes = this.#workload.sends.slice(from)
        simulation.at(endMs - 1, eventClass.fault, () => {
          const stopped = [...probes.keys()].filter((at) => probes[at]!.outcome !== 'acked')
          const excused = stopped.length === 0 ? [] : this.#undecidableWithout(target)
          const failed = stopped.filter((at) => !excused.includes(this.#cluster.keyOf(at) ?? ''))
          if (stopped.length === 0) this.#survived += 1
          if (failed.length > 0 && isOnlyFault)
            alarms.push(`no write succeeds while ${target} is lost, in partitions: ${failed}`)
        })
      })
    }
  }

  counters(): FeatureCounters {
    return { zoneOutages: this.#survived }
  }

  /** Returns the shards with a torn write that only a node of the lost zone can decide. */
  #undecidableWithout(zone: string): string[] {
    const lost = aim(parseTarget(zone)!, this.#cluster).nodes
    const present = this.#cluster.nodes.filter(({ name }) => !lost.includes(name))
    return undecidableShards(present, this.#damages)
  }

  /** Rebalances the cluster, and waits until it has finished and names no avoidable risk. */
  #spread(): boolean {
    // No replica can move to a node that stays down.
    if ([...this.#cluster.away].some((node) => !this.#leaving.has(node))) return true
    // A cluster that was formed at a low feature level may only now reach the level that supports zones.
    const { plan } = this.#cluster
    const asMachines = plan.zones?.asMachines === true
    if (!this.#cluster.waitUntil(() => asMachines || this.witness.areRecorded, spreadMs))
      return false
    const { reader } = this.#workload
    let isSpread = false
    const check = (): void =>
      reader.call<ClusterStatus>('status', undefined, undefined, askOptions, (status) => {
        // The status lists no risks if each machine has only one node.
        isSpread =
          status !== undefined &&
          isSettledAndSpread({ ...(asMachines && { zoneRisks: [] }), ...status })
        if (!isSpread) reader.host.setTimer(check, askAgainMs)
      })
    const rebalance = (): void =>
      reader.call('rebalance', undefined, {}, askOptions, (reply) => {
        reader.host.setTimer(reply === undefined ? rebalance : check, askAgainMs)
      })
    rebalance()
    return this.#cluster.waitUntil(() => isSpread, spreadMs)
  }
}

function isSettledAndSpread({ rebalancing, movesCount, zoneRisks }: ClusterStatus): boolean {
  if (rebalancing || movesCount > 0 || zoneRisks === undefined) return false
  return zoneRisks.every(({ remedy }) => remedy === 'add-zones' || remedy === 'three-replicas')
}

/**
 * Returns the steps that take a zone away, and during which the cluster must keep taking writes. That is certain only
 * if the topic was placed over three zones and has not moved, and if the other faults end early enough.
 */
function outagesToSurvive({ zones, steps, settings, workload }: Plan): Step[] {
  const isSpread = (zones?.count ?? 0) >= 3 && workload.replicas === 3
  const isPlacedOnce =
    settings.formedAtLevel === undefined && !steps.some(({ fault }) => isChange(fault))
  if (!isSpread || !isPlacedOnce) return []
  return steps.filter((outage) => {
    const endMs = outage.atMs + outage.forMs
    const isOver = (step: Step) =>
      step === outage || step.atMs >= endMs || step.atMs + step.forMs <= endMs - failoverMs
    const isLong = outage.forMs >= failoverMs && endMs <= workload.durationMs
    return outage.target.startsWith('zone:') && isLong && steps.every(isOver)
  })
}
