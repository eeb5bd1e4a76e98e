// Keeps batches away from clients that cannot read them. The batch of a Kafka producer may exceed `max_payload`, or be
// compressed with snappy or lz4, which needs feature level 7. A large batch, or one with `LogAppendTime`, needs
// level 8. A client that has not announced that level in CONNECT gets an error in the batch's place, so that it neither
// loses its connection nor skips records.

import {
  type BatchHeader,
  type ChecksReply,
  type Chunks,
  emptyChunks,
  type FetchReply,
  maxPayloadBytes,
  QuorateError,
  readBatchHeader,
  sliceChunks,
  splitBatches,
} from '@quorate/protocol'
import {
  appendTimestampOf,
  isLz77Format,
  kafkaLevel,
  maxFrameBytes,
  maxStoredBatchBytes,
  nativeBatchBytesMax,
  sizeLevel,
  withoutAppendTime,
} from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { errorReply, type WireReply } from './wire.ts'

/**
 * Truncates a fetch reply before the first batch that the caller cannot read. Returns an error reply if
 * no batch is left.
 */
export function readableFetchReply(reply: FetchReply, { clientLevel = 0 }: Caller): FetchReply {
  if (clientLevel >= sizeLevel) return reply
  let readableBytes = 0
  for (const { header } of splitBatches(reply.batches)) {
    const reason = whyUnreadable(header, clientLevel)
    if (reason === undefined) readableBytes += header.byteLength
    else if (readableBytes > 0)
      return { ...reply, batches: sliceChunks(reply.batches, 0, readableBytes) }
    else {
      const detail = `the batch at offset ${header.baseOffset} ${reason}; upgrade the client to read it`
      return { ...reply, error: 'QUORATE_UNSUPPORTED', detail, batches: emptyChunks }
    }
  }
  return reply
}

function whyUnreadable(header: BatchHeader, clientLevel: number): string | undefined {
  const { compression, byteLength } = header
  const knowsKafka = clientLevel >= kafkaLevel
  if (!knowsKafka && isLz77Format(compression)) return `is compressed with ${compression}`
  if (appendTimestampOf(header) !== undefined) return 'has the timestamp type LogAppendTime'
  const bytesMax = knowsKafka ? maxStoredBatchBytes : nativeBatchBytesMax(header)
  return byteLength > bytesMax ? `has ${byteLength} bytes` : undefined
}

/**
 * Removes `LogAppendTime` from the half messages in a reply to `checks`, if the caller cannot read it. Its `check` would
 * otherwise never be called, so the messages would stay undecided. It sees the producer's timestamps instead.
 */
export function readableChecksReply(reply: ChecksReply, { clientLevel = 0 }: Caller): ChecksReply {
  if (clientLevel >= sizeLevel) return reply
  const checks = reply.checks.map((check) => {
    const { batch } = check
    const isStamped =
      batch.byteLength > 0 && appendTimestampOf(readBatchHeader(batch)) !== undefined
    return isStamped ? { ...check, batch: withoutAppendTime(batch) } : check
  })
  return { ...reply, checks }
}

/** Returns the reply to a backup's read, or an error if the caller cannot receive a reply of this size. */
export function backupPieceReply(payload: Chunks, { clientLevel = 0 }: Caller): WireReply {
  const bytesMax = clientLevel >= kafkaLevel ? maxFrameBytes : maxPayloadBytes
  if (payload.byteLength <= bytesMax || clientLevel >= sizeLevel) return { payload }
  const detail = 'a log entry is larger than 1 MiB; upgrade the quorate command to back it up'
  return errorReply(new QuorateError('QUORATE_UNSUPPORTED', detail))
}

/** Returns any reply, or an error if it has a large record that the caller cannot receive. */
export function receivableReply(reply: WireReply, { clientLevel = 0 }: Caller): WireReply {
  const { byteLength } = reply.payload
  if (byteLength <= maxFrameBytes || clientLevel >= sizeLevel) return reply
  const detail = `the reply has ${byteLength} bytes; use a current client library or HTTP to read this record`
  return errorReply(new QuorateError('QUORATE_UNSUPPORTED', detail))
}
