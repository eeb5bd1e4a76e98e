// The errors that carry a position in the log as well as a code, so that a program can continue reading
// after that position.
import { QuorateError } from '@quorate/protocol'

/**
 * A stored record could not be decoded, or the topic's schema rejected it. The code is
 * QUORATE_DECODE_FAILED, and `cause` is the original error. To skip the record, start a new stream at
 * `offset + 1`.
 */
export class DecodeFailedError extends QuorateError {
  override readonly name: string = 'DecodeFailedError'
  /** The topic of the record that could not be decoded. */
  readonly topic: string
  /** The partition of the record that could not be decoded. */
  readonly partition: number
  /** The offset of the record that could not be decoded. */
  readonly offset: number

  constructor(topic: string, partition: number, offset: number, cause: unknown) {
    const why = cause instanceof Error ? `: ${cause.message}` : ''
    super('QUORATE_DECODE_FAILED', `${topic}/${partition} offset ${offset}${why}`, { cause })
    this.topic = topic
    this.partition = partition
    this.offset = offset
  }
}

/**
 * A stream asked for an offset that the partition does not hold, because retention has deleted it, it never
 * existed, or a restore from a backup has skipped it. The code is QUORATE_OFFSET_OUT_OF_RANGE.
 */
export class OffsetOutOfRangeError extends QuorateError {
  override readonly name: string = 'OffsetOutOfRangeError'
  /** The topic that was being read. */
  readonly topic: string
  /** The partition that was being read. */
  readonly partition: number
  /** The offset that the stream asked for. */
  readonly offset: number
  /**
   * The offset of the oldest record that the partition still holds. If a restore has skipped `offset`, this is the
   * offset at which the partition continues after that gap.
   */
  readonly startOffset: number
  /** The offset that the partition's next record will get. */
  readonly endOffset: number

  constructor(
    topic: string,
    partition: number,
    offset: number,
    range: { readonly startOffset: number; readonly endOffset: number },
    reason?: string,
  ) {
    const { startOffset, endOffset } = range
    const where = `${topic}/${partition} offset ${offset}; the partition holds offsets ${startOffset} to ${endOffset - 1}`
    const empty = `${topic}/${partition} offset ${offset}; the partition is empty and starts at ${startOffset}`
    const usual = startOffset < endOffset ? where : empty
    const detail =
      reason === undefined ? usual : `${topic}/${partition} offset ${offset}; ${reason}`
    super('QUORATE_OFFSET_OUT_OF_RANGE', detail)
    this.topic = topic
    this.partition = partition
    this.offset = offset
    this.startOffset = startOffset
    this.endOffset = endOffset
  }
}
