// The data structures for what a history proves: sends, partition logs and the positions in them.
// operations.ts creates a `SendFacts` for each send, and facts.ts fills in the positions.
import type { SentRecord } from './event.ts'

export interface HistoryOperation {
  readonly process: string
  /** The index of the invocation. */
  readonly index: number
  readonly invokedMs: number
  /** The index of the answer, or -1 if there was none. */
  answerIndex: number
  answeredMs: number
}

export type SendOutcome = 'acked' | 'failed' | 'unknown'

/** A send, with its outcome and the positions at which its value was found. */
export interface SendFacts extends HistoryOperation {
  readonly sent: SentRecord
  outcome: SendOutcome
  /** The partition that the ack reported, or else the one that was requested, or -1 if unknown. */
  partition: number
  /** The offset that the ack reported, or -1 if unknown. */
  offset: number
  code: string | undefined
  /** The log of the record's partition, or undefined while the partition is unknown. */
  log: PartitionLog | undefined
  /** The first position at which the value was found. Any further ones are in `otherPlaces`. */
  place: LogPosition | undefined
  otherPlaces: LogPosition[] | undefined
  /** The index of the first poll that returned the record, or -1 if none did. */
  readAt: number
  /** True if the final read returned the record. */
  inFinal: boolean
}

/** A value that an ack or a reader reported at an offset. */
export interface ReportedValue {
  readonly value: string
  /** The index of the event that first reported the value. */
  readonly event: number
}

export class LogPosition {
  readonly log: PartitionLog
  readonly offset: number
  /** The first value that was reported at this position. `send` is the send of that value. */
  readonly told: ReportedValue
  readonly send: SendFacts | undefined
  /** Any different values that were reported at the same offset. */
  others: ReportedValue[] | undefined
  /** The number of known positions before this one. In a dense partition, it equals the offset. */
  rank: number

  constructor(log: PartitionLog, offset: number, told: ReportedValue, send: SendFacts | undefined) {
    this.log = log
    this.offset = offset
    this.told = told
    this.send = send
    this.rank = offset
  }
}

export class PartitionLog {
  readonly topic: string
  readonly partition: number
  readonly dense: boolean
  readonly places = new Map<number, LogPosition>()
  /** The known positions, sorted by offset. */
  ordered: LogPosition[] = []
  /** True if the partition suffered so much damage that its losses do not count as anomalies. */
  excused = false
  /** The offset at which the final read began, or undefined if it did not cover this partition. */
  finalStart: number | undefined
  /** The acknowledged sends that have an offset, in the order of their invocations. */
  readonly acked: SendFacts[] = []

  constructor(topic: string, partition: number, dense: boolean) {
    this.topic = topic
    this.partition = partition
    this.dense = dense
  }

  get name(): string {
    return `${this.topic}/${this.partition}`
  }

  /** Returns the rank of the first known record at or after `offset`. A rank is a position that ignores offset gaps. */
  rankAt(offset: number): number {
    if (this.dense) return offset
    let low = 0
    let high = this.ordered.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.ordered[middle]!.offset < offset) low = middle + 1
      else high = middle
    }
    return low
  }
}
