// Carries out the steps of a fault plan. Each step finds its target and injects its fault at its time, or at
// the election that it waits for, and is undone after `forMs`. `Faults` also counts the steps that took
// effect. After `healAll`, all faults are over and no further step runs. The faults themselves are
// implemented elsewhere, for example in network-strikes.ts and membership.ts.

import { eventClass } from '@quorate/actors/testing'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import type { Struck } from '../../simulator/cluster/struck.ts'
import { aim, type Hit } from '../../simulator/cluster/targets.ts'
import { type FaultName, faultNames } from '../../simulator/plan/fault-table.ts'
import type { Step } from '../../simulator/plan/plan.ts'
import {
  awaited,
  type PlanTarget,
  parseTarget,
  type TargetShard,
} from '../../simulator/plan/target-grammar.ts'
import type { Workload } from '../workloads/workload.ts'
import { ClientStrikes, isClientStrike } from './client-strikes.ts'
import { isFabricStrike, strikeFabric } from './fabric-strikes.ts'
import type { Bridge } from './healing.ts'
import { isMachineStrike, MachineStrikes } from './machine-strikes.ts'
import { isChange, type MembershipFaults } from './membership.ts'
import { isNetworkStrike, NetworkStrikes } from './network-strikes.ts'
import { isStorageStrike, StorageStrikes } from './storage-strikes.ts'

/** The hooks with which a feature carries out faults of its own, such as the pause of a group. */
export interface FeatureFaults {
  /** Applies the step to the named client, or to all. Returns undefined if the fault is not its own or changed nothing. */
  strike?(step: Step, client: string | undefined): Struck | undefined
  /** Ends the feature's faults. It is called again whenever absent nodes are started. */
  healAll?(): void
}

interface Waiting {
  readonly step: Step
  readonly target: PlanTarget
  readonly group: TargetShard
  readonly lateMs: number
}

/** A step that waits for an election runs anyway if none happens within this time. */
const waitMs = 2_000

export class Faults {
  readonly #cluster: SimulatedCluster
  readonly #network: NetworkStrikes
  readonly #machines: MachineStrikes
  readonly #clients: ClientStrikes
  readonly #storage: StorageStrikes
  readonly #membership: MembershipFaults
  readonly #workload: Workload
  readonly #features: readonly FeatureFaults[]
  #waiting: Waiting[] = []
  readonly #struck: { readonly fault: FaultName; readonly struck: Struck }[] = []
  #healed = false

  constructor(
    cluster: SimulatedCluster,
    damages: Damages,
    membership: MembershipFaults,
    workload: Workload,
    features: readonly FeatureFaults[],
  ) {
    this.#features = features
    this.#cluster = cluster
    this.#membership = membership
    this.#workload = workload
    this.#network = new NetworkStrikes(cluster)
    this.#machines = new MachineStrikes(cluster)
    this.#clients = new ClientStrikes(workload)
    this.#storage = new StorageStrikes(cluster, damages)
  }

  /** For each fault, how many steps of the fault plan had an actual effect on nodes or clients. */
  get applied(): Readonly<Record<FaultName, number>> {
    const applied = Object.fromEntries(faultNames.map((name) => [name, 0]))
    for (const { fault, struck } of this.#struck) {
      if (struck.met === undefined || struck.met()) applied[fault] = applied[fault]! + 1
    }
    return applied as Record<FaultName, number>
  }

  schedule(steps: readonly Step[]): void {
    const { simulation } = this.#cluster
    for (const step of steps) {
      const target = parseTarget(step.target)!
      const election = awaited(target)
      simulation.at(simulation.nowMs + step.atMs, eventClass.fault, () => {
        if (election === undefined) this.#apply(step, target)
        else this.#wait({ step, target, ...election })
      })
    }
  }

