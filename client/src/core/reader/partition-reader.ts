// The state of a reader in one partition: its position, its end and its fetch. reader.ts drives it.
import type { TimerHandle } from '@quorate/actors'
import type { BatchHeader, Chunks } from '@quorate/protocol'
import type { RetryBackoff } from '../base/backoff.ts'
import type { TopicRoute } from '../cluster/routing.ts'
import type { WatchedRequest } from '../cluster/silence-watch.ts'

/** A batch on its way from a fetch to the reader's caller. */
export interface FetchedBatch {
  readonly topic: string
  readonly partition: number
  readonly header: BatchHeader
  readonly bytes: Chunks
  /** Records before this offset were already delivered or were not requested. */
  readonly fromOffset: number
  /** Records at or after this offset were not requested. */
  readonly endOffset: number
}

/** The reader's position in one partition, and the fetch that is in flight for it. */
export class PartitionReader {
  readonly topic: string
  readonly topicId: number
  readonly partition: number
  readonly backoff: RetryBackoff
  /** The offset of the next fetch, or undefined until it is found. Invariant: it never decreases. */
  position: number | undefined
  /** The offset at which to stop. It is undefined until it is found, and infinite without `untilEnd`. */
  endOffset: number | undefined
  /** Whether the request for the end offset also asks if the topic has more partitions than the route. */
  asksForCounts = false
  /** Whether this partition is read up to `firstEndOffset` before any partition to which the key moved later. */
  precedesOthers = false
  /** The end offset when the reader began. It is looked up only for `untilEnd` and `precedesOthers`. */
  firstEndOffset: number | undefined
  /** The current fetch. Replies to older fetches are dropped, so that no record is repeated. */
  attempt: WatchedRequest | undefined
  /** The size of the batches that have been fetched but not yet taken by the caller. */
  bufferedBytes = 0
  /**
   * Whether `position` came from the cluster rather than from the caller. If so, a leader that reports a lower
   * end offset is probably just lagging, and the fetch is retried for up to `streamStartMs`.
   */
  trusted = false
  /**
   * Whether a node has answered a request for this topic id, which proves that the topic still existed after
   * the reader began.
   */
  confirmed = false
  /** Whether a node did not know this topic id. Either the topic was deleted, or that node is lagging. */
  unknown = false
  /**
   * Whether any batch has been read from this partition. Until then, a reader that starts at the earliest
   * offset may skip records that retention has deleted.
   */
  begun = false
  retryAtMs = 0
  /** When the reader began waiting for a link to the known leader, or undefined if it is not waiting for one. */
  inVainSinceMs: number | undefined
  /** When the leader first reported an end offset below `position`, or undefined if it has not done so. */
  aheadSinceMs: number | undefined
  timer: TimerHandle | undefined
  /** The end offset according to the latest fetch reply. */
  #seenEndOffset: number | undefined
  /** Whether `firstEndOffset` comes from fetch replies, because it was not looked up at the start. */
  #usesSeenEnd = false

  constructor(
    { topic, topicId }: Pick<TopicRoute, 'topic' | 'topicId'>,
    partition: number,
    backoff: RetryBackoff,
  ) {
    this.topic = topic
    this.topicId = topicId
    this.partition = partition
    this.backoff = backoff
  }

  /** Makes the reader finish this partition's known records before it reads a partition that was just added. */
  precedeOthers(): void {
    if (this.precedesOthers) return
    this.precedesOthers = true
    this.#usesSeenEnd = true
    this.firstEndOffset = this.#seenEndOffset
  }

  /** Notes the end offset in a fetch reply. It is undefined if the reply had no records, so the reader is at the end. */
  sawEnd(endOffset: number | undefined): void {
    this.#seenEndOffset = endOffset ?? this.position
    // An empty reply also moves `firstEndOffset` to the position. The end that was reported earlier may lie after a
    // gap, which the position does not pass until a record follows it.
    if (this.#usesSeenEnd && (this.firstEndOffset === undefined || endOffset === undefined))
      this.firstEndOffset = this.#seenEndOffset
  }

  get holdsOthersBack(): boolean {
    return (
      this.precedesOthers &&
      (this.position ?? 0) < (this.firstEndOffset ?? Number.POSITIVE_INFINITY)
    )
  }

  get done(): boolean {
    const { position, endOffset } = this
    return position !== undefined && endOffset !== undefined && position >= endOffset
  }

  /**
   * Advances `position` past a batch. Returns the batch, or undefined if it was already read or starts at or
   * after `endOffset`.
   */
  accept(header: BatchHeader, bytes: Chunks): FetchedBatch | undefined {
    const fromOffset = this.position!
    const endOffset = this.endOffset!
    const nextOffset = header.baseOffset + header.lastOffsetDelta + 1
    if (nextOffset <= fromOffset) return undefined
    this.position = nextOffset
    if (header.baseOffset >= endOffset) return undefined
    this.begun = true
    this.trusted = true
    this.bufferedBytes += bytes.byteLength
    return { topic: this.topic, partition: this.partition, header, bytes, fromOffset, endOffset }
  }
}
