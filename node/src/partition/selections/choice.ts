// A Choice is a selector resolved for one partition: a range of offsets, and tests for single records. The
// selector's range of append times is converted to offsets once. Timestamps can be in any order, so they are tested for
// each record. The walks in walks.ts decide whether a matching record is unsettled or parked.

import { murmur2, QuorateError, type Selector, type WalkedBatch } from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { Cursor } from '../cursors/cursor.ts'
import { isFilterable, type RecordTest, recordTest } from '../leases/header-filter.ts'
import { findPosition, type OffsetsAnswer } from '../reading/positions.ts'
import type { LeaderContext } from '../service/leader-service.ts'

const encoder = new TextEncoder()

export class Choice {
  readonly from: number
  /** One past the last offset that can match. */
  readonly to: number
  /** True if the selector tests keys, headers or timestamps, so that records must be read from the log. */
  readonly readsRecords: boolean
  readonly #offsets: ReadonlySet<number> | undefined
  readonly #attempts: number
  /** The selected keys, grouped by hash. */
  readonly #keys: ReadonlyMap<number, readonly Uint8Array[]> | undefined
  readonly #headerTest: RecordTest | undefined
  readonly #timestamps: Pick<Selector, 'sinceMs' | 'untilMs'> | undefined

  /** `stored` is the range of offsets that corresponds to the selector's time range. */
  constructor(selector: Selector, stored: { readonly from: number; readonly to: number }) {
    const { firstOffset = 0, lastOffset = stored.to, offsets, keys, headers } = selector
    const named = offsets?.toSorted((one, other) => one - other)
    this.from = Math.max(stored.from, firstOffset, named?.[0] ?? 0)
    this.to = Math.min(stored.to, lastOffset + 1, named ? (named.at(-1) ?? -1) + 1 : stored.to)
    this.#timestamps = selector.byTimestamp ? selector : undefined
    this.readsRecords = (keys ?? headers ?? this.#timestamps) !== undefined
    this.#offsets = offsets && new Set(offsets)
    this.#attempts = selector.attempts ?? 0
    const keyBytes = keys?.map((key) => encoder.encode(key))
    this.#keys = keyBytes && groupBy(keyBytes, (key) => murmur2(key) || 1)
    this.#headerTest = headers && recordTest(headers)
  }

  /** True if the selector matches every record between two offsets. */
  get isRange(): boolean {
    return !this.readsRecords && this.#offsets === undefined && this.#attempts === 0
  }

  /** Returns one past the last offset that can match, given the attempts that have failed so far. */
  endIn({ failures }: Cursor): number {
    if (this.#attempts === 0) return this.to
    const last = failures.all.findLast(({ attempts }) => attempts >= this.#attempts)
    return Math.min(this.to, (last?.offset ?? -1) + 1)
  }

  /** Returns whether the record matches. `records` is undefined if its batch was not read or is undecodable. */
  means(cursor: Cursor, offset: number, records: WalkedBatch | undefined): boolean {
    if (offset < this.from || this.#offsets?.has(offset) === false) return false
    if ((cursor.failures.at(offset)?.attempts ?? 0) < this.#attempts) return false
    if (records === undefined) return !this.readsRecords
    if (!this.#hasTimestamp(records, offset)) return false
    return this.#hasKey(records, offset) && this.#hasHeaders(records, offset)
  }

  #hasTimestamp(records: WalkedBatch, offset: number): boolean {
    if (this.#timestamps === undefined) return true
    const { sinceMs = -Infinity, untilMs = Infinity } = this.#timestamps
    const { timestampMs } = records.recordAt(offset, 0)
    return timestampMs >= sinceMs && timestampMs < untilMs
  }

  #hasHeaders(records: WalkedBatch, offset: number): boolean {
    if (this.#headerTest === undefined) return true
    return isFilterable(records, offset) && this.#headerTest(records, offset)
  }

  #hasKey(records: WalkedBatch, offset: number): boolean {
    if (this.#keys === undefined) return true
    const alike = this.#keys.get(records.keyHashOf(offset))
    const key = alike && records.recordAt(offset, 0).key
    return key ? alike.some((each) => Buffer.compare(each, key) === 0) : false
  }
}

export function* findChoice(leadership: LeaderContext, selector: Selector): Task<Choice> {
  const { sinceMs, untilMs } = selector.byTimestamp ? {} : selector
  const from = sinceMs === undefined ? 0 : yield* offsetAt(leadership, sinceMs)
  const to =
    untilMs === undefined ? leadership.machine.nextOffset : yield* offsetAt(leadership, untilMs)
  return new Choice(selector, { from, to })
}

function* offsetAt(leadership: LeaderContext, timeMs: number): Task<number> {
  // Include records that Kafka's DeleteRecords has deleted. A native group still receives those that it has not
  // handled yet.
  const answer = yield* waitFor<OffsetsAnswer>((resume) =>
    findPosition(leadership, { timeMs }, resume, { includesDeleted: true }),
  )
  if ('error' in answer) throw new QuorateError(answer.error)
  return answer.offset
}
