// The workload of a restored cluster. It resumes every restored group, answers the checks of restored half messages,
// replays dead letters, and issues new ids of every kind. checkers/restore-rules.ts judges what it observes.

import type { GroupRecord } from '@quorate/node/metadata/group-record'
import { heldBytesMax, heldBytesOf } from '@quorate/node/partition/held/held-bytes'
import { holds } from '@quorate/node/partition/parts/holds'
import {
  apiSubject,
  type DeadLettersTaken,
  letterTopicName,
  type QuorateError,
  replayPartition,
  type Verb,
} from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { makeValue } from '../../simulator/history/values.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { growingTopicName } from '../../simulator/plan/plan-growth.ts'
import type { BackupImage, PartitionImage } from '../checkers/backup-image.ts'
import { deliveryKey, type Observed } from '../checkers/restore-rules.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import { takeRecords } from '../workloads/workload.ts'

const newTopicName = 'after-restore'
/** The time within which a healthy cluster must answer a call, however often it is retried. */
const answerMs = 60_000
const askAgainMs = 500
const delayMs = 200
/** The room that the new delayed records of one partition need, rounded up. */
const delayedBytes = 1024
/** The producer number in the new values. No plan has that many producers. */
const producerNumber = 1_000
const encoder = new TextEncoder()

type Group = Pick<GroupRecord, 'id' | 'name' | 'from' | 'orderBy'>

export class RestoredTraffic {
  readonly observed: Observed = { read: new Map(), delivered: new Map(), acked: [] }
  readonly #cluster: SimulatedCluster
  readonly #before: BackupImage
  readonly #client: SimulatedClient
  readonly #producer: ReturnType<SimulatedClient['core']['producer']>
  readonly #groupNames = new Set<string>()
  #sent = 0
  #unsettled = 0

