// Sends transactions, half messages, delayed records and records with idempotency keys through the
// core of the real library, and tells the ledger of held records how each call ends.
// held-traffic.ts starts these senders in every client process.
import { eventClass } from '@quorate/actors/testing'
import type { Lease, PendingRecord, ProducerCore } from '@quorate/client/testing'
import type { Decision, IdempotencyHashes } from '@quorate/protocol'
import type { Call } from '../../simulator/checkers/held-account.ts'
import type {
  CallTerms,
  HeldDestination,
  HeldLedger,
} from '../../simulator/checkers/held-ledger.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { HeldWitness } from '../../simulator/cluster/held-witness.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import type { PlanHeld } from '../../simulator/plan/plan-senders.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import { sideTopicName } from './side-topic.ts'

const recordsMax = 4
const keys = 3
const startAgainMs = 300
const encoder = new TextEncoder()

/**
 * One process of a simulated client, from its start until it crashes, as the senders in this file use it. It
 * picks random records for each call, reports the call to the checker, and may crash in the middle of one.
 */
export class SenderProcess {
  readonly cluster: SimulatedCluster
  readonly plan: PlanHeld
  readonly ledger: HeldLedger
  readonly host: SimulatedClient['host']
  readonly core: SimulatedClient['core']
  readonly producerGroup: string
  /** The calls that have not ended yet. */
  readonly open = new Set<Call>()
  /**
   * Set once the faults are over. The process then starts no new calls, does not crash, and answers every
   * half-message check with commit or rollback.
   */
  isCalm = false
  readonly #workload: Workload
  readonly #client: SimulatedClient

  /** `number` must be unique among the sender processes of the run. */
  constructor(
    cluster: SimulatedCluster,
    workload: Workload,
    client: SimulatedClient,
    number: number,
  ) {
    this.cluster = cluster
    this.plan = cluster.plan.held!
    this.ledger = cluster.witness(HeldWitness).ledger
    this.host = client.host
    this.core = client.core
    this.producerGroup = `senders-${this.plan.orphans * number}`
    this.#workload = workload
    this.#client = client
  }

  /** The true wall-clock time. It comes from the reader, whose clock no fault affects. */
  get trueWallMs(): number {
    return Math.floor(this.#workload.reader.host.wallMs())
  }

  below(purpose: string, bound: number): number {
    return this.cluster.simulation.random.integer(`${this.#client.name}/held/${purpose}`, bound)
  }

  /** Calls `run` now and then every `everyMs` until the faults are over. It does nothing if `everyMs` is 0. */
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

  /** With a chance of `diePerMille` in 1,000, crashes the process during a call whose work takes `workMs`. */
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

  #destinations(): readonly HeldDestination[] {
    const { partitions } = this.cluster.plan.workload
    return Array.from({ length: 1 + this.below('records', recordsMax) }, () => {
      // Once the faults are over, avoid the side topic, which may be permanently deleted.
      const partition = this.below('partition', this.isCalm ? partitions : partitions + 1)
      const key = `h${this.below('key', keys)}`
      return partition < partitions
        ? { topic: topicName, partition, key }
        : { topic: sideTopicName, partition: 0, key }
    })
  }
}

const handlerMsMax = 20

export function sendTransaction(sender: SenderProcess): void {
  const { core, host, ledger, plan } = sender
  const call = sender.begin({ kind: 'transaction' })
  const untilMs = host.monotonicMs() + plan.timeoutMs
  core.transaction(
    { records: sender.recordsOf(call), compression: 'none', untilMs },
    (error, readable) => {
      sender.end(call, error?.code ?? 'committed')
      if (error === undefined) ledger.told(call, readable ? 'committed' : 'decided')
      else ledger.told(call, error.outcome === 'not-applied' ? 'refused' : 'unknown')
    },
  )
  sender.mayDie(0)
}

