// Follows the committed entries of one compacted partition, and keeps its own model of which records are readable. It
// checks the invariants in node/src/partition/compaction/README.md, and judges what readers receive. It uses the node's
// decoders, but none of its compaction logic. Guarantee 83.

import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { batchesOfRecords, unpackRecords } from '@quorate/node/partition/reading/packed-records'
import { decodeLogStart, type LogStart } from '@quorate/node/replication/log-start'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import { EntryType, type LogEntry } from '@quorate/node/storage/log/log-entry'
import { type Chunks, type DecodedRecord, decodeBatch, joinChunks } from '@quorate/protocol'

export interface TableRecord {
  readonly offset: number
  readonly key: string | null
  readonly isTombstone: boolean
  /** The key, the value, the timestamp and the headers as one text. */
  readonly content: string
}

/** What one entry does to the table. */
export interface TableStep {
  readonly index: number
  readonly timeMs: number
  readonly added: readonly TableRecord[]
  readonly keeps: readonly TableKeep[]
  readonly logStart: LogStart | undefined
}

interface TableKeep {
  readonly from: number
  readonly to: number
  readonly survivors: readonly TableRecord[]
}

/** The limits that the topic's options put on removals. A limit of 0 allows everything. */
export interface TableRules {
  readonly deleteRetentionMs: number
  readonly lagMs: number
  /** It is Infinity if the topic has no retention. */
  readonly retentionMs: number
}

interface Row extends TableRecord {
  readonly storedMs: number
  /** The index of the entry from which clients read the record. */
  index: number
  isCovered: boolean
  /** The index of the entry with which compaction removed the record. */
  removedAt?: number
}

const decoder = new TextDecoder()
const textOf = (bytes: Uint8Array | null): string | null => bytes && decoder.decode(bytes)

export function tableRecordOf(record: DecodedRecord): TableRecord {
  const { offset, key, value, timestampMs, headers } = record
  const fields = headers.map((header) => [header.key, textOf(header.value)])
  const content = JSON.stringify([textOf(key), textOf(value), timestampMs, fields])
  return { offset, key: textOf(key), isTombstone: key !== null && value === null, content }
}

export function tableRecordsIn(batch: Chunks): TableRecord[] {
  return decodeBatch(batch).map(tableRecordOf)
}

export function tableStepOf(entry: LogEntry): TableStep {
  const changes = entry.type === EntryType.compound ? changesOf(entry) : []
  return {
    index: entry.index,
    timeMs: entry.appendTimeMs,
    added: batchesOf(entry).flatMap(({ payload }) => tableRecordsIn(payload)),
    keeps: changes.flatMap((change) => {
      if (change.kind !== 'keep') return []
      const batches = batchesOfRecords(unpackRecords(joinChunks(change.batch.bytes)), Infinity)
      const survivors = batches.flatMap(({ payload }) => tableRecordsIn(payload))
      return { from: change.from, to: change.to, survivors }
    }),
    logStart: entry.type === EntryType.logStart ? decodeLogStart(entry.payload) : undefined,
  }
}

export class TableLedger {
  /** The steps that have been applied, in order. */
  readonly steps: TableStep[] = []
  /** Retention or DeleteRecords has removed all records below this offset. */
  floor = 0
  /** The offsets below this one are covered. It is 0 while the partition has only original records. */
  end = 0
  /** The original entries of the offsets below this one have been deleted. */
  logStart = 0
  /** The highest offset below which a client has asked to delete the records. */
  deletedBelow = 0
  readonly #rules: TableRules
  readonly #report: (violation: string) => void
  readonly #count: (what: string) => void
  /** Every record that was ever committed, in the order of offsets. */
  readonly #rows = new Map<number, Row>()
  readonly #byKey = new Map<string, Row[]>()
  #nextOffset = 0

  constructor(
    rules: TableRules,
    report: (violation: string) => void,
    count: (what: string) => void,
  ) {
    this.#rules = rules
    this.#report = report
    this.#count = count
  }

  /** The index of the last entry that has been applied. */
  get index(): number {
    return this.steps.at(-1)?.index ?? 0
  }

  /** The offset after the last record. */
  get nextOffset(): number {
    return this.#nextOffset
  }

  recordAt(offset: number): TableRecord | undefined {
    return this.#rows.get(offset)
  }

