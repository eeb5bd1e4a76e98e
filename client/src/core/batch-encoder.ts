// Gathered records into an encoded batch under the lane's identity. The only place where sequences
// meet bytes: a batch keeps both for all its attempts.
import type { Compression } from '@quorate/protocol'
import { encodeBatch, QuorateError } from '@quorate/protocol'
import type { Batch, Gathering } from './batch.ts'
import { bundleBytes, needsBundle } from './bundle.ts'
import type { Lane, Numbering } from './lane.ts'
import { type Moment, timed } from './timed-record.ts'

/** Throws QuorateError when the records make no valid batch. `moment`: if any of them has terms. */
export function formBatch(
  lane: Lane,
  numbering: Numbering,
  gathering: Gathering,
  compression: Compression,
  moment: Moment | undefined,
): Batch {
  const { entries } = gathering
  const fields = {
    producerId: numbering.producerId,
    producerEpoch: numbering.epoch,
    baseSequence: numbering.nextSequence,
  }
  const encode = (): Uint8Array => {
    const records = entries.map((entry) => (moment ? timed(entry, moment) : entry).record)
    try {
      return encodeBatch(records, { ...fields, compression })
    } catch (error) {
      // Bytes that do not compress can grow beyond the bound; plain they are within it.
      if (compression === 'none' || !(error instanceof QuorateError)) throw error
      return encodeBatch(records, fields)
    }
  }
  const isBundle = moment !== undefined && entries.some(needsBundle)
  const bytes = isBundle ? bundleBytes(entries, { ...fields, compression }, moment) : encode()
  for (const entry of entries) entry.state = 'sent'
  return {
    topicId: lane.topicId,
    partition: lane.partition,
    entries,
    bytes,
    bundledMs: isBundle ? moment.clusterMs : undefined,
    deadlineMs: entries[0]!.deadlineMs,
    firstSentMs: Number.POSITIVE_INFINITY,
    attempts: 0,
    last: undefined,
    uncertain: false,
    needsSend: true,
    settled: false,
  }
}
