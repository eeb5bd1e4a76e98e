// Sends the transactions, half messages and delayed records of a fault plan whose `held` field is set. It
// starts the senders in every client process and, once the faults are over, enforces the time limits of
// checkers/held-bounds.ts. checkers/held-ledger.ts checks what happens meanwhile.
import { eventClass } from '@quorate/actors/testing'
import type { NodeOptions } from '@quorate/node/config/node-environment'
import { keyBytesMax } from '@quorate/node/partition/intake/key-capacity'
import { heldLimits } from '@quorate/protocol'
import type { Call, HeldSend, LogAccount } from '../../simulator/checkers/held-account.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { HeldWitness } from '../../simulator/cluster/held-witness.ts'
import type { Struck } from '../../simulator/cluster/struck.ts'
import type { PlanSettings, Step } from '../../simulator/plan/plan.ts'
import { type Debt, debtsOf, inDoubtCountOf, later } from '../checkers/held-bounds.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import type {
  Feature,
  FeatureContext,
  FeatureCounters,
  FeatureHooks,
  Phase,
  RunStep,
} from './feature.ts'
import {
  consumeAndSend,
  DelaySender,
  SenderProcess,
  SimulatedHalfSender,
  sendTransaction,
} from './held-senders.ts'
import { SideTopic, sideTopicName } from './side-topic.ts'

const tickMs = 100
/** How long a call may take beyond its own timeout. */
const callMs = 30_000
/**
 * The time limit for all held records to be released or dropped after the faults. It exceeds any delay,
 * deadline or absence of a producer in a fault plan.
 */
const settleMs = 1_800_000

export const heldFeature: Feature = (context) => context.plan.held && new HeldTraffic(context)

