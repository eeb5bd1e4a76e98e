// One life of a simulated client, as its senders of held records see it: draws the records of each call,
// tells the judge of it, and may die in the middle. Made by held-traffic.ts; what is called for stands in
// transaction-sender.ts, half-sender.ts and delay-sender.ts.
import { eventClass } from '@quorate/actors/testing'
import type { PendingRecord } from '@quorate/client/testing'
import type { Call } from '../checkers/held-account.ts'
import type { CallTerms, Destination, HeldLedger } from '../checkers/held-ledger.ts'
import type { PlanHeld } from '../plan/plan-senders.ts'
import type { SimulatedCluster } from './cluster.ts'
import { sideTopicName } from './side-topic.ts'
import type { SimulatedClient } from './simulated-client.ts'
import { topicName, type Workload } from './workload.ts'

const recordsMax = 4
const keys = 3
const startAgainMs = 300
const encoder = new TextEncoder()

export class SenderLife {
  readonly cluster: SimulatedCluster
  readonly plan: PlanHeld
  readonly ledger: HeldLedger
  readonly host: SimulatedClient['host']
  readonly core: SimulatedClient['core']
  readonly producerGroup: string
  /** Their callers wait. */
  readonly open = new Set<Call>()
  /** The faults are over: it begins nothing, lives on and answers truly. */
  isCalm = false
  readonly #workload: Workload
  readonly #client: SimulatedClient

  /** `number`: no other process of the run has it. */
  constructor(
    cluster: SimulatedCluster,
    workload: Workload,
    client: SimulatedClient,
    number: number,
  ) {
    this.cluster = cluster
    this.plan = cluster.plan.held!
    this.ledger = cluster.held.ledger
    this.host = client.host
    this.core = client.core
    this.producerGroup = `senders-${this.plan.orphans * number}`
    this.#workload = workload
    this.#client = client
  }

  /** No fault meets the calendar of the reader. */
  get trueWallMs(): number {
    return Math.floor(this.#workload.reader.host.wallMs())
  }

  below(purpose: string, bound: number): number {
    return this.cluster.simulation.random.integer(`${this.#client.name}/held/${purpose}`, bound)
  }

  /** Never with 0. */
  every(everyMs: number, run: () => void): void {
    if (everyMs === 0 || this.isCalm) return
    run()
    this.host.setTimer(() => this.every(everyMs, run), everyMs)
  }

  begin(terms: CallTerms, destinations = this.#destinations()): Call {
    const call = this.ledger.called(terms, destinations)
    const { name: client } = this.#client
    this.cluster.trace('call.begun', { client, call: call.name, kind: call.kind, destinations })
    this.open.add(call)
    return call
  }

  end(call: Call, how: string): void {
    if (!this.open.delete(call)) this.ledger.violations.push(`${call.name} ends twice`)
    this.cluster.simulation.note(`${call.name} ${how}`)
    this.cluster.trace('call.ended', { client: this.#client.name, call: call.name, how })
  }

  recordsOf({ records }: Call): Omit<PendingRecord, 'settled'>[] {
    return records.map(({ topic, partition, key, mark }) => ({
      ...{ topic, partition, headers: [], timestampMs: this.trueWallMs },
      key: encoder.encode(key),
      value: encoder.encode(mark.padEnd(this.plan.valueBytes, '.')),
    }))
  }

  /** As often as the plan says, at any step of a call whose own work takes so long. */
  mayDie(workMs: number): void {
    if (this.below('dies', 1000) >= this.plan.diePerMille) return
    const { simulation, plan } = this.cluster
    const writesMs = 3 * (plan.settings.diskMaxMs + 2 * plan.settings.latencyMaxMs)
    const die = (): void => {
      if (this.isCalm) return
      this.cluster.trace('fault.killed-in-call', { client: this.#client.name })
      this.#workload.crashClient(this.#client)
      simulation.at(simulation.nowMs + startAgainMs, eventClass.fault, () => {
        this.#workload.startClient(this.#client)
      })
    }
    this.host.setTimer(die, this.below('dies-after', workMs + writesMs + 1))
  }

  #destinations(): readonly Destination[] {
    const { partitions } = this.cluster.plan.workload
    return Array.from({ length: 1 + this.below('records', recordsMax) }, () => {
      // The second topic may be gone for good by then.
      const partition = this.below('partition', this.isCalm ? partitions : partitions + 1)
      const key = `h${this.below('key', keys)}`
      return partition < partitions
        ? { topic: topicName, partition, key }
        : { topic: sideTopicName, partition: 0, key }
    })
  }
}
