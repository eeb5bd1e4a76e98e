// Reads the stored batch of one record, for the operations that name a record by its offset.

import { QuorateError } from '@quorate/protocol'
import type { LogBrowser } from '../../partition/reading/log-browser.ts'
import { resultOf, type Task } from '../../scheduling/task.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'

/** Reads the batch that has the record at this offset. Throws QUORATE_OFFSET_OUT_OF_RANGE if there is no such record. */
export function* batchAt(log: LogBrowser, offset: number): Task<StoredBatch> {
  const [batch] = yield* resultOf<StoredBatch[]>((resume) =>
    log.read(offset, 1, (error, value) => resume(error === undefined ? { value } : { error })),
  )
  if (batch !== undefined && batch.baseOffset <= offset) return batch
  const detail = `compaction has removed the record at offset ${offset}`
  throw new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail)
}
