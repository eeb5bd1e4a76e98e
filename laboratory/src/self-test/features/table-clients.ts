// The clients of a fault plan's compacted topic: writers of every kind of record, a native group, and readers of both
// protocols that start over again and again. checkers/table-ledger.ts judges what they receive.
import type { Task } from '@quorate/node/scheduling/task'
import { type QuorateError, splitBatches } from '@quorate/protocol'
import { type TableLedger, tableRecordsIn } from '../../simulator/checkers/table-ledger.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { compactedTopicName, type PlanCompaction } from '../../simulator/plan/plan-compaction.ts'
import { backoffMs, SimulatedKafkaClient } from '../clients/kafka/client.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

const topic = compactedTopicName
const recordsPerSend = 5
const valueBytes = 900
/** The number of keys that are written seldom. Their records outlive several passes. */
const coldKeys = 12
const delayMs = 600
const handlerMs = 120_000
const unexpected = /_INTERNAL|_INVALID|_CORRUPT|_UNKNOWN_TOPIC|_UNSUPPORTED/
const encoder = new TextEncoder()

export class TableClients {
  /** The offsets that the native group has received. */
  readonly handled = new Set<number>()
  /** The number of sends that are still in flight. */
  unsettled = 0
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanCompaction
  readonly #ledger: TableLedger
  /** The process of the readers and the group. No fault crashes it. */
  readonly #process: SimulatedClient
  readonly #count: (what: string) => void
  readonly #kafka: SimulatedKafkaClient
  #values = 0

  constructor(
    cluster: SimulatedCluster,
    ledger: TableLedger,
    process: SimulatedClient,
    count: (what: string) => void,
  ) {
    this.#cluster = cluster
    this.#plan = cluster.plan.compaction!
    this.#ledger = ledger
    this.#process = process
    this.#count = count
    const recorder = { sending: () => () => {}, fetched: () => {} }
    // These requests are never delayed on purpose, so none arrives after the run has ended.
    const stage = { cluster, plan: cluster.plan.kafka!, recorder, isCalm: true, count: () => {} }
    this.#kafka = new SimulatedKafkaClient('table-reader', stage, process, topic)
  }

  close(): void {
    this.#kafka.close()
  }

  /** Runs a callback in the readers' process, after a pause. */
  later(run: () => void): void {
    this.#process.host.setTimer(run, backoffMs)
  }

