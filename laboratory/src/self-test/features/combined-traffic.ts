// Runs the features of a combined plan: it creates the topics, keeps each client sending and consuming, and
// carries out the steps that concern groups. checkers/end-ledger.ts checks what is committed meanwhile, and
// combined-ending.ts checks the rest after the faults. A combined plan is a fault plan whose `combined` field
// is set.
import { eventClass } from '@quorate/actors/testing'
import type { NodeOptions } from '@quorate/node/config/node-environment'
import { backlogLevel } from '@quorate/node/limits/level'
import { apiSubject, type Selector } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CombinedWitness } from '../../simulator/cluster/combined-witness.ts'
import { nothingToUndo, type Struck } from '../../simulator/cluster/struck.ts'
import type { Step } from '../../simulator/plan/plan.ts'
import {
  firstTopics,
  forwardTopicOf,
  jobTopics,
  regions,
} from '../../simulator/plan/plan-features.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import { CombinedEnding } from './combined-ending.ts'
import { CombinedGroupPrograms } from './combined-group.ts'
import { CombinedOperator, type SelectionVerb } from './combined-operator.ts'
import { CombinedSender } from './combined-sender.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'

const selectionVerbs = {
  'park-records': 'group-park',
  'forward-records': 'group-forward',
  'replay-parked': 'park-replay',
  'drop-parked': 'park-drop',
} as const satisfies Readonly<Record<string, SelectionVerb>>

const selectors: readonly Selector[] = [{}, {}, { keys: ['k0'] }, { headers: { region: 'eu' } }]

const formMs = 60_000
/** How long the operator waits for a group's members to close before removing the group. */
const closingMs = 1_200

export const combinedFeature: Feature = ({ plan, cluster, workload }) =>
  plan.combined && new CombinedTraffic(cluster, workload)

