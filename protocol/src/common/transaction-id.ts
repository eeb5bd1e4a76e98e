// Creates and parses the ids of transactions and half messages. An id has 32 hexadecimal digits: 12
// for the deadline in cluster time, and 20 random ones. Because the id contains the deadline, two
// requests can never disagree about it.

import { hex32 } from '../bytes/hex.ts'

/** Creates an id with this deadline. `draw` must return 32 random bits. */
export function transactionId(deadlineMs: number, draw: () => number): string {
  const high = Math.floor(deadlineMs / 0x1_0000)
  return hex32(high) + hex32((deadlineMs << 16) | (draw() & 0xffff)) + hex32(draw()) + hex32(draw())
}

/** Creates the random part of a transaction id, for work that must be identified before its deadline is known. */
export function transactionKey(draw: () => number): string {
  return keyOfTransaction(transactionId(0, draw))
}

export function transactionIdOf(deadlineMs: number, key: string): string {
  const low = hex32(deadlineMs).slice(4)
  return hex32(Math.floor(deadlineMs / 0x1_0000)) + low + key
}

export function keyOfTransaction(id: string): string {
  return id.slice(12)
}

export function deadlineOf(id: string): number {
  return Number.parseInt(id.slice(0, 12), 16)
}

/**
 * How far ahead a deadline may be set to get past deadlines that a partition refuses. Nodes accept 6 minutes, and the
 * rest allows for differences between their clocks.
 */
export const furthestDeadlineMs = 355_000

/**
 * Returns how far ahead to set the next deadline, after a partition has refused one that is `aheadMs` ahead. The
 * distance grows in steps, because a partition keeps a transaction's state until its deadline.
 */
export function furtherAheadMs(aheadMs: number): number {
  return Math.min(4 * aheadMs, furthestDeadlineMs)
}
