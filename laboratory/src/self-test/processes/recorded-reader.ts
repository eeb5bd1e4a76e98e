// Reads a topic and records what it receives in a history. A reader either follows the topic and
// resumes from its position after every error, or reads everything once at the end of a run.
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, type StreamRecord, topic } from '@quorate/client'
import type { HistoryTopic, PolledRecord } from '../../simulator/history/event.ts'
import type { HistoryRecorder } from '../../simulator/history/recorder.ts'
import { valueMark } from '../../simulator/history/values.ts'
import type { LiveLog } from './live-log.ts'

const reopenMs = 200
/** The maximum number of records in one poll event. Records are collected into an event for up to `batchMs`. */
const batchRecords = 500
const batchMs = 20

export class RecordedReader {
  /** The number of records read so far. */
  records = 0
  readonly #client: Client
  readonly #topic: HistoryTopic
  readonly #recorder: HistoryRecorder
  readonly #log: LiveLog
  readonly #process: string
  /** The next offset to read in each partition. */
  readonly #next: Map<number, number>
  #batch: PolledRecord[] = []

  constructor(
    client: Client,
    process: string,
    described: HistoryTopic,
    recorder: HistoryRecorder,
    log: LiveLog,
  ) {
    this.#client = client
    this.#process = process
    this.#topic = described
    this.#recorder = recorder
    this.#log = log
    const partitions = Array.from({ length: described.partitions }, (_unused, index) => index)
    this.#next = new Map(partitions.map((partition) => [partition, 0]))
  }

  /** Follows the topic until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const from = { offsets: new Map(this.#next) }
      const assign = this.#assign(false)
      this.#recorder.ok('assign', assign, performance.now(), {})
      const flushing = setInterval(() => this.#flush(), batchMs)
      try {
        const stream = this.#client.stream(topic(this.#topic.topic, { codec: 'text' }), {
          from,
          signal,
        })
        for await (const record of stream) this.#take(record)
      } catch {
        // The cluster is unavailable for now, or the signal has aborted.
      } finally {
        clearInterval(flushing)
        this.#flush()
      }
      if (!signal.aborted) await pause(reopenMs)
    }
  }

  /** Performs the final read, from the first offset to the end. Rejects if reading fails. */
  async readAll(): Promise<void> {
    if (this.#recorder.header.retention) {
      const starts = await this.#client.admin.offsets(this.#topic.topic, { at: 'earliest' })
      for (const { partition, offset } of starts)
        this.#next.set(partition, Math.max(offset, this.#next.get(partition) ?? 0))
    }
    const from = { offsets: new Map(this.#next) }
    const assign = this.#assign(true)
    const described = topic(this.#topic.topic, { codec: 'text' })
    for await (const record of this.#client.stream(described, { from, until: 'end' })) {
      this.#take(record)
    }
    this.#flush()
    this.#recorder.ok('assign', assign, performance.now(), {})
  }

  #assign(final: boolean): number {
    const positions = [...this.#next].map(([partition, offset]) => ({
      topic: this.#topic.topic,
      partition,
      offset,
    }))
    const assignment = final ? { positions, final } : { positions }
    return this.#recorder.invoke('assign', this.#process, performance.now(), assignment)
  }

  #take({ partition, offset, value: text }: StreamRecord<string>): void {
    // The history stores only the unique prefix of an intact value. A corrupted value is stored whole.
    const mark = valueMark(text)
    const value = mark !== '' && text === mark.padEnd(text.length, '.') ? mark : text
    this.#next.set(partition, offset + 1)
    this.#log.saw(partition, offset, value)
    this.records += 1
    this.#batch.push({ topic: this.#topic.topic, partition, offset, value })
    if (this.#batch.length >= batchRecords) this.#flush()
  }

  #flush(): void {
    if (this.#batch.length === 0) return
    this.#recorder.delivered(this.#process, performance.now(), { records: this.#batch })
    this.#batch = []
  }
}
