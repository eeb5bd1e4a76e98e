// A simulated idempotent Kafka producer, with up to five batches in flight for each partition. Standard clients differ
// in what they do after an error, so there are three styles:
// - `strict` retries forever, and takes a sequence error as fatal, as librdkafka can.
// - `expiring` retries until the delivery timeout or a sequence error, and then starts a new epoch, as Java does.
// - `reusing` abandons its batches at the first error, and reuses their sequence numbers for other records.

import { all, sleep, type Task } from '@quorate/node/scheduling/task'
import { type Chunks, chunksOf, encodeBatch } from '@quorate/protocol'
import { BackupWitness } from '../../../simulator/cluster/backup-witness.ts'
import { makeValue } from '../../../simulator/history/values.ts'
import { topicName } from '../../../simulator/plan/plan.ts'
import {
  backoffMs,
  type KafkaSendOutcome,
  type KafkaStatus,
  type SimulatedKafkaClient,
} from './client.ts'
import type { BrokerConnection } from './connection.ts'

export const producerStyles = ['strict', 'expiring', 'reusing'] as const
type ProducerStyle = (typeof producerStyles)[number]

interface Batch {
  readonly partition: number
  readonly sequence: number
  readonly records: Chunks
  /** The function that records the outcome of each record. */
  readonly settlers: readonly ((outcome: KafkaSendOutcome) => void)[]
  readonly expiresMs: number
  /** The result of the latest attempt. */
  status: KafkaStatus
  /** True once any attempt has had an unknown outcome. */
  mayBeStored: boolean
}

/** The producer's state for one partition. */
interface Lane {
  readonly partition: number
  epoch: number
  nextSequence: number
  /** The batches without an outcome, in the order of their sequence numbers. */
  pending: Batch[]
  /**
   * The epoch, first sequence number and length of every batch that may be stored. A new batch must differ in one of
   * them, because any broker would otherwise take it for a duplicate.
   */
  readonly shapes: Set<string>
}

const inFlightMax = 5
const sequenceErrors: KafkaStatus[] = ['OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID']
/** Each record's value contains a producer number. Those of Kafka producers start here, above all native ones. */
const firstNumber = 2_000

export class SimulatedKafkaProducer {
  /**
   * The partitions that have not acknowledged a batch since `sendLast`. After the faults, only these get new batches.
   */
  readonly #owed = new Set<number>()
  /** The partitions that may have lost acknowledged batches in a restore, which justifies one sequence error. */
  readonly #restored = new Set<number>()
  readonly #style: ProducerStyle
  readonly #number: number
  readonly #lanes: Lane[]
  #client: SimulatedKafkaClient
  #producerId = -1
  #sent = 0