class HeldTraffic implements FeatureHooks {
  readonly witness: HeldWitness
  readonly finish: Phase = ['held records do not settle after healing', () => this.#settleAll()]
  readonly afterReadBack: Phase = [
    'readers do not receive all released records',
    () => this.#isAllRead(),
  ]
  readonly #sideTopic: SideTopic
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #damages: Damages
  readonly #database = new Map<string, Call>()
  readonly #senders: SenderProcess[] = []
  /**
   * Maps each piece of work that the cluster still has to do to the time from which its time limit is
   * counted. The map is undefined until the limits apply.
   */
  #debts: ReadonlyMap<string, number> | undefined
  /** When a node's storage was last seen to be overloaded. */
  #overloadedMs = Number.NEGATIVE_INFINITY
  /** Whether all partitions have had leaders at some moment since the time limits began. */
  #hadLeaders = false
  #isCalm = false

  constructor({ cluster, workload, damages }: FeatureContext) {
    this.witness = cluster.witness(HeldWitness)
    this.#cluster = cluster
    this.#workload = workload
    this.#damages = damages
    this.#sideTopic = new SideTopic(workload.reader, cluster.plan.workload.replicas)
    workload.restartListeners.push((client) => this.#startIn(client))
  }

  nodeOptions(number: number): Partial<NodeOptions> {
    const keys = (number + 1) * (this.#cluster.plan.held?.nodeKeysMax ?? 0)
    return keys === 0 ? {} : { memory: { idempotencyKeyBytes: keys * keyBytesMax } }
  }

  createTopics(): void {
    this.#sideTopic.create()
  }

  isReadyFor(step: RunStep): boolean {
    return step !== 'traffic' || (this.witness.haveLevel && this.#sideTopic.idle)
  }

  start(): void {
    for (const client of this.#workload.clients) this.#startIn(client)
  }

  stop(): void {
    this.#isCalm = true
    for (const sender of this.#senders) sender.isCalm = true
  }

  strike({ fault }: Step): Struck | undefined {
    return fault === 'delete-topic' ? this.#sideTopic.delete() : undefined
  }

  /** Enforces the time limits at once, unless a damaged or absent node could still delay the cluster. */
  healed(): void {
    if (this.#cluster.away.size + this.#damages.done.length === 0) this.#beginBounds()
  }

  counters(): FeatureCounters {
    return { held: this.witness.ledger.counts }
  }

  /** Starts to check periodically that work on held records finishes in time. Further calls do nothing. */
  #beginBounds(): void {
    if (this.#debts !== undefined) return
    const { simulation } = this.#cluster
    const tick = (): void => {
      this.#tick()
      simulation.at(simulation.nowMs + tickMs, eventClass.fault, tick)
    }
    tick()
  }

  #settleAll(): boolean {
    this.#beginBounds()
    this.#tick()
    return this.#cluster.waitUntil(() => this.#debts!.size === 0, settleMs)
  }

  /** Whether the final read has reached the end of every partition. */
  #isAllRead(): boolean {
    const { topic } = this.#cluster
    return topic!.members.every((_, partition) => {
      const { records, readTo = 0 } = this.witness.ledger.logOf({ topicId: topic!.id, partition })
      return Math.max(readTo, this.#workload.starts.get(partition) ?? 0) === records.length
    })
  }

  #startIn(client: SimulatedClient): void {
    const sender = new SenderProcess(this.#cluster, this.#workload, client, this.#senders.length)
    const { transactionEveryMs, halfEveryMs, delayEveryMs, keyEveryMs, outputEvery } = sender.plan
    const sends = new DelaySender(sender)
    this.#senders.push(sender)
    sender.isCalm = this.#isCalm
    sender.every(transactionEveryMs, () => sendTransaction(sender))
    sender.every(delayEveryMs, () => sends.sendDelayed())
    sender.every(keyEveryMs, () => sends.sendKeyed())
    if (outputEvery > 0) consumeAndSend(sender)
    if (halfEveryMs === 0) return
    const halves = new SimulatedHalfSender(sender, this.#database)
    sender.every(halfEveryMs, () => halves.send())
  }

  #tick(): void {
    const { simulation, nodes } = this.#cluster
    // A graceful shutdown may outlast the faults, so restart the time limits for as long as any node is stopping.
    if (nodes.some(({ stopping }) => stopping)) this.#debts = undefined
    if (this.witness.isStorageOverloaded) this.#overloadedMs = simulation.nowMs
    this.#hadLeaders ||= this.witness.haveLeaders
    const debts = new Map<string, number>()
    for (const [text, withinMs] of this.#owed()) {
      const sinceMs = (Number.isFinite(withinMs) && this.#debts?.get(text)) || simulation.nowMs
      debts.set(text, sinceMs)
      if (simulation.nowMs - sinceMs >= withinMs)
        this.witness.ledger.violations.push(`${text} within ${withinMs} ms`)
    }
    this.#debts = debts
  }

  /**
   * Returns a test for the calls that cannot end yet. A handler's transaction is retried for as long as one of its
   * participants refuses it, and a participant must do so while in-doubt transactions fill its table.
   */
  #blockedCalls(living: readonly SenderProcess[]): (call: Call) => boolean {
    const { plan, topic } = this.#cluster
    const { account } = this.witness.ledger
    const max = plan.tables?.openTransactionsMax
    if (max === undefined) return () => false
    const isOpen = (call: Call): boolean => living.some(({ open }) => open.has(call))
    const full = [...account.logs.values()].filter(
      (log) =>
        !account.terms.isGone(log.topicId) &&
        inDoubtCountOf(account, log, this.witness.wallMs, isOpen) >= max,
    )
    const goesTo = (record: HeldSend, log: LogAccount): boolean =>
      record.partition === log.partition &&
      (record.topic === sideTopicName) === (log.topicId !== topic!.id)
    // Records for the coordinator partition are stored by the commit itself, so its table of open transactions may be full.
    return ({ input, records }) =>
      input !== undefined &&
      full.some((log) => log !== input.log && records.some((record) => goesTo(record, log)))
  }

  *#owed(): Generator<Debt> {
    const { plan, topic, simulation } = this.#cluster
    const { workMs, timeoutMs, outputEvery } = plan.held!
    const living = this.#senders.filter(({ host }) => !host.crashed)
    // Under a produce rate, the client extends the timeout of a transaction, up to the longest one that a node accepts.
    const timeoutsMs = plan.quotas ? heldLimits.timeoutMs : 2 * timeoutMs
    const givenMs = Math.max(workMs + timeoutsMs, plan.settings.deliveryTimeoutMs)
    const isBlocked = this.#blockedCalls(living)
    for (const { open } of living)
      for (const call of open)
        yield [`${call.name} does not end`, isBlocked(call) ? later : givenMs + callMs]
    if (!this.#sideTopic.idle) yield ['deleting or creating a topic does not finish', 2 * callMs]
    for (const partition of outputEvery > 0 ? topic!.members.keys() : []) {
      const { key, consumedFrom } = this.witness.ledger.logOf({ topicId: topic!.id, partition })
      if (consumedFrom === undefined) yield [`${key} is not consumed`, callMs]
    }
    const releaseMs = releaseMsOf(plan.settings, simulation.nowMs - this.#overloadedMs)
    // If partitions have room for few open transactions, two can each take the place that the other needs. They then wait
    // for their timeouts, which a rate extends.
    const mayDeadlock = plan.tables?.openTransactionsMax !== undefined
    const deadlockMs = plan.quotas && mayDeadlock ? timeoutsMs : 0
    const debts = debtsOf(this.witness.ledger.account, {
      ...{ wallMs: this.witness.wallMs, releaseMs, workMs, deadlockMs },
      hasMember: (name) => living.some(({ producerGroup }) => producerGroup === name),
    })
    // Only leaders can do this work, and the faults may have left none. The first elections after the faults must end
    // within the work's time limit. The text then changes, which starts the limit for the work itself.
    const phase = this.#hadLeaders ? '' : 'before every partition has a leader, '
    for (const [text, withinMs] of debts) yield [phase + text, withinMs]
  }
}

/**
 * Returns the time limit for making a held record readable once it is committed or due. A log that replicates
 * only one entry per round trip needs longer, because ordinary records have queued up. So does a cluster whose simulated
 * disks have just been too slow for its load, because leaders release nothing while their storage is overloaded.
 */
function releaseMsOf(settings: PlanSettings, sinceOverloadMs: number): number {
  const usualMs = 5_000
  const isSlowLog = settings.inflightMessagesMax === 1 || settings.inflightBytesMax === 1
  return isSlowLog || sinceOverloadMs < usualMs ? 60_000 : usualMs
}
