// A lane is one producer's send queue for one partition. It holds the gathered records, the batches in
// flight, and the producer id, epoch and sequence for the next batch. delivery.ts decides when to send.
import type { TimerHandle } from '@quorate/actors'
import type { RetryBackoff } from '../base/backoff.ts'
import { needsOwnBatch } from '../base/outgoing-record.ts'
import { type Batch, type Entry, type Gathering, newGathering } from './batch.ts'
import { fitsBundle, isDelayed, needsBundle } from './bundle.ts'

export interface Numbering {
  readonly producerId: number
  epoch: number
  nextSequence: number
}

/**
 * A lane that has been idle for this long (one day) starts a new producer epoch, because a partition forgets
 * an idle producer's sequence after a week.
 */
const restMs = 86_400_000

export class Lane {
  readonly topic: string
  readonly topicId: number
  readonly partition: number
  readonly backoff: RetryBackoff
  /**
   * The producer id, epoch and sequence for the next batch. It is undefined while the lane
   * needs a new producer id.
   */
  numbering: Numbering | undefined
  /**
   * The groups of records that are ready to become batches, including those that must be encoded again for a
   * new epoch. They are sent before `open`.
   */
  queue: Gathering[] = []
  /** The group of records to which new records are added, until it is full or becomes a batch. */
  open: Gathering | undefined
  /**
   * The batches in flight, in sequence order. A settled batch stays until all earlier ones are settled, so that
   * it still counts against `batchesInFlight`. That limit exists because a partition can answer retries only
   * for a producer's last 5 batches. Invariant: there are at most `batchesInFlight`, and the first is not
   * settled.
   */
  inFlight: Batch[] = []
  /**
   * Whether the lane needs a new epoch, usually because a failed batch left a gap in the sequence.
   * Nothing is sent until all attempts have ended, and the remaining records are then renumbered.
   */
  renumbering = false
  /** Whether the partition has rejected (fenced) the producer id, so the lane needs a new id, not just a new epoch. */
  fenced = false
  /** Nothing is sent before this time. */
  retryAtMs = 0
  timer: TimerHandle | undefined
  /** Whether the lane is no longer used, because its topic was deleted or has failed. */
  retired = false
  /** Why the last attempt failed. It is reported as the cause if a deadline is missed. */
  lastError: Error | undefined
  /** No record of the lane times out before this time, because the user's produce rate has made the lane wait. */
  sparedUntilMs = 0
  /** When the lane last formed a batch, by the wall clock, which keeps running while the machine sleeps. */
  #usedMs = Number.POSITIVE_INFINITY

  constructor(topic: string, topicId: number, partition: number, backoff: RetryBackoff) {
    this.topic = topic
    this.topicId = topicId
    this.partition = partition
    this.backoff = backoff
  }

  get idle(): boolean {
    return this.inFlight.length === 0 && this.queue.length === 0 && this.open === undefined
  }

  /** When the lane's oldest record times out, or `Infinity` if there is none. */
  get deadlineMs(): number {
    let oldestMs = Number.POSITIVE_INFINITY
    for (const { deadlineMs } of this.unsettled) oldestMs = Math.min(oldestMs, deadlineMs)
    for (const { entries } of this.gatherings) oldestMs = Math.min(oldestMs, entries[0]!.deadlineMs)
    return Math.max(oldestMs, this.sparedUntilMs)
  }

  /** The deadline of the oldest record that is still to be sent, or the largest number if there is none. */
  get unsentDeadlineMs(): number {
    const oldest =
      this.inFlight.find(({ needsSend }) => needsSend) ?? (this.queue[0] ?? this.open)?.entries[0]
    return oldest?.deadlineMs ?? Number.MAX_VALUE
  }

  /** Whether the record would have to wait for the next batch. */
  isFullFor(entry: Entry, maxBatchBytes: number): boolean {
    const { open } = this
    if (open === undefined) return false
    const [first] = open.entries
    if (needsOwnBatch(entry.record, entry.sizeBytes)) return true
    if (first !== undefined && needsOwnBatch(first.record, first.sizeBytes)) return true
    if (open.kind !== 'batch') return !fitsBundle(open, entry, maxBatchBytes)
    return open.sizeBytes + entry.sizeBytes > maxBatchBytes || needsBundle(entry)
  }

