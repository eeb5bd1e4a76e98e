// The part of the partition machine that knows which records of `$dlq.<group>` are still dead
// letters. It is empty in all other partitions. A copy is dead from the entry that makes it
// readable until it is replayed, discarded or deleted by retention. A replayed copy is tracked by a
// cursor (cursors.ts).

import {
  decodeLetterCopy,
  type FieldReader,
  holdsLetters,
  readBatchHeader,
  type UnhandledReason,
  WalkedBatch,
} from '@quorate/protocol'
import { compactRecord, groupBy } from '@quorate/protocol/private'
import { EntryType } from '../../storage/log/log-entry.ts'
import { noEndings, reopenedAt, withMark } from '../cursors/endings.ts'
import { offsetsOf, rangesOf } from '../cursors/offset-set.ts'
import { SetReader } from '../cursors/set-rows.ts'
import { type Rows, Table } from '../tables/table.ts'
import { TableLayer } from '../tables/table-layer.ts'
import { type CursorChange, decodeCursorEntry } from './cursor-entry.ts'
import {
  type DeadLetterPage,
  type DeadLetterRow,
  deadLetterRowBytes,
  deadLetterRowBytesMax,
  deadLettersOf,
  type IndexedDeadLetter,
  pageNumberOf,
  pageOf,
  readDeadLetterRow,
  rowsOfTally,
  type Tally,
  tallyBytes,
  writeDeadLetterRow,
} from './dead-letter-rows.ts'
import type { ChangeBatch, HeldChange } from './held-change.ts'
import type { ChangeStep, Part, PartKind, PartStep, Section } from './part.ts'

export const deadLetters: PartKind<DeadLetters> = {
  tag: 20,
  entryTypes: [EntryType.compound],
  rowBytesMax: deadLetterRowBytesMax,
  create: () =>
    new DeadLetters({
      pages: new Table<number, DeadLetterPage>(deadLetterRowBytes),
      tallies: new Table<string, Tally>(tallyBytes),
    }),
}

interface Tables {
  readonly pages: Table<number, DeadLetterPage>
  readonly tallies: Table<string, Tally>
}

export class DeadLetters implements Part<void> {
  readonly #tables: Tables
  readonly #pages: Rows<number, DeadLetterPage>
  readonly #tallies: Rows<string, Tally>
  #sets: SetReader | undefined

  constructor(tables: Tables, isLayer = false) {
    this.#tables = tables
    this.#pages = isLayer ? new TableLayer(tables.pages) : tables.pages
    this.#tallies = isLayer ? new TableLayer(tables.tallies) : tables.tallies
  }

  get byteLength(): number {
    return this.#pages.byteLength + this.#tallies.byteLength
  }

  /** Returns all pages, sorted by offset. */
  pages(): DeadLetterPage[] {
    return [...this.#pages.values()].sort((one, other) => one.number - other.number)
  }

  onPage(number: number): IndexedDeadLetter[] {
    const page = this.#pages.get(number)
    return page === undefined ? [] : deadLettersOf(page)
  }

  tallies(): Tally[] {
    return [...this.#tallies.values()].sort((one, other) => {
      return one.groupId - other.groupId || one.partition - other.partition
    })
  }

