// The part of the partition machine that stores each transactional id of Kafka producers with its open transaction. It
// has rows only in `$kafka`. Commits are in commits.ts, like those of all other transactions. The rules are in
// ../kafka/transaction-directory.ts, and kafka-transaction-change.ts defines the fields of the row:
//
//   row = name:string time:uint64 state is-open:uint8 [contents]

import { heldLimits } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { HeldChange } from './held-change.ts'
import { stringBytes } from './kafka-change.ts'
import {
  contentsBytes,
  idStateBytes,
  type PendingOffset,
  readContents,
  readIdState,
  type TransactionalIdState,
  type TransactionContents,
  writeContents,
  writeIdState,
} from './kafka-transaction-change.ts'
import type { ChangeStep, PartKind, PartStep } from './part.ts'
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

  layer(): TransactionalIds {
    return new TransactionalIds({ isUsed: 0 }, this)
  }

  get size(): number {
    return this.#rows.size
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

  /**
   * Applies an entry. A restore entry removes all rows, so that no open transaction can commit. Producers may have kept
   * running, and the epochs that they got after the backup must never become valid again.
   */
  override apply(step: PartStep): void {
    super.apply(step)
    if (step.restore === undefined) return
    for (let row = this.#rows.oldest(); row; row = this.#rows.oldest()) this.#rows.delete(row.key)
  }

  /** No row expires by itself. The coordinator logs every removal. */
  hasExpired(): boolean {
    return false
  }

  protected sweep(): void {}
}
