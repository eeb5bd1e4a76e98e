// Decides which unsettled records are not delivered to a group because of its header filter or their time to
// live, and stores the reason. A record that was replayed from parking is exempt from both. The check runs when
// a record enters the window, again before it is handed out, and when an operator parks or forwards it.

import { neverMs, replayPartition, type WalkedBatch } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { type Cursor, type EndKind, parkedPages } from '../cursors/cursor.ts'
import type { GroupContext } from './group-context.ts'
import { isFilterable, type RecordTest, recordTest } from './header-filter.ts'

/**
 * Why the group's filter rejects a record. `displaced` means that a protected filter (an earlier one)
 * matches it, so the record is parked instead of dropped.
 */
export type Refusal = 'filtered' | 'displaced'
export type Unwanted = Refusal | 'expired' | 'unreadable'

interface Tests {
  readonly of: GroupRecord
  readonly isWanted: RecordTest
  readonly ofProtected: readonly RecordTest[]
}

export class Sieve {
  readonly #context: GroupContext
  #tests: Tests | undefined

  constructor(context: GroupContext) {
    this.#context = context
  }

  /** Returns why the group's current filter rejects the record, or undefined if the record passes. */
  refusalOf(records: WalkedBatch, offset: number): Refusal | undefined {
    const { group, partition } = this.#context
    // A replayed dead letter has already passed a filter, and a later filter must not drop it.
    if (group.filter === undefined || partition === replayPartition) return undefined
    if (!isFilterable(records, offset)) return undefined
    if (this.#tests?.of !== group) {
      const ofProtected = (group.protectedFilters ?? []).map(recordTest)
      this.#tests = { of: group, isWanted: recordTest(group.filter), ofProtected }
    }
    if (this.#tests.isWanted(records, offset) || this.#isReplayed(offset)) return undefined
    for (const test of this.#tests.ofProtected) if (test(records, offset)) return 'displaced'
    return 'filtered'
  }

  expiryOf(records: WalkedBatch, offset: number): number {
    const expiryMs = records.expiryOf(offset)
    return expiryMs === neverMs || this.#isReplayed(offset) ? neverMs : expiryMs
  }

  whyUnwanted(records: WalkedBatch, offset: number): Unwanted | undefined {
    const refusal = this.refusalOf(records, offset)
    if (refusal !== undefined) return refusal
    return isExpired(this.#context, this.expiryOf(records, offset)) ? 'expired' : undefined
  }

  #isReplayed(offset: number): boolean {
    return !this.#context.cursor.unreplayed.has(offset)
  }
}

/**
 * Returns whether a record's ttl has expired. It uses cluster time, which is what clients see, because log time
 * may be far ahead.
 */
export function isExpired(context: GroupContext, expiryMs: number): boolean {
  return expiryMs !== neverMs && expiryMs <= context.clusterTimeMs()
}

/**
 * Returns the reason to store for a record that is not delivered. One that was parked or a dead letter until a
 * reset is `displaced`, instead of filtered or expired. A `displaced` record is normally parked,
 * but counts as `lost` if the cursor has no room for that, so that delivery continues. Unsettled records
 * take none of that room, because their own limit is higher and they could otherwise fill it alone.
 */
export function endKindOf(cursor: Cursor, why: Unwanted, offset: number): EndKind {
  if (why === 'unreadable' || (why !== 'displaced' && cursor.unprotected.has(offset))) return why
  return parkedPages(cursor) >= limits.scatteredPagesMax ? 'lost' : 'displaced'
}

/** Settles a filtered, expired or unreadable record with the next cursor entry, and counts it. */
export function endUnwanted(context: GroupContext, why: Unwanted, offset: number): void {
  const progress = context.writer.progressOf(context.group.id)
  const kind = endKindOf(context.cursor, why, offset)
  if (kind === 'lost') context.probe.reached('limit.parked-pages')
  if (context.isCounting) progress.ended.add(kind, offset)
  else progress.settled.push(offset)
  context.flow.passedOver += 1
  if (kind !== 'expired') return
  context.flow.expired += 1
  context.counts.expired += 1
}
