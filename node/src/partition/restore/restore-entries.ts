// Builds the entries that a restore appends to a partition's log after those of the backup. They move the offsets, the
// numbers of delayed records and the term past everything that the lost history may have used. The result depends only
// on the arguments, so every machine of the new cluster derives the same log.

import { chunksOf, QuorateError } from '@quorate/protocol'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import { EntryRun } from '../../replication/entry-run.ts'
import { encodeLogStart } from '../../replication/log-start.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import { withFloor } from '../compaction/pass-plan.ts'
import { firstAtRisk, neededBelow } from '../cursors/cursor.ts'
import { CompoundDraft } from '../held/compound-draft.ts'
import { judgeRelease } from '../held/transaction-rules.ts'
import { BatchAdmission } from '../machine/admission.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { encodeCursorChange } from '../parts/cursor-entry.ts'
import { cursors } from '../parts/cursors.ts'
import { delays } from '../parts/delays.ts'
import { holds } from '../parts/holds.ts'
import { kept } from '../parts/kept.ts'
import { encodeRestore, type MovedCount } from '../parts/restore-entry.ts'
import type { SalvageFacts } from './survey.ts'

export interface PartitionRestore {
  /** The topic, as the backup's metadata has it. */
  readonly topic: Pick<TopicMetadata, 'id' | 'name' | 'createdAtMs'>
  readonly partition: number
  readonly restoreTimeMs: number
  /** The time of the backup's cut. For a salvaged backup, it is the latest append time in any of its logs. */
  readonly cutTimeMs: number
  /** The index after which the backup's log begins. The default is the log start that the machine knows. */
  readonly startIndex?: number
  /** The result of comparing the partitions of a salvaged backup. It is undefined for a consistent backup. */
  readonly salvage?: SalvageFacts | undefined
}

export const termsSkipped = 100_000
/** The lost history is assumed to have used fewer offsets than this for each millisecond of the topic's age. */
const offsetsPerMs = 1000
/** The offsets of one more hour are skipped, which allows for a young topic and for small errors of clocks. */
const offsetsSpare = 3_600_000_000
/** Cursors can store offsets below 2^52. A topic reaches this limit at an age of 126 years. */
const offsetMax = 4e15

/**
 * Returns the entries that follow the last one that `machine` has applied. They all have the same term and append
 * time. The machine is not changed. Throws QUORATE_INVALID_ARGUMENT if the restore time gives no usable offset.
 */
export function restoreEntries(machine: PartitionMachine, restore: PartitionRestore): LogEntry[] {
  const { applied, lastAppendTimeMs } = machine
  const used = Math.max(machine.nextOffset, machine.part(delays).nextNumber)
  const offset = restoredOffset(restore, used)
  const delayedNumber = offset
  const term = applied.term + termsSkipped
  const appendTimeMs = Math.max(restore.restoreTimeMs, lastAppendTimeMs)
  const calendarJumpMs = Math.max(0, appendTimeMs - Math.max(restore.cutTimeMs, lastAppendTimeMs))
  const moved = movedCounts(machine, restore)
  const run = new EntryRun(applied, term, appendTimeMs)
  const admission = new BatchAdmission(machine, [], { has: () => true })
  const payload = encodeRestore({ offset, delayedNumber, calendarJumpMs, moved })
  admission.appended(run.addRestore(payload, offset))
  announceStart(machine, restore.startIndex ?? 0, run, admission)
  releaseCommitted(new CompoundDraft(run, admission), restore.salvage?.committed ?? [])
  return run.entries
}

/**
 * Returns the offset at which a partition continues after a restore. Throws QUORATE_INVALID_ARGUMENT unless it is above
 * `used`, the highest offset or number of a delayed record that the partition has reached.
 */
export function restoredOffset(
  restore: Pick<PartitionRestore, 'topic' | 'partition' | 'restoreTimeMs'>,
  used: number,
): number {
  const { topic, partition, restoreTimeMs } = restore
  const offset = offsetAtAge(restoreTimeMs - topic.createdAtMs)
  if (offset > used && offset <= offsetMax) return offset
  const fault = offset <= used ? `is not above ${used}, which it has reached` : 'is too large'
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `cannot restore partition ${topic.name}/${partition}: by the time of the restore it would continue at offset ${offset}, which ${fault}; check the clock of the machine that wrote the cluster plan, and create a new plan`,
  )
}

/** Returns an offset above any that a topic of this age can have reached, even in history that was lost. */
function offsetAtAge(ageMs: number): number {
  return ageMs * offsetsPerMs + offsetsSpare
}

/**
 * Adds the gap with which a new partition of a restored topic begins. `ageMs` is the topic's age when it grew. The lost
 * history may have had a partition with the same number, and users' databases may hold marks for its offsets.
 */
export function addFirstGap(run: EntryRun, ageMs: number): void {
  const offset = Math.min(offsetAtAge(ageMs), offsetMax)
  run.addRestore(
    encodeRestore({ offset, delayedNumber: offset, calendarJumpMs: 0, moved: [] }),
    offset,
  )
}

/** Makes each cursor's count of moved dead letters equal to what its dead-letter queue will have received. */
function movedCounts(machine: PartitionMachine, restore: PartitionRestore): MovedCount[] {
  const { topic, partition, salvage } = restore
  return (salvage?.deadLetters ?? [])
    .filter((each) => each.topicId === topic.id && each.partition === partition)
    .map(({ groupId, arrived, startsAtEnd }) => {
      const startOffset = startsAtEnd ? machine.nextOffset : machine.logStart.offset
      return { groupId, count: arrived, startOffset }
    })
}

/**
 * Moves the machine's log start to where the log really begins. They differ in a salvaged log that ends before the entry
 * which moved its start, such as that of a replica that was catching up. The groups skip the deleted records.
 */
function announceStart(
  machine: PartitionMachine,
  startIndex: number,
  run: EntryRun,
  admission: BatchAdmission,
): void {
  if (startIndex <= machine.logStart.index) return
  // A machine forgets its oldest segment ends if it has very many, and the log then starts at the next one.
  const start = machine.rolls.find(({ index }) => index >= startIndex)
  const { index, offset, chain } = required(start, 'a log begins at the end of a segment')
  for (const cursor of admission.part(cursors).all()) {
    if (firstAtRisk(cursor) >= offset) continue
    const lost = neededBelow(cursor, offset)
    const change = encodeCursorChange({ kind: 'overtake', groupId: cursor.groupId, offset, lost })
    admission.appended(run.add(EntryType.cursor, chunksOf(change)))
  }
  const logStart = withFloor({ index, offset, chain }, machine, admission.part(kept))
  admission.appended(run.add(EntryType.logStart, encodeLogStart(logStart)))
}

/**
 * Commits the transactions that are undecided here although their commit survived elsewhere, in the order in which
 * they arrived. Their coordinator may have lost or forgotten the commit, and would then have them aborted.
 */
function releaseCommitted(draft: CompoundDraft, ids: readonly string[]): void {
  const found = ids.flatMap((id) => draft.part(holds).get(id) ?? [])
  const open = found.filter(({ committed, owner }) => !committed && 'topicId' in owner)
  for (const { id } of open.sort((one, other) => one.order - other.order)) {
    draft.reserve(0)
    judgeRelease(id, true, draft)
  }
  draft.seal()
}
