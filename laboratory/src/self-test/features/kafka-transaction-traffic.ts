// Runs the transactional Kafka producers of a fault plan, on a topic of their own. An auditor asks for stable offsets and
// for the ends of the partitions meanwhile. checkers/kafka-transaction-ledger.ts judges what they all see.

import { reportIn } from '@quorate/backup/replay/report'
import { limits } from '@quorate/node/limits/limits'
import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { commits } from '@quorate/node/partition/parts/commits'
import { kafkaGroups } from '@quorate/node/partition/parts/kafka-groups'
import { sleep, type Task } from '@quorate/node/scheduling/task'
import { EntryType, parseShardKey } from '@quorate/node/storage/log/log-entry'
import { KafkaWitness } from '../../simulator/cluster/kafka-witness.ts'
import { losses } from '../../simulator/plan/plan-backup.ts'
import { type PlanKafkaTransactions, transactionTopic } from '../../simulator/plan/plan-kafka.ts'
import { KafkaTransactionLedger } from '../checkers/kafka-transaction-ledger.ts'
import type { ObservedRestore } from '../checkers/restore-rules.ts'
import { backoffMs, type KafkaStage, SimulatedKafkaClient } from '../clients/kafka/client.ts'
import {
  groupOfTransactionalId,
  SimulatedTransactionalProducer,
} from '../clients/kafka/transactional-producer.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import { createOwnTopic } from './own-topic.ts'

const { name: topic, partitions } = transactionTopic
const auditEveryMs = 300
const barrierWaitMs = 3_000
/** The first version of OffsetFetch that has `require_stable`. */
const stableVersion = 7
/** A rival pauses this many times longer than the owner of its transactional id. */
const rivalSlowdown = 4
/** The time within which a healthy cluster must finish each step. */
const finishMs = 120_000

export class KafkaTransactionTraffic {
  readonly #stage: KafkaStage
  readonly #plan: PlanKafkaTransactions
  readonly #ledger: KafkaTransactionLedger
  readonly #ids: readonly string[]
  /** The process of the auditor. No fault crashes it. */
  readonly #process: SimulatedClient
  readonly #clients: SimulatedKafkaClient[] = []

  constructor(stage: KafkaStage, plan: PlanKafkaTransactions, process: SimulatedClient) {
    this.#stage = stage
    this.#plan = plan
    this.#process = process
    this.#ids = Array.from({ length: plan.ids }, (_, at) => `kafka-id-${at + 1}`)
    this.#ledger = new KafkaTransactionLedger((violation) => stage.cluster.alarms.push(violation))
  }

