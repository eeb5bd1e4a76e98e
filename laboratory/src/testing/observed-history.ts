// Records what the clients of a test cluster sent and read, as a history for the checkers in laboratory/.
// A send is identified by its acknowledged position, because users may send equal values. Only
// properties that hold for every program are checked: readers may start anywhere, and need not read
// everything.

import type { DelayedSendResult } from '@quorate/client'
import { limits } from '@quorate/node/limits/limits'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { QuorateError, type TopicSummary } from '@quorate/protocol'
import { checkHistory } from '../simulator/checkers/check-history.ts'
import type { AnomalyName } from '../simulator/history/anomaly.ts'
import type { History } from '../simulator/history/event.ts'
import { HistoryRecorder } from '../simulator/history/recorder.ts'
import type { OutcomeKind } from '../simulator/report/model.ts'
import type { PromisedSend, PromisedTopic } from './kept-promises.ts'

interface Place {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

type Observed =
  | { readonly kind: 'send'; readonly send: Send }
  | { readonly kind: 'settled'; readonly send: Send; readonly timeMs: number }
  | {
      readonly kind: 'read'
      readonly reader: string
      readonly place: Place
      readonly timeMs: number
      readonly content: string
    }

interface Send {
  readonly producer: string
  readonly topic: string
  readonly value: string
  readonly timeMs: number
  outcome: PromisedSend['outcome']
  partition: number
  offset: number
  /** A fingerprint of the value's bytes, from `contentOf`. It is undefined until the value is encoded. */
  content: string | undefined
  /** What the caller of `send` was told, and when. It is absent while the call has not settled. */
  answer?: { readonly kind: OutcomeKind; readonly atMs: number }
}

/** The outcome of a send or a read on a machine. */
export interface ObservedOutcome {
  readonly machine: string
  readonly kind: OutcomeKind
  readonly atMs: number
}

/** Whether a reader may skip the offsets from `from` up to, but not including, `to`. */
type GapTest = (shard: ShardId, from: number, to: number) => boolean

/**
 * The anomalies to ignore, because they can be detected reliably only if readers read every record.
 * kept-promises.ts looks for lost records on the disks instead.
 */
const notJudged: ReadonlySet<AnomalyName> = new Set(['lost-write', 'unseen'])

export class ObservedHistory {
  readonly delayed = new DelayedSends()
  readonly #nowMs: () => number
  readonly #observed: Observed[] = []
  /** The topics that are checked. */
  readonly #topics = new Map<string, TopicSummary>()
  /** Every topic name that was used, with the id of the first topic of that name. */
  readonly #created = new Map<string, number>()
  #sends = 0
  #names = 0

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Returns a unique name for a new producer or reader of that client. */
  newName(client: string): string {
    this.#names += 1
    return `${client}/${this.#names}`
  }

  /**
   * Starts checking a topic. If an earlier topic had the same name, neither is checked any more, because
   * their offsets could not be distinguished.
   */
  topicCreated(summary: TopicSummary): void {
    const { topic, topicId } = summary
    const first = this.#created.get(topic)
    if (first === undefined) this.#topics.set(topic, summary)
    else if (first !== topicId) this.#topics.delete(topic)
    this.#created.set(topic, first ?? topicId)
  }

