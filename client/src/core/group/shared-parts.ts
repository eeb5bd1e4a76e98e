// What the consumers and sessions of one client have in common. consumers.ts provides it.
import type { Random } from '@quorate/actors'
import type { Calls } from '../calls.ts'
import type { TransactionParts } from '../transact/transaction.ts'
import type { ByteBudget } from './byte-budget.ts'
import type { LoopWatch } from './loop-watch.ts'
import type { Stragglers } from './stragglers.ts'

export interface Flushed {
  flush(nowMs: number): void
}

export interface Planned {
  turn(nowMs: number): void
}

export interface SharedParts extends TransactionParts {
  readonly calls: Calls
  readonly budget: ByteBudget
  readonly stragglers: Stragglers
  readonly loop: LoopWatch
  /** Monotonic. If the event loop stood still, all that follows from it has happened when this returns. */
  nowMs(): number
  /** In the next turn: consumers first, so that credit and settlements leave together. */
  planSoon(consumer: Planned): void
  flushSoon(session: Flushed): void
  /** A key that a straggler held is free. */
  keyFreed(): void
}

/** 80 bits. */
export function randomName(random: Random): string {
  const half = (): string =>
    random
      .integer('client/name', 2 ** 40)
      .toString(32)
      .padStart(8, '0')
  return half() + half()
}
