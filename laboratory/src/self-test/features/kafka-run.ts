// Runs and checks the Kafka clients of a fault plan. In the original cluster, what they send and read becomes part of
// the same history as the native traffic. In a restored cluster, it is compared with the logs.

import { tokenVerifier } from '@quorate/node/access/verifiers'
import type { NodeOptions } from '@quorate/node/config/node-environment'
import { sizeLevel } from '@quorate/node/limits/level'
import { kafkaGroups } from '@quorate/node/partition/parts/kafka-groups'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { HeldWitness } from '../../simulator/cluster/held-witness.ts'
import { KafkaWitness } from '../../simulator/cluster/kafka-witness.ts'
import type { PolledRecord } from '../../simulator/history/event.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { compactedTopicName } from '../../simulator/plan/plan-compaction.ts'
import { type PlanKafka, transactionTopic } from '../../simulator/plan/plan-kafka.ts'
import { largeTopic } from '../../simulator/plan/plan-large.ts'
import type { BackupImage } from '../checkers/backup-image.ts'
import type { Observed, ObservedRestore } from '../checkers/restore-rules.ts'
import {
  backoffMs,
  type KafkaRecorder,
  type KafkaStage,
  kafkaUser,
  lateMsMax,
} from '../clients/kafka/client.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import type { TrackedSend, Workload } from '../workloads/workload.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import { KafkaTraffic } from './kafka-traffic.ts'
import { KafkaTransactionTraffic } from './kafka-transaction-traffic.ts'

interface Fetched {
  readonly client: string
  readonly from: number
  readonly records: readonly PolledRecord[]
}

/** At the end, groups move their offsets back by this many records, to check that the reported lag rises again. */
const finalLag = 3
const addUserMs = 30_000

export const kafkaFeature: Feature = (context) =>
  context.plan.kafka && new KafkaRun(context, context.plan.kafka)