  /** `number` must differ for each producer of a run. */
  constructor(client: SimulatedKafkaClient, style: ProducerStyle, number: number) {
    this.#client = client
    this.#style = style
    this.#number = firstNumber + number
    this.#lanes = client.partitions.map((partition) => {
      return { partition, epoch: 0, nextSequence: 0, pending: [], shapes: new Set() }
    })
    client.run(this.#produce())
  }

  get isIdle(): boolean {
    return this.#owed.size === 0 && this.#lanes.every(({ pending }) => pending.length === 0)
  }

  /** Sends until every partition has acknowledged another batch. */
  sendLast(): void {
    for (const { partition } of this.#lanes) this.#owed.add(partition)
  }

  /** Continues at a restored cluster, with the same producer id and sequence numbers. */
  resume(client: SimulatedKafkaClient): void {
    this.#client = client
    client.stage.cluster.witness(BackupWitness).history.keptProducerIds.add(this.#producerId)
    for (const { partition } of this.#lanes) this.#restored.add(partition)
    client.run(this.#produce())
  }

  *#produce(): Task {
    const client = this.#client
    const { stage } = client
    for (;;) {
      yield* sleep(this.isIdle ? client.draw('pause', 2 * stage.plan.everyMs) : backoffMs)
      if (stage.isCalm && this.isIdle) continue
      const leaders = [...(yield* client.leaders())]
      if (leaders.length === 0) continue
      const [address, partitions] = leaders[client.draw('leader', leaders.length)]!
      const connection = yield* client.connect(address)
      if (this.#producerId < 0) yield* this.#initialize(connection)
      const lanes = this.#lanes.filter(({ partition }) => partitions.includes(partition))
      if (!connection.isOpen) client.leaderStatus('Produce', undefined)
      else if (this.#producerId >= 0) yield* this.#burst(connection, lanes)
    }
  }

  *#initialize(connection: BrokerConnection): Task {
    const body = { transactionTimeoutMs: -1 }
    const response = yield* this.#client.request(connection, 'InitProducerId', body)
    const status = this.#client.groupStatus('InitProducerId', response?.errorCode)
    if (response !== undefined && status === 'NONE') this.#producerId = response.producerId
  }

  /** Sends the pending batches in pipelined requests. Each request has at most one batch for each partition. */
  *#burst(connection: BrokerConnection, lanes: readonly Lane[]): Task {
    const client = this.#client
    const isRetrying = !this.isIdle
    for (const lane of lanes) {
      const isWanted = client.stage.isCalm ? this.#owed.has(lane.partition) : !isRetrying
      if (!isWanted || lane.pending.length > 0) continue
      const length = 1 + client.draw('batches', inFlightMax)
      lane.pending = Array.from({ length }, () => this.#nextBatch(lane))
    }
    const gapMs = client.draw('gap', 4) ** 2
    const length = Math.max(...lanes.map(({ pending }) => pending.length))
    const requests = Array.from({ length }, (_, at) =>
      lanes.flatMap(({ pending }) => pending[at] ?? []),
    )
    yield* all(requests.map((batches, at) => this.#send(connection, batches, at * gapMs)))
    for (const lane of lanes) this.#recover(lane)
  }

  #nextBatch(lane: Lane): Batch {
    const { name, host, stage } = this.#client
    const { workload, settings } = stage.cluster.plan
    const { partition, epoch, nextSequence: sequence, shapes } = lane
    let length = 1 + this.#client.draw('records', 2)
    while (shapes.has(`${epoch} ${sequence} ${length}`)) length += 1
    shapes.add(`${epoch} ${sequence} ${length}`)
    lane.nextSequence += length
    const values = Array.from({ length }, () =>
      makeValue(this.#number, this.#sent++, workload.valueBytes),
    )
    const timestampMs = Math.floor(host.wallMs())
    const batch = encodeBatch(
      values.map((value) => ({ key: null, value: Buffer.from(value), timestampMs })),
      { producerId: this.#producerId, producerEpoch: epoch, baseSequence: sequence },
    )
    return {
      partition,
      sequence,
      records: chunksOf(batch),
      settlers: values.map((value) => stage.recorder.sending(name, partition, value)),
      expiresMs: host.monotonicMs() + settings.deliveryTimeoutMs,
      status: 'DISCONNECTED',
      mayBeStored: false,
    }
  }

  *#send(connection: BrokerConnection, batches: readonly Batch[], afterMs: number): Task {
    const client = this.#client
    yield* sleep(afterMs)
    const partitionData = batches.map(({ partition, records }) => ({ index: partition, records }))
    const topicData = [{ name: topicName, partitionData }]
    const body = { acks: -1, timeoutMs: 30_000, topicData }
    const response = yield* client.request(connection, 'Produce', body)
    const results = response?.responses[0]?.partitionResponses
    for (const batch of batches) {
      const result = results?.find(({ index }) => index === batch.partition)
      const handled: KafkaStatus[] = ['REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS']
      if (this.#style !== 'strict' || this.#restored.has(batch.partition))
        handled.push(...sequenceErrors)
      batch.status = client.leaderStatus('Produce', result?.errorCode, ...handled)
      batch.mayBeStored ||= result === undefined || batch.status === 'REQUEST_TIMED_OUT'
      if (result === undefined || batch.status !== 'NONE') continue
      const { baseOffset } = result
      for (const [at, settle] of batch.settlers.entries())
        settle(baseOffset < 0 ? -1 : baseOffset + at)
      this.#owed.delete(batch.partition)
      this.#restored.delete(batch.partition)
    }
  }

  /** Keeps the failed batches for a retry, or abandons them, depending on the style. No batch may be in flight. */
  #recover(lane: Lane): void {
    const { host, stage } = this.#client
    lane.pending = lane.pending.filter(({ status }) => status !== 'NONE')
    const [first] = lane.pending
    if (first === undefined) return
    const isExpired = this.#style === 'expiring' && host.monotonicMs() > first.expiresMs
    if (isExpired || sequenceErrors.includes(first.status)) {
      stage.count('new epochs')
      lane.epoch += 1
      lane.nextSequence = 0
    } else if (this.#style === 'reusing') {
      stage.count('reused sequences')
      lane.nextSequence = first.sequence
    } else return
    for (const { settlers, mayBeStored, sequence } of lane.pending.splice(0)) {
      for (const settle of settlers) settle(mayBeStored ? 'unknown' : 'not-applied')
      if (!mayBeStored) lane.shapes.delete(`${lane.epoch} ${sequence} ${settlers.length}`)
    }
  }
}
