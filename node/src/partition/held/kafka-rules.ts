// The rules of a participant in Kafka transactions. They differ from those in transaction-rules.ts because a Kafka
// producer does not say how many batches it will send. Its sequence numbers order them and reveal duplicates instead.
// This file does no IO.

import { type Chunks, deadlineOf, type PartitionName, type TransactResult } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { holds } from '../parts/holds.ts'
import type { CompoundDraft } from './compound-draft.ts'
import type { RecentEnds } from './recent-ends.ts'
import {
  fullOf,
  type HoldRefusal,
  judgeRelease,
  unlessBytesFit,
  unlessTopicOpen,
  unlessTransactionFits,
} from './transaction-rules.ts'

/** The transaction that the coordinator has found open for a Produce request. */
export interface OpenKafkaTransaction {
  readonly id: string
  readonly home: PartitionName
  /** Set if the transaction is prolonged. It is the monotonic time at which this node asked the coordinator. */
  readonly lookedUpMs?: number
}

/**
 * Holds a batch whose sequence number is the next one, and returns its provisional offset. That is the offset which
 * the batch gets if nobody else writes to the partition. The caller must have called `draft.reserve` and `tellTime`.
 */
export function judgeKafkaHold(
  { id, home, lookedUpMs }: OpenKafkaTransaction,
  batch: Chunks,
  draft: CompoundDraft,
  config: TopicConfig,
  ends: RecentEnds,
): number | HoldRefusal {
  const table = draft.part(holds)
  const hold = table.get(id)
  const isOpen = hold ? !hold.committed && hold.kafka : table.stateOf(id) === 'unknown'
  const leftMs = deadlineOf(id) - table.passed.nowMs
  const isLate =
    lookedUpMs === undefined
      ? leftMs <= 0 || table.passed.has(id)
      : hold === undefined && ends.mayHaveEnded(id, lookedUpMs)
  // These errors are retriable. The retry asks the coordinator again, which knows how the transaction has ended.
  if (!isOpen || isLate) return later(`transaction ${id} has ended`)
  // The coordinator keeps a prolonged transaction open if the clock is set back, so its batches must be accepted too.
  if (lookedUpMs === undefined && leftMs > limits.deadlineAheadMsMax)
    return later(
      `the deadline is ${leftMs} ms ahead; check the clocks with: quorate cluster status`,
    )
  if (table.remembered >= limits.recentTransactionsMax)
    return later(`the partition remembers ${table.remembered} recent transactions`)
  const refusal =
    unlessTopicOpen(draft) ??
    unlessTransactionFits(id, draft) ??
    unlessBatchFits(table.kafkaBatches) ??
    unlessBytesFit(batch, draft, config)
  if (refusal !== undefined) return refusal
  const offset = draft.nextOffset + (hold?.kafka?.records ?? 0)
  draft.add({ kind: 'kafka-hold', id, home, offset, batch: draft.newBatch(batch) })
  return offset
}

/**
 * Checks a duplicate batch, whose original is in the entry at `index`. Returns an error unless that original belongs to
 * this transaction. A client that reuses the sequence numbers of an aborted transaction must not be told that its
 * records are stored.
 */
export function unlessHeldAlready(
  { id }: OpenKafkaTransaction,
  index: number,
  end: Pick<BatchAdmission, 'part'>,
): HoldRefusal | undefined {
  const table = end.part(holds)
  const share = table.get(id)?.kafka
  if (share !== undefined && index >= share.firstIndex) return undefined
  if (share === undefined && table.stateOf(id) !== 'unknown')
    return later(`transaction ${id} has ended`)
  const detail = 'the batch has the sequence number of a batch in an earlier transaction'
  return { error: 'QUORATE_OUT_OF_ORDER_SEQUENCE', detail }
}

/**
 * Commits this partition's share of a transaction. The commit is logged even if the share is empty, so that a late
 * batch is refused, and so that the verification of a backup can tell an empty share from a lost one.
 */
export function judgeKafkaRelease(
  { id, home }: OpenKafkaTransaction,
  draft: CompoundDraft,
): TransactResult {
  const table = draft.part(holds)
  if (table.stateOf(id) !== 'unknown') return judgeRelease(id, true, draft)
  if (table.remembered >= limits.recentTransactionsMax)
    return fullOf(`it remembers ${table.remembered} recent transactions`)
  draft.add({ kind: 'kafka-empty', id, home })
  return 'committed'
}

function unlessBatchFits(heldBatches: number): HoldRefusal | undefined {
  if (heldBatches < limits.kafkaHeldBatchesMax) return undefined
  return fullOf(`it holds ${heldBatches} batches of Kafka transactions`)
}

/** Returns a retriable error. */
function later(detail: string): HoldRefusal {
  return { error: 'QUORATE_OVERLOADED', detail }
}