export class KafkaRun implements FeatureHooks {
  readonly witness: KafkaWitness
  readonly finish: Phase = ['Kafka clients do not finish', () => this.#finish()]
  /** Counts the responses by API and error, and other events such as restarts of members. */
  readonly #tally: Record<string, number> = {}
  readonly #stage: KafkaStage
  readonly #workload: Workload
  readonly #finishUpgrade: (level: number) => boolean
  /** The positions of the nodes whose process is limited to the feature level before the consumer protocol. */
  readonly #oldNodes = new Set<number>()
  #hasStarted = false
  readonly #traffic: KafkaTraffic
  readonly #transactions: KafkaTransactionTraffic | undefined
  /** Commits new transactions in the latest restored cluster, if its backup has their topic. */
  #transactRestored: (() => void) | undefined
  /** What the clients have fetched from the latest restored cluster. */
  #fetched: Fetched[] = []
  /** The time by which all delayed requests have been sent. */
  #quietAtMs = 0

  constructor({ cluster, workload, finishUpgrade }: FeatureContext, plan: PlanKafka) {
    this.#finishUpgrade = finishUpgrade
    this.witness = cluster.witness(KafkaWitness)
    const count = (what: string): void => {
      this.#tally[what] = (this.#tally[what] ?? 0) + 1
    }
    this.#stage = { cluster, plan, count, recorder: intoHistory(cluster, workload), isCalm: false }
    this.#workload = workload
    this.#traffic = new KafkaTraffic(this.#stage, workload.reader)
    this.#transactions =
      plan.transactions &&
      new KafkaTransactionTraffic(this.#stage, plan.transactions, workload.reader)
  }

  nodeOptions(number: number): Partial<NodeOptions> {
    const isOld = this.#stage.cluster.plan.consumerProtocol?.upgrades === 1 && !this.#hasStarted
    if (isOld) this.#oldNodes.add(number)
    else this.#oldNodes.delete(number)
    return isOld ? { levelMax: sizeLevel - 1 } : {}
  }

  /** Adds the clients' user if the plan has users, and waits until the door serves. Returns false if that fails. */
  prepare(): boolean {
    const { cluster } = this.#stage
    if (cluster.plan.users !== undefined && !this.#addUser()) return false
    this.#traffic.awaitLeaders()
    return !cluster.violated && (this.#transactions?.createTopic() ?? true)
  }

  start(): void {
    this.#hasStarted = true
    const { clients, restartListeners } = this.#workload
    for (const traffic of [this.#traffic, this.#transactions]) {
      for (const native of clients) traffic?.startIn(native, clients)
      restartListeners.push((native) => traffic?.startIn(native, clients))
      traffic?.startAudit()
    }
  }

  stop(): void {
    this.#stage.isCalm = true
    this.#quietAtMs = this.#stage.cluster.simulation.nowMs + lateMsMax
  }

  counters(): FeatureCounters {
    return { kafka: this.#tally }
  }

  /** Checks that the clients of the healed cluster finish their work, and disconnects them. */
  #finish(): boolean {
    const { cluster, plan } = this.#stage
    if (cluster.plan.consumerProtocol && !this.witness.hasReached(sizeLevel)) this.#upgrade()
    this.#traffic.sendLast()
    this.#traffic.awaitReaders()
    this.#traffic.awaitGroups(0)
    if (plan.latePerMille > 0)
      cluster.waitUntil(() => false, Math.max(0, this.#quietAtMs - cluster.simulation.nowMs))
    this.#traffic.awaitGroups(finalLag)
    this.#traffic.suspend()
    this.#transactions?.finish()
    return !cluster.violated
  }

  /**
   * Moves the clients to a restored cluster. Call it before anything is sent there, because it checks that readers reach
   * the end while no record follows the offset gap that a restore leaves. The producers then begin to send.
   */
  resume(cluster: SimulatedCluster, before: BackupImage, { acked }: Observed): void {
    this.#fetched = []
    const recorder: KafkaRecorder = {
      sending: (_client, _partition, value) => (outcome) => {
        if (typeof outcome === 'number') acked.push(value)
      },
      fetched: (client, from, records) => this.#fetched.push({ client, from, records }),
    }
    const native = new SimulatedClient('kafka', cluster)
    native.connect()
    const stage = { ...this.#stage, cluster, recorder }
    this.#traffic.moveTo(stage, native)
    for (const { machine } of before.partitions.values()) {
      for (const { group, committed } of machine.part(kafkaGroups).offsets()) {
        // The groups of transactional producers have no members, and `checkRestored` judges their offsets.
        this.#traffic.groups
          .find(({ name }) => name === group)
          ?.ledger.restored(committed.partition, committed)
        this.#stage.count('restored offsets')
      }
    }
    this.#transactions?.resume(stage, native)
    const hasTopic = before.metadata.topicByName(transactionTopic.name) !== undefined
    this.#transactRestored = hasTopic
      ? () => this.#transactions?.finishRestored(stage, native)
      : undefined
    this.#traffic.resume()
    this.#traffic.awaitReaders()
    this.#traffic.sendLast()
  }

  finishRestored(): void {
    this.#transactRestored?.()
    this.#traffic.awaitReaders()
    this.#traffic.awaitGroups(0)
    this.#traffic.suspend()
  }

  /** Checks that each Fetch at the restored cluster has returned exactly the records that follow its position. */
  checkRestored({ before, committed }: Pick<ObservedRestore, 'before' | 'committed'>): string[] {
    const topicId = this.#stage.cluster.topic!.id
    const misread = this.#fetched.flatMap(({ client, from, records }) => {
      const { partition, offset: first } = records[0]!
      const key = shardKey({ topicId, partition })
      const { records: restored, machine } = before.partitions.get(key)!
      const added = committed.filter(
        ({ shard, offset }) => shard === key && offset >= machine.nextOffset,
      )
      const due = [...restored, ...added].filter(({ offset }) => offset >= from)
      if (from > machine.nextOffset && from < first) this.#stage.count('fetches inside a gap')
      const wrong = records.find(
        ({ offset, value }, at) => offset !== due[at]?.offset || value !== due[at].value,
      )
      return wrong
        ? `${client} fetches from ${from} and gets the unexpected record ${partition}@${wrong.offset}`
        : []
    })
    return [...misread, ...(this.#transactions?.checkRestored({ before, committed }) ?? [])]
  }

  /** Restarts the nodes that keep the cluster below the feature level of the consumer protocol. */
  #upgrade(): void {
    this.#finishUpgrade(sizeLevel)
    for (const number of [...this.#oldNodes]) {
      const node = this.#stage.cluster.nodes[number]!
      node.crash('kill')
      node.start()
    }
  }

  #addUser(): boolean {
    const grant = [
      { right: 'produce', on: topicName },
      { right: 'consume', on: topicName },
      { right: 'group', on: 'kafka*' },
    ]
    for (const right of this.#transactions ? ['produce', 'consume', 'transactional-id'] : [])
      grant.push({ right, on: 'kafka-*' })
    for (const right of this.#stage.cluster.plan.compaction ? ['consume', 'manage'] : [])
      grant.push({ right, on: compactedTopicName })
    for (const right of this.#stage.cluster.plan.large ? ['produce', 'consume'] : [])
      grant.push({ right, on: largeTopic.name })
    const { name, token } = kafkaUser
    const body = { name, create: true, grant, credential: tokenVerifier(token) }
    const options = { deadlineMs: addUserMs, repeatable: true }
    let isAdded = false
    const { reader } = this.#workload
    const add = (): void =>
      reader.call('user-set', undefined, body, options, (_reply, error) => {
        isAdded = error === undefined || error.code === 'QUORATE_USER_EXISTS'
        // The cluster may not have the feature level for users yet.
        if (!isAdded) reader.host.setTimer(add, backoffMs)
      })
    add()
    return this.#stage.cluster.waitUntil(() => isAdded, addUserMs)
  }
}

/** Returns a recorder that puts the records of Kafka clients through the same checks as those of the workload. */
function intoHistory(cluster: SimulatedCluster, workload: Workload): KafkaRecorder {
  const { simulation, plan } = cluster
  const held = cluster.witness(HeldWitness)
  const { history } = workload
  const topic = topicName
  return {
    sending: (client, partition, value) => {
      const index = history.invoke('send', client, simulation.nowMs, { topic, partition, value })
      const send: TrackedSend = { index, value, partition, outcome: 'unknown', offset: -1 }
      workload.sends.push(send)
      return (outcome) => {
        send.outcome = typeof outcome === 'number' ? 'acked' : outcome
        if (outcome === 'unknown') history.info(index, simulation.nowMs)
        else if (outcome === 'not-applied') history.fail(index, simulation.nowMs, 'a Kafka error')
        else {
          send.offset = outcome
          history.stored(index, simulation.nowMs, partition, outcome)
          workload.acked?.(send)
        }
      }
    },
    fetched: (client, from, fetched) => {
      const { nowMs } = simulation
      const { partition, offset } = fetched[0]!
      // Check for skipped offsets here, because the history leaves out delayed and transactional records.
      if (offset !== from) cluster.alarms.push(`${client} skips ${partition}@${from}`)
      const positions = [{ topic, partition, offset: from }]
      history.ok('assign', history.invoke('assign', client, nowMs, { positions }), nowMs, {})
      const records = plan.held ? held.ledger.reading(cluster.topic!.id)(fetched) : fetched
      history.delivered(client, nowMs, { records })
    },
    askingEnd: (client, partition) => {
      const index = history.invoke('end', client, simulation.nowMs, { topic, partition })
      return (offset) => history.ok('end', index, simulation.nowMs, { offset })
    },
  }
}
