// Single records of a leader's log, for people: dead letters, and the keys that stop a group. Keeps
// nothing; what is handed out comes from partition-batches.ts.

import { type DecodedRecord, QuorateError } from '@quorate/protocol'
import { batchesOf } from '../../storage/log/compound-entry.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'
import type { Leadership } from '../leader-service.ts'
import { readFailure } from '../read-failure.ts'
import { walked } from './partition-batches.ts'

/** Neither record nor error: its batch cannot be decoded. */
export function readRecord(
  leadership: Leadership,
  offset: number,
  done: (error?: QuorateError, record?: DecodedRecord) => void,
): void {
  readEntry(leadership, offset, (error, entry) => {
    const batch = entry && batchesOf(entry).find(({ nextOffset }) => nextOffset > offset)
    done(error, batch && walked(batch)?.recordAt(offset))
  })
}

export function readEntry(
  { host, runLater }: Leadership,
  offset: number,
  done: (error?: QuorateError, entry?: LogEntry) => void,
): void {
  host.log.read({ offset }, { index: host.applied, bytes: 1 }, (error, _previous, [entry]) => {
    runLater(() => {
      if (error !== undefined) done(new QuorateError(readFailure(error, host), error.message))
      else if (entry === undefined)
        done(new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', `${offset}`))
      else done(undefined, entry)
    })
  })
}
