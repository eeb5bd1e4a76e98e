// Queues the transactions of one producer. Each begins when there is buffer space for its records,
// and is sent only after the producer's earlier sends to the same partitions.

import { type Compression, QuorateError, recordByteLength } from '@quorate/protocol'
import type { CoreEnvironment } from '../base/environment.ts'
import { Queue } from '../base/queue.ts'
import { Waiters } from '../base/waiters.ts'
import type { TargetPartition } from '../transact/sender.ts'
import type { PartitionShare, TransactionRecord } from '../transact/shares.ts'
import {
  aborted,
  Transaction,
  type TransactionDone,
  type TransactionParts,
} from '../transact/transaction.ts'
import { BufferSpace } from './buffer-space.ts'

/** Lets a transaction wait for the records that its producer has sent before it. */
export interface EarlierSends {
  isSendingTo(target: TargetPartition): boolean
  flush(done: () => void): void
  bufferedBytes(): number
}

export interface Queued {
  readonly transaction: Transaction
  readonly untilMs: number
  readonly sizeBytes: number
  readonly done: TransactionDone
  state: 'waiting' | 'begun' | 'ended'
}

export class TransactionQueue {
  readonly environment: CoreEnvironment
  readonly #parts: TransactionParts
  readonly #sends: EarlierSends
  readonly #compression: Compression
  readonly #space: BufferSpace
  readonly #withoutRoom = new Queue<Queued>()
  /**
   * The transactions that wait for buffer space or for earlier sends. The others enforce their own deadline.
   */
  readonly #waiting: Waiters<Queued>
  #isAdmitting = false

  constructor(
    parts: TransactionParts,
    settings: { readonly compression: Compression; readonly maxBufferedBytes: number },
    sends: EarlierSends,
  ) {
    this.environment = parts.environment
    this.#parts = parts
    this.#sends = sends
    this.#compression = settings.compression
    this.#space = new BufferSpace(settings.maxBufferedBytes, 0)
    this.#waiting = new Waiters(parts.environment.host, (late) => {
      const error =
        late.state === 'waiting'
          ? new QuorateError('QUORATE_OVERLOADED', 'earlier transactions fill `maxBufferedBytes`')
          : aborted(
              "it timed out while waiting for the producer's earlier sends to be acknowledged",
            )
      this.abandon(late)
      late.done(error)
    })
  }

  /** Queues a transaction. `done` is called once, possibly before this returns. */
  add(records: readonly TransactionRecord[], timeoutMs: number, done: TransactionDone): Queued {
    const { host, limits } = this.environment
    let sizeBytes = 0
    for (const record of records) sizeBytes += recordByteLength(record) + limits.recordOverheadBytes
    const queuedBytes = sizeBytes + this.#space.usedBytes + this.#sends.bufferedBytes()
    const { quotas } = this.#parts.connections
    const untilMs = host.monotonicMs() + quotas.transactionTimeoutMs(timeoutMs, queuedBytes)
    const behind = (shares: readonly PartitionShare[], go: () => void): void =>
      this.#behind(queued, shares, go)
    const request = { records, compression: this.#compression, untilMs, behind }
    const transaction = new Transaction(this.#parts, request, (error, readable) => {
      this.#remove(queued)
      done(error, readable)
    })
    const queued: Queued = { transaction, untilMs, sizeBytes, done, state: 'waiting' }
    this.#withoutRoom.push(queued)
    this.#admit()
    if (queued.state === 'waiting') this.#waiting.add(queued)
    return queued
  }

  /** Ends the transaction without calling `done`, and returns its outcome as far as it is known. */
  abandon(queued: Queued): ReturnType<Transaction['abandon']> {
    const outcome = queued.transaction.abandon()
    this.#remove(queued)
    return outcome
  }

  #behind(queued: Queued, shares: readonly PartitionShare[], go: () => void): void {
    if (queued.state === 'ended') return
    if (!shares.some((share) => this.#sends.isSendingTo(share))) {
      go()
      return
    }
    this.#waiting.add(queued)
    this.#sends.flush(() => {
      if (this.#waiting.delete(queued)) go()
    })
  }

  #remove(queued: Queued): void {
    if (queued.state === 'begun') this.#space.release(queued.sizeBytes)
    queued.state = 'ended'
    this.#waiting.delete(queued)
    this.#admit()
  }

  #admit(): void {
    // A transaction that fails synchronously in `begin` re-enters this method.
    if (this.#isAdmitting) return
    this.#isAdmitting = true
    for (let next = this.#withoutRoom.peek(); next !== undefined; next = this.#withoutRoom.peek()) {
      if (next.state === 'waiting' && !this.#space.fits(next.sizeBytes)) break
      this.#withoutRoom.take()
      if (next.state === 'ended') continue
      next.state = 'begun'
      this.#space.take(next.sizeBytes)
      this.#waiting.delete(next)
      next.transaction.begin()
    }
    this.#isAdmitting = false
  }
}