  /**
   * Returns the last record of each key among those below `end`, and the records without a key. It leaves out what
   * retention or DeleteRecords has removed.
   */
  tableAt(end: number): TableRecord[] {
    const isLast = ({ key, offset }: Row): boolean =>
      (this.#laterOf(key, offset)[0]?.offset ?? end) >= end
    return [...this.#rows.values()].filter(
      (row) => row.offset >= this.floor && row.offset < end && isLast(row),
    )
  }

  apply(step: TableStep): void {
    const { index, timeMs, added, keeps, logStart } = step
    this.steps.push(step)
    for (const record of added) {
      const row = { ...record, storedMs: timeMs, index, isCovered: false }
      this.#rows.set(row.offset, row)
      this.#nextOffset = row.offset + 1
      if (row.key !== null) this.#byKey.set(row.key, [...(this.#byKey.get(row.key) ?? []), row])
    }
    for (const keep of keeps) this.#keep(keep, step)
    if (logStart !== undefined) this.#startAt(logStart, step)
  }

  /**
   * Checks the records that a reader has received next, and returns its new position. `position` is undefined at the
   * start of a read from the earliest record. The reader must not receive what was removed up to the index `seenIndex`.
   */
  read(
    reader: string,
    position: number | undefined,
    records: readonly TableRecord[],
    seenIndex = 0,
  ): number | undefined {
    let next = position
    for (const { offset, content } of records) {
      const row = this.#rows.get(offset)
      if (row?.content !== content || offset < (next ?? 0))
        this.#report(`${reader} receives a wrong record at offset ${offset}`)
      else if ((row.removedAt ?? Infinity) <= seenIndex)
        this.#report(`${reader} receives the removed record ${offset}`)
      this.skip(reader, next, offset)
      next = offset + 1
    }
    return next
  }

  /** Checks that a reader may go from `position` to the offset `to` without receiving a record. */
  skip(reader: string, position: number | undefined, to: number): void {
    if (position === to) return
    const from = position ?? this.floor
    const passed = [...this.#rows.values()].filter(({ offset }) => offset >= from && offset < to)
    const missed = passed.find(({ removedAt }) => removedAt === undefined)
    if (missed !== undefined) this.#report(`${reader} skips the record ${missed.offset}`)
    else if (passed.length > 0) this.#count('skips of removed records')
  }

  #live(from: number, to: number): Row[] {
    const first = Math.max(from, this.floor)
    return [...this.#rows.values()].filter(
      ({ offset, removedAt }) => offset >= first && offset < to && removedAt === undefined,
    )
  }

  #keep({ from, to, survivors }: TableKeep, { index, timeMs }: TableStep): void {
    this.#count(to > this.end ? 'keeps that cover' : 'keeps that rewrite')
    for (const { offset, content } of survivors) {
      const row = this.#rows.get(offset)
      if (row?.content !== content) this.#report(`entry ${index} changes the record ${offset}`)
      else if (row.removedAt !== undefined || offset < this.floor)
        this.#report(`entry ${index} revives the record ${offset}`)
    }
    const offsets = new Set(survivors.map(({ offset }) => offset))
    for (const row of this.#live(from, to)) {
      if (!row.isCovered && timeMs - row.storedMs < this.#rules.lagMs)
        this.#report(`entry ${index} covers the record ${row.offset} within the lag`)
      if (!offsets.has(row.offset)) {
        const objection = this.#objectionToRemoving(row, timeMs)
        if (objection) this.#report(`entry ${index} removes the record ${row.offset}, ${objection}`)
        row.removedAt = index
      }
      row.index = index
      row.isCovered = true
    }
    this.end = Math.max(this.end, to)
    for (const { key, offset } of this.#live(0, this.end)) {
      const later = this.#laterOf(key, offset)[0]
      if (later !== undefined && later.offset < this.end)
        this.#report(
          `entry ${index} leaves the record ${offset}, which the covered record ${later.offset} replaces`,
        )
    }
  }

  #laterOf(key: string | null, offset: number): Row[] {
    return key === null ? [] : this.#byKey.get(key)!.filter((row) => row.offset > offset)
  }

  #objectionToRemoving(row: Row, timeMs: number): string | undefined {
    const { lagMs, deleteRetentionMs } = this.#rules
    const [later] = this.#laterOf(row.key, row.offset)
    if (later !== undefined && (lagMs === 0 || timeMs - later.storedMs >= lagMs)) {
      this.#count('replaced records')
      return undefined
    }
    if (!row.isTombstone) return 'which nothing has replaced'
    if (!row.isCovered) return 'a tombstone in its first pass'
    if (row.offset === this.#nextOffset - 1) return 'the last of the log'
    if (timeMs - row.storedMs < deleteRetentionMs) return 'a tombstone that has not expired'
    this.#count('expired tombstones')
    return undefined
  }

  #startAt(start: LogStart, { index, timeMs }: TableStep): void {
    const floor = Math.max(start.floor ?? 0, this.end === 0 ? start.offset : 0)
    const dropped = this.#live(0, floor)
    const young = dropped.find(
      ({ offset, storedMs }) =>
        offset >= this.deletedBelow && timeMs - storedMs < this.#rules.retentionMs,
    )
    if (young)
      this.#report(`entry ${index} deletes the record ${young.offset}, which has not expired`)
    if (dropped.some(({ isCovered }) => isCovered)) this.#count('deletions of survivors')
    this.floor = Math.max(this.floor, floor)
    this.logStart = Math.max(this.logStart, start.offset)
    const lost = this.#live(0, Infinity).find((row) => row.index <= start.index)
    if (lost) this.#report(`entry ${index} deletes the segment with the record ${lost.offset}`)
    if (start.offset > this.end) this.end = 0
  }
}
