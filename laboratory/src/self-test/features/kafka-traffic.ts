// Runs the Kafka clients of a fault plan on the topic under test, and waits until they have finished their work. One
// more client, the auditor, asks for offsets, and tries to commit as members that have been fenced. The clients keep
// their state when they move to a restored cluster, like applications that keep running during a restore.

import { sleep, type Task, waitFor } from '@quorate/node/scheduling/task'
import { apiSubject, type GroupDescribeReply } from '@quorate/protocol'
import { backoffMs, type KafkaStage, SimulatedKafkaClient } from '../clients/kafka/client.ts'
import { DeployedKafkaMember, RollingDeploys } from '../clients/kafka/deployed-member.ts'
import { groupStyles, SimulatedKafkaGroup } from '../clients/kafka/group.ts'
import { SimulatedKafkaMember } from '../clients/kafka/member.ts'
import { producerStyles, SimulatedKafkaProducer } from '../clients/kafka/producer.ts'
import { type FetchPosition, listOffset, readPartitions } from '../clients/kafka/reader.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

/** Starts a new producer, reader or member. Returns a function that moves it to the client of a restored cluster. */
type Starter = (client: SimulatedKafkaClient) => Resumer
type Resumer = (client: SimulatedKafkaClient) => void

const auditEveryMs = 500
const pollMs = 300
/** The time within which the clients of a healthy cluster must finish each part of their work. */
const finishMs = 120_000
const callOptions = { deadlineMs: 5_000, repeatable: true }

export class KafkaTraffic {
  readonly groups: SimulatedKafkaGroup[] = []
  readonly #starters = new Map<string, Starter>()
  readonly #running = new Map<string, { client: SimulatedKafkaClient; resume: Resumer }>()
  readonly #producers = new Map<string, SimulatedKafkaProducer>()
  readonly #readers = new Map<string, ReadonlyMap<number, FetchPosition>>()
  /** The group that uses the consumer protocol, if the fault plan has one. It is in `groups` too. */
  readonly #consumers: { group: SimulatedKafkaGroup; deploys: RollingDeploys } | undefined
  #stage: KafkaStage
  /** The process of the auditor. No fault crashes it. */
  #process: SimulatedClient
  #auditor: SimulatedKafkaClient
  #producersStarted = 0