export function consumeAndSend(sender: SenderProcess): void {
  const { cluster, core, host, ledger } = sender
  const handle = (lease: Lease): void => {
    if (lease.state !== 'started') return
    const log = ledger.logOf({ topicId: cluster.topic!.id, partition: lease.partition })
    const input = log.records[lease.offset]!
    if (!ledger.account.terms.hasOutput(input)) {
      consumer.settle(lease, { kind: 'ack' })
      return
    }
    const call = sender.begin({ kind: 'transaction', input })
    consumer.settle(lease, { kind: 'ack', records: sender.recordsOf(call) }, (isCommitted) => {
      sender.end(call, isCommitted ? 'committed' : 'not confirmed')
      ledger.told(call, isCommitted ? 'decided' : 'unknown')
    })
    sender.mayDie(0)
  }
  const startAll = (): void => {
    for (let next = consumer.start(); next !== undefined; next = consumer.start()) {
      const work = next
      const returned = (): void => {
        for (const lease of work.leases) handle(lease)
        consumer.finish(work)
        startAll()
      }
      host.setTimer(returned, sender.below('handler', handlerMsMax))
    }
  }
  const consumer = core.consumer(
    {
      ...{ group: 'relay', topic: topicName, from: 'earliest', orderBy: 'key' },
      ...{ concurrency: 8, batch: 1, timeoutMs: 60_000, isLoop: false, untilEnd: false },
      retry: { attempts: 'unlimited', backoffMs: [100, 100, 1_000, 3_000] },
    },
    {
      started: startAll,
      ready: startAll,
      aborted: () => {},
      timedOut: () => {},
      ended: (error) => cluster.alarms.push(`a consumer that sends has ended: ${error?.message}`),
    },
  )
}

type Member = ReturnType<SenderProcess['core']['halfMember']>
type Half = ReturnType<Member['begin']>

const toldOf = {
  committed: 'decided',
  'rolled-back': 'rolled-back',
  pending: 'unknown',
  failed: 'unknown',
} as const
const answerMsMax = 200

/**
 * Sends half messages and answers the cluster's checks. Each half message depends on a row in a simulated
 * database that all processes share. Whoever writes that row first decides the outcome: the sender, or the
 * producer that answers a check.
 */
export class SimulatedHalfSender {
  readonly #sender: SenderProcess
  /** The simulated database. It maps each half message's key to the call that sent the message. */
  readonly #database: Map<string, Call>
  readonly #member: Member

  constructor(sender: SenderProcess, database: Map<string, Call>) {
    const { core, host, producerGroup } = sender
    this.#sender = sender
    this.#database = database
    this.#member = core.halfMember({ producerGroup }, ({ key }, answer) => {
      host.setTimer(() => answer(this.#check(key)), sender.below('answer', answerMsMax))
    })
  }

  send(): void {
    const sender = this.#sender
    const { host, ledger, plan } = sender
    const [call, half] = [sender.begin({ kind: 'half' }), this.#member.begin()]
    const workMs = sender.below('work', plan.workMs + 1)
    this.#database.set(half.key, call)
    half.hold(sender.recordsOf(call), { timeoutMs: plan.timeoutMs, ordered: true }, (error) => {
      if (error !== undefined) {
        call.row ??= 'rollback'
        sender.end(call, error.code)
        ledger.told(call, 'refused')
        return
      }
      ledger.told(call, 'held')
      host.setTimer(() => this.#worked(call, half), workMs)
      if (sender.below('overruled', 1000) >= plan.overrulePerMille) return
      host.setTimer(() => this.#overrule(call), sender.below('overruled-after', 2 * workMs + 1))
    })
    sender.mayDie(workMs)
  }

  #worked(call: Call, half: Half): void {
    const sender = this.#sender
    call.row ??= sender.below('fails', 4) === 0 ? 'rollback' : 'commit'
    if (sender.below('unsure', 6) === 0) {
      // Simulate that the database's answer is lost.
      half.leave()
      sender.end(call, 'left')
    } else if (call.row === 'rollback') half.rollback(() => sender.end(call, 'rollback'))
    else {
      half.commit((outcome) => {
        sender.end(call, outcome)
        sender.ledger.told(call, toldOf[outcome])
      })
    }
  }

  #check(key: string): Decision {
    if (!this.#sender.isCalm && this.#sender.below('unknown', 3) === 0) return 'unknown'
    const call = this.#database.get(key)!
    call.row ??= 'rollback'
    return call.row
  }

  #overrule(call: Call): void {
    const { cluster, core, host, plan, isCalm } = this.#sender
    const { topic, partition, share } = call.records[0]!
    if (isCalm || share === undefined) return
    const target = {
      topic,
      partition,
      topicId: cluster.witness(HeldWitness).toClient(share.log.topicId),
    }
    const kind = this.#sender.below('overruled-as', 2) === 0 ? 'release' : 'drop'
    call.isOverruled = true
    core.line.submit(target, { kind, id: share.id }, host.monotonicMs() + plan.timeoutMs, () => {})
  }
}

/** Each idempotency key stays in use for this many send intervals. */
const keyTurns = 6
const raceMs = 10

/**
 * Sends records with a delay or an idempotency key. A third of the delayed records are cancelled,
 * half of those at the moment when they are due.
 */
export class DelaySender {
  readonly #sender: SenderProcess
  readonly #producer: ProducerCore