  /** Returns the highest id of a group whose dead letters have arrived, or 0 if none have. */
  newestGroupId(): number {
    let newest = 0
    for (const { groupId } of this.#tallies.values()) newest = Math.max(newest, groupId)
    return newest
  }

  tallyOf(groupId: number, partition: number): Tally {
    const none = { groupId, partition, arrived: 0, dead: 0 }
    return this.#tallies.get(keyOf(none)) ?? none
  }

  objection(): undefined {
    return undefined
  }

  change(change: HeldChange, { offset }: ChangeStep): undefined {
    if (change.kind !== 'release' && change.kind !== 'records') return
    if (!holdsLetters(readBatchHeader(change.batch.bytes))) return
    this.#add(change.batch, offset, change.kind === 'release')
  }

  apply({ entry, startOffset }: PartStep): void {
    if (this.#tallies.size === 0) return
    if (entry.type === EntryType.cursor) {
      for (const change of decodeCursorEntry(entry.payload)) this.#obey(change)
    }
    if (entry.type === EntryType.logStart) this.#removeBelow(startOffset)
  }

  #removeBelow(end: number, reason?: UnhandledReason): void {
    for (const { number } of this.pages()) {
      if (number > pageNumberOf(end)) break
      this.#remove(number, ({ offset }) => offset < end, reason)
    }
  }

  /**
   * Indexes a batch of dead letters. `arrives` is true if they come from another partition, and false for
   * failed replays.
   */
  #add({ bytes, count }: ChangeBatch, from: number, arrives: boolean): void {
    const records = new WalkedBatch(bytes)
    const added = Array.from({ length: count }, (_none, at): IndexedDeadLetter => {
      const copy = decodeLetterCopy(compactRecord(records, records.baseOffset + at))
      const tally = this.tallyOf(copy.groupId, copy.partition)
      const arrived = tally.arrived + (arrives ? 1 : 0)
      // A reset may have redelivered a record whose earlier dead letter was dropped.
      const endings = tally.endings && { endings: reopenedAt(tally.endings, copy.record.offset) }
      this.#tallies.set(keyOf(tally), { ...tally, ...endings, arrived, dead: tally.dead + 1 })
      return {
        offset: from + at,
        groupId: copy.groupId,
        originPartition: copy.partition,
        originOffset: copy.record.offset,
        failedMs: copy.failedTimestampMs,
        serial: arrives ? tally.arrived : 0,
        isDecodable: copy.cause !== 'undecodable',
      }
    })
    for (const [number, more] of groupBy(added, ({ offset }) => pageNumberOf(offset))) {
      this.#pages.set(number, pageOf(this.onPage(number).concat(more)))
    }
  }

  #obey(change: CursorChange): void {
    if (change.kind === 'replay' || change.kind === 'discard') {
      const reason = change.kind === 'discard' ? change.reason : undefined
      for (const [number, offsets] of groupBy(offsetsOf(change.ranges), pageNumberOf)) {
        this.#remove(number, ({ offset }) => offsets.includes(offset), reason)
      }
    } else if (change.kind === 'lose-letters') this.#removeBelow(change.offset, 'lost')
    else if (change.kind === 'forget') {
      const isMeant = ({ groupId }: IndexedDeadLetter | Tally): boolean =>
        groupId === change.groupId
      for (const { number } of this.pages()) this.#remove(number, isMeant)
      for (const tally of this.tallies().filter(isMeant)) this.#tallies.delete(keyOf(tally))
    }
  }

  #remove(
    number: number,
    goes: (deadLetter: IndexedDeadLetter) => boolean,
    reason?: UnhandledReason,
  ): void {
    const byFate = groupBy(this.onPage(number), goes)
    const [gone, left] = [byFate.get(true), byFate.get(false)]
    if (gone === undefined) return
    if (left === undefined) this.#pages.delete(number)
    else this.#pages.set(number, pageOf(left))
    // The dead letters of one move are adjacent, so their tally is updated once for all of them.
    let counted = 0
    for (const [at, { groupId, originPartition }] of gone.entries()) {
      const next = gone[at + 1]
      if (next?.groupId === groupId && next.originPartition === originPartition) continue
      const tally = this.tallyOf(groupId, originPartition)
      const origins = gone.slice(counted, at + 1).map(({ originOffset }) => originOffset)
      const endings = reason && {
        endings: withMark(tally.endings ?? noEndings, reason, rangesOf(origins), origins.length),
      }
      this.#tallies.set(keyOf(tally), { ...tally, ...endings, dead: tally.dead - origins.length })
      counted = at + 1
    }
  }

  layer(): DeadLetters {
    return new DeadLetters(this.#tables, true)
  }

  freeze(): Section<DeadLetterRow> {
    const rows = [...this.tallies().flatMap(rowsOfTally), ...this.pages()]
    const { byteLength } = this
    return {
      count: rows.length,
      byteLength,
      rows,
      bytesOf: deadLetterRowBytes,
      write: writeDeadLetterRow,
    }
  }

  restore(reader: FieldReader): void {
    this.#sets ??= new SetReader()
    const row = readDeadLetterRow(reader, this.#sets)
    if (row === undefined) return
    if ('fields' in row) this.#pages.set(row.number, row)
    else this.#tallies.set(keyOf(row), row)
  }
}

function keyOf({ groupId, partition }: Tally): string {
  return `${groupId}/${partition}`
}