  /** Returns a function that sends a few records from this process, sometimes compressed or as a transaction. */
  writerIn({ core, host }: SimulatedClient, deliveryTimeoutMs: number): () => void {
    const [plain, compressed] = (['none', 'gzip'] as const).map((compression) =>
      core.producer({
        ...{ lingerMs: 0, deliveryTimeoutMs, compression },
        ...{ maxBatchBytes: 16 * 1024, maxBufferedBytes: 1 << 20 },
      }),
    )
    return () => {
      const kind = this.#below('send', 6)
      const rows = Array.from({ length: recordsPerSend }, () => this.#newRow(host.wallMs()))
      if (kind === 0) {
        const records = rows.map(({ record }) => record)
        const untilMs = host.monotonicMs() + deliveryTimeoutMs
        core.transaction({ records, compression: 'none', untilMs }, this.#sending())
        return
      }
      const producer = kind === 1 ? compressed! : plain!
      for (const { number, record } of rows) {
        const isDelayed = this.#below('delayed', 25) === 0
        const ended = this.#sending()
        producer.send({
          ...record,
          ...(isDelayed && { terms: { delay: { afterMs: delayMs }, idempotency: undefined } }),
          settled: (error, _partition, offset) => {
            ended(error)
            if (error === undefined && offset >= 0) this.#acked(number, offset)
          },
        })
      }
    }
  }

  /** Reads the topic from its start to its end with the native client. `done` gets whether it has reached the end. */
  readNatively(seenIndex: number, done: (isWhole: boolean) => void): void {
    const [ledger, name, end] = [this.#ledger, 'a native reader', this.#ledger.nextOffset]
    let position: number | undefined
    let isOver = false
    const finish = (isWhole: boolean): void => {
      isOver = true
      reader.close()
      done(isWhole)
    }
    const take = (): void => {
      if (isOver) return
      for (let batch = reader.take(); batch !== undefined; batch = reader.take()) {
        const { fromOffset, endOffset } = batch
        const records = tableRecordsIn(batch.bytes).filter(
          ({ offset }) => offset >= fromOffset && offset < endOffset,
        )
        position = ledger.read(name, position, records, seenIndex)
      }
      if (!reader.ended) return
      // Retention may have deleted the rest, which leaves nothing to read.
      ledger.skip(name, Math.max(position ?? 0, ledger.floor), end)
      this.#count('native reads')
      finish(true)
    }
    const reader = this.#process.core.reader(
      {
        topic,
        from: { kind: 'earliest' },
        partitions: undefined,
        untilEnd: true,
        maxBufferedBytes: this.#drawBytes(),
      },
      {
        started: () => {},
        ready: take,
        failed: ({ code, message }) => {
          const isDeleted = (position ?? 0) < ledger.floor
          if (unexpected.test(code) || (code === 'QUORATE_OFFSET_OUT_OF_RANGE' && !isDeleted))
            this.#report(`${name} fails: ${message}`)
          if (!isOver) finish(false)
        },
      },
    )
  }

  /** Works like `readNatively` with a Kafka client. With `deletes`, it then deletes a few of the oldest records. */
  readByKafka(seenIndex: number, deletes: boolean, done: (isWhole: boolean) => void): void {
    this.#kafka.run(this.#fetchAll(seenIndex, deletes), done)
  }

  /** Joins the native group, which acknowledges everything. `joined` is called whenever it has work or has joined. */
  consume(joined: () => void): void {
    const { core } = this.#process
    const handleAll = (): void => {
      joined()
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        for (const lease of work.leases) {
          this.handled.add(lease.offset)
          consumer.settle(lease, { kind: 'ack' })
        }
        consumer.finish(work)
      }
    }
    const consumer = core.consumer(
      {
        ...{ group: topic, topic, from: 'earliest', orderBy: 'none', concurrency: 16, batch: 16 },
        ...{ timeoutMs: handlerMs, isLoop: false, untilEnd: false },
        retry: { attempts: 'unlimited', backoffMs: [100] },
      },
      {
        ...{ started: handleAll, ready: handleAll, aborted: () => {}, timedOut: () => {} },
        ended: () => this.later(() => this.consume(joined)),
      },
    )
  }

  *#fetchAll(seenIndex: number, deletes: boolean): Task<boolean> {
    const [client, ledger, name] = [this.#kafka, this.#ledger, 'a Kafka reader']
    const [address] = (yield* client.leaders()).keys()
    if (address === undefined) return false
    const connection = yield* client.connect(address)
    const [partitionMaxBytes, end] = [this.#drawBytes(), ledger.nextOffset]
    let position = ledger.floor
    while (position < end) {
      const partitions = [{ partition: 0, fetchOffset: position, partitionMaxBytes }]
      const topics = [{ topic, topicId: client.topicId, partitions }]
      const response = yield* client.request(connection, 'Fetch', {
        maxWaitMs: 0,
        minBytes: 0,
        topics,
      })
      const result = response?.responses[0]?.partitions[0]
      const status = client.leaderStatus(
        'Fetch',
        result?.errorCode,
        'OFFSET_OUT_OF_RANGE',
        'UNKNOWN_TOPIC_ID',
      )
      if (status === 'OFFSET_OUT_OF_RANGE' && position >= ledger.floor)
        this.#report(
          `${name} must reset its position ${position}, although retention has not deleted it`,
        )
      if (status !== 'NONE' || !result?.records) return false
      const from = position
      const records = splitBatches(result.records).flatMap(({ bytes }) => tableRecordsIn(bytes))
      position = ledger.read(
        name,
        from,
        records.filter(({ offset }) => offset >= from),
        seenIndex,
      )!
      if (position > from) continue
      // A leader that has been replaced may lack the records, and so the reader looks for the current one.
      client.leaderStatus('Fetch', undefined)
      return false
    }
    this.#count('Kafka reads')
    if (!deletes) return true
    const offset = Math.min(end, ledger.floor + this.#below('deleted', 60))
    ledger.deletedBelow = Math.max(ledger.deletedBelow, offset)
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset }] }]
    yield* client.request(connection, 'DeleteRecords', { topics, timeoutMs: 1_000 })
    return true
  }

  #newRow(wallMs: number) {
    const number = `${++this.#values}`
    const key = this.#drawKey()
    const isTombstone = key !== null && this.#below('tombstone', 5) === 0
    const value = `row ${number}`.padEnd(key === null ? 0 : valueBytes, '.')
    const record = {
      ...{ topic, partition: 0, key: key === null ? null : encoder.encode(key) },
      value: isTombstone ? null : encoder.encode(value),
      headers: [{ key: 'number', value: encoder.encode(number) }],
      timestampMs: Math.floor(wallMs) - this.#below('timestamp', 1_000),
    }
    return { number, record }
  }

  /** Counts a send as in flight, and returns the callback for its outcome. */
  #sending(): (error: QuorateError | undefined) => void {
    this.unsettled += 1
    return (error) => {
      this.unsettled -= 1
      if (error !== undefined && unexpected.test(error.code))
        this.#report(`a send fails: ${error.message}`)
    }
  }

  #acked(number: string, offset: number): void {
    if (!this.#ledger.recordAt(offset)?.content.includes(`["number","${number}"]`))
      this.#report(`the acknowledged record ${number} is not at offset ${offset}`)
  }

  #drawKey(): string | null {
    const kind = this.#below('kind', 20)
    if (kind === 0) return null
    return kind < 5
      ? `cold-${this.#below('key', coldKeys)}`
      : `hot-${this.#below('key', this.#plan.keys)}`
  }

  /** Returns how much a reader fetches at a time. Passes overtake the readers that fetch little. */
  #drawBytes(): number {
    return this.#below('bytes', 2) === 0 ? 8 * 1024 : 1 << 20
  }

  #report(violation: string): void {
    this.#cluster.alarms.push(`in the compacted topic, ${violation}`)
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`compaction/${purpose}`, bound)
  }
}
