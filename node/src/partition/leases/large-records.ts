// Decides what a group does with a record of more than 960 KiB. The group delivers it if its topic allows large records,
// and otherwise makes it a dead letter.
//
// A cut (cut-keys.ts) stands for all records of one key in a range of offsets, so every leader must agree on whether it
// includes large ones. The topic's option can change at any time, and therefore cannot decide that. The form of the
// cursor decides it, because that is in the log. With a sparse cursor, a large record enters the window and cuts like any
// other, and is judged when it is due. With the older form, it becomes a dead letter as soon as the scan meets it.
// A cut that began in the older form may span such dead letters, so that rule stays in force below `olderCutsEnd`.

import { maxBatchBytes, QuorateError, replayPartition, type WalkedBatch } from '@quorate/protocol'
import { maxStoredBatchBytes } from '@quorate/protocol/private'
import type { Cursor } from '../cursors/cursor.ts'
import { type ErrorText, errorText } from '../cursors/failures.ts'
import type { ReadyBatch } from '../reading/log-reads.ts'
import type { GroupContext } from './group-context.ts'
import { isFilterable } from './header-filter.ts'

const tooLarge = errorText(
  `too large: a group cannot receive a record of more than ${maxBatchBytes} bytes`,
)
const inflatesTooFar = errorText(`undecodable: it inflates to more than ${maxBatchBytes} bytes`)
const needsOption = errorText(
  `${inflatesTooFar.text}, which the topic's option maxMessageBytes does not allow; read the record from the topic, because it cannot be replayed`,
)

/** Returns true for a large record that a member could receive. */
export function isDeliverableLarge(records: WalkedBatch, offset: number): boolean {
  return records.isTooLarge(offset) && records.isCopyable(offset) && isFilterable(records, offset)
}

/** Returns false if the record's size keeps it out of the window and of every cut. */
export function isTracked(cursor: Cursor, records: WalkedBatch, offset: number): boolean {
  if (!records.isTooLarge(offset)) return true
  // The scan may have made the record a dead letter before the cursor became sparse.
  const isDead = cursor.failures.at(offset)?.dead === true
  const isInSparsePart = cursor.isSparse && offset >= cursor.olderCutsEnd
  return isInSparsePart && !isDead && isDeliverableLarge(records, offset)
}

/**
 * Returns whether the large records of a batch may be delivered and copied. A batch that is large itself proves that the
 * topic has allowed them, so lowering the option later does not turn a backlog into dead letters.
 */
export function mayBeLarge(
  { allowsLargeRecords }: Pick<GroupContext, 'allowsLargeRecords'>,
  batch: ReadyBatch,
): boolean {
  return allowsLargeRecords || batch.bytes.byteLength > maxStoredBatchBytes
}

export function whyTooLarge(records: WalkedBatch, offset: number): ErrorText {
  if (records.byteLengthOf(offset) <= maxStoredBatchBytes) return tooLarge
  return isDeliverableLarge(records, offset) ? needsOption : inflatesTooFar
}

/** Makes a record a dead letter with the next cursor entry, without any attempt to deliver it. */
export function giveUp(context: GroupContext, offset: number, error: ErrorText): void {
  const timeMs = Math.floor(context.logTimeMs())
  const failure = { offset, attempts: 0, crashes: 0, dead: true, timeMs, error }
  context.writer.progressOf(context.group.id).failures.push(failure)
}

/** Returns the error for a consumer that cannot receive its group's next record. `advice` tells the user what to do. */
export function largeRecordError(record: LargeRecord, advice: string): QuorateError {
  const { group, partition, offset, byteLength } = record
  const where =
    partition === replayPartition
      ? 'a replayed dead letter'
      : `the record at offset ${offset} of partition ${partition}`
  const detail = `group ${group} waits for ${where}, which has ${byteLength} bytes; ${advice}`
  return new QuorateError('QUORATE_UNSUPPORTED', detail)
}

export interface LargeRecord {
  readonly group: string
  readonly partition: number
  readonly offset: number
  readonly byteLength: number
}