  /**
   * Notes a requested change of a topic. The checks use the lowest number of `replicas` ever requested, because a record
   * may have been stored while the quorum was smallest. They use the highest number of `partitions`.
   */
  topicAltered(
    topic: string,
    options: { readonly replicas?: number; readonly partitions?: number } | undefined,
  ): void {
    const known = this.#topics.get(topic)
    if (known === undefined) return
    const replicas = Number(options?.replicas)
    const partitions = Number(options?.partitions)
    this.#topics.set(topic, {
      ...known,
      ...(replicas >= 1 && replicas < known.replicas && { replicas }),
      ...(partitions > known.partitions &&
        partitions <= limits.partitionsPerTopicMax && { partitions: Math.floor(partitions) }),
    })
  }

  /** Stops checking a topic once its deletion is requested, because its records may then be gone. */
  topicDeleted(topic: string): void {
    this.#topics.delete(topic)
  }

  send(producer: string, topic: string): Send {
    this.#sends += 1
    const send: Send = {
      producer,
      topic,
      value: `send ${this.#sends}`,
      timeMs: this.#nowMs(),
      outcome: 'unknown',
      partition: -1,
      offset: -1,
      content: undefined,
    }
    this.#observed.push({ kind: 'send', send })
    return send
  }

  acked(send: Send, partition: number, offset: number): void {
    // A negative offset means that the record is stored, but its position is no longer known.
    if (offset >= 0) Object.assign(send, { outcome: 'acked', partition, offset })
    this.#observed.push({ kind: 'settled', send, timeMs: this.#nowMs() })
  }

  /** Records a duplicate send, which stored nothing and returned the position of an earlier one. */
  repeated(send: Send, partition: number, offset: number): void {
    Object.assign(send, { outcome: 'repeated', partition, offset })
  }

  refused(send: Send, error: unknown): void {
    const certain = error instanceof QuorateError && error.outcome === 'not-applied'
    if (certain) send.outcome = 'failed'
    this.answered(send, certain ? 'failed' : 'unknown')
    this.#observed.push({ kind: 'settled', send, timeMs: this.#nowMs() })
  }

  answered(send: Send, kind: OutcomeKind): void {
    send.answer = { kind, atMs: this.#nowMs() }
  }

  /**
   * Returns the outcomes of all reads and of all calls of `producer.send`. A send that has not settled, for
   * example because its process was killed, is unknown at the time of the call.
   */
  *outcomes(): Generator<ObservedOutcome> {
    for (const each of this.#observed) {
      if (each.kind === 'settled') continue
      // Only names from `newName` have a machine. Transactions and half messages have none.
      const machine = /^(.+)\/\d+$/.exec(
        each.kind === 'read' ? each.reader : each.send.producer,
      )?.[1]
      if (machine === undefined) continue
      if (each.kind === 'read') yield { machine, kind: 'consumed', atMs: each.timeMs }
      else yield { machine, kind: 'unknown', atMs: each.send.timeMs, ...each.send.answer }
    }
  }

  /** Records a read. `content` must be the same for every reader of that position. */
  read(reader: string, place: Place, content: string): void {
    this.#observed.push({ kind: 'read', reader, place, timeMs: this.#nowMs(), content })
  }

  /** Returns a description of each guarantee that the history violates. */
  violations(isFairGap: GapTest = () => false): string[] {
    const found = checkHistory(this.#history(isFairGap))
    return found
      .filter(({ name, severity }) => severity === 'fatal' && !notJudged.has(name))
      .map(({ name, text }) => `${name}: ${text}`)
  }

  /** Returns each checked topic's sends and the highest offsets that clients have seen, for `brokenPromises`. */
  promises(): readonly PromisedTopic[] {
    return [...this.#topics.values()].map(({ topic, topicId, replicas }) => {
      const known = new Map<number, number>()
      const sends: Send[] = []
      const learn = ({ partition, offset }: Omit<Place, 'topic'>): void => {
        known.set(partition, Math.max(offset, known.get(partition) ?? -1))
      }
      for (const each of this.#observed) {
        if (each.kind === 'read' && each.place.topic === topic) learn(each.place)
        if (each.kind !== 'send' || each.send.topic !== topic) continue
        sends.push(each.send)
        if (each.send.outcome === 'acked') learn(each.send)
      }
      return { topic, topicId, replicas, sends, known }
    })
  }

  /** Builds the history of the topics that are checked (`#topics`). */
  #history(isFairGap: GapTest): History {
    const topics = [...this.#topics.values()].map(({ topic, partitions }) => ({
      topic,
      partitions,
      dense: true,
    }))
    const setting = { source: 'simulation', topics, idempotent: true, retention: true }
    const recorder = new HistoryRecorder(setting)
    const values = this.#valuesByPlace()
    for (const [key, value] of values) {
      if (!value.startsWith('send ')) this.#addUnknown(recorder, key, value)
    }
    const indexes = new Map<Send, number>()
    for (const each of this.#withoutGaps(isFairGap)) {
      const topic = each.kind === 'read' ? each.place.topic : each.send.topic
      if (this.#topics.has(topic)) this.#add(recorder, each, indexes, values)
    }
    return recorder
  }

  /**
   * Returns the observations with a reader renamed wherever it legitimately skipped offsets. The checkers
   * then see a new reader that starts there, instead of a gap.
   */
  #withoutGaps(isFairGap: GapTest): Observed[] {
    const readers = new Map<string, { readonly name: string; readonly next: number }>()
    return this.#observed.map((each) => {
      if (each.kind !== 'read' || !this.#topics.has(each.place.topic)) return each
      const { topic, partition, offset } = each.place
      const shard = { topicId: this.#topics.get(topic)!.topicId, partition }
      const key = `${each.reader} ${topic}/${partition}`
      const { name = each.reader, next = offset } = readers.get(key) ?? {}
      const reader = next < offset && isFairGap(shard, next, offset) ? `${key}@${offset}` : name
      readers.set(key, { name: reader, next: offset + 1 })
      return { ...each, reader }
    })
  }

  /** Adds a send for a record that was read, but whose acknowledgement no client saw. */
  #addUnknown(recorder: HistoryRecorder, key: string, value: string): void {
    const topic = key.slice(0, key.indexOf('/'))
    if (this.#topics.has(topic)) recorder.invoke('send', `of ${value}`, 0, { topic, value })
  }

  #add(
    recorder: HistoryRecorder,
    each: Observed,
    indexes: Map<Send, number>,
    values: ReadonlyMap<string, string>,
  ): void {
    if (each.kind === 'read') {
      const { reader, place, timeMs, content } = each
      const key = keyOf(place)
      const value = values.get(`${key} ${content}`) ?? values.get(key)!
      recorder.delivered(reader, timeMs, { records: [{ ...place, value }] })
      return
    }
    const { send } = each
    if (each.kind === 'send') {
      const { producer, topic, value, timeMs } = send
      // Only acknowledged sends enter the history, because the position of any other send is unknown.
      if (send.outcome === 'acked') {
        indexes.set(send, recorder.invoke('send', producer, timeMs, { topic, value }))
      }
      return
    }
    const index = indexes.get(send)
    if (index === undefined) return
    const { partition, offset } = send
    recorder.ok('send', index, each.timeMs, { partition, offset })
  }

  /**
   * Maps each log position to the value that identifies its record in the history. That is the value of the
   * first send acknowledged at the position, or a placeholder if there was no such send.
   */
  #valuesByPlace(): Map<string, string> {
    const values = new Map<string, string>()
    const contents = new Map<string, string>()
    for (const each of this.#observed) {
      if (each.kind !== 'send' || each.send.outcome !== 'acked') continue
      const key = keyOf(each.send)
      if (!values.has(key)) values.set(key, each.send.value)
    }
    for (const each of this.#observed) {
      if (each.kind !== 'read') continue
      const key = keyOf(each.place)
      const known = contents.get(key)
      contents.set(key, known ?? each.content)
      if (!values.has(key)) values.set(key, `record ${key}`)
      // If two reads of one position returned different content, give them different values, so that the
      // checkers see two records.
      if (known !== undefined && known !== each.content) {
        values.set(`${key} ${each.content}`, `record ${key} as ${each.content}`)
      }
    }
    return values
  }
}

