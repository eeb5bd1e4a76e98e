// Keeps the batches of Kafka producers away from clients that cannot read them. Such a batch may exceed `max_payload`,
// or be compressed with snappy or lz4. A client that has not announced feature level 7 in CONNECT gets an error in its
// place, so that it neither loses its connection nor skips records.

import {
  type BatchHeader,
  type Chunks,
  emptyChunks,
  type FetchReply,
  maxPayloadBytes,
  QuorateError,
  sliceChunks,
  splitBatches,
} from '@quorate/protocol'
import { isLz77Format, kafkaLevel, nativeBatchBytesMax } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { errorReply, type WireReply } from './wire.ts'

function readsAllBatches({ clientLevel = 0 }: Caller): boolean {
  return clientLevel >= kafkaLevel
}

/**
 * Truncates a fetch reply before the first batch that the caller cannot read. Returns an error reply if
 * no batch is left.
 */
export function readableFetchReply(reply: FetchReply, caller: Caller): FetchReply {
  if (readsAllBatches(caller)) return reply
  let readableBytes = 0
  for (const { header } of splitBatches(reply.batches)) {
    const reason = whyUnreadable(header)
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

function whyUnreadable(header: BatchHeader): string | undefined {
  const { compression, byteLength } = header
  if (isLz77Format(compression)) return `is compressed with ${compression}`
  return byteLength > nativeBatchBytesMax(header) ? `has ${byteLength} bytes` : undefined
}

/** Returns the reply to `backup-read`, or an error if the caller cannot receive a piece of this size. */
export function backupPieceReply(payload: Chunks, caller: Caller): WireReply {
  if (payload.byteLength <= maxPayloadBytes || readsAllBatches(caller)) return { payload }
  const detail = 'a log entry is larger than 1 MiB; upgrade the quorate command to back it up'
  return errorReply(new QuorateError('QUORATE_UNSUPPORTED', detail))
}
