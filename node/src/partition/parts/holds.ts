// The part of the partition machine that keeps the state of a transaction participant. It remembers
// the transactions and half messages whose batches it holds, and how they were decided. The first
// decision counts, and each batch is released once. Requests are judged in
// ../held/transaction-rules.ts. The rows are those of decisions.ts and these, whose fields
// change-codec.ts defines:
//
//   hold = id owner started:uint64 order:uint64 count:uint16 *(0:uint8 | 1:uint8 place)
//          flags:uint8(1 committed, 2 restored, 4 Kafka) checks [kafka-counts]
//   kafka-counts = first-index:uint64 batches:uint32 records:uint64 released:uint32
//   kafka-batch = id number:uint32 place

import { type FieldReader, heldLimits } from '@quorate/protocol'
import { invariant, required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import {
  checksBytes,
  ownerBytes,
  placeBytes,
  readChecks,
  readOwner,
  readPlace,
  writeChecks,
  writeOwner,
  writePlace,
} from './change-codec.ts'
import { Decisions, decisionFormat } from './decisions.ts'
import {
  type BatchPlace,
  type Checks,
  type HeldChange,
  type HeldName,
  type Hold,
  isCopyOf,
  type KafkaHoldCounts,
  placeOf,
  weightOf,
} from './held-change.ts'
import type { ChangeStep, PartKind, PartStep } from './part.ts'
import { type PassedDeadlines, passedFormat } from './passed-deadlines.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

/**
 * The maximum size of an encoded hold. The names, the last error and all fixed fields fit into the first 1024
 * bytes.
 */
const holdBytesMax = 1024 + 4 * heldLimits.orderedKeys + (1 + placeBytes) * heldLimits.parts

const holdFormat: RowFormat<string, Hold> = {
  bytesOf: ({ owner, places, checks, kafka }) => {
    let byteLength = 35 + ownerBytes(owner) + checksBytes(checks) + (kafka ? 24 : 0)
    for (const place of places) byteLength += place ? 1 + placeBytes : 1
    return byteLength
  },
  write: (fields, id, hold) => {
    fields.hex128(id)
    writeOwner(fields, hold.owner)
    fields.uint64(hold.startedMs)
    fields.uint64(hold.order)
    fields.list(hold.places, (into, place) => {
      into.uint8(place ? 1 : 0)
      if (place) writePlace(into, place)
    })
    fields.uint8((hold.committed ? 1 : 0) | (hold.restored ? 2 : 0) | (hold.kafka ? 4 : 0))
    writeChecks(fields, hold.checks)
    if (hold.kafka === undefined) return
    fields.uint64(hold.kafka.firstIndex)
    fields.uint32(hold.kafka.batches)
    fields.uint64(hold.kafka.records)
    fields.uint32(hold.kafka.released)
  },
  read: (fields) => {
    const hold = {
      id: fields.hex128(),
      owner: readOwner(fields),
      startedMs: fields.uint64(),
      order: fields.uint64(),
      places: fields.list((from) => (from.uint8() === 0 ? undefined : readPlace(from))),
      ...readFromFlags(fields),
    }
    return [hold.id, hold]
  },
}

function readFromFlags(
  fields: FieldReader,
): Pick<Hold, 'committed' | 'restored' | 'checks' | 'kafka'> {
  const flags = fields.uint8()
  return {
    committed: (flags & 1) !== 0,
    restored: (flags & 2) !== 0,
    checks: readChecks(fields),
    ...((flags & 4) !== 0 && { kafka: readKafkaCounts(fields) }),
  }
}

function readKafkaCounts(fields: FieldReader): KafkaHoldCounts {
  return {
    firstIndex: fields.uint64(),
    batches: fields.uint32(),
    records: fields.uint64(),
    released: fields.uint32(),
  }
}

/** One held batch of a Kafka transaction. */
interface KafkaBatchRow extends HeldName {
  readonly place: BatchPlace
}

function keyOf(id: string, number: number): string {
  return `${id}/${number}`
}

const kafkaBatchFormat: RowFormat<string, KafkaBatchRow> = {
  bytesOf: () => 20 + placeBytes,
  write: (fields, _key, { id, number, place }) => {
    fields.hex128(id)
    fields.uint32(number)
    writePlace(fields, place)
  },
  read: (fields) => {
    const row = { id: fields.hex128(), number: fields.uint32(), place: readPlace(fields) }
    return [keyOf(row.id, row.number), row]
  },
}

export const holds: PartKind<Holds> = {
  tag: 7,
  entryTypes: [EntryType.compound],
  rowBytesMax: holdBytesMax,
  create: () => new Holds(),
}

const unasked: Checks = { count: 0, timeMs: 0, unanswered: false, lastError: '' }

export class Holds extends TabledPart<'order' | 'heldBytes'> {
  readonly #held = this.table(holdFormat)
  /** The decisions of transactions that no longer hold any batch. */
  readonly #decided = this.table(decisionFormat)
  readonly #decisions = new Decisions(this.#decided, this.table(passedFormat), 0)
  readonly #kafkaBatches = this.table(kafkaBatchFormat)

  constructor(below?: Holds) {
    super({ order: 0, heldBytes: 0 }, below)
  }

  layer(): Holds {
    return new Holds(this)
  }

  get size(): number {
    return this.#held.size
  }
  get passed(): PassedDeadlines {
    return this.#decisions.passed
  }
  get remembered(): number {
    return this.#decided.size
  }
  get heldBytes(): number {
    return this.counters.heldBytes
  }

  /** The number of batches that Kafka transactions hold. */
  get kafkaBatches(): number {
    return this.#kafkaBatches.size
  }

  /** Returns the location of one batch of a transaction, or undefined if it is not held. */
  placeAt(id: string, number: number): BatchPlace | undefined {
    const hold = this.#held.get(id)
    return hold?.kafka ? this.#kafkaBatches.get(keyOf(id, number))?.place : hold?.places[number]
  }

  get(id: string): Hold | undefined {
    return this.#held.get(id)
  }

  all(): Iterable<Hold> {
    return this.#held.values()
  }

  stateOf(id: string): 'open' | 'committed' | 'aborted' | 'unknown' {
    const hold = this.#held.get(id)
    if (hold !== undefined) return hold.committed ? 'committed' : 'open'
    const decision = this.#decided.get(id)
    if (decision === undefined) return 'unknown'
    return decision.commits ? 'committed' : 'aborted'
  }

  /** Returns the batches that are stored at or below this log index. */
  heldThrough(lastIndex: number): HeldName[] {
    const names = [...this.all()].flatMap(({ id, places }) =>
      places.flatMap((place, number) =>
        place && place.index <= lastIndex ? [{ id, number }] : [],
      ),
    )
    for (const { id, number, place } of this.#kafkaBatches.values())
      if (place.index <= lastIndex) names.push({ id, number })
    return names
  }

  checkInvariants(): void {
    let heldBytes = 0
    let kafkaBatches = 0
    for (const { place } of this.#kafkaBatches.values()) heldBytes += weightOf(place)
    for (const { id, places, order, kafka } of this.all()) {
      invariant(kafka ? kafka.released < kafka.batches : places.some(Boolean), 'a hold has a batch')
      if (kafka) kafkaBatches += kafka.batches - kafka.released
      invariant(this.#decided.get(id) === undefined, 'a transaction that has ended holds nothing')
      invariant(order <= this.counters.order, 'the order of a hold was given out')
      for (const place of places) if (place) heldBytes += weightOf(place)
    }
    invariant(kafkaBatches === this.kafkaBatches, 'each batch of a Kafka transaction has a row')
    invariant(heldBytes === this.heldBytes, 'the held bytes are those of the holds')
  }

  override objection({ retiredIndex }: PartStep): string | undefined {
    const passed = retiredIndex === undefined ? undefined : this.heldThrough(retiredIndex)[0]
    return passed && `log start ${retiredIndex} would delete a batch of transaction ${passed.id}`
  }

  override apply(step: PartStep): void {
    super.apply(step)
    if (step.restore === undefined) return
    const halves = [...this.all()].filter(({ owner, committed }) => 'sender' in owner && !committed)
    for (const hold of halves.sort((one, other) => one.order - other.order)) {
      // The time since the backup must not make it unanswered, because later half messages would then overtake it.
      const timeMs = Math.max(hold.startedMs, hold.checks.timeMs) + step.clockJumpMs
      this.#held.set(hold.id, { ...hold, restored: true, checks: { ...hold.checks, timeMs } })
    }
  }

  change(change: HeldChange, step: ChangeStep): string | undefined {
    this.#decisions.follow(change)
    switch (change.kind) {
      case 'hold':
        return this.#hold(change, step)
      case 'kafka-hold':
        return this.#holdForKafka(change, step)
      case 'kafka-empty':
        if (this.stateOf(change.id) !== 'unknown')
          return `empty share of ${change.id}, which is known`
        this.#decided.set(change.id, {
          commits: true,
          isHalf: false,
          timeMs: this.steadyMs(step.appendTimeMs),
        })
        return undefined
      case 'decide':
        return this.#decide(change.id, change.commits, step)
      case 'release':
      case 'carry':
        return change.id === '' ? undefined : this.#copied(change, step)
      case 'hold-delay':
        return this.stateOf(change.id) === 'open' && this.get(change.id)?.places[change.part]
          ? undefined
          : `delay of part ${change.part} of ${change.id}, which is not held`
      case 'activate':
      case 'discard':
        return this.#handOver(change, step)
      case 'check': {
        const hold = this.get(change.id)
        if (hold === undefined || hold.committed) return `check of ${change.id}, which is not open`
        this.#held.set(change.id, { ...hold, checks: change.checks })
        return undefined
      }
      default:
        return undefined
    }
  }

  #hold(change: HeldChange & { kind: 'hold' }, step: ChangeStep): string | undefined {
    const { id, number, parts, owner, batch } = change
    const before = this.get(id)
    if (this.passed.has(id)) return `hold of ${id} after its deadline`
    if (before?.committed || this.#decided.get(id)) return `hold of ${id}, which is decided`
    const places =
      before?.places.slice() ?? new Array<BatchPlace | undefined>(parts).fill(undefined)
    if (number >= places.length || places[number])
      return `part ${number} of ${id} is repeated or out of range`
    places[number] = placeOf(batch, step)
    const startedMs = before?.startedMs ?? step.appendTimeMs
    const order = before?.order ?? this.#nextOrder()
    const checks = before?.checks ?? unasked
    this.#held.set(id, {
      id,
      owner: before?.owner ?? owner,
      startedMs,
      order,
      places,
      committed: false,
      restored: before?.restored ?? false,
      checks,
    })
    this.counters.heldBytes += weightOf(batch.bytes)
    return undefined
  }

  #holdForKafka(change: HeldChange & { kind: 'kafka-hold' }, step: ChangeStep): string | undefined {
    const { id, home, batch } = change
    const before = this.get(id)
    // The deadline may have passed, because the transaction may be prolonged.
    if (before?.committed || this.#decided.get(id)) return `hold of ${id}, which is decided`
    if (before && !before.kafka) return `${id} is not a Kafka transaction`
    const share = before?.kafka ?? { firstIndex: step.index, batches: 0, records: 0, released: 0 }
    const number = share.batches
    this.#kafkaBatches.set(keyOf(id, number), { id, number, place: placeOf(batch, step) })
    this.#held.set(id, {
      id,
      owner: home,
      startedMs: before?.startedMs ?? step.appendTimeMs,
      order: before?.order ?? this.#nextOrder(),
      places: [],
      committed: false,
      restored: false,
      checks: unasked,
      kafka: { ...share, batches: number + 1, records: share.records + batch.count },
    })
    this.counters.heldBytes += weightOf(batch.bytes)
    return undefined
  }

  /**
   * Applies a commit or rollback, or returns why it is invalid. A rollback may arrive before the batches, but
   * a commit may not.
   */
  #decide(id: string, commits: boolean, step: ChangeStep): string | undefined {
    const state = this.stateOf(id)
    if (state !== 'open' && (commits || state !== 'unknown'))
      return `decision of ${id}, which is ${state}`
    const hold = this.get(id)
    if (hold !== undefined && commits) {
      const order = 'topicId' in hold.owner ? this.#nextOrder() : hold.order
      this.#held.set(id, { ...hold, order, committed: true })
      return undefined
    }
    for (const place of hold?.places ?? []) if (place) this.counters.heldBytes -= weightOf(place)
    for (let number = 0; number < (hold?.kafka?.batches ?? 0); number += 1) {
      this.counters.heldBytes -= weightOf(
        required(this.placeAt(id, number), 'an open hold has all its batches'),
      )
      this.#kafkaBatches.delete(keyOf(id, number))
    }
    this.#end(id, hold, step)
    return undefined
  }

  #copied(
    change: HeldChange & { kind: 'release' | 'carry' },
    step: ChangeStep,
  ): string | undefined {
    const { kind, id, number, batch } = change
    const hold = this.get(id)
    const place = this.placeAt(id, number)
    if (!hold || !place || !isCopyOf(batch, place)) return `${kind} of ${id} matches no held batch`
    if (kind === 'release' && !hold.committed) return `release of ${id}, which is not committed`
    if (kind === 'release' && hold.kafka && number !== hold.kafka.released)
      return `release of batch ${number} of ${id} is out of order`
    if (kind === 'release') this.counters.heldBytes -= weightOf(place)
    this.#move(hold, number, kind === 'carry' ? placeOf(batch, step) : undefined, step)
    return undefined
  }

  /** Gives up a delayed record of a committed transaction. After `activate`, delays.ts holds its batch. */
  #handOver(
    change: HeldChange & { kind: 'activate' | 'discard' },
    step: ChangeStep,
  ): string | undefined {
    const { kind, id, part } = change
    const hold = this.get(id)
    const place = hold?.places[part]
    if (!hold?.committed || !place) return `${kind} of ${id} matches no committed batch`
    if (
      change.kind === 'activate' &&
      (change.place.index !== place.index || change.place.position !== place.position)
    )
      return `activate of ${id} names the wrong place`
    this.counters.heldBytes -= weightOf(place)
    this.#move(hold, part, undefined, step)
    return undefined
  }

  /** Sets the place of one batch, and ends the hold if it has no batch left. */
  #move(hold: Hold, part: number, place: BatchPlace | undefined, step: ChangeStep): void {
    const { id, kafka } = hold
    if (kafka !== undefined) {
      if (place !== undefined) {
        this.#kafkaBatches.set(keyOf(id, part), { id, number: part, place })
        return
      }
      this.#kafkaBatches.delete(keyOf(id, part))
      const released = part + 1
      if (released < kafka.batches) this.#held.set(id, { ...hold, kafka: { ...kafka, released } })
      else this.#end(id, hold, step)
      return
    }
    const places = hold.places.with(part, place)
    if (places.some(Boolean)) this.#held.set(hold.id, { ...hold, places })
    else this.#end(hold.id, hold, step)
  }

  #end(id: string, hold: Hold | undefined, { appendTimeMs }: ChangeStep): void {
    const isHalf = hold !== undefined && 'producerGroup' in hold.owner
    this.#held.delete(id)
    this.#decided.set(id, {
      commits: hold?.committed === true,
      isHalf,
      timeMs: this.steadyMs(appendTimeMs),
    })
  }

  #nextOrder(): number {
    this.counters.order += 1
    return this.counters.order
  }

  awaitsTime(nowMs: number): boolean {
    return this.#decisions.awaitsTime(nowMs)
  }

  hasExpired(logTimeMs: number): boolean {
    return this.#decisions.isOldestDue(this.steadyMs(logTimeMs))
  }

  protected sweep(logTimeMs: number): void {
    this.#decisions.sweepOldest(this.steadyMs(logTimeMs))
  }
}
