// The basic traffic of a run. Each producer has its own client, which sends unique values at a
// fixed pace and periodically asks for a partition's end offset. Each partition has one reader,
// which starts at the earliest record. The workload records everything in the history, but neither
// injects faults nor checks the results.

import { decodeBatch, type OffsetsReply, type QuorateError } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { HeldWitness } from '../../simulator/cluster/held-witness.ts'
import type { PolledRecord, ReadPosition } from '../../simulator/history/event.ts'
import { HistoryRecorder } from '../../simulator/history/recorder.ts'
import { makeValue, valueMark } from '../../simulator/history/values.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { filterHeader, passingValue } from '../../simulator/plan/plan-consumers.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'

/** The records that one reader has received from its start position on. */
export interface Reading {
  readonly reader: string
  readonly records: readonly { readonly offset: number }[]
}

const positionEveryMs = 350
const readAgainMs = 500
const batchBytes = 16 * 1024
const readerBufferBytes = 4 * 1024 * 1024
const encoder = new TextEncoder()
const wanted = { key: filterHeader, value: encoder.encode(passingValue) }
const unwanted = { key: filterHeader, value: encoder.encode('no') }

type Producer = ReturnType<SimulatedClient['core']['producer']>

/** The state of one send. The history has the remaining details. */
export interface TrackedSend {
  /** The index of the send's invocation in the history. */
  readonly index: number
  readonly value: string
  /** A `not-applied` record is never in the log. An `unknown` one may be, now or later. */
  outcome: 'pending' | 'acked' | 'not-applied' | 'unknown'
  /** The record's partition, or -1 until it is known. */
  partition: number
  /** The record's offset, or -1 if no acknowledgement has reported one. */
  offset: number
}

interface Wanted {
  /** The reader's process name in the history. */
  readonly reader: string
  readonly positions: readonly ReadPosition[]
  /** Whether this is the final read, which stops at the current end of each partition. */
  readonly final?: boolean
  readonly got?: (records: readonly PolledRecord[]) => void
}

/** Called when a read ends. `failure` is undefined if the read reached the end of the log. */
type ReadingDone = (failure: string | undefined, code?: string) => void

