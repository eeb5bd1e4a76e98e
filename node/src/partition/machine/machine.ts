// The pure state machine that every replica of a partition runs over committed entries. It holds the next
// offset, the log start, the segment boundaries and the parts (part.ts). admission.ts validated each entry when
// it was appended, and `apply` repeats that work and must agree. The machine uses no clock, no files and no
// Raft. Applying a write here is the last step before its reply.

import { type BatchHeader, QuorateError, readBatchHeader } from '@quorate/protocol'
import { OffsetGaps, topicOptions } from '@quorate/protocol/private'
import type { LogPoint } from '@quorate/raft'
import type { ClusterLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { type InvariantChecker, outOfBounds } from '../../observe/invariants.ts'
import { MachineDisagreement } from '../../replication/disagreement.ts'
import { LogProgress, type RollPoint, type SegmentRule } from '../../replication/log-progress.ts'
import { decodeLogStart, type LogStart } from '../../replication/log-start.ts'
import type { StateReader } from '../../replication/state-intake.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { FrozenState } from '../../storage/storage.ts'
import { type Alteration, alteration } from '../parts/alteration.ts'
import { changesOf, isReadable } from '../parts/change-codec.ts'
import { floor } from '../parts/floor.ts'
import { type GapsPart, gaps } from '../parts/gaps.ts'
import type { ChangeBatch, HeldChange } from '../parts/held-change.ts'
import { type Kept, kept } from '../parts/kept.ts'
import type { ChangeStep, Part, PartKind, PartStep } from '../parts/part.ts'
import { partKinds } from '../parts/part-kinds.ts'
import { decodeRestore, type Restore } from '../parts/restore-entry.ts'
import { encodeMachine, MachineDecoder, type MachineState } from './machine-codec.ts'

export interface ApplyResult {
  readonly index: number
  /** The first offset of the entry's records, or −1 if it has none. */
  readonly baseOffset: number
  /** The high watermark once this entry is applied. */
  readonly nextOffset: number
  /** Whether a segment ends with this entry. The state after it must then be checkpointed. */
  readonly roll: boolean
  /** The new log start, if this entry has moved it. */
  readonly logStart: LogStart | undefined
  /** What each `Part` of the state returned for this entry. Read it with `resultOf`. */
  readonly ofParts: readonly unknown[]
}

const typicalRowBytes = 64

/** The entry types that concern the log itself, and that no `Part` of the state owns. */
const logEntryTypes: readonly EntryType[] = [
  EntryType.termStart,
  EntryType.configuration,
  EntryType.logStart,
]

/** The entry types that make up nearly all of a log. An empty part that owns neither is not called for them. */
function isFrequent(type: EntryType): boolean {
  return type === EntryType.records || type === EntryType.cursor
}

function placesOf(kinds: readonly PartKind[]): readonly number[] {
  const places: number[] = []
  for (const [place, { tag }] of kinds.entries()) places[tag] = place
  return places
}

const usualPlaces = placesOf(partKinds)

export class PartitionMachine {
  readonly #rule: SegmentRule
  readonly #kinds: readonly PartKind[]
  readonly #log: LogProgress
  /** One part of each kind, in the order of `#kinds`. */
  readonly #parts: readonly Part[]
  /** The position in `#parts` for each tag. */
  readonly #places: readonly number[]
  /** The positions of the parts that take frequent entries. Any other entry or change resets it, because it may fill a part. */
  #busyPlaces: readonly number[] | undefined
  /** The element of `#parts` that has the gaps, if `#kinds` includes it. */
  readonly #gaps: GapsPart | undefined
  /** The element of `#parts` that has the survivors of compaction, if `#kinds` includes it. */
  readonly #kept: Kept | undefined
  /** The compound entry whose changes a leader is adding one by one. */
  #compound: CompoundStep | undefined
  #stateBytes = 0

  /** Without `state` the machine starts empty. All replicas must use the same `rule` and `kinds`. */
  constructor(rule: SegmentRule, kinds: readonly PartKind[] = partKinds, state?: MachineState) {
    this.#rule = rule
    this.#kinds = kinds
    this.#places = kinds === partKinds ? usualPlaces : placesOf(kinds)
    this.#log = new LogProgress(rule, state?.log)
    this.#parts = state?.parts ?? kinds.map((kind) => kind.create())
    this.#gaps = this.#placeOf(gaps) === -1 ? undefined : this.part(gaps)
    this.#kept = this.#placeOf(kept) === -1 ? undefined : this.part(kept)
    this.#log.rule = this.altered ?? rule
  }

  static reader(
    rule: SegmentRule,
    kinds: readonly PartKind[] = partKinds,
  ): StateReader<PartitionMachine> {
    const decoder = new MachineDecoder(kinds)
    return {
      read: (bytes) => decoder.read(bytes),
      finish: () => new PartitionMachine(rule, kinds, decoder.finish()),
    }
  }

  /** Takes a snapshot. Replicas with the same entries and feature level produce the same bytes. */
  freeze(level: Pick<ClusterLevel, 'has'>): FrozenState {
    return encodeMachine({ log: this.#log.state(), parts: this.#parts }, this.#kinds, level)
  }

  /**
   * Returns a copy-on-write overlay that can apply entries ahead of this machine. This machine must later
   * apply the same ones.
   */
  layer(): PartitionMachine {
    const parts = this.#parts.map((part) => part.layer())
    return new PartitionMachine(this.#rule, this.#kinds, { log: this.#log, parts })
  }

  /** Returns a part for reading. Only the machine may modify it. */
  part<Kind extends Part>(kind: PartKind<Kind>): Kind {
    return this.#parts[this.#placeOf(kind)] as Kind
  }

  resultOf<Result>(kind: PartKind<Part<Result>>, { ofParts }: ApplyResult): Result {
    return ofParts[this.#placeOf(kind)] as Result
  }

  #partAt(place: number): Part {
    return this.#parts[place] ?? outOfBounds()
  }

  #placeOf({ tag }: PartKind): number {
    return this.#places[tag] ?? -1
  }

  /** The latest change of the topic's settings that the log has recorded. */
  get altered(): Alteration | undefined {
    return this.#placeOf(alteration) === -1 ? undefined : this.part(alteration).last
  }
  get applied(): LogPoint {
    return this.#log.applied
  }
  /** The offset of the next record. In the applied machine, this is the high watermark. */
  get nextOffset(): number {
    return this.#compound?.offset ?? this.#log.nextOffset
  }
  /** The ranges of offsets that restores have skipped. No record has such an offset. */
  get gaps(): OffsetGaps {
    return this.#gaps?.gaps ?? OffsetGaps.none
  }
  /** The append time of the last applied entry, which is the partition's log time. */
  get lastAppendTimeMs(): number {
    return this.#log.lastAppendTimeMs
  }
  /** The append time of the last applied records, or 0 before the first. */
  get lastRecordsTimeMs(): number {
    return this.#log.lastRecordsTimeMs
  }
  get logStart(): RollPoint {
    return this.#log.logStart
  }
  /**
   * The first offset that a fetch can read. It is the start of the log, an earlier offset if compaction has kept older
   * records, or a later one set by DeleteRecords. A native group may still receive its unsettled records below it.
   */
  get readableFrom(): number {
    const deletedBelow = this.#placeOf(floor) === -1 ? 0 : this.part(floor).offset
    const start = this.#kept?.end ? this.#kept.start : this.#log.logStart.offset
    return Math.max(start, deletedBelow)
  }
  /**
   * Counts the readable records at or after `offset`. If `offset` is below `Kept.end`, it counts all survivors, so such
   * an offset should be the first readable one.
   */
  recordsFrom(offset: number): number {
    const { end = 0, records = 0 } = this.#kept ?? {}
    return (
      (offset < end ? records : 0) +
      this.gaps.recordsBetween(Math.max(offset, end), this.nextOffset)
    )
  }
  /** The segment boundaries after the log start, oldest first. */
  get rolls(): readonly RollPoint[] {
    return this.#log.rolls
  }
  get segmentRoomBytes(): number {
    return this.#log.segmentRoomBytes
  }
  /** End of the last closed segment. */
  get lastRoll(): RollPoint {
    return this.#log.lastRoll
  }
  /**
   * The payload bytes of all entries ever applied. Subtract `logStart.logBytes` to get the size of the retained
   * ones.
   */
  get logBytes(): number {
    return this.#log.logBytes
  }

  /** The size of the state without the producer table, as of the last call of `apply`. It is 0 before the first. */
  get stateBytes(): number {
    return this.#stateBytes
  }

  checkInvariants(checker: InvariantChecker): void {
    for (const part of this.#parts) checker.check(part, part.byteLength / typicalRowBytes)
  }

  /** Applies one change of the compound entry that a leader is building. Throws like `apply`. */
  change(change: HeldChange, appendTimeMs: number): void {
    this.#busyPlaces = undefined
    this.#compound ??= this.#beginCompound(appendTimeMs)
    this.#compound.obey(change)
  }

  /**
   * Applies an entry, or throws MachineDisagreement. After a throw the machine is unchanged, unless
   * the entry was a compound one, which leaves it unusable.
   */
  apply(entry: LogEntry): ApplyResult {
    const log = this.#log
    log.check(entry)
    const header = entry.type === EntryType.records ? headerOf(entry) : undefined
    const logStart = entry.type === EntryType.logStart ? logStartOf(entry) : undefined
    if (logStart !== undefined) log.checkLogStart(entry, logStart)
    const restore = entry.type === EntryType.restore ? restoreOf(entry) : undefined
    const startOffset = Math.max(log.logStart.offset, logStart?.offset ?? 0)
    const step = {
      entry,
      header,
      restore,
      gaps: restore === undefined ? this.gaps : this.#gapsUpTo(restore.offset),
      clockJumpMs: (logStart ?? restore)?.calendarJumpMs ?? 0,
      startOffset,
      isCompacted: this.#kept?.covers(startOffset) ?? false,
      endOffset: log.nextOffset,
      floor: logStart?.floor,
      retiredIndex: logStart && logStart.index > log.logStart.index ? logStart.index : undefined,
    }
    const places = this.#placesFor(entry.type)
    const objection = this.#objection(step, places)
    if (objection !== undefined) throw new MachineDisagreement(entry.index, objection)

    if (entry.type === EntryType.compound) this.#applyChanges(entry)
    if (step.clockJumpMs !== 0) log.jump(step.clockJumpMs)
    const moved = logStart !== undefined && log.begin(logStart)
    const ofParts: unknown[] = new Array((places.at(-1) ?? 0) + 1)
    for (const place of places) ofParts[place] = this.#partAt(place).apply(step)
    if (entry.type === EntryType.alteration) log.rule = this.altered ?? this.#rule
    // A gap is skipped before `advance`, which would take it for new records and make the segment look newer.
    if (restore !== undefined) log.nextOffset = restore.offset
    const nextOffset = Math.max(log.nextOffset, entry.nextOffset)
    this.#stateBytes = this.#stateBytesOf(places)
    const roll = log.advance(entry, nextOffset, logStart?.roll === true, this.#segmentBytesMin)
    const { index, baseOffset } = entry
    return { index, baseOffset, nextOffset, roll, logStart: moved ? logStart : undefined, ofParts }
  }

  /** Returns the positions of the parts that must see an entry of this type. All other parts are empty. */
  #placesFor(type: EntryType): readonly number[] {
    if (!isFrequent(type)) {
      this.#busyPlaces = undefined
      return this.#parts.map((_, place) => place)
    }
    this.#busyPlaces ??= this.#kinds.flatMap(({ entryTypes }, place) =>
      entryTypes.some(isFrequent) || this.#partAt(place).byteLength > 0 ? [place] : [],
    )
    return this.#busyPlaces
  }

  #gapsUpTo(offset: number): OffsetGaps {
    return new OffsetGaps([...this.gaps.all, { from: this.#log.nextOffset, to: offset }])
  }

  #beginCompound(appendTimeMs: number): CompoundStep {
    return new CompoundStep(this.#log, this.#parts, this.gaps, appendTimeMs, this.#kept)
  }

  #applyChanges(entry: LogEntry): void {
    const compound = this.#compound ?? this.#beginCompound(entry.appendTimeMs).obeyAll(entry)
    this.#compound = undefined
    // Held batches also update the segment's age. Otherwise a segment with only such batches would expire
    // immediately, and they would be copied to the end of the log again and again.
    if (compound.position > 0) this.#log.lastRecordsTimeMs = entry.appendTimeMs
  }

  #objection(step: PartStep, places: readonly number[]): string | undefined {
    const { entry, header } = step
    const isOfPart = this.#kinds.some(({ entryTypes }) => entryTypes.includes(entry.type))
    if (!isOfPart && !logEntryTypes.includes(entry.type)) {
      return `entry type ${entry.type} is not valid in a partition`
    }
    let objection = header && wrongStampOf(entry, header, this.#log.nextOffset)
    for (const place of places) objection ??= this.#partAt(place).objection(step)
    return objection
  }

  /** The producer table is left out: its size is bounded, and replicas at feature level 1 do not count it. */
  #stateBytesOf(places: readonly number[]): number {
    let stateBytes = 0
    for (const place of places) if (place > 0) stateBytes += this.#partAt(place).byteLength
    return stateBytes
  }

  /** The minimum segment size, which grows with the state because each segment ends with a checkpoint. */
  get #segmentBytesMin(): number {
    return Math.min(this.#stateBytes * limits.logBytesPerStateByte, topicOptions.segmentBytes.max)
  }
}

function logStartOf(entry: LogEntry): LogStart {
  try {
    return decodeLogStart(entry.payload)
  } catch (cause) {
    throw new MachineDisagreement(entry.index, 'unreadable log start', cause)
  }
}

function restoreOf(entry: LogEntry): Restore {
  try {
    return decodeRestore(entry.payload)
  } catch (cause) {
    throw new MachineDisagreement(entry.index, 'unreadable restore entry', cause)
  }
}

function headerOf(entry: LogEntry): BatchHeader {
  try {
    return readBatchHeader(entry.payload)
  } catch (cause) {
    if (!(cause instanceof QuorateError)) throw cause
    throw new MachineDisagreement(entry.index, cause.message, cause)
  }
}

/** Returns what is wrong with the offsets or the epoch that the leader stamped, if anything. */
function wrongStampOf(
  entry: LogEntry,
  header: BatchHeader,
  nextOffset: number,
): string | undefined {
  const { baseOffset, lastOffsetDelta, leaderEpoch } = header
  if (baseOffset !== nextOffset) return `base offset ${baseOffset} should be ${nextOffset}`
  if (entry.baseOffset !== baseOffset || entry.nextOffset !== baseOffset + lastOffsetDelta + 1) {
    return `offsets ${entry.baseOffset}..${entry.nextOffset} do not match the batch`
  }
  if (leaderEpoch !== entry.term) return `leader epoch ${leaderEpoch} is not term ${entry.term}`
  return undefined
}

/**
 * Applies the changes of one compound entry to all parts, and tracks the location of each batch. A leader
 * passes one change at a time while it builds the entry, and a replica passes the whole entry. Both change
 * their tables in the same order.
 */
class CompoundStep implements ChangeStep {
  readonly index: number
  readonly appendTimeMs: number
  readonly startOffset: number
  readonly isCompacted: boolean
  readonly endOffset: number
  readonly gaps: OffsetGaps
  offset: number
  position = 0
  readonly #parts: readonly Part[]

  constructor(
    log: LogProgress,
    parts: readonly Part[],
    gaps: OffsetGaps,
    appendTimeMs: number,
    survivors: Kept | undefined,
  ) {
    this.isCompacted = survivors?.covers(log.logStart.offset) ?? false
    this.gaps = gaps
    this.index = log.applied.index + 1
    this.appendTimeMs = appendTimeMs
    this.startOffset = log.logStart.offset
    this.endOffset = log.nextOffset
    this.offset = log.nextOffset
    this.#parts = parts
  }

  /** Applies one change. Throws MachineDisagreement if any `Part` of the state rejects it. */
  obey(change: HeldChange): void {
    for (const part of this.#parts) {
      const objection = part.change?.(change, this)
      if (objection !== undefined) throw new MachineDisagreement(this.index, objection)
    }
    if (!('batch' in change)) return
    if (isReadable(change)) this.offset += change.batch.count
    else this.position += change.batch.bytes.byteLength
  }

  /** Applies all changes of an entry and checks its offsets. Throws MachineDisagreement. */
  obeyAll(entry: LogEntry): this {
    try {
      for (const change of changesOf(entry)) {
        if ('batch' in change && isReadable(change)) this.#checkStamps(change.batch, entry.term)
        this.obey(change)
      }
    } catch (cause) {
      if (cause instanceof MachineDisagreement || !(cause instanceof QuorateError)) throw cause
      throw new MachineDisagreement(this.index, cause.message, cause)
    }
    const [from, to] = this.offset > this.endOffset ? [this.endOffset, this.offset] : [-1, -1]
    if (entry.baseOffset === from && entry.nextOffset === to) return this
    throw new MachineDisagreement(
      this.index,
      `offsets ${entry.baseOffset}..${entry.nextOffset} do not match the entry's batches`,
    )
  }

  #checkStamps({ bytes, crc, count }: ChangeBatch, term: number): void {
    const header = readBatchHeader(bytes)
    const isSame =
      header.crc === crc && header.recordCount === count && header.byteLength === bytes.byteLength
    if (isSame && header.baseOffset === this.offset && header.leaderEpoch === term) return
    throw new MachineDisagreement(
      this.index,
      `the batch for offset ${this.offset} does not match its change`,
    )
  }
}
