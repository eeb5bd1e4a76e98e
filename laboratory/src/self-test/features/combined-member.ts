// One consumer of a combined plan, on the core of the real library. It runs handlers, or takes one message
// at a time as a `for await` loop does. Its work may fail, leave the loop, or pass the message's headers on
// to a delayed send. combined-group.ts starts and replaces it.
import { type ConsumerCore, type Lease, streamRecord, type Work } from '@quorate/client/testing'
import { groupSettingsLevel, sizeLevel } from '@quorate/node/limits/level'
import { letterTopicName, type QuorateError, replayPartition } from '@quorate/protocol'
import type { PlannedGroup } from '../../simulator/checkers/end-account.ts'
import type { MemberIncarnation } from '../../simulator/checkers/member-history.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CombinedWitness } from '../../simulator/cluster/combined-witness.ts'
import {
  type CombinedGroup,
  jobTopics,
  settingsOfVersion,
  topicPattern,
  type Version,
} from '../../simulator/plan/plan-features.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { CombinedSender } from './combined-sender.ts'

/** What all members of one group share. */
export interface MemberContext {
  readonly cluster: SimulatedCluster
  readonly plan: CombinedGroup
  readonly facts: PlannedGroup
  /** Set once the faults are over. From then on, all work succeeds immediately. */
  readonly isCalm: boolean
  senderOf(client: SimulatedClient): CombinedSender
}

const relayEvery = 5
const pollMs = 20
const decoder = new TextDecoder()

export class CombinedMember {
  readonly incarnation: MemberIncarnation
  readonly core: ConsumerCore
  readonly #context: MemberContext
  readonly client: SimulatedClient
  readonly #isLoop: boolean
  /** Called when the member ends by itself, so that the program can start another. */
  readonly #gone: () => void

  constructor(context: MemberContext, client: SimulatedClient, version: Version, gone: () => void) {
    const { cluster, plan, facts } = context
    const { nowMs } = cluster.simulation
    this.#context = context
    this.client = client
    this.#gone = gone
    this.#isLoop = cluster.clientNames.indexOf(client.name) < plan.loops
    this.incarnation = facts.members.join(
      version,
      nowMs,
      cluster.witness(CombinedWitness).allHave(groupSettingsLevel),
      cluster.witness(CombinedWitness).allHave(sizeLevel),
    )
    this.#trace('joins', version)
    this.core = client.core.consumer(
      {
        ...settingsOfVersion(version, plan.orderBy),
        ...{ group: facts.name, topic: plan.pattern === 1 ? topicPattern : jobTopics[0] },
        ...{ from: 'earliest', concurrency: 4, batch: 1, timeoutMs: Infinity },
        ...{ isLoop: this.#isLoop, untilEnd: false },
      },
      {
        started: () => this.#started(),
        ready: () => this.#pump(),
        aborted: () => {},
        timedOut: () => {},
        ended: (error) => error && this.#failed(error),
      },
    )
  }

  close(atOnce: boolean): void {
    this.left()
    if (atOnce) this.core.destroy()
    else this.core.close()
  }

  left(): void {
    if (this.incarnation.leftMs === Infinity) this.#trace('leaves', this.incarnation.version)
    this.incarnation.leftMs = Math.min(
      this.incarnation.leftMs,
      this.#context.cluster.simulation.nowMs,
    )
  }

  #started(): void {
    const { simulation } = this.#context.cluster
    const combined = this.#context.cluster.witness(CombinedWitness)
    let index: number | undefined
    const poll = (): void => {
      if (this.incarnation.leftMs < Infinity) return
      if (this.incarnation.joinedAtLevel || combined.hasPattern(this.#context.facts))
        index ??= combined.metadata.applied.index
      if (index !== undefined && combined.allHave(groupSettingsLevel, index))
        this.incarnation.knownMs = simulation.nowMs
      else this.client.host.setTimer(poll, this.incarnation.joinedAtLevel ? pollMs : 10 * pollMs)
    }
    this.incarnation.startedMs = simulation.nowMs
    this.#trace('has joined', this.incarnation.version)
    poll()
    this.#pump()
  }

  #failed(error: QuorateError): void {
    const { cluster, facts } = this.#context
    const wasRemoved = error.code === 'QUORATE_UNKNOWN_GROUP' && facts.asked.has('group-delete')
    if (!wasRemoved)
      cluster.alarms.push(`a consumer in ${this.client.name} ended: ${error.message}`)
    this.left()
    this.#gone()
  }

  #pump(): void {
    while (!this.#isLoop || this.core.running.size === 0) {
      const work = this.core.start()
      if (work === undefined) return
      const workMs = this.#context.isCalm ? 0 : this.#below('work', this.#context.plan.workMs + 1)
      this.client.host.setTimer(() => this.#finish(work), workMs)
    }
  }

  #finish(work: Work): void {
    const { plan, cluster } = this.#context
    const lease = work.leases[0]!
    const leaves = this.#isLoop && this.#happens('leave', plan.leavePerMille)
    // A loop body that throws leaves its message unsettled, whereas one that exits with `break` settles it first.
    const throws = leaves && this.#happens('throw', 500)
    if (!throws) this.#settle(lease)
    // Mark the message as abandoned, as the real iterator's `return` method does. That iterator needs
    // promises, so it cannot run in the simulation.
    else if (lease.state === 'started') lease.abandoned = lease.run.member.session.countsAbandoned
    this.core.finish(work)
    if (!leaves) {
      this.#pump()
      return
    }
    cluster.witness(CombinedWitness).ledger.note(throws ? 'loops that threw' : 'loops that broke')
    this.close(false)
    this.#gone()
  }

