// The interfaces between the partition machine and its parts. A part remembers one aspect of the
// log, such as producers and their sequence numbers, and has its own section in the checkpoint. To
// add one, write a file in parts/ and list it in part-kinds.ts. machine.ts calls the parts, and
// machine-codec.ts frames their sections.

import type { BatchHeader, FieldReader, FieldWriter } from '@quorate/protocol'
import type { OffsetGaps } from '@quorate/protocol/private'
import type { EntryType, LogEntry } from '../../storage/log/log-entry.ts'
import type { HeldChange } from './held-change.ts'
import type { Restore } from './restore-entry.ts'

/** A log entry, with the values that the machine has derived from it. */
export interface PartStep {
  readonly entry: LogEntry
  /** The header of the batch, if this is a `records` entry. */
  readonly header: BatchHeader | undefined
  /** How far the wall clock jumped ahead before this entry, usually 0. A jump must not make anything expire. */
  readonly clockJumpMs: number
  /** The first offset that the log has an entry for, once this entry is applied. */
  readonly startOffset: number
  /** True if compaction has kept the surviving records below `startOffset`. */
  readonly isCompacted?: boolean
  /** The end offset of the log before this entry. */
  readonly endOffset: number
  /** The offsets that restores have skipped, once the entry is applied. */
  readonly gaps: OffsetGaps
  /** The payload, if this is a `restore` entry. */
  readonly restore?: Restore | undefined
  /** If the entry moves the log start, this is the last index that it deletes. */
  readonly retiredIndex?: number | undefined
  /** If the entry deletes records for a client, this is the first offset that stays readable. */
  readonly floor?: number | undefined
}

/** The position of a change within its compound entry. It is valid only during the call. */
export interface ChangeStep
  extends Pick<PartStep, 'startOffset' | 'isCompacted' | 'endOffset' | 'gaps'> {
  readonly index: number
  readonly appendTimeMs: number
  /** The first offset of the change's batch. It applies only to a readable batch. */
  readonly offset: number
  /** The byte position of the change's batch among the entry's held batches. It applies only to a held batch. */
  readonly position: number
}

/** One part of the state, either as applied or as it is at the end of the log. */
export interface Part<Result = unknown> {
  /**
   * The size of the part's rows in a checkpoint. While it is 0, the machine may skip the part for `records` and
   * `cursor` entries, unless the part owns one of these types.
   */
  readonly byteLength: number
  /**
   * Validates an entry without changing anything. Returns why no correct leader could have written it, or
   * undefined if valid.
   */
  objection(step: PartStep): string | undefined
  /**
   * Applies one change of a compound entry, before `apply` is called for the entry. Returns a reason if the
   * change is invalid.
   */
  change?(change: HeldChange, step: ChangeStep): string | undefined
  /** Applies an entry that has passed `objection` in every part. The leader's services receive the result. */
  apply(step: PartStep): Result
  /** Throws if the part's rows contradict each other. Only simulations call it. */
  checkInvariants?(): void
  /**
   * Returns a copy-on-write overlay that can apply entries ahead of this part. This part must later apply the
   * same ones.
   */
  layer(): Part<Result>
  /** Returns a snapshot of the rows, to be written later. It must not be called on a layer. */
  freeze(): Section
  /** Reads the next row of the part's section. Throws a QuorateError if the row is malformed. */
  restore(reader: FieldReader): void
}

export interface Section<Row = unknown> {
  readonly count: number
  readonly byteLength: number
  /** The rows can be iterated more than once. */
  readonly rows: Iterable<Row>
  bytesOf(row: Row): number
  write(writer: FieldWriter, row: Row): void
}

export interface PartKind<Kind extends Part = Part> {
  /** Identifies the part's section and never changes. A new row layout needs a new tag. */
  readonly tag: number
  /**
   * The entry types that belong to this part. Only these entries may create its rows. They are admitted only
   * once the cluster has the part's feature level (level.ts), so older versions never see the part in a
   * checkpoint.
   */
  readonly entryTypes: readonly EntryType[]
  readonly rowBytesMax: number
  /** Creates the part as it is before the first entry. */
  create(): Kind
}
