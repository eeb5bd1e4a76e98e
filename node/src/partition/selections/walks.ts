// Finds the unsettled or parked records of a group that match a selector, in order of offset and one step at a
// time. A walk changes nothing: pass.ts drives it and commits what it finds.

import {
  type DecodedRecord,
  expiryHeader,
  expiryOf,
  neverMs,
  type WalkedBatch,
} from '@quorate/protocol'
import { compactRecord, separateHeaders } from '@quorate/protocol/private'
import {
  type Cursor,
  type Cut,
  type EndKind,
  firstOpen,
  nextParked,
  type Removal,
} from '../cursors/cursor.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import { boundedRecord } from '../decoding/batch-decoder.ts'
import type { GroupContext } from '../leases/group-context.ts'
import { isTracked } from '../leases/large-records.ts'
import { endKindOf, Sieve } from '../leases/unwanted-records.ts'
import type { LogScanner } from '../reading/log-reads.ts'
import type { Choice } from './choice.ts'

export interface SelectedOffsets {
  /** The matching offsets, in rising order. */
  readonly offsets: readonly number[]
  /** The matching records that could be decoded. Empty unless `Room.bytes` was given. */
  readonly records: readonly DecodedRecord[]
  /** The matching records that would never be delivered, because they are filtered or expired. */
  readonly unwanted: readonly { readonly offset: number; readonly kind: EndKind }[]
  /** The changes to the cursor's `cuts` that must be committed together with the removal of these records. */
  readonly beside: Pick<Removal, 'uncut' | 'cuts'>
}

export interface Room {
  readonly count: number
  /** The maximum total size of the records. The first record may exceed it. Undefined if only offsets are wanted. */
  readonly bytes: number | undefined
}

export interface Walk {
  /** The next offset to examine. */
  readonly position: number
  /** One past the last offset to examine. */
  readonly end: number
  /** True if the batch at `position` must be read before `next` is called. */
  readonly reads: boolean
  next(room: Room): SelectedOffsets
}

/**
 * The maximum number of matching offsets that one step returns. Their cursor change must fit into one log entry
 * together with a transaction commit.
 */
const stepOffsetsMax = 4096
/** The maximum number of offsets that one step of a scan examines. */
const stepExaminedMax = 65_536

class Step {
  readonly offsets: number[] = []
  readonly records: DecodedRecord[] = []
  readonly unwanted: SelectedOffsets['unwanted'][number][] = []
  readonly uncut: number[] = []
  /** `cuts` holds every `Cut` as of this step, and `changed` those that the step has modified. Both are by key hash. */
  readonly cuts: Map<number, Cut>
  readonly changed = new Map<number, Cut>()
  readonly cursor: Cursor
  readonly room: Room
  bytes = 0

  constructor({ cursor }: GroupContext, room: Room) {
    this.cursor = cursor
    this.room = room
    this.cuts = new Map(cursor.cuts.map((cut) => [cut.keyHash, cut]))
  }

  get isFull(): boolean {
    const { offsets, unwanted, uncut, room } = this
    return (
      offsets.length >= room.count ||
      offsets.length + unwanted.length + uncut.length >= stepOffsetsMax
    )
  }

  /** Removes the records up to and including `offset` from a key's range, and deletes the range if nothing is left. */
  shorten(cut: Cut, offset: number): void {
    const from = Math.min(offset + 1, cut.to)
    const shorter = { ...cut, from, count: Math.max(1, cut.count - 1) }
    this.changed.set(cut.keyHash, shorter)
    if (from < cut.to) this.cuts.set(cut.keyHash, shorter)
    else this.cuts.delete(cut.keyHash)
  }
}

/**
 * Finds unsettled records. A `Cut` says that all records of a key in a range are unsettled, so only its first
 * record can be removed. If a later one matches, the walk goes back and takes the earlier ones out of the cut.
 * They stay unsettled, as gaps in `Cursor.passed`. The results are valid only while the group has no window.
 */
export class OpenWalk implements Walk {
  readonly #group: GroupContext
  readonly #sieve: Sieve
  readonly #choice: Choice
  readonly #reading: LogScanner
  /**
   * True if the matching records will be removed from the group. Otherwise the scan never needs to rewind or to
   * change the cursor's `cuts`.
   */
  readonly #takes: boolean
  /**
   * The state of each key that has a `Cut`, by key hash: `stays` once one of its records did not match, and
   * `uncut` once the walk has gone back to move such records out of the cut.
   */
  readonly #keys = new Map<number, 'stays' | 'uncut'>()
  #position: number

  constructor(group: GroupContext, choice: Choice, reading: LogScanner, takes: boolean) {
    this.#group = group
    this.#sieve = new Sieve(group)
    this.#choice = choice
    this.#reading = reading
    this.#takes = takes
    this.#position = takes && group.cursor.cuts.length > 0 ? 0 : choice.from
  }