export class Workload {
  readonly history: HistoryRecorder
  readonly sends: TrackedSend[] = []
  /** The final start offset of each partition after retention. The default is 0. */
  readonly starts = new Map<number, number>()
  readonly clients: readonly SimulatedClient[]
  /** The client that reads during the faults, and reads everything back at the end. */
  readonly reader: SimulatedClient
  /** Called at the moment when a record is acknowledged. */
  acked: ((send: TrackedSend) => void) | undefined
  /** The listeners that are called when a client has a new process. */
  readonly restartListeners: ((client: SimulatedClient) => void)[] = []
  /** Called when the process of a client has died. */
  crashed: ((client: SimulatedClient) => void) | undefined
  readonly #cluster: SimulatedCluster
  readonly #producers: Producer[]
  /** For each producer, `#open` has its pending sends and `#sent` counts all of its sends. */
  readonly #open: Set<TrackedSend>[]
  readonly #sent: number[]
  /** For each producer, the value of `#sent` at which it is closed and replaced. */
  readonly #endsAt: number[]
  #readersPaused = false
  readonly #waitingReaders = new Set<() => void>()
  #sending = false
  #reading = false
  #unsettled = 0
  #lastSequence = 1_000_000
  #readers = 0

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    const { seed, settings, workload, held } = cluster.plan
    this.history = new HistoryRecorder({
      source: 'simulation',
      seed,
      // Held records take up offsets but are not in the history, so the history has offset gaps if the plan sends any.
      topics: [{ topic: topicName, partitions: workload.partitions, dense: held === undefined }],
      idempotent: true,
      retention: settings.retentionBytes > 0 || settings.retentionMs !== undefined,
    })
    this.clients = cluster.clientNames.map((name) => new SimulatedClient(name, cluster))
    this.reader = new SimulatedClient('reader', cluster)
    this.#producers = this.clients.map((client) => this.#producerOf(client))
    this.#open = this.clients.map(() => new Set())
    this.#sent = this.clients.map(() => 0)
    this.#endsAt = this.clients.map(() => workload.producerSends ?? Number.POSITIVE_INFINITY)
  }

  /** Crashes a client, making its pending sends `unknown`. Returns false if it was down. */
  crashClient(client: SimulatedClient): boolean {
    if (client.host.crashed) return false
    client.crash()
    this.#cluster.trace('client.crashed', { client: client.name })
    const open = this.#open[this.clients.indexOf(client)]!
    const { nowMs } = this.#cluster.simulation
    for (const send of open) {
      this.#unsettled -= 1
      send.outcome = 'unknown'
      this.history.info(send.index, nowMs, 'crashed')
    }
    open.clear()
    this.crashed?.(client)
    return true
  }

  /** Restarts a crashed client, which continues its traffic with a new producer. */
  startClient(client: SimulatedClient): void {
    if (!client.host.crashed) return
    const producer = this.clients.indexOf(client)
    client.startAgain()
    this.#cluster.trace('client.started', { client: client.name })
    this.#producers[producer] = this.#producerOf(client)
    this.#send(client, producer)
    this.#askPosition(client, producer)
    for (const listener of this.restartListeners) listener(client)
  }

  /** Stops the readers from taking records. They keep fetching until their buffers are full. */
  pauseReaders(): void {
    this.#readersPaused = true
  }

  resumeReaders(): void {
    this.#readersPaused = false
    const waiting = [...this.#waitingReaders]
    this.#waitingReaders.clear()
    for (const take of waiting) take()
  }

  get readersPaused(): boolean {
    return this.#readersPaused
  }

  /** How many paused readers have records waiting. */
  get waitingReaders(): number {
    return this.#waitingReaders.size
  }

  get unsettled(): number {
    return this.#unsettled
  }

  connect(): void {
    for (const client of [...this.clients, this.reader]) client.connect()
  }

  start(): void {
    this.#sending = true
    this.#reading = true
    this.clients.forEach((client, producer) => {
      this.#send(client, producer)
      this.#askPosition(client, producer)
    })
    const { partitions } = this.#cluster.plan.workload
    for (let partition = 0; partition < partitions; partition += 1) this.#read(partition)
  }

  /** Stops new sends. Those in flight continue. */
  stopSending(): void {
    this.#sending = false
  }

  stopReading(): void {
    this.#reading = false
  }

  /** Sends one more record to each partition, using the first producer. */
  sendLast(): void {
    const { partitions } = this.#cluster.plan.workload
    for (let partition = 0; partition < partitions; partition += 1) {
      this.#sendOne(0, this.#lastSequence, partition)
      this.#lastSequence += 1
    }
  }

  /** Reads these partitions from their start to their current end. */
  readBack(partitions: readonly number[], done: ReadingDone): void {
    const positions = partitions.map((partition) => ({
      topic: topicName,
      partition,
      offset: this.starts.get(partition) ?? 0,
    }))
    this.#collect({ reader: this.#readerName('final'), positions, final: true }, done)
  }

  /** Starts to read a partition at an offset. The returned `Reading` fills as records arrive. */
  readFrom(partition: number, offset: number): Reading {
    const reader = this.#readerName(`partition-${partition}-from-${offset}`)
    const reading = { reader, records: [] as PolledRecord[] }
    const positions = [{ topic: topicName, partition, offset }]
    const got = (records: readonly PolledRecord[]) => void reading.records.push(...records)
    this.#collect({ reader, positions, got }, () => {})
    return reading
  }

  #readerName(what: string): string {
    this.#readers += 1
    return `reader-${this.#readers}-${what}`
  }

  #producerOf({ core }: SimulatedClient): Producer {
    return core.producer({
      lingerMs: 0,
      deliveryTimeoutMs: this.#cluster.plan.settings.deliveryTimeoutMs,
      compression: 'none',
      maxBatchBytes: this.#cluster.plan.settings.batchBytes ?? batchBytes,
      maxBufferedBytes: 1024 * 1024,
    })
  }

  #send(client: SimulatedClient, producer: number): void {
    if (!this.#sending) return
    const { everyMs, burst, producerSends = Number.POSITIVE_INFINITY } = this.#cluster.plan.workload
    // Replace a producer only when it is idle, so that its successor's records come after its own.
    if (this.#sent[producer]! >= this.#endsAt[producer]! && this.#open[producer]!.size === 0) {
      this.#endsAt[producer] = this.#sent[producer]! + producerSends
      this.#producers[producer]!.close(() => {})
      this.#producers[producer] = this.#producerOf(client)
    }
    for (let each = 0; each < burst; each += 1) {
      this.#sendOne(producer, this.#sent[producer]!, undefined)
      this.#sent[producer] = this.#sent[producer]! + 1
    }
    client.host.setTimer(() => this.#send(client, producer), everyMs)
  }

  #sendOne(producer: number, sequence: number, partition: number | undefined): void {
    const { simulation, plan } = this.#cluster
    const { keys, valueBytes } = plan.workload
    const key = keys === 0 ? undefined : `k${producer}-${sequence % keys}`
    const value = makeValue(producer, sequence, valueBytes)
    const asked = partition === undefined ? {} : { partition }
    const index = this.history.invoke('send', `producer-${producer}`, simulation.nowMs, {
      topic: topicName,
      value,
      ...(key === undefined ? {} : { key }),
      ...asked,
    })
    const send: TrackedSend = { index, value, outcome: 'pending', partition: -1, offset: -1 }
    this.sends.push(send)
    this.#unsettled += 1
    const open = this.#open[producer]!
    open.add(send)
    this.#trace('send', producer, send, undefined)
    this.#producers[producer]!.send({
      topic: topicName,
      key: key === undefined ? null : encoder.encode(key),
      value: encoder.encode(send.value),
      headers: plan.groups === undefined ? [] : [sequence % 3 === 2 ? unwanted : wanted],
      timestampMs: this.clients[producer]!.host.wallMs() + this.#timestampSkewMs(),
      partition,
      settled: (error, settledPartition, offset) => {
        // Ignore an outcome that arrives after the process has crashed.
        if (!open.delete(send)) return
        this.#settle(send, error, settledPartition, offset)
        this.#trace(`send.${send.outcome}`, producer, send, error)
      },
    })
  }

  /** Returns the amount by which a record's timestamp differs from the clock. A few records are far out of order. */
  #timestampSkewMs(): number {
    const { simulation, plan } = this.#cluster
    if (plan.workload.searchEveryMs === undefined) return 0
    const mostMs = simulation.random.integer('timestamp/far', 50) === 0 ? 3_000 : 300
    return simulation.random.integer('timestamp/skew', 2 * mostMs + 1) - mostMs
  }

  #settle(
    send: TrackedSend,
    error: QuorateError | undefined,
    partition: number,
    offset: number,
  ): void {
    this.#unsettled -= 1
    const { nowMs } = this.#cluster.simulation
    send.partition = partition
    send.offset = offset
    if (error === undefined) {
      send.outcome = 'acked'
      this.history.stored(send.index, nowMs, partition, offset)
    } else {
      const certain = this.history.refused(send.index, nowMs, error) === 'fail'
      send.outcome = certain ? 'not-applied' : 'unknown'
    }
    const place = `${valueMark(send.value)} ${send.outcome} ${partition}@${offset}`
    this.#cluster.simulation.note(place)
    if (error === undefined) this.acked?.(send)
  }

  #trace(
    event: string,
    producer: number,
    send: TrackedSend,
    error: QuorateError | undefined,
  ): void {
    if (!this.#cluster.traced) return
    const { partition, offset } = send
    const [client, value] = [this.clients[producer]!.name, valueMark(send.value)]
    this.#cluster.trace(event, { client, value, partition, offset, error: error?.message })
  }

  #askPosition(client: SimulatedClient, number: number): void {
    if (!this.#sending) return
    const { simulation, plan } = this.#cluster
    const { partitions } = plan.workload
    const { endsEveryMs = positionEveryMs } = plan.workload
    const asked = Math.floor(simulation.nowMs / endsEveryMs)
    const partition = (asked + number) % partitions
    const asking = { topic: topicName, partition }
    const of = this.history.invoke('end', `client-${number}`, simulation.nowMs, asking)
    client.call<OffsetsReply>(
      'offsets',
      topicName,
      { partition, at: 'latest' },
      { deadlineMs: 5_000, repeatable: true },
      (reply, error) => {
        const { nowMs } = simulation
        if (reply === undefined) this.history.info(of, nowMs, error?.code)
        else this.history.ok('end', of, nowMs, { offset: reply.offset })
      },
    )
    client.host.setTimer(() => this.#askPosition(client, number), endsEveryMs)
  }

  /** Tails one partition. If the reader ends, a new one starts from the beginning. */
  #read(partition: number): void {
    if (!this.#reading) return
    // With retention, the start offset is unknown. The history records that as null.
    const offset = this.history.header.retention ? null : 0
    const positions = [{ topic: topicName, partition, offset }]
    this.#collect({ reader: this.#readerName(`partition-${partition}`), positions }, () => {
      this.reader.host.setTimer(() => this.#read(partition), readAgainMs)
    })
  }

  #collect(
    { reader: name, positions, final = false, got = () => {} }: Wanted,
    done: ReadingDone,
  ): void {
    const { history } = this
    const { simulation, plan, topic } = this.#cluster
    const held = this.#cluster.witness(HeldWitness)
    const plainOf = plan.held && held.ledger.reading(topic!.id)
    const offsets = new Map<number, number>()
    for (const { partition, offset } of positions) {
      if (offset !== null && offset > 0) offsets.set(partition, offset)
    }
    const assigned = history.invoke('assign', name, simulation.nowMs, {
      positions,
      ...(final ? { final } : {}),
    })
    let over = false
    const take = (): void => {
      if (over) return
      if (this.#readersPaused && !final) {
        this.#waitingReaders.add(take)
        return
      }
      const taken = takeRecords(reader, topicName)
      const records = plainOf?.(taken) ?? taken
      if (records.length > 0) history.delivered(name, simulation.nowMs, { records })
      got(records)
      if (reader.ended) end(undefined)
    }
    const end = (failure: string | undefined, code?: string): void => {
      if (over) return
      over = true
      if (failure === undefined) history.ok('assign', assigned, simulation.nowMs, {})
      else history.fail(assigned, simulation.nowMs, failure)
      reader.close()
      done(failure, code)
    }
    const reader = this.reader.core.reader(
      {
        topic: topicName,
        from: offsets.size > 0 ? { kind: 'offsets', offsets } : { kind: 'earliest' },
        partitions: positions.map(({ partition }) => partition),
        untilEnd: final,
        maxBufferedBytes: this.#cluster.plan.settings.readerBufferBytes ?? readerBufferBytes,
      },
      {
        started: () => {},
        ready: take,
        failed: (error) => end(error.message, error.code),
      },
    )
  }
}

const decoder = new TextDecoder()

/** Returns every record that the reader has fetched so far, each with its position. */
export function takeRecords(
  reader: ReturnType<SimulatedClient['core']['reader']>,
  topic: string,
): PolledRecord[] {
  const records: PolledRecord[] = []
  for (let batch = reader.take(); batch !== undefined; batch = reader.take()) {
    const { partition, fromOffset, endOffset } = batch
    for (const { offset, key, value } of decodeBatch(batch.bytes)) {
      if (offset < fromOffset || offset >= endOffset) continue
      const place = { topic, partition, offset, value: decoder.decode(value ?? undefined) }
      records.push(key === null ? place : { ...place, key: decoder.decode(key) })
    }
  }
  return records
}