  constructor(stage: KafkaStage, process: SimulatedClient) {
    const { plan } = stage
    this.#stage = stage
    this.#process = process
    this.#auditor = new SimulatedKafkaClient('kafka-auditor', stage, process)
    for (const style of producerStyles) {
      this.#add(`${style}-producer`, plan[`${style}Producers`], (client) => {
        const producer = new SimulatedKafkaProducer(client, style, this.#producersStarted++)
        this.#producers.set(client.name, producer)
        return (next) => producer.resume(next)
      })
    }
    this.#add('reader', plan.readers, (client) => this.#startReader(client))
    for (const style of groupStyles.filter((each) => plan[`${each}Members`] > 0)) {
      const group = new SimulatedKafkaGroup(stage, style)
      this.groups.push(group)
      this.#add(`${style}-member`, plan[`${style}Members`], (client) => {
        const member = new SimulatedKafkaMember(client, group)
        member.resume(client)
        return (next) => member.resume(next)
      })
    }
    const { consumerProtocol } = stage.cluster.plan
    if (consumerProtocol === undefined) return
    const group = new SimulatedKafkaGroup(stage, 'eager', 'consumer')
    const deploys = new RollingDeploys(consumerProtocol)
    this.#consumers = { group, deploys }
    this.groups.push(group)
    for (let place = 0; place < consumerProtocol.members; place += 1) {
      this.#starters.set(`kafka-consumer-member-${place + 1}`, (client) => {
        const member = new DeployedKafkaMember(group, deploys, place)
        member.resume(client)
        return (next) => member.resume(next)
      })
    }
  }

  /** Starts the Kafka clients that run in `process`. The clients are spread round-robin over `all` processes. */
  startIn(process: SimulatedClient, all: readonly SimulatedClient[]): void {
    for (const [at, [name, start]] of [...this.#starters].entries()) {
      if (all[at % all.length] === process) this.#start(name, process, start)
    }
  }

  /** Starts the checks that run during the faults. */
  startAudit(): void {
    const client = new SimulatedKafkaClient('kafka-auditor', this.#stage, this.#process)
    client.run(this.#audit(client), () => client.close())
  }

  /** Moves the groups and the auditor to a restored cluster. The other clients follow in `resume`. */
  moveTo(stage: KafkaStage, process: SimulatedClient): void {
    this.#stage = stage
    this.#process = process
    this.#auditor = this.#successorOf(this.#auditor)
    for (const group of this.groups) group.resume(stage)
  }

  /** Continues all clients at the restored cluster, and adds a reader that starts at the beginning. */
  resume(): void {
    this.#await(this.#tryLostMemberships(), () => 'the restored cluster has no working coordinator')
    this.#running.delete('kafka-new-reader')
    for (const running of this.#running.values()) {
      running.client = this.#successorOf(running.client)
      running.resume(running.client)
    }
    this.#start('kafka-new-reader', this.#process, (client) => this.#startReader(client))
  }

  /** Waits until every partition has a leader that serves Kafka clients. */
  awaitLeaders(): void {
    this.#await(this.#listOffsets('latest'), () => 'partitions have no leader')
  }

  /** Makes every producer write to every partition once more. */
  sendLast(): void {
    for (const producer of this.#producers.values()) producer.sendLast()
  }

  /** Waits until all sends have ended, and every reader has reached the end that Fetch and ListOffsets report. */
  awaitReaders(): void {
    this.#awaitFinished(() => this.#unread())
  }

  /** Waits until the groups have committed all but `commitLag` records of each partition, and their lag shows that. */
  awaitGroups(commitLag: number): void {
    for (const group of this.groups) group.commitLag = commitLag
    this.#awaitConvergence()
    for (const group of this.groups) this.#awaitFinished(() => this.#uncommitted(group))
  }

  /** Disconnects all clients. The members do not leave their groups. */
  suspend(): void {
    for (const { client } of this.#running.values()) client.close()
    this.#auditor.close()
  }

  #add(role: string, count: number, start: Starter): void {
    for (let number = 1; number <= count; number += 1)
      this.#starters.set(`kafka-${role}-${number}`, start)
  }

  #start(name: string, process: SimulatedClient, start: Starter): void {
    const client = new SimulatedKafkaClient(name, this.#stage, process)
    this.#running.set(name, { client, resume: start(client) })
  }

  #startReader(client: SimulatedKafkaClient): Resumer {
    const positions = new Map(client.partitions.map((partition) => [partition, { offset: -1 }]))
    this.#readers.set(client.name, positions)
    const resume: Resumer = (next) => {
      for (const [partition, { offset }] of positions) positions.set(partition, { offset })
      next.run(readPartitions(next, positions))
    }
    resume(client)
    return resume
  }

  #successorOf({ name, topicId }: SimulatedKafkaClient): SimulatedKafkaClient {
    const client = new SimulatedKafkaClient(name, this.#stage, this.#process)
    client.topicId = topicId
    return client
  }

  *#audit(client: SimulatedKafkaClient): Task {
    while (!client.stage.isCalm) {
      yield* sleep(auditEveryMs)
      for (const [address, [partition]] of yield* client.leaders())
        yield* listOffset(client, yield* client.connect(address), partition!, 'latest')
      for (const group of this.groups) {
        const { ledger } = group
        const fenced = ledger.memberships.filter((each) => ledger.fenceOf(each, 0) !== undefined)
        const zombie = fenced.at(-1 - client.draw('zombie', 3))
        if (zombie !== undefined) yield* group.commit(client, zombie, [[0, 0]])
        yield* group.fetchOffsets(client)
      }
      if (this.#consumers) yield* this.#consumers.group.describeConsumers(client)
    }
  }

  /** Sends a heartbeat and a commit as each member from before the restore. The ledger checks that they fail. */
  *#tryLostMemberships(): Task {
    const auditor = this.#auditor
    for (const group of this.groups) {
      while ((yield* group.fetchOffsets(auditor)).size === 0) yield* sleep(backoffMs)
      for (const membership of group.ledger.lost) {
        yield* group.tryLost(auditor, membership)
        this.#stage.count('lost memberships')
      }
    }
  }

  /** Returns the earliest or latest offset of every partition. It retries until all have answered. */
  *#listOffsets(which: 'earliest' | 'latest'): Task<ReadonlyMap<number, number>> {
    const auditor = this.#auditor
    const offsets = new Map<number, number>()
    for (;;) {
      for (const [address, partitions] of yield* auditor.leaders()) {
        const connection = yield* auditor.connect(address)
        for (const partition of partitions) {
          const offset = yield* listOffset(auditor, connection, partition, which)
          if (offset !== undefined) offsets.set(partition, offset)
        }
      }
      if (offsets.size === auditor.partitions.length) return offsets
      yield* sleep(backoffMs)
    }
  }

  /** Describes the first producer or reader that has not finished. */
  *#unread(): Task<string | undefined> {
    for (const [name, { isIdle }] of this.#producers) if (!isIdle) return `${name} cannot send`
    for (const [partition, latest] of yield* this.#listOffsets('latest')) {
      for (const [name, positions] of this.#readers) {
        const { offset, highWatermark = Infinity } = positions.get(partition)!
        const end = Math.max(latest, highWatermark)
        if (offset < end) return `${name} waits at ${partition}@${offset} for the end ${end}`
      }
    }
    return undefined
  }

  /** Waits until the group of the consumer protocol has converged, unless its last deploy makes it a classic group. */
  #awaitConvergence(): void {
    if (this.#consumers === undefined || this.#consumers.deploys.endsClassic) return
    const [{ group, deploys }, auditor] = [this.#consumers, this.#auditor]
    this.#awaitFinished(function* () {
      const described = yield* group.describeConsumers(auditor)
      const reason = described
        ? group.ledger.consumers.unconverged(described, deploys.plan.members, auditor.partitions)
        : 'it cannot be described'
      if (reason === undefined) auditor.stage.count('converged groups')
      return reason && `group ${group.name} does not converge: ${reason}`
    })
  }

  /** Describes the first partition with an unexpected committed offset, or an unexpected lag in `group describe`. */
  *#uncommitted(group: SimulatedKafkaGroup): Task<string | undefined> {
    const { name, commitLag } = group
    const committed = yield* group.fetchOffsets(this.#auditor)
    const ends = yield* this.#listOffsets('latest')
    for (const [partition, end] of ends) {
      if (committed.get(partition) !== Math.max(0, end - commitLag))
        return `group ${name} has committed ${committed.get(partition) ?? 'an unknown offset'} in partition ${partition}, which ends at ${end}`
    }
    const described = yield* waitFor<GroupDescribeReply | undefined>((resume) => {
      const subject = apiSubject('group-describe', undefined, name)
      this.#process.core.call(subject, {}, callOptions, (_error, reply) => {
        resume(reply as GroupDescribeReply | undefined)
      })
    })
    for (const [partition, start] of yield* this.#listOffsets('earliest')) {
      const lag = described?.topics[0]?.partitions.find((each) => each.partition === partition)?.lag
      const expected = Math.min(commitLag, ends.get(partition)! - start)
      if (lag !== expected)
        return `group ${name} shows a lag of ${lag} instead of ${expected} in partition ${partition}`
    }
    this.#stage.count('mirrored lags')
    return undefined
  }

  /** Polls `search` until it finds no unfinished work. At the time limit, its last result becomes a violation. */
  #awaitFinished(search: () => Task<string | undefined>): void {
    let open: string | undefined = 'the auditor gets no answer'
    function* poll(): Task {
      for (open = yield* search(); open !== undefined; open = yield* search()) yield* sleep(pollMs)
    }
    this.#await(poll(), () => open)
  }

  #await(task: Task<unknown>, failure: () => string | undefined): void {
    const { cluster } = this.#stage
    let isDone = false
    this.#auditor.run(task, () => {
      isDone = true
    })
    if (cluster.waitUntil(() => isDone, finishMs) || cluster.violated) return
    cluster.alarms.push(`Kafka clients do not finish: ${failure()}`)
  }
}
