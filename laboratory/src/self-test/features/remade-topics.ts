// Tests short-lived topics: each is created, filled, deleted and created again under the same name, while
// other clients write and read it. At the end, each topic is read once more and deleted, along with any
// topics that calls with an unknown outcome have left behind. checkers/remade.ts says what a reader must
// find.
import type { ListReply, QuorateError, TopicSummary } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { checkRemade, type ReadOfName, type SentToName } from '../checkers/remade.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import { takeRecords } from '../workloads/workload.ts'
import type { Feature, FeatureHooks } from './feature.ts'

const askAgainMs = 500
const options = { deadlineMs: 10_000, repeatable: false }
const prefix = 'remade-'

export const remadeTopicFeature: Feature = ({ cluster }) => new RemadeTopics(cluster)

class RemadeTopics implements FeatureHooks {
  readonly #programs: Programs
  readonly #topics: readonly RemadeTopic[]
  #swept = true

  constructor(cluster: SimulatedCluster) {
    const client = (name: string) => new SimulatedClient(name, cluster)
    const count = cluster.plan.workload.remadeTopics ?? 0
    this.#programs = {
      cluster,
      maker: client('maker'),
      writer: client('writer'),
      looker: client('looker'),
    }
    this.#topics = Array.from({ length: count }, (_, number) => {
      return new RemadeTopic(`${prefix}${number}`, this.#programs)
    })
  }

  /** How many times one of these topics was read in full without a violation. */
  get read(): number {
    return this.#topics.reduce((sum, { read }) => sum + read, 0)
  }

  /** Delays the final checks until all of these topics have been deleted. */
  isReadyFor(): boolean {
    return this.#swept
  }

  start(): void {
    if (this.#topics.length === 0) return
    this.#swept = false
    const { maker, writer, looker } = this.#programs
    for (const client of [maker, writer, looker]) client.connect()
    for (const topic of this.#topics) topic.start()
    this.#sweep()
  }

  stop(): void {
    for (const topic of this.#topics) topic.stop()
  }

  /** Deletes the topics left under abandoned names, once no more topics are being created. */
  #sweep(): void {
    const { maker } = this.#programs
    const again = (): void => void maker.host.setTimer(() => this.#sweep(), askAgainMs)
    if (!this.#topics.every(({ over }) => over)) {
      again()
      return
    }
    maker.call<ListReply>('list', undefined, undefined, options, (reply) => {
      const left = reply?.topics.filter(({ topic }) => topic.startsWith(prefix))
      this.#swept = left?.length === 0
      for (const { topic } of left ?? []) maker.call('delete', topic, undefined, options, () => {})
      if (!this.#swept) again()
    })
  }
}

/**
 * The clients that all recreated topics share: `maker` creates and deletes them, `writer` sends, and `looker`
 * reads.
 */
export interface Programs {
  readonly cluster: SimulatedCluster
  readonly maker: SimulatedClient
  readonly writer: SimulatedClient
  readonly looker: SimulatedClient
}

const sendEveryMs = 1_500
/**
 * The number of records sent to the first partition of each new topic. Together they hold more data than a
 * node verifies in one step.
 */
const fillRecords = 150
const fillBytes = 4_000
const usedForMs = 12_000
const pauseMs = 3_000
const partitions = 2
const bufferBytes = 4 * 1024 * 1024
/** How long a node may report a newly created topic as unknown, because it lags, before that is a violation. */
const unknownMsMax = 30_000
const encoder = new TextEncoder()
const alreadySo: ReadonlySet<string> = new Set(['QUORATE_TOPIC_EXISTS', 'QUORATE_UNKNOWN_TOPIC'])

/**
 * Repeatedly creates and deletes a topic under one name. One client creates the topic, and deletes it after
 * it has been used and read in full. Another client keeps writing to that name, unaware of the deletions.
 * After a create or delete with an unknown outcome, a new name is used, because that call may still take
 * effect.
 */
class RemadeTopic {
  /** How many times the topic was read in full without a violation. */
  read = 0
  /** Whether the last topic of this name has been deleted. */
  over = true
  readonly #slot: string
  readonly #programs: Programs
  readonly #producer: ReturnType<SimulatedClient['core']['producer']>
  #name: string
  #names = 0
  #running = false
  /** The sends to the current name, in order. Sends that settled before the topic was last deleted are left out. */
  #sent: SentToName[] = []
  #sends = 0
  #madeMs = 0
  #deletedMs = -1
  #unknownSinceMs: number | undefined

  constructor(slot: string, programs: Programs) {
    this.#slot = slot
    this.#name = slot
    this.#programs = programs
    const { deliveryTimeoutMs } = programs.cluster.plan.settings
    this.#producer = programs.writer.core.producer({
      lingerMs: 0,
      deliveryTimeoutMs,
      compression: 'none',
      maxBatchBytes: 16 * 1024,
      maxBufferedBytes: bufferBytes,
    })
  }

  start(): void {
    this.#running = true
    this.over = false
    this.#make()
    this.#write()
  }

  /** Stops creating topics. The current one is still read and deleted. */
  stop(): void {
    this.#running = false
  }

  #make(): void {
    const { replicas } = this.#programs.cluster.plan.workload
    // Retention is off, because wrong clocks on two of three nodes could make any record expire.
    this.#change('create', { partitions, replicas, retentionMs: -1 }, () => {
      this.#madeMs = this.#nowMs
      for (let each = 0; each < fillRecords; each += 1) this.#send(fillBytes, 0)
      this.#after(usedForMs, () => this.#readAll())
    })
  }

  #delete(): void {
    const askedMs = this.#nowMs
    this.#change('delete', undefined, () => {
      this.#sent = this.#sent.filter(({ settledMs }) => settledMs >= askedMs)
      this.#deletedMs = askedMs
      if (this.#running) this.#after(pauseMs, () => this.#make())
      else this.over = true
    })
  }

  #change(verb: 'create' | 'delete', body: object | undefined, done: () => void): void {
    const { maker } = this.#programs
    maker.call<TopicSummary>(verb, this.#name, body, options, (_reply, error) => {
      if (error === undefined || alreadySo.has(error.code)) done()
      else if (error.outcome !== 'not-applied') this.#takeOtherName()
      else this.#after(askAgainMs, () => this.#change(verb, body, done))
    })
  }

  #takeOtherName(): void {
    this.#names += 1
    this.#name = `${this.#slot}.${this.#names}`
    this.#sent = []
    this.#deletedMs = -1
    if (this.#running) this.#make()
    else this.over = true
  }

  #write(): void {
    if (this.over) return
    this.#send(100, this.#sends % partitions)
    this.#programs.writer.host.setTimer(() => this.#write(), sendEveryMs)
  }

  #send(valueBytes: number, partition: number): void {
    this.#sends += 1
    const value = `${this.#name}/${this.#sends}`
    const send: SentToName = {
      value,
      invokedMs: this.#nowMs,
      outcome: 'pending',
      settledMs: Number.POSITIVE_INFINITY,
      partition: -1,
      offset: -1,
    }
    this.#sent.push(send)
    this.#producer.send({
      topic: this.#name,
      key: null,
      value: encoder.encode(value.padEnd(valueBytes)),
      headers: [],
      timestampMs: this.#programs.writer.host.wallMs(),
      partition,
      settled: (error, storedIn, offset) => {
        const refused = error?.outcome === 'not-applied' ? 'not-applied' : 'unknown'
        send.outcome = error === undefined ? 'acked' : refused
        send.settledMs = this.#nowMs
        send.partition = storedIn
        send.offset = offset
      },
    })
  }

  /** Reads and checks the whole topic, and retries until a reader reaches the end. */
  #readAll(): void {
    const askedMs = this.#nowMs
    const read: ReadOfName[] = []
    const take = (): void => {
      for (const { value, ...place } of takeRecords(reader, this.#name)) {
        read.push({ ...place, value: value.trimEnd() })
      }
      if (!reader.ended) return
      reader.close()
      this.#judge(read, askedMs)
    }
    const reader = this.#programs.looker.core.reader(
      {
        topic: this.#name,
        from: { kind: 'earliest' },
        partitions: undefined,
        untilEnd: true,
        maxBufferedBytes: bufferBytes,
      },
      { started: () => {}, ready: take, failed: (error) => this.#unread(error) },
    )
  }

  #judge(read: readonly ReadOfName[], askedMs: number): void {
    this.#unknownSinceMs = undefined
    const [name, sent, madeMs, deletedMs] = [this.#name, this.#sent, this.#madeMs, this.#deletedMs]
    const wrong = checkRemade({ name, sent, read, madeMs, deletedMs, askedMs })
    this.#programs.cluster.alarms.push(...wrong)
    if (wrong.length === 0) this.read += 1
    this.#delete()
  }

  #unread(error: QuorateError): void {
    const { looker, cluster } = this.#programs
    cluster.trace('remade.unread', { topic: this.#name, error: error.message })
    if (error.code !== 'QUORATE_UNKNOWN_TOPIC') this.#unknownSinceMs = undefined
    else this.#unknownSinceMs ??= this.#nowMs
    const unknownMs = this.#nowMs - (this.#unknownSinceMs ?? this.#nowMs)
    if (unknownMs > unknownMsMax) {
      const forMs = Math.round(this.#nowMs - this.#madeMs)
      const made = `${this.#name} was made ${forMs} ms ago`
      cluster.alarms.push(`${made} and cannot be read: ${error.message}`)
    } else looker.host.setTimer(() => this.#readAll(), askAgainMs)
  }

  #after(delayMs: number, run: () => void): void {
    this.#programs.maker.host.setTimer(run, delayMs)
  }

  get #nowMs(): number {
    return this.#programs.cluster.simulation.nowMs
  }
}