  #settle(lease: Lease): void {
    const { plan, cluster, facts } = this.#context
    const isTerminal = this.#happens('terminal', plan.terminalPerMille)
    if (isTerminal || this.#happens('fail', plan.failPerMille)) {
      this.core.settle(lease, { kind: isTerminal ? 'terminal' : 'fail', error: 'as planned' })
      return
    }
    this.#relay(lease)
    if (!this.core.settle(lease, { kind: 'ack' })) return
    const log =
      lease.partition === replayPartition
        ? cluster.witness(CombinedWitness).logOf(letterTopicName(facts.name), 0)
        : cluster.witness(CombinedWitness).logOf(lease.topic, lease.partition)
    log?.accounts.get(lease.run.member.joined.groupId)?.at(lease.offset).ackedIn.add(lease.term)
  }

  /**
   * For some messages, sends a delayed record that copies the message's headers. The new record has no ttl,
   * and must not inherit one from those headers.
   */
  #relay({ original: { record, topic, partition } }: Lease): void {
    const { cluster, isCalm } = this.#context
    const delay = cluster.plan.combined!.relayDelayMs
    const isJob = decoder.decode(record.value!).startsWith('job')
    if (delay === 0 || isCalm || !isJob || record.offset % relayEvery !== 0) return
    const { headers } = streamRecord(record, topic, partition, undefined)
    this.#context.senderOf(this.client).send(jobTopics[0], 'reminder', { headers, delay })
    cluster.witness(CombinedWitness).ledger.note('headers passed on')
  }

  #happens(what: string, perMille: number): boolean {
    return !this.#context.isCalm && this.#below(what, 1_000) < perMille
  }

  #below(what: string, bound: number): number {
    const { cluster, facts } = this.#context
    return cluster.simulation.random.integer(`${facts.name}/${this.client.name}/${what}`, bound)
  }

  #trace(what: string, version: Version): void {
    const { cluster, facts } = this.#context
    const client = this.client.name
    cluster.simulation.note(`${client} ${facts.name} ${what}`)
    cluster.trace('call.member', { client, consumerGroup: facts.name, what, ...version })
  }
}