class CombinedTraffic implements FeatureHooks {
  readonly witness: CombinedWitness
  readonly finish: Phase = ['groups do not settle after healing', () => this.#finish()]
  readonly #cluster: SimulatedCluster
  readonly #clients: readonly SimulatedClient[]
  readonly #operator: CombinedOperator
  readonly #groups: readonly CombinedGroupPrograms[]
  /** The sender in the current process of each client. */
  readonly #senders = new Map<SimulatedClient, CombinedSender>()
  #topicsAsked = firstTopics
  #isCalm = false

  constructor(cluster: SimulatedCluster, workload: Workload) {
    this.witness = cluster.witness(CombinedWitness)
    this.#cluster = cluster
    this.#clients = workload.clients
    this.#operator = new CombinedOperator(cluster, workload.reader)
    this.#groups = this.witness.groups.map((_, number) => {
      return new CombinedGroupPrograms(cluster, number, (client) => this.#senders.get(client)!)
    })
    workload.restartListeners.push((client) => this.#startIn(client))
    workload.crashed = (client) => {
      for (const group of this.#groups) group.crashed(client)
    }
  }

  nodeOptions(): Partial<NodeOptions> {
    return this.witness.levelOptions
  }

  prepare(): boolean {
    const cluster = this.#cluster
    if (!cluster.waitUntil(() => this.witness.allHave(backlogLevel), formMs)) return false
    for (const name of jobTopics.slice(0, firstTopics)) this.#operator.createJobTopic(name)
    if (cluster.plan.steps.some(({ fault }) => fault === 'forward-records')) {
      for (const { facts } of this.#groups)
        this.#operator.createTopic(forwardTopicOf(facts.name), { partitions: 1 })
    }
    return cluster.waitUntil(() => this.#operator.idle, formMs)
  }

  start(): void {
    const { simulation, plan } = this.#cluster
    this.witness.upgradeMs = simulation.nowMs + plan.combined!.upgradeAtMs
    for (const [number, client] of this.#clients.entries()) {
      this.#startIn(client)
      for (const group of this.#groups) group.add(client, number * group.plan.disagree)
    }
  }

  /** Ends the traffic when the faults are over. Clients stop sending, and all stopped consumers start again. */
  stop(): void {
    this.#isCalm = true
    for (const group of this.#groups) group.healAll()
  }

  counters(): FeatureCounters {
    return { combined: this.witness.ledger.tally }
  }

  /** Runs the final checks of the plan, and returns the problems that they find. */
  #finish(): readonly string[] {
    const sender = this.#senders.get(this.#clients[0]!)!
    const isIdle = () => [...this.#senders.values()].every(({ pending }) => pending === 0)
    return new CombinedEnding(this.#cluster, this.#operator, sender, isIdle).check()
  }

  /** Applies the step to the named client, or to all if `client` is undefined. Returns undefined if nothing changed. */
  strike(step: Step, client: string | undefined): Struck | undefined {
    if (step.fault === 'add-topic') return this.#addTopic()
    if (step.fault === 'degrade') return this.#degrade()
    const all = this.#groups.flatMap((group) => this.#strikeGroup(group, step, client) ?? [])
    if (all.length === 0) return undefined
    const undo = (): void => {
      for (const struck of all) struck.undo()
    }
    return { undo, met: () => all.some(({ met }) => met?.() ?? true) }
  }

  #strikeGroup(group: CombinedGroupPrograms, step: Step, client?: string): Struck | undefined {
    const { fault, detail } = step
    const [operator, { facts }] = [this.#operator, group]
    const programs = group.programsAt(client)
    const forEach = (act: (program: (typeof programs)[number]) => void) => (): void => {
      for (const program of programs) act(program)
    }
    switch (fault) {
      case 'close-member':
      case 'abort-member':
        for (const program of programs) group.stop(program, fault === 'abort-member')
        return { undo: forEach((program) => group.resume(program)) }
      case 'pause-member':
        for (const each of programs) group.inProcess(each, () => each.member?.core.pause())
        return { undo: forEach((each) => group.inProcess(each, () => each.member?.core.resume())) }
      case 'add-member': {
        const host = this.#clients.find(({ name }) => name === client) ?? this.#clients[0]!
        const added = group.add(host, Number(detail))
        return { undo: () => group.remove(added) }
      }
      case 'deploy':
        return this.#deploy(group, step)
      case 'remove-group':
        return this.#removeGroup(group)
      case 'pause-group':
        return {
          met: operator.command('group-pause', facts),
          undo: () => operator.command('group-resume', facts),
        }
      case 'reset-group':
        return { met: operator.reset(facts, detail), undo: nothingToUndo }
      case 'replay-letters':
        return { met: operator.replayDeadLetters(facts), undo: nothingToUndo }
      case 'park-records':
      case 'forward-records':
      case 'replay-parked':
      case 'drop-parked': {
        const selector = selectors[this.#below('selector', selectors.length)]!
        return { met: operator.select(selectionVerbs[fault], facts, selector), undo: nothingToUndo }
      }
      default:
        return undefined
    }
  }

  /** Simulates a rolling deployment. Each new program overlaps with the one that it replaces. */
  #deploy(group: CombinedGroupPrograms, { detail, forMs }: Step): Struck {
    const turnMs = Math.floor(forMs / this.#clients.length)
    for (const [number, client] of this.#clients.entries()) {
      this.#after(number * turnMs, () => {
        const old = group.programsAt(client.name)
        group.add(client, Number(detail))
        this.#after(turnMs, () => {
          for (const program of old) group.remove(program)
        })
      })
    }
    return { undo: nothingToUndo }
  }

  /** Stops the members, removes the group, and starts the members again whether that worked or not. */
  #removeGroup(group: CombinedGroupPrograms): Struck {
    const { facts } = group
    const programs = group.programsAt(undefined)
    let isRemoved = false
    for (const program of programs) group.stop(program, false)
    this.#after(closingMs, () => {
      facts.asked.add('group-delete')
      const { nowMs: sinceMs } = this.#cluster.simulation
      facts.members.removed(sinceMs)
      this.#operator.ask(
        apiSubject('group-delete', undefined, facts.name),
        undefined,
        (_, error) => {
          isRemoved = error === undefined
          // Record the removal again, because other members may have joined while the request was in flight.
          facts.members.removed(sinceMs)
          for (const program of programs) group.resume(program)
        },
      )
    })
    return { met: () => isRemoved, undo: nothingToUndo }
  }

  #addTopic(): Struck | undefined {
    const name = jobTopics[this.#topicsAsked]
    if (name === undefined) return undefined
    this.#topicsAsked += 1
    this.#operator.createJobTopic(name)
    return { met: () => this.#operator.topics.includes(name), undo: nothingToUndo }
  }

  #degrade(): Struck {
    let isDegraded = false
    this.#operator.ask(apiSubject('degrade'), { below: 'normal' }, (_reply, error) => {
      isDegraded = error === undefined
    })
    const undo = () => this.#operator.insist(apiSubject('degrade'), { below: 'off' })
    return { met: () => isDegraded, undo }
  }

  #startIn(client: SimulatedClient): void {
    const { everyMs, keys, ttlMs } = this.#cluster.plan.combined!
    const sender = new CombinedSender(this.#cluster, client)
    const sendNext = (): void => {
      if (this.#isCalm) return
      const { topics } = this.#operator
      sender.send(topics[this.#below('topic', topics.length)]!, 'job', {
        key: `k${this.#below('key', keys)}`,
        headers: { region: regions[this.#below('region', regions.length)]! },
        ...(ttlMs > 0 && this.#below('ttl', 2) === 0 && { ttl: ttlMs }),
      })
      client.host.setTimer(sendNext, everyMs)
    }
    this.#senders.set(client, sender)
    sendNext()
    for (const group of this.#groups) {
      for (const program of group.programsAt(client.name)) group.run(program)
    }
  }

  #after(delayMs: number, run: () => void): void {
    const { simulation } = this.#cluster
    simulation.at(simulation.nowMs + delayMs, eventClass.fault, () => {
      if (!this.#isCalm) run()
    })
  }

  #below(what: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`combined/${what}`, bound)
  }
}
