// The topic churn of a soak test. It creates, fills, reads and deletes a topic under one name again and again, while a
// second client keeps writing to that name. After a call with an unknown outcome it switches to another name, because the
// call may still take effect. ../checkers/remade.ts says what a reader must find.
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, type Producer, QuorateError, topic } from '@quorate/client'
import { checkRemade, type ReadOfName, type SentToName } from '../checkers/remade.ts'
import { waitUntil } from './wait-until.ts'

const prefix = 'soak-recreated-'
const partitions = 2
const fillRecords = 150
const fillBytes = 4_000
const writeEveryMs = 500
const usedForMs = 10_000
/** A read is retried for this long, because a fault may interrupt it. */
const readOptions = { timeoutMs: 60_000, everyMs: 300 }

export class SoakChurn {
  readonly #owner: Client
  readonly #producer: Producer
  readonly #report: (problem: string) => void
  #writing: NodeJS.Timeout | undefined
  #names = 0
  #sends = 0
  /** The records sent to the current name, except those known to be in a deleted topic. */
  #sent: SentToName[] = []
  #deletedMs = -1

  /** `owner` creates, reads and deletes the topics, and `writer` sends to them. */
  constructor(owner: Client, writer: Client, report: (problem: string) => void) {
    this.#owner = owner
    this.#producer = writer.producer({ deliveryTimeout: '30s' })
    this.#report = report
  }

  startWriting(): void {
    this.#writing = setInterval(() => this.#send(100, this.#sends % partitions), writeEveryMs)
  }

  stopWriting(): void {
    clearInterval(this.#writing)
  }

  /** Creates, fills, reads and deletes one topic. Rejects if the creation or the deletion fails. */
  async cycle(): Promise<void> {
    const { admin } = this.#owner
    await this.#change(
      admin.createTopic(this.#name, { partitions, replicas: 3 }),
      'QUORATE_TOPIC_EXISTS',
    )
    const madeMs = performance.now()
    for (let each = 0; each < fillRecords; each += 1) this.#send(fillBytes, 0)
    await pause(usedForMs)
    await waitUntil(`${this.#name} can be read`, () => this.#check(madeMs), readOptions).catch(
      (error: unknown) => this.#report(String(error)),
    )
    const askedMs = performance.now()
    await this.#change(admin.deleteTopic(this.#name), 'QUORATE_UNKNOWN_TOPIC')
    this.#sent = this.#sent.filter(({ settledMs }) => settledMs >= askedMs)
    this.#deletedMs = askedMs
    // Topics under abandoned names would look like a leak.
    for (const { topic: name } of await admin.listTopics())
      if (name.startsWith(prefix) && name !== this.#name) await admin.deleteTopic(name)
  }

  get #name(): string {
    return `${prefix}${this.#names}`
  }

  /** Waits for a creation or deletion. `alreadyDone` is the error code which says that it was not necessary. */
  async #change(call: Promise<unknown>, alreadyDone: string): Promise<void> {
    try {
      await call
    } catch (error) {
      if (error instanceof QuorateError && error.code === alreadyDone) return
      if (!isRefusal(error)) {
        this.#names += 1
        this.#sent = []
        this.#deletedMs = -1
      }
      throw error
    }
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
        send.outcome = isRefusal(error) ? 'not-applied' : 'unknown'
        send.settledMs = performance.now()
      },
    )
  }

  /** Reads the topic's current records, and reports what is wrong with them. Rejects if the read fails. */
  async #check(madeMs: number): Promise<true> {
    const [name, askedMs] = [this.#name, performance.now()]
    const read: ReadOfName[] = []
    const records = this.#owner.stream(topic(name, { codec: 'text' }), { until: 'end' })
    for await (const { value, partition, offset } of records)
      read.push({ value: value.trimEnd(), partition, offset })
    const [sent, deletedMs] = [this.#sent, this.#deletedMs]
    for (const wrong of checkRemade({ name, sent, read, madeMs, deletedMs, askedMs }))
      this.#report(wrong)
    return true
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof QuorateError && error.outcome === 'not-applied'
}
