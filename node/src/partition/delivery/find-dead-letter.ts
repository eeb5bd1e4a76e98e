// Finds the copy of a record in `$dlq.<group>` for a trace, at that topic's leader. The dead-letter index
// knows the origin of each dead letter, but replayed records have to be read from the log.

import { decodeLetterCopy, type RecordState } from '@quorate/protocol'
import { compactRecord } from '@quorate/protocol/private'
import { endingAt, noEndings } from '../cursors/endings.ts'
import type { DeadLetterIndex } from '../dead-letters/dead-letter-index.ts'
import type { RecordOfGroup } from '../inspection/attempt-log.ts'
import type { StateHere } from '../inspection/inspection.ts'
import { cursors } from '../parts/cursors.ts'
import { deadLetterAt, deadLetterFields } from '../parts/dead-letter-rows.ts'
import { LogScanner, readRecord } from '../reading/log-reads.ts'
import type { LedGroup } from './local-groups.ts'

/**
 * The result of a search. `state` is absent if the search gave up, because there were too many replayed
 * records or one was unreadable.
 */
export interface FoundDeadLetter extends StateHere {
  readonly copyOffset?: number | undefined
}

const replayedReadMax = 20_000

/**
 * Finds a record's copy in `$dlq.<group>`. `done` gets undefined unless a copy is still a dead letter, or was
 * replayed and is not settled yet.
 */
export function findDeadLetter(
  deadLetterIndex: DeadLetterIndex,
  replays: LedGroup | undefined,
  record: RecordOfGroup,
  done: (found: FoundDeadLetter | undefined) => void,
): void {
  const copyOffset = deadCopyOf(deadLetterIndex, record)
  if (copyOffset !== undefined) {
    readRecord(deadLetterIndex.leadership, copyOffset, (_error, stored) => {
      const copy = stored && decodeLetterCopy(stored)
      const failed = copy && { attempts: copy.attempts, error: copy.error }
      done({ state: 'dead-letter', copyOffset, ...failed })
    })
  } else if (replays === undefined) done(undefined)
  else findReplayed(deadLetterIndex, replays, record, done)
}

/** Returns what became of a dead letter that arrived here, but for which `findDeadLetter` finds no copy. */
export function endOfDeadLetter(
  { leadership, deadLetters }: DeadLetterIndex,
  { groupId, partition, offset }: RecordOfGroup,
): RecordState {
  const ending = endingAt(deadLetters.tallyOf(groupId, partition).endings ?? noEndings, offset)
  if (ending !== 'settled') return ending === 'moved' ? 'unknown' : ending
  // The record was replayed. If retention has deleted any replayed records, it may have been among them.
  return leadership.machine.part(cursors).get(groupId)?.lost === 0 ? 'settled' : 'unknown'
}

function deadCopyOf(
  { deadLetters }: DeadLetterIndex,
  { groupId, partition, offset }: RecordOfGroup,
): number | undefined {
  if (deadLetters.tallyOf(groupId, partition).dead === 0) return undefined
  for (const { fields } of deadLetters.pages()) {
    // Search the raw array, because creating objects for a million dead letters would block the event loop.
    for (let at = fields.indexOf(offset); at !== -1; at = fields.indexOf(offset, at + 1)) {
      const row = deadLetterAt(fields, at - (at % deadLetterFields))
      if (
        row.groupId === groupId &&
        row.originPartition === partition &&
        row.originOffset === offset
      )
        return row.offset
    }
  }
  return undefined
}

function findReplayed(
  { leadership }: DeadLetterIndex,
  replays: LedGroup,
  wanted: RecordOfGroup,
  done: (found: FoundDeadLetter | undefined) => void,
): void {
  const reading = new LogScanner(leadership)
  let left = replayedReadMax
  /** Returns the result of the search, or an offset whose batch must be read before it can continue. */
  const search = (from: number): number | FoundDeadLetter | undefined => {
    const { passed } = replays.inspect().cursor
    const end = leadership.machine.nextOffset
    for (
      let offset = passed.nextMissing(from);
      offset < end;
      offset = passed.nextMissing(offset + 1)
    ) {
      const records = reading.at(offset)?.records
      left -= 1
      if (left < 0) return {}
      if (records === undefined) return offset
      const { partition, record } = decodeLetterCopy(compactRecord(records, offset))
      if (partition === wanted.partition && record.offset === wanted.offset)
        return { ...replays.inspect().stateOf(offset, records), copyOffset: offset }
    }
    return undefined
  }
  const goOn = (from: number): void => {
    const found = search(from)
    if (typeof found !== 'number') done(found)
    else reading.read(found, (error) => (error ? done({}) : goOn(found)))
  }
  goOn(0)
}