  /** Creates the topic, and returns whether that has succeeded in time. */
  createTopic(): boolean {
    const { cluster } = this.#stage
    const kafka = cluster.witness(KafkaWitness)
    // The topic is compacted, so that queries for its end wait for open transactions. The records have no keys, so
    // passes must copy them all. A plan that loses a majority gets no passes, because a recovery cannot report a torn
    // transaction that is already compacted.
    const losesMajority = (cluster.plan.backup?.loss ?? losses.none) !== losses.none
    const segmentMs = losesMajority ? undefined : cluster.plan.compaction?.segmentMs
    const compaction = { cleanupPolicy: 'compact', segmentMs }
    const body = { partitions, replicas: cluster.plan.workload.replicas, ...compaction }
    createOwnTopic(this.#process, { topic, body, retryMs: backoffMs }, (topicId) => {
      kafka.transactionTopicId = topicId
    })
    kafka.onApplied = (shard, entry) => {
      if (!kafka.hasKafkaTransactions(shard)) return
      this.#ledger.applied(shard, entry)
      if (entry.type === EntryType.compound && changesOf(entry).some(({ kind }) => kind === 'keep'))
        this.#stage.count('keeps of transactional records')
    }
    return cluster.waitUntil(() => kafka.transactionTopicId !== undefined, finishMs)
  }

  /** Starts the producers that run in `process`. They are spread round-robin over `all` processes. */
  startIn(process: SimulatedClient, all: readonly SimulatedClient[]): void {
    const { ids, rivals, everyMs } = this.#plan
    for (let at = 0; at < ids + rivals; at += 1) {
      if (all[at % all.length] !== process) continue
      const main = this.#client(`producer-${at + 1}`, this.#stage, process)
      const forOffsets =
        at % 2 === 0 ? this.#client(`offsets-${at + 1}`, this.#stage, process) : main
      const producer = new SimulatedTransactionalProducer(
        { main, forOffsets },
        this.#ids[at % ids]!,
        this.#plan,
        this.#ledger,
      )
      main.run(producer.run(at < ids ? everyMs : rivalSlowdown * everyMs))
    }
  }

  startAudit(): void {
    const client = this.#client('auditor', this.#stage, this.#process)
    client.run(this.#audit(client))
  }

  /** Checks that each transactional id can commit in the healed cluster, and that all commits take full effect. */
  finish(): void {
    const { cluster } = this.#stage
    const client = this.#client('last-producer', this.#stage, this.#process)
    // After a large jump of the clock, the deadlines of new transactions count as passed for a while.
    const hasJumps = cluster.plan.steps.some(({ fault }) => /^\w+-clock$/.test(fault))
    const withinMs = finishMs + (hasJumps ? limits.deadlineAheadMsMax + limits.commitMemoryMs : 0)
    this.#await(client, this.#commitEach(client, this.#ledger), withinMs)
    for (const each of this.#clients.splice(0)) each.close()
    const ledger = this.#ledger
    if (!cluster.violated && !cluster.waitUntil(() => ledger.incomplete() === undefined, finishMs))
      cluster.alarms.push(ledger.incomplete()!)
  }

  /** Checks that a restored cluster refuses every producer id and epoch from before the restore. */
  resume(stage: KafkaStage, process: SimulatedClient): void {
    const client = this.#client('restored-producer', stage, process)
    this.#await(client, this.#tryLostIdentities(client), finishMs)
    client.close()
  }

  /** Commits one transaction for each id in a restored cluster. */
  finishRestored(stage: KafkaStage, process: SimulatedClient): void {
    const client = this.#client('restored-producer', stage, process)
    // These attempts get numbers above those of the old cluster, and `checkRestored` does not judge them.
    const ledger = new KafkaTransactionLedger((violation) => client.report(violation))
    ledger.attempts.push(...this.#ledger.attempts.map((attempt) => ({ ...attempt })))
    this.#await(
      client,
      this.#commitEach(client, ledger),
      finishMs + limits.deadlineAheadMsMax + limits.commitMemoryMs,
    )
    client.close()
  }

  /** Checks that each transaction of the old cluster is whole or absent after the restore, unless it is reported. */
  checkRestored({ before, committed }: Pick<ObservedRestore, 'before' | 'committed'>): string[] {
    const { transactionTopicId } = this.#stage.cluster.witness(KafkaWitness)
    const values: string[] = []
    const offsets = new Map<string, number>()
    for (const [key, { records, machine }] of before.partitions) {
      for (const {
        group,
        committed: { offset },
      } of machine.part(kafkaGroups).offsets())
        for (const id of this.#ids)
          if (groupOfTransactionalId(id) === group) offsets.set(id, offset)
      if (parseShardKey(key).topicId !== transactionTopicId) continue
      const added = committed.filter(
        ({ shard, offset }) => shard === key && offset >= machine.nextOffset,
      )
      values.push(...[...records, ...added].map(({ value }) => value))
    }
    const report = reportIn(before.backup.manifest)
    const reported = new Set(report?.transactions.map(({ id }) => id))
    const hasCommit = (id: string): boolean =>
      [...before.partitions.values()].some(
        ({ machine }) => machine.part(commits).stateOf(id) === 'committed',
      )
    return this.#ledger.checkRestored(values, offsets, reported, report && hasCommit)
  }

  #client(name: string, stage: KafkaStage, process: SimulatedClient): SimulatedKafkaClient {
    const client = new SimulatedKafkaClient(`kafka-transactional-${name}`, stage, process, topic)
    this.#clients.push(client)
    return client
  }

  *#commitEach(client: SimulatedKafkaClient, ledger: KafkaTransactionLedger): Task {
    // A slow cluster may need longer for a transaction than the fault plan's producers allow.
    const plan = { ...this.#plan, timeoutMs: 30_000 }
    for (const id of this.#ids) {
      const producer = new SimulatedTransactionalProducer(
        { main: client, forOffsets: client },
        id,
        plan,
        ledger,
      )
      while (!(yield* producer.transact())) yield* sleep(10 * backoffMs)
    }
  }

  *#audit(client: SimulatedKafkaClient): Task {
    while (!client.stage.isCalm) {
      yield* sleep(auditEveryMs)
      const id = this.#ids[client.draw('id', this.#ids.length)]!
      const asked = {
        groupId: groupOfTransactionalId(id),
        topics: [{ name: topic, partitionIndexes: [0] }],
      }
      const coordinator = yield* client.coordinator(id)
      const judgeOffset = this.#ledger.fetchingStable(id)
      const body = { ...asked, groups: [asked], requireStable: true }
      const response = yield* client.request(coordinator, 'OffsetFetch', body, 0, stableVersion)
      const result = response?.groups[0] ?? response
      const found = result?.topics[0]?.partitions[0]
      const status = client.groupStatus(
        'OffsetFetch',
        result?.errorCode || found?.errorCode,
        'UNSTABLE_OFFSET_COMMIT',
      )
      if (found !== undefined && status === 'NONE') judgeOffset(found.committedOffset)
      for (const [address, led] of yield* client.leaders())
        yield* this.#askEnd(client, address, led[client.draw('partition', led.length)]!)
    }
  }

  *#askEnd(client: SimulatedKafkaClient, address: string, partitionIndex: number): Task {
    const connection = yield* client.connect(address)
    const judge = this.#ledger.askingEnd(partitionIndex)
    const topics = [{ name: topic, partitions: [{ partitionIndex, timestamp: -1 }] }]
    const response = yield* client.request(connection, 'ListOffsets', { topics }, barrierWaitMs)
    const result = response?.topics[0]?.partitions[0]
    const status = client.leaderStatus('ListOffsets', result?.errorCode, 'REQUEST_TIMED_OUT')
    if (result !== undefined && status === 'NONE') judge(result.offset)
  }

  *#tryLostIdentities(client: SimulatedKafkaClient): Task {
    const left = [...this.#ledger.identities]
    for (let identity = left.at(-1); identity !== undefined; identity = left.at(-1)) {
      const connection = yield* client.coordinator(identity.transactionalId)
      const body = { ...identity, groupId: groupOfTransactionalId(identity.transactionalId) }
      const response = yield* client.request(connection, 'AddOffsetsToTxn', body)
      const status = client.groupStatus(
        'AddOffsetsToTxn',
        response?.errorCode,
        'INVALID_PRODUCER_ID_MAPPING',
        'INVALID_PRODUCER_EPOCH',
        'PRODUCER_FENCED',
      )
      if (status === 'NONE' || status === 'INVALID_PRODUCER_EPOCH' || status === 'PRODUCER_FENCED')
        client.report(`finds that the coordinator still knows ${identity.transactionalId}`)
      if (status === 'DISCONNECTED' || status.includes('COORDINATOR')) yield* sleep(backoffMs)
      else left.pop()
    }
  }

  #await(client: SimulatedKafkaClient, task: Task, withinMs: number): void {
    const { cluster } = client.stage
    let isDone = false
    client.run(task, () => {
      isDone = true
    })
    if (!cluster.waitUntil(() => isDone, withinMs) && !cluster.violated)
      client.report('does not finish')
  }
}