  append(entry: Entry, nowMs: number, maxBatchBytes: number, gatherMs: number): void {
    let { open } = this
    if (open !== undefined) {
      if (this.isFullFor(entry, maxBatchBytes) || nowMs - open.sinceMs >= gatherMs) {
        this.queue.push(open)
        open = undefined
      }
    }
    if (open === undefined) {
      open = newGathering(nowMs)
      this.open = open
    }
    open.entries.push(entry)
    open.sizeBytes += entry.sizeBytes
    if (needsBundle(entry) && open.kind !== 'delayed') {
      open.kind = isDelayed(entry) ? 'delayed' : 'bundle'
    }
  }

  /** Moves `open` to `queue` if it is full, so that it can be sent while other batches are in flight. */
  closeIfFull(maxBatchBytes: number): void {
    if (this.open === undefined || this.open.sizeBytes < maxBatchBytes) return
    this.queue.push(this.open)
    this.open = undefined
  }

  /** Removes a record that is not part of a batch yet. */
  remove(entry: Entry): void {
    for (const gathering of this.gatherings) {
      const index = gathering.entries.indexOf(entry)
      if (index === -1) continue
      gathering.entries.splice(index, 1)
      gathering.sizeBytes -= entry.sizeBytes
    }
    this.drop(this.gatherings.filter((gathering) => gathering.entries.length === 0))
  }

  /** All groups of records that have not become batches yet, in order. */
  get gatherings(): readonly Gathering[] {
    return this.open === undefined ? this.queue : [...this.queue, this.open]
  }

  drop(gatherings: readonly Gathering[]): void {
    this.queue = this.queue.filter((each) => !gatherings.includes(each))
    if (this.open !== undefined && gatherings.includes(this.open)) this.open = undefined
  }

  /** Removes and returns the records for the next batch. */
  takeNext(): Gathering | undefined {
    const next = this.queue.shift()
    if (next !== undefined) return next
    const { open } = this
    this.open = undefined
    return open
  }

  get unsettled(): Batch[] {
    return this.inFlight.filter((batch) => !batch.settled)
  }

  resendAll(): void {
    for (const batch of this.inFlight) batch.needsSend = !batch.settled
  }

  /** Removes settled batches from the front of `inFlight`. Call it after settling a batch. */
  trim(): void {
    const first = this.inFlight.findIndex((batch) => !batch.settled)
    this.inFlight = first === -1 ? [] : this.inFlight.slice(first)
  }

  /**
   * Takes the unsettled batches apart, requeues their records in order, and starts the next epoch
   * at sequence 0. Returns the batches that cannot be resent because an earlier attempt may have
   * been applied. While attempts are in flight, it does nothing and returns undefined.
   */
  startNextEpoch(nowMs: number, lastEpoch: number): Batch[] | undefined {
    const open = this.unsettled
    if (open.some((batch) => batch.attempts > 0)) return undefined
    const lost = open.filter((batch) => batch.uncertain)
    const again = open.filter((batch) => !batch.uncertain)
    this.inFlight = []
    this.queue.unshift(...again.map((batch) => newGathering(nowMs, [...batch.entries])))
    for (const { entries } of again) for (const entry of entries) entry.state = 'queued'
    const { numbering } = this
    if (this.fenced || numbering === undefined || numbering.epoch >= lastEpoch) {
      this.numbering = undefined
    } else {
      numbering.epoch += 1
      numbering.nextSequence = 0
    }
    this.fenced = false
    this.renumbering = false
    return lost
  }

  /**
   * Called before each batch. Returns true if the lane needs a new epoch because the partition may have
   * forgotten its sequence during a long idle period. Keeping the old epoch until the partition refuses a batch
   * would be riskier: if that refusal were lost, the batch would fail with an unknown outcome.
   */
  endsRest(wallMs: number): boolean {
    const hasRested = this.inFlight.length === 0 && wallMs - this.#usedMs >= restMs
    this.#usedMs = wallMs
    return hasRested
  }

  /** Whether `count` more records would take the sequence beyond `lastSequence`. */
  needsEpochFor(count: number, lastSequence: number): boolean {
    return this.numbering !== undefined && this.numbering.nextSequence + count > lastSequence
  }
}