  constructor(sender: SenderProcess) {
    const { deliveryTimeoutMs } = sender.cluster.plan.settings
    this.#sender = sender
    this.#producer = sender.core.producer({
      ...{ lingerMs: 0, deliveryTimeoutMs, compression: 'none' },
      ...{ maxBatchBytes: 16 * 1024 + sender.plan.valueBytes, maxBufferedBytes: 4 * 1024 * 1024 },
    })
  }

  sendDelayed(): void {
    const sender = this.#sender
    this.#send(sender.below('delayed-to', sender.cluster.plan.workload.partitions), true)
  }

  sendKeyed(): void {
    const sender = this.#sender
    const { simulation, plan } = sender.cluster
    const number =
      Math.floor(simulation.nowMs / sender.plan.keyEveryMs) + sender.below('keyed', keyTurns)
    const payload = hashOf(sender.below('payload', 5) === 0 ? 1 : 0)
    this.#send(number % plan.workload.partitions, number % 3 === 0, {
      key: hashOf(number),
      payload,
    })
  }

  #send(partition: number, isDelayed: boolean, idempotency?: IdempotencyHashes): void {
    const sender = this.#sender
    const afterMs = sender.below('delay', sender.plan.delayMs + 1)
    const earliestMs = sender.trueWallMs + afterMs
    const delay = sender.below('dated', 3) === 0 ? { atMs: earliestMs } : { afterMs }
    const call = sender.begin(
      { kind: 'send', ...(isDelayed && { earliestMs }), ...(idempotency && { idempotency }) },
      [{ topic: topicName, partition, key: 'sent' }],
    )
    this.#producer.send({
      ...sender.recordsOf(call)[0]!,
      terms: { delay: isDelayed ? delay : undefined, idempotency },
      settled: (error, _partition, _offset, receipt) => {
        sender.end(call, error?.code ?? 'stored')
        sender.ledger.receipted(call, error, receipt)
        if (receipt === undefined || call.delayed === undefined) return
        const way = sender.below('cancel', 6)
        const leftMs = earliestMs - sender.trueWallMs + sender.below('race', raceMs)
        if (way < 2)
          sender.host.setTimer(() => this.#cancel(call, receipt.topicId), way * Math.max(0, leftMs))
      },
    })
  }

  #cancel(call: Call, topicId: number): void {
    const sender = this.#sender
    const { topic, partition } = call.records[0]!
    const name = { topic, topicId, partition, number: call.delayed!.number }
    sender.open.add(call)
    this.#producer.cancellations.add(name, sender.plan.timeoutMs, (result) => {
      sender.end(call, typeof result === 'boolean' ? `cancelled: ${result}` : result.code)
      if (typeof result === 'boolean') sender.ledger.cancelled(call, result)
    })
  }
}

function hashOf(number: number): string {
  return number.toString(16).padStart(32, '0')
}
