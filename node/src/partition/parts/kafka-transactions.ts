// The part of the partition machine that stores each transactional id of Kafka producers with its open transaction. It
// has rows only in `$kafka`. Commits are in commits.ts, like those of all other transactions. The rules are in
// ../kafka/transaction-directory.ts, and kafka-transaction-change.ts defines the fields of the first row. The
// last outcomes of evicted ids are stored by producer id, in the rows of producer-ranges.ts:
//
//   row             = name:string time:uint64 state is-open:uint8 [contents]
//   highest-evicted = producer:uint64

import { heldLimits } from '@quorate/protocol'
import type { KafkaProducerId } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { invariant, required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import { type Row, Table } from '../tables/table.ts'
import type { HeldChange } from './held-change.ts'
import { stringBytes } from './kafka-change.ts'
import {
  contentsBytes,
  idStateBytes,
  outcomes,
  type PendingOffset,
  readContents,
  readIdState,
  type TransactionalIdState,
  type TransactionContents,
  writeContents,
  writeIdState,
} from './kafka-transaction-change.ts'
import type { ChangeStep, PartKind, PartStep } from './part.ts'
import { ProducerRanges, rangeFormat } from './producer-ranges.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

export interface TransactionalIdRow {
  readonly name: string
  /** The time of the last change. */
  readonly timeMs: number
  readonly state: TransactionalIdState
  readonly open: TransactionContents | undefined
}

/** An upper bound on the size of a row without its partitions and offsets. */
const headBytesMax = 1024

export const transactionalIds: PartKind<TransactionalIds> = {
  tag: 22,
  entryTypes: [EntryType.compound],
  rowBytesMax: headBytesMax + 12 * heldLimits.partitions + limits.kafkaPendingOffsetBytesMax,
  create: () => new TransactionalIds({ isUsed: 0 }, undefined),
}

const rowFormat: RowFormat<string, TransactionalIdRow> = {
  bytesOf: ({ name, state, open }) =>
    stringBytes(name) + 9 + idStateBytes(state) + (open ? contentsBytes(open) : 0),
  write: (fields, name, { timeMs, state, open }) => {
    fields.string(name)
    fields.uint64(timeMs)
    writeIdState(fields, state)
    fields.uint8(open ? 1 : 0)
    if (open) writeContents(fields, open)
  },
  read: (fields) => {
    const [name, timeMs, state] = [fields.string(), fields.uint64(), readIdState(fields)]
    const open = fields.uint8() === 0 ? undefined : readContents(fields)
    return [name, { name, timeMs, state, open }]
  },
}

const highestFormat: RowFormat<0, number> = {
  bytesOf: () => 8,
  write: (fields, _key, producerId) => fields.uint64(producerId),
  read: (fields) => [0, fields.uint64()],
}

/** Returns the offsets of both lists. Of those for the same group and partition, only the last remains. */
export function mergedOffsets(
  earlier: readonly PendingOffset[],
  later: readonly PendingOffset[],
): readonly PendingOffset[] {
  if (later.length === 0) return earlier
  const keyOf = ({ group, committed }: PendingOffset): string =>
    `${committed.topicId}/${committed.partition}/${group}`
  return [...new Map([...earlier, ...later].map((each) => [keyOf(each), each])).values()]
}

export class TransactionalIds extends TabledPart<'isUsed'> {
  readonly #rows = this.table(rowFormat)
  readonly #evicted = new ProducerRanges(this.table(rangeFormat))
  /** The highest producer id of any evicted transactional id. The table is empty before the first eviction. */
  readonly #highestEvicted = this.table(highestFormat)

  layer(): TransactionalIds {
    return new TransactionalIds({ isUsed: 0 }, this)
  }

  get size(): number {
    return this.#rows.size
  }
  /** The size of the transactional ids with their open transactions, which `kafkaTransactionBytesMax` limits. */
  get idBytes(): number {
    return this.#rows.byteLength
  }
  /** True if the partition has ever had a transactional id. All of its commits are then those of Kafka transactions. */
  get isUsed(): boolean {
    return this.counters.isUsed > 0
  }

  get(name: string): TransactionalIdRow | undefined {
    return this.#rows.get(name)
  }

  all(): Iterable<TransactionalIdRow> {
    return this.#rows.values()
  }

  /** Returns the oldest row that was set by the table's change `began` or a later one. It must not be called on a layer. */
  firstFrom(began: number): Row<string, TransactionalIdRow> | undefined {
    invariant(this.#rows instanceof Table, 'only the applied rows are scanned')
    return (this.#rows as Table<string, TransactionalIdRow>).firstFrom(began)
  }

  get hasEvicted(): boolean {
    return this.#highestEvicted.size > 0
  }

  /** Returns false if no transactional id with this producer id has ever been evicted. */
  mayHaveEvicted(producerId: number): boolean {
    return producerId <= (this.#highestEvicted.get(0) ?? -1)
  }

  /** Returns how the last transaction of an evicted producer's last epoch has ended, if that is still known. */
  evictedOutcome(producer: KafkaProducerId): TransactionalIdState['outcome'] | undefined {
    const found = this.#evicted.get(producer.producerId)
    if (found?.epoch !== producer.producerEpoch) return undefined
    return outcomes[required(found.values[0], 'an evicted producer is stored with its outcome')]
  }

  /** Returns the row that has been unchanged for longest, if that is at least `idleMs`. */
  idleFor(idleMs: number, logTimeMs: number): TransactionalIdRow | undefined {
    const row = this.#rows.oldest()?.value
    return row && this.steadyMs(logTimeMs) - row.timeMs >= idleMs ? row : undefined
  }

  change(outer: HeldChange, step: ChangeStep): string | undefined {
    if (outer.kind !== 'transactional-id') return undefined
    const { change } = outer
    const { name } = change
    const timeMs = this.steadyMs(step.appendTimeMs)
    this.counters.isUsed = 1
    if (change.kind === 'forget') this.#rows.delete(name)
    else if (change.kind === 'evict') return this.#evict(name, timeMs)
    else if (change.kind === 'set')
      this.#rows.set(name, { name, timeMs, state: change.state, open: undefined })
    else {
      const row = this.#rows.get(name)
      const { id, partitions, offsets } = change.contents
      if (row === undefined || (row.open !== undefined && row.open.id !== id))
        return `transaction ${id} does not belong to its transactional id`
      const open = {
        id,
        partitions: [...(row.open?.partitions ?? []), ...partitions],
        offsets: mergedOffsets(row.open?.offsets ?? [], offsets),
      }
      this.#rows.set(name, { ...row, timeMs, open })
    }
    return undefined
  }

  #evict(name: string, timeMs: number): string | undefined {
    const row = this.#rows.get(name)
    if (row === undefined || row.open !== undefined)
      return 'an evicted transactional id is unknown or has an open transaction'
    const { producerId, producerEpoch: epoch, outcome } = row.state
    this.#rows.delete(name)
    if (!this.mayHaveEvicted(producerId)) this.#highestEvicted.set(0, producerId)
    if (outcome !== 'none')
      this.#evicted.set(producerId, { epoch, values: [outcomes.indexOf(outcome)] }, timeMs)
    return undefined
  }

  /**
   * Applies an entry. A restore entry removes all rows, so that no open transaction can commit. Producers may have kept
   * running, and the epochs that they got after the backup must never become valid again.
   */
  override apply(step: PartStep): void {
    super.apply(step)
    if (step.restore === undefined) return
    for (let row = this.#rows.oldest(); row; row = this.#rows.oldest()) this.#rows.delete(row.key)
    while (this.#evicted.byteLength > 0) this.#evicted.deleteOldest()
    this.#highestEvicted.delete(0)
  }

  /** Only the outcomes of evicted ids expire by themselves. The coordinator logs every other removal. */
  hasExpired(logTimeMs: number): boolean {
    const timeMs = this.#evicted.oldestTimeMs
    if (timeMs === undefined) return false
    return (
      this.#evicted.byteLength > limits.kafkaEvictedIdBytesMax ||
      this.steadyMs(logTimeMs) - timeMs >= limits.kafkaTransactionalIdIdleMs
    )
  }

  protected sweep(): void {
    this.#evicted.deleteOldest()
  }
}