  #wait(waiting: Waiting): void {
    if (this.#healed) return
    const { simulation } = this.#cluster
    this.#waiting.push(waiting)
    simulation.at(simulation.nowMs + waitMs, eventClass.fault, () => {
      if (!this.#waiting.includes(waiting)) return
      this.#waiting = this.#waiting.filter((each) => each !== waiting)
      this.#apply(waiting.step, waiting.target)
    })
  }

  /**
   * Runs the step that has waited longest for an election in this shard, and all waiting steps with
   * the same `atMs`. The others wait for the next election.
   */
  elected(shardKey: string): void {
    const { simulation } = this.#cluster
    const waiting = this.#waiting.filter(
      ({ group: shard }) => this.#cluster.keyOf(shard) === shardKey,
    )
    const due = waiting.filter(({ step }) => step.atMs === waiting[0]!.step.atMs)
    this.#waiting = this.#waiting.filter((each) => !due.includes(each))
    for (const { step, target, lateMs } of due) {
      simulation.at(simulation.nowMs + lateMs, eventClass.fault, () => this.#apply(step, target))
    }
  }

  /**
   * Ends every fault and starts every node that is down, except those in `away` and new nodes that are not
   * formatted yet. If `bridge` is given, its node runs too, but can reach only `bridge.peer` and the clients.
   */
  healAll(away: ReadonlySet<string>, bridge?: Bridge): void {
    this.#healed = true
    this.#waiting = []
    this.#network.healAll()
    this.#machines.healAll()
    for (const feature of this.#features) feature.healAll?.()
    this.#clients.healAll()
    this.#storage.healAll()
    const { network, nodes } = this.#cluster
    network.healAll()
    this.#cluster.splitBytes()
    for (const node of nodes) {
      node.disk.crashPoints.clear()
      node.disk.clearFaults()
      node.disk.damage.forget()
      node.resume()
      if (away.has(node.name) && node.name !== bridge?.node) {
        node.leave()
        continue
      }
      if (!this.#membership.waits(node.name)) {
        node.callBack()
        node.startAfterStop()
        node.start()
      }
    }
    for (const other of this.#cluster.nodeNames) {
      if (bridge === undefined || other === bridge.node || other === bridge.peer) continue
      network.cut(bridge.node, other)
    }
  }

  /** Lists the faults still in effect, except on the nodes in `away`. Healing must leave none. */
  lasting(away: ReadonlySet<string>): string[] {
    const back = this.#cluster.nodes.filter(({ name }) => !away.has(name))
    const all = [...back, ...this.#workload.clients].flatMap(({ name, lasting }) =>
      lasting.map((what) => `${name} ${what}`),
    )
    return this.#workload.readersPaused ? [...all, 'readers are paused'] : all
  }

  #apply(step: Step, target: PlanTarget): void {
    if (this.#healed) return
    const hit = aim(target, this.#cluster)
    if (hit.nodes.length === 0 && hit.client === undefined) return
    const struck = this.#strike(step, hit)
    if (struck === undefined) return
    this.#struck.push({ fault: step.fault, struck })
    const { simulation } = this.#cluster
    simulation.note(`fault ${step.fault} ${hit.client ?? hit.nodes.join()}`)
    const { nodes, client } = hit
    this.#cluster.trace('fault', { fault: step.fault, nodes, client, forMs: step.forMs })
    simulation.at(simulation.nowMs + step.forMs, eventClass.fault, () => {
      if (this.#healed) return
      this.#cluster.trace('fault.over', { fault: step.fault, nodes, client })
      struck.undo()
    })
  }

  /** Injects the step's fault. Returns undefined if nothing changed. */
  #strike(step: Step, hit: Hit): Struck | undefined {
    const { nodes, client } = hit
    const { fabric } = this.#cluster
    if (isFabricStrike(step)) return fabric && strikeFabric(fabric.nats, step, hit)
    if (isClientStrike(step)) return this.#clients.strike(step, client)
    if (isMachineStrike(step)) return this.#machines.strike(step, nodes)
    const targets = nodes.map((name) => this.#cluster.node(name))
    if (isStorageStrike(step)) return this.#storage.strike(step, targets)
    if (isChange(step.fault)) {
      return this.#membership.change(step.fault, targets[0]!, Number(step.detail ?? 0))
    }
    if (isNetworkStrike(step)) return this.#network.strike(step, hit)
    for (const feature of this.#features) {
      const struck = feature.strike?.(step, client)
      if (struck !== undefined) return struck
    }
    return undefined
  }
}