function keyOf({ topic, partition, offset }: Place): string {
  return `${topic}/${partition}@${offset}`
}

type DelayedSend = { -readonly [Name in keyof PromisedSend]: PromisedSend[Name] }

/**
 * Tracks the delayed records that were acknowledged to clients, by id. A cancelled record counts as refused,
 * and must never get an offset. The due times are stored so that a test that waits for a delayed record is
 * not reported as stuck.
 */
class DelayedSends {
  /**
   * Maps the id of each delayed record to its due time and its send. `send` is undefined if the only
   * acknowledged sends were duplicates.
   */
  readonly #byId = new Map<
    string,
    { readonly dueMs: number; readonly send: DelayedSend | undefined }
  >()

  held(send: DelayedSend, { id, deliverAt, duplicate }: DelayedSendResult): void {
    const [, partition, number] = /\/(\d+)\/h(\d+)/.exec(id)!
    send.partition = Number(partition)
    send.delayNumber = Number(number)
    if (duplicate) send.outcome = 'repeated'
    if (duplicate && this.#byId.has(id)) return
    this.#byId.set(id, { dueMs: deliverAt.getTime(), send: duplicate ? undefined : send })
  }

  cancelled(id: string): void {
    const send = this.#byId.get(id)?.send
    if (send !== undefined) send.outcome = 'failed'
    this.#byId.delete(id)
  }

  /** Returns the earliest due time after `wallMs`, or infinity if there is none. */
  firstDueAfter(wallMs: number): number {
    let firstMs = Number.POSITIVE_INFINITY
    for (const { dueMs } of this.#byId.values())
      if (dueMs > wallMs) firstMs = Math.min(firstMs, dueMs)
    return firstMs
  }
}
