// Repeatedly creates, fills, reads and deletes a topic under one name in a real cluster, while a
// second client keeps writing to that name. After a call with an unknown outcome it switches to
// another name, because the call may still take effect. The laboratory's `checkRemade` checks the
// records.
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, type Producer, QuorateError, topic } from '@quorate/client'
import { checkRemade, type ReadOfName, type SentToName } from 'quorate/laboratory'

const partitions = 2
const fillRecords = 150
const fillBytes = 4_000
const writeEveryMs = 500
const usedForMs = 10_000
const pauseMs = 2_000
const againMs = 300
/** How long a read may be retried, because a node may lag briefly. */
const readWithinMs = 60_000
const alreadySo: ReadonlySet<string> = new Set(['QUORATE_TOPIC_EXISTS', 'QUORATE_UNKNOWN_TOPIC'])

export class RemadeName {
  /** Topics that were read and found to be right. */
  right = 0
  readonly problems: string[] = []
  readonly #slot: string
  readonly #maker: Client
  readonly #producer: Producer
  #name: string
  #names = 0
  #sends = 0
  /** The records sent to the current name, except those known to be in a deleted topic. */
  #sent: SentToName[] = []
  #deletedMs = -1

  constructor(slot: string, maker: Client, writer: Client) {
    this.#slot = slot
    this.#name = slot
    this.#maker = maker
    this.#producer = writer.producer({ deliveryTimeout: '30s' })
  }

  /** Resolves some time after the signal, when the last topic is deleted. */
  async run(signal: AbortSignal): Promise<void> {
    const writing = setInterval(() => this.#send(100, this.#sends % partitions), writeEveryMs)
    try {
      while (!signal.aborted) {
        if (!(await this.#change('create'))) continue
        const madeMs = performance.now()
        for (let each = 0; each < fillRecords; each += 1) this.#send(fillBytes, 0)
        await pause(usedForMs)
        await this.#look(madeMs)
        const askedMs = performance.now()
        if (!(await this.#change('delete'))) continue
        this.#sent = this.#sent.filter(({ settledMs }) => settledMs >= askedMs)
        this.#deletedMs = askedMs
        await pause(pauseMs)
      }
    } finally {
      clearInterval(writing)
    }
  }

  /**
   * Creates or deletes the topic. If the outcome is unknown, abandons the name and returns false.
   */
  async #change(verb: 'create' | 'delete'): Promise<boolean> {
    for (;;) {
      try {
        const { admin } = this.#maker
        if (verb === 'delete') await admin.deleteTopic(this.#name)
        else await admin.createTopic(this.#name, { partitions, replicas: 3 })
        return true
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        if (alreadySo.has(error.code)) return true
        if (error.outcome !== 'not-applied') {
          this.#takeOtherName()
          return false
        }
        await pause(againMs)
      }
    }
  }

  #takeOtherName(): void {
    this.#names += 1
    this.#name = `${this.#slot}.${this.#names}`
    this.#sent = []
    this.#deletedMs = -1
  }

  #send(valueBytes: number, partition: number): void {
    this.#sends += 1
    const value = `${this.#name}/${this.#sends}`
    const send: SentToName = {
      value,
      invokedMs: performance.now(),
      outcome: 'pending',
      settledMs: Number.POSITIVE_INFINITY,
      partition: -1,
      offset: -1,
    }
    this.#sent.push(send)
    const described = topic(this.#name, { codec: 'text' })
    this.#producer.send(described, value.padEnd(valueBytes), { partition }).then(
      (place) => {
        Object.assign(send, place, { outcome: 'acked', settledMs: performance.now() })
      },
      (error: unknown) => {
        const isRefused = error instanceof QuorateError && error.outcome === 'not-applied'
        send.outcome = isRefused ? 'not-applied' : 'unknown'
        send.settledMs = performance.now()
      },
    )
  }

  /** Reads and checks the topic's current records, retrying if a node stops during the read. */
  async #look(madeMs: number): Promise<void> {
    const untilMs = performance.now() + readWithinMs
    for (;;) {
      const askedMs = performance.now()
      try {
        const read = await this.#readAll()
        const [name, sent, deletedMs] = [this.#name, this.#sent, this.#deletedMs]
        const wrong = checkRemade({ name, sent, read, madeMs, deletedMs, askedMs })
        this.problems.push(...wrong)
        if (wrong.length === 0) this.right += 1
        return
      } catch (error) {
        if (performance.now() > untilMs) {
          this.problems.push(`${this.#name} cannot be read: ${String(error)}`)
          return
        }
        await pause(againMs)
      }
    }
  }

  async #readAll(): Promise<ReadOfName[]> {
    const read: ReadOfName[] = []
    const described = topic(this.#name, { codec: 'text' })
    for await (const { value, ...at } of this.#maker.stream(described, { until: 'end' })) {
      read.push({ value: value.trimEnd(), partition: at.partition, offset: at.offset })
    }
    return read
  }
}
