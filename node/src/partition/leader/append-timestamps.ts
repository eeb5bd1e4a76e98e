// Tells a Kafka producer the timestamp that its batch has got in a topic with `LogAppendTime`. As in Kafka, a resend is
// answered with the timestamp of its original. That is read from the log, so the producer table need not store it.

import { type BatchHeader, splitBatches } from '@quorate/protocol'
import { appendTimestampOf } from '@quorate/protocol/private'
import { sectionsOf } from '../../storage/log/compound-entry.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { WriteCommand } from '../interface/partition-message.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { producers } from '../parts/producers.ts'
import type { LeaderContext } from '../service/leader-service.ts'

/**
 * Returns the write with a `respond` that adds the timestamp to a success. Call it before the write is added to the log.
 * The answer to a resend has no timestamp if its original is no longer known.
 */
export function answeringTimestamp(
  write: WriteCommand,
  isResend: boolean,
  admission: BatchAdmission,
  host: LeaderContext['host'],
  logTimeMs: number,
): WriteCommand {
  const { appendTimestampMs } = admission
  if (appendTimestampMs === undefined || !write.wantsTimestamp) return write
  if (!isResend)
    return { ...write, respond: (result) => write.respond({ ...result, appendTimestampMs }) }
  const original = admission.part(producers).judge(write.header, logTimeMs)
  if (original.kind !== 'duplicate' || original.offset < 0) return write
  const { index } = original
  const respond: WriteCommand['respond'] = (result) => {
    if (result.error !== undefined || index < host.log.firstIndex) return write.respond(result)
    host.log.read({ index }, { index, bytes: 1 }, (_error, _previous, [entry]) =>
      write.respond({ ...result, appendTimestampMs: entry && timestampIn(entry, write.header) }),
    )
  }
  return { ...write, respond }
}

/** Returns the timestamp of the entry's batch that has the same producer and sequence number as `resent`. */
function timestampIn({ type, payload }: LogEntry, resent: BatchHeader): number | undefined {
  const batches = type === EntryType.records ? payload : sectionsOf(payload)?.held
  const original = (batches ? splitBatches(batches) : []).find(
    ({ header }) =>
      header.producerId === resent.producerId && header.baseSequence === resent.baseSequence,
  )
  return original && appendTimestampOf(original.header)
}
