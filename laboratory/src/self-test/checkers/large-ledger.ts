// Checks a topic on which large records lie between small ones:
// - Every value that is stored or received equals the one that was sent, byte for byte.
// - An acknowledged send is stored once, a refused one never, and a transaction is stored whole or not at all.
// - A reader gets the records of a partition in order, and skips only those that compaction may have removed.
// - With `LogAppendTime`, the log, every receiver and every response to Produce give a record the same timestamp.

import { Buffer } from 'node:buffer'

/** A record that is sent. Its value follows from its number and its size, so the ledger need not keep it. */
export interface SizedRecord {
  readonly number: number
  readonly partition: number
  readonly key: string
  readonly valueBytes: number
  /** The offset at which it has become readable. */
  offset?: number
  /** With `LogAppendTime`, the first timestamp that was seen for it, and who has seen it. */
  stamp?: { readonly timestampMs: number; readonly source: string }
}

/** One record, or the records of one transaction. */
export interface SizedSend {
  readonly records: readonly SizedRecord[]
  outcome: 'acked' | 'not-applied' | 'unknown'
}

export interface ReceivedValue {
  readonly offset: number
  readonly value: Uint8Array | null
  readonly timestampMs: number
}

/** The timestamp that producers give their records in a topic with `LogAppendTime`. No clock of a node shows it. */
export const replacedTimestampMs = 1_000

/** A value repeats a pattern of this length. It is prime, so pieces that have changed places do not look alike. */
const patternBytes = 1_009
const filler = Array.from({ length: 400 }, (_, at) => at).join()
const numberBytes = 12

export function sizedValue({ number, valueBytes }: SizedRecord): Buffer {
  return Buffer.alloc(valueBytes, `${number} ${filler}`.slice(0, patternBytes))
}

export class LargeRecordLedger {
  /** The readable records in the order in which they were committed. */
  readonly stored: SizedRecord[] = []
  /** Whether the topic has the timestamp type `LogAppendTime`. */
  readonly hasAppendTime: boolean
  readonly #records: SizedRecord[] = []
  readonly #sends: SizedSend[] = []
  readonly #compacts: boolean
  readonly #report: (violation: string) => void

  constructor(
    { compacts, hasAppendTime }: { compacts: boolean; hasAppendTime: boolean },
    report: (violation: string) => void,
  ) {
    this.hasAppendTime = hasAppendTime
    this.#compacts = compacts
    this.#report = report
  }

  sending(drafts: readonly Omit<SizedRecord, 'number'>[]): SizedSend {
    const records = drafts.map((draft, at) => ({ ...draft, number: this.#records.length + at }))
    const send: SizedSend = { records, outcome: 'unknown' }
    this.#records.push(...records)
    this.#sends.push(send)
    return send
  }

  /** Returns the record that has this value. If none was sent with it, this reports that and returns undefined. */
  identify(
    receiver: string,
    { offset, value, timestampMs }: ReceivedValue,
  ): SizedRecord | undefined {
    const number = Number.parseInt(
      Buffer.from(value?.subarray(0, numberBytes) ?? []).toString(),
      10,
    )
    const record = this.#records[number]
    if (record !== undefined && value !== null && sizedValue(record).equals(value)) {
      this.stamped(receiver, record, timestampMs)
      return record
    }
    this.#report(`${receiver} has ${value?.length} bytes at offset ${offset} that nobody has sent`)
    return undefined
  }

  /** Checks the timestamp that `source` has for a record, if the topic has `LogAppendTime`. */
  stamped(source: string, record: SizedRecord, timestampMs: number): void {
    if (!this.hasAppendTime) return
    record.stamp ??= { timestampMs, source }
    const seen = `${source} has the timestamp ${timestampMs} for record ${record.number}`
    if (timestampMs <= replacedTimestampMs) this.#report(`${seen}, which is not the cluster's time`)
    else if (timestampMs !== record.stamp.timestampMs)
      this.#report(`${seen}, but ${record.stamp.source} had ${record.stamp.timestampMs}`)
  }

  /** Notes a record that has become readable. Returns it, or undefined if nobody has sent it. */
  committed(partition: number, received: ReceivedValue): SizedRecord | undefined {
    const record = this.identify('the log', received)
    if (record === undefined) return undefined
    if (record.offset !== undefined || record.partition !== partition)
      this.#report(`record ${record.number} is stored twice, or in the wrong partition`)
    record.offset = received.offset
    this.stored.push(record)
    return record
  }

  /** Checks the next record that a reader gets from a partition, and returns the reader's new position. */
  read(reader: string, partition: number, position: number, received: ReceivedValue): number {
    const { offset } = received
    const record = this.identify(reader, received)
    if (record && (record.partition !== partition || record.offset !== offset || offset < position))
      this.#report(`${reader} gets record ${record.number} at ${partition}@${offset}`)
    const skipped = this.unread(partition, position).find((each) => each.offset! < offset)
    if (skipped) this.#report(`${reader} skips ${partition}@${skipped.offset}`)
    return offset + 1
  }

  /** Returns the records that a reader at this position must still get. */
  unread(partition: number, position: number): SizedRecord[] {
    const due = this.stored.filter(
      (each) => each.partition === partition && each.offset! >= position,
    )
    const isReplaced = ({ key }: SizedRecord, at: number): boolean =>
      this.#compacts && due.findLastIndex((each) => each.key === key) > at
    return due.filter((record, at) => !isReplaced(record, at))
  }

  /** Describes a send whose records do not match its outcome. A committed transaction may still be on its way. */
  mismatch(): string | undefined {
    for (const { records, outcome } of this.#sends) {
      const stored = records.filter(({ offset }) => offset !== undefined).length
      const allowed = { acked: [records.length], 'not-applied': [0], unknown: [0, records.length] }
      if (!allowed[outcome].includes(stored))
        return `the send of record ${records[0]!.number} is ${outcome}, and ${stored} of its ${records.length} records are stored`
    }
    return undefined
  }
}