  constructor(cluster: SimulatedCluster, before: BackupImage) {
    this.#cluster = cluster
    this.#before = before
    this.#client = new SimulatedClient(cluster.clientNames[0]!, cluster)
    this.#producer = this.#client.core.producer({
      ...{ lingerMs: 0, deliveryTimeoutMs: answerMs, compression: 'none' },
      ...{ maxBatchBytes: 16 * 1024, maxBufferedBytes: 1024 * 1024 },
    })
  }

  /** Connects, creates a topic with a group, and resumes the restored groups and producer groups. */
  start(): void {
    const { metadata, partitions } = this.#before
    this.#client.connect()
    this.#await('no client can connect', () => this.#client.connected)
    this.#ask('create', newTopicName, undefined, { partitions: 1, replicas: 1 })
    this.#consume({ id: 0, name: newTopicName, from: 'earliest', orderBy: 'key' }, newTopicName)
    for (const group of metadata.state.groups.records.values()) {
      const topic = metadata.topicById(group.topicId)
      if (topic === undefined || metadata.state.closingTopics.has(topic.id)) continue
      if (group.protocol === 'kafka') continue
      if (group.paused) this.#ask('group-resume', undefined, group.name)
      this.#groupNames.add(group.name)
      this.#consume(group, topic.name)
    }
    const owners = [...partitions.values()].flatMap(({ machine }) =>
      [...machine.part(holds).all()].map(({ owner }) => owner),
    )
    const names = owners.flatMap((owner) => ('producerGroup' in owner ? owner.producerGroup : []))
    for (const producerGroup of new Set(names)) {
      this.#client.core.halfMember({ producerGroup }, ({ key }, answer) => {
        answer(key.charCodeAt(key.length - 1) % 2 === 0 ? 'commit' : 'rollback')
      })
    }
  }

  /** Sends an ordinary record and a delayed one to each partition of the topic under test. */
  send(): void {
    const { partitions } = this.#cluster.plan.workload
    this.#sendOne(newTopicName, 0, false)
    for (let partition = 0; partition < partitions; partition += 1) {
      this.#sendOne(topicName, partition, false)
      this.#sendOne(topicName, partition, true)
    }
  }

  /**
   * Adds a partition to the growing topic, if the backup has that topic. The lost history may have had the same
   * partition. Returns the number of added partitions.
   */
  grow(): number {
    const before = this.#before.metadata.topicByName(growingTopicName)?.partitions.length
    if (before === undefined) return 0
    this.#ask('alter', growingTopicName, undefined, { partitions: before + 1, force: true })
    for (const isDelayed of [false, true]) this.#sendOne(growingTopicName, before, isDelayed)
    return 1
  }

  awaitSends(): void {
    this.#await('sends do not settle', () => this.#unsettled === 0)
    this.#cluster.waitUntil(() => false, delayMs)
  }

  /** Lists and replays the dead letters of every restored group, and returns how many there were. */
  replayDeadLetters(): number {
    let replayed = 0
    for (const name of this.#groupNames) {
      if (this.#before.metadata.topicByName(letterTopicName(name)) === undefined) continue
      this.#ask('dlq-list', undefined, name, {})
      let after: string | undefined
      do {
        const page = this.#ask<DeadLettersTaken>('dlq-replay', undefined, name, { after })
        replayed += page?.count ?? 0
        after = page?.next
      } while (after !== undefined)
    }
    return replayed
  }

  /** Reads each partition of a backup of this cluster, from its start to at least the end that it has there. */
  readBack({ partitions }: BackupImage): void {
    const readable = [...partitions].filter(([, { topic }]) => topic.name !== kafkaTopicName)
    let reading = readable.length
    for (const [key, image] of readable) {
      this.#read(image, (values) => {
        this.observed.read.set(key, { values, end: image.machine.nextOffset })
        reading -= 1
      })
    }
    this.#await('not everything can be read', () => reading === 0)
  }

  #read(image: PartitionImage, done: (values: Map<number, string>) => void): void {
    const { core, host } = this.#client
    const [topic, partitions] = [image.topic.name, [image.shard.shard.partition]]
    const values = new Map<number, string>()
    const take = (): void => {
      for (const { offset, value } of takeRecords(reader, topic)) values.set(offset, value)
      if (!reader.ended) return
      reader.close()
      done(values)
    }
    // Retention may overtake the reader.
    const failed = () => void host.setTimer(() => this.#read(image, done), askAgainMs)
    const reader = core.reader(
      { topic, from: { kind: 'earliest' }, partitions, untilEnd: true, maxBufferedBytes: 1 << 22 },
      { started: () => {}, ready: take, failed },
    )
  }

  #sendOne(topic: string, partition: number, isDelayed: boolean): void {
    const value = makeValue(producerNumber, this.#sent++, 0)
    this.#unsettled += 1
    this.#producer.send({
      ...{ topic, partition, key: null, value: encoder.encode(value), headers: [] },
      timestampMs: Math.floor(this.#client.host.wallMs()),
      ...(isDelayed && { terms: { delay: { afterMs: delayMs }, idempotency: undefined } }),
      settled: (error) => {
        this.#unsettled -= 1
        if (error === undefined) this.observed.acked.push(value)
        else if (
          !(isDelayed && error.code === 'QUORATE_HELD_FULL' && this.#wasFull(topic, partition))
        )
          this.#cluster.alarms.push(`a send to ${topic} fails: ${error.message}`)
      },
    })
  }

  /** Returns true if the partition's held records in the backup leave no room for the new delayed records. */
  #wasFull(topic: string, partition: number): boolean {
    const images = [...this.#before.partitions.values()]
    const image = images.find(({ name }) => name === `${topic}/${partition}`)
    if (image === undefined) return false
    return heldBytesOf(image.machine) + delayedBytes > heldBytesMax(image.topic.config)
  }

  /** Joins a group without a filter or a rate limit, and acknowledges everything. */
  #consume({ id, name, from, orderBy }: Group, topic: string): void {
    const { delivered } = this.observed
    const handleAll = (): void => {
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        for (const lease of work.leases) {
          const key = deliveryKey(id, lease.partition)
          if (lease.partition !== replayPartition)
            delivered.set(key, (delivered.get(key) ?? new Set<number>()).add(lease.offset))
          consumer.settle(lease, { kind: 'ack' })
        }
        consumer.finish(work)
      }
    }
    const consumer = this.#client.core.consumer(
      {
        ...{ group: name, topic, from, orderBy, concurrency: 64, batch: 100, timeoutMs: answerMs },
        ...{ isLoop: false, untilEnd: false, retry: { attempts: 'unlimited', backoffMs: [100] } },
      },
      {
        ...{ started: handleAll, ready: handleAll, aborted: () => {}, timedOut: () => {} },
        ended: (error) => this.#cluster.alarms.push(`group ${name} ends: ${error?.message}`),
      },
    )
  }

  /** Makes a call that must succeed, and waits for its reply. */
  #ask<Reply>(verb: Verb, topic?: string, group?: string, body?: object): Reply | undefined {
    const outcomes: { readonly error: QuorateError | undefined; readonly reply: unknown }[] = []
    const options = { deadlineMs: answerMs, repeatable: true }
    this.#client.core.call(apiSubject(verb, topic, group), body, options, (error, reply) => {
      outcomes.push({ error, reply })
    })
    this.#cluster.waitUntil(() => outcomes.length > 0, 2 * answerMs)
    const { error, reply } = outcomes[0] ?? {}
    if (error !== undefined && error.code !== 'QUORATE_TOPIC_EXISTS')
      this.#cluster.alarms.push(`${verb} ${topic ?? group} fails: ${error.message}`)
    return reply as Reply | undefined
  }

  #await(failure: string, condition: () => boolean): void {
    const cluster = this.#cluster
    if (!cluster.waitUntil(condition, 2 * answerMs) && !cluster.violated)
      cluster.alarms.push(failure)
  }
}