  get position(): number {
    const { cursor } = this.#group
    const from = Math.max(this.#position, firstOpen(cursor))
    const cuts = cursor.cuts.filter(({ to }) => to > from).map((cut) => Math.max(cut.from, from))
    return cursor.gaps.after(Math.min(cursor.passed.nextMissing(from), ...cuts))
  }
  get end(): number {
    return this.#choice.endIn(this.#group.cursor)
  }
  get reads(): boolean {
    return true
  }

  next(room: Room): SelectedOffsets {
    const step = new Step(this.#group, room)
    this.#position = this.position
    const end = Math.min(this.end, this.#position + stepExaminedMax)
    while (this.#position < end && !step.isFull) {
      const batch = this.#reading.at(this.#position)
      if (batch === undefined) break
      // Skip an undecodable batch. It becomes a dead letter when delivery reaches it.
      if (batch.records === undefined) this.#position = batch.to
      else if (!this.#examine(step, batch.records, this.#position)) break
    }
    const { offsets, records, unwanted, uncut, changed } = step
    const cuts = [...changed.values()]
    return {
      offsets,
      records,
      unwanted,
      beside: { uncut: rangesOf(uncut), cuts },
    }
  }

  /** Examines one record. Returns false if the step must end without it. */
  #examine(step: Step, records: WalkedBatch, offset: number): boolean {
    const ofKey = step.cuts.size === 0 ? undefined : step.cuts.get(records.keyHashOf(offset))
    const cut = ofKey !== undefined && offset >= ofKey.from ? ofKey : undefined
    const isInCut = cut !== undefined && offset < cut.to
    const isOpen = isInCut || !step.cursor.passed.has(offset)
    if (isOpen && isTracked(step.cursor, records, offset)) {
      if (this.#choice.means(step.cursor, offset, records)) {
        if (!this.#take(step, records, offset, cut)) return false
      } else if (isInCut) this.#leave(step, offset, cut)
    }
    this.#position = offset + 1
    return true
  }

  #take(step: Step, records: WalkedBatch, offset: number, cut: Cut | undefined): boolean {
    if (cut !== undefined && this.#keys.get(cut.keyHash) === 'stays') {
      this.#keys.set(cut.keyHash, 'uncut')
      this.#position = cut.from
      return false
    }
    const why = this.#sieve.whyUnwanted(records, offset)
    if (why !== undefined) step.unwanted.push({ offset, kind: endKindOf(step.cursor, why, offset) })
    else {
      if (step.room.bytes !== undefined) {
        step.bytes += records.byteLengthOf(offset)
        if (step.bytes > step.room.bytes && step.offsets.length > 0) return false
        step.records.push(this.#recordAt(records, offset))
      }
      step.offsets.push(offset)
    }
    if (cut !== undefined && this.#takes) step.shorten(cut, offset)
    return true
  }

  /**
   * Returns the record to forward. A record that was replayed from parking no longer expires, so its expiry
   * header is removed.
   */
  #recordAt(records: WalkedBatch, offset: number): DecodedRecord {
    const record = compactRecord(records, offset)
    if (this.#sieve.expiryOf(records, offset) !== neverMs) return record
    const { named, others } = separateHeaders(record.headers, expiryHeader)
    return expiryOf(named) === neverMs ? record : { ...record, headers: others }
  }

  #leave(step: Step, offset: number, cut: Cut): void {
    if (!this.#takes) return
    if (this.#keys.get(cut.keyHash) !== 'uncut') this.#keys.set(cut.keyHash, 'stays')
    else {
      step.uncut.push(offset)
      step.shorten(cut, offset)
    }
  }
}

/** Finds parked records. It reads the log only if the selector or the caller needs their contents. */
export class ParkedWalk implements Walk {
  readonly reads: boolean
  readonly #group: GroupContext
  readonly #choice: Choice
  readonly #reading: LogScanner
  #position: number

  constructor(group: GroupContext, choice: Choice, reading: LogScanner, givesRecords: boolean) {
    this.#group = group
    this.#choice = choice
    this.#reading = reading
    this.reads = givesRecords || choice.readsRecords
    this.#position = choice.from
  }

  get position(): number {
    return nextParked(this.#group.cursor, this.#position)
  }
  get end(): number {
    return this.#choice.to
  }

  next(room: Room): SelectedOffsets {
    const { cursor } = this.#group
    const offsets: number[] = []
    const records: DecodedRecord[] = []
    const count = Math.min(room.count, stepOffsetsMax)
    let bytes = 0
    for (let examined = 0; examined < stepExaminedMax && offsets.length < count; examined += 1) {
      const offset = this.position
      if (offset >= this.end || bytes > (room.bytes ?? 0)) break
      const batch = this.reads ? this.#reading.at(offset) : undefined
      if (this.reads && batch === undefined) break
      this.#position = offset + 1
      if (!this.#choice.means(cursor, offset, batch?.records)) continue
      offsets.push(offset)
      if (room.bytes === undefined || batch?.records === undefined) continue
      bytes += batch.records.byteLengthOf(offset)
      records.push(boundedRecord(batch.records, offset))
    }
    return { offsets, records, unwanted: [], beside: { uncut: [], cuts: [] } }
  }
}
