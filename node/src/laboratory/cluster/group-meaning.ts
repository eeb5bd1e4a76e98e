// What a committed entry means to the judge of groups: its readable records, and its changes of cursors,
// also those inside a commit. Previous stop: group-witness.ts; next stop: checkers/group-ledger.ts.
import {
  type Chunks,
  chunksOf,
  decodeBatch,
  decodeLetterCopy,
  holdsLetters,
  readBatchHeader,
} from '@quorate/protocol'
import { changesOf } from '../../partition/held/change-codec.ts'
import { decodeCursorEntry } from '../../partition/parts/cursor-entry.ts'
import { decodeLogStart } from '../../replication/log-start.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { StoredRecord } from '../checkers/group-account.ts'
import type { GroupEntry } from '../checkers/group-ledger.ts'
import { passingValue } from '../plan/plan-consumers.ts'

const decoder = new TextDecoder()

export function meaningOf({ type, term, payload }: LogEntry): GroupEntry {
  if (type === EntryType.cursor) return { term, changes: decodeCursorEntry(payload) }
  if (type === EntryType.logStart) return { term, logStart: decodeLogStart(payload).offset }
  if (type === EntryType.records) return { term, records: recordsOf(payload, false) }
  if (type !== EntryType.compound) return { term }
  const all = changesOf({ payload })
  return {
    term,
    records: all.flatMap((change) => {
      if (change.kind !== 'records' && change.kind !== 'release') return []
      return recordsOf(change.batch.bytes, change.kind === 'release')
    }),
    changes: all.flatMap((change) => {
      return change.kind === 'cursor' ? decodeCursorEntry(chunksOf(change.payload)) : []
    }),
  }
}

function recordsOf(batch: Chunks, wasHeld: boolean): StoredRecord[] {
  const areCopies = holdsLetters(readBatchHeader(batch))
  return decodeBatch(batch).map((stored) => {
    const key = stored.key === null ? undefined : decoder.decode(stored.key)
    const marked = stored.headers.some(
      ({ value }) => value && decoder.decode(value) === passingValue,
    )
    if (!areCopies) return { key, marked }
    const { partition, record, attempts } = decodeLetterCopy(stored)
    return {
      key,
      marked,
      copy: { partition, offset: record.offset, attempts, hasDiedAgain: !wasHeld },
    }
  })
}
