// One operation of `transact` on its way, and what is known about its attempts. Data only. Made in
// transact-line.ts, sent in transact-lane.ts.
import type { PartitionName, QuorateError, TransactOperation, Verdict } from '@quorate/protocol'

/** A partition, with the name under which its route is read. */
export interface Target extends PartitionName {
  readonly topic: string
}

/** `uncertain`: an attempt whose answer is not known may have been applied, or may still be. */
export type Submitted = (result: Verdict | QuorateError, uncertain: boolean) => void

export interface Submission {
  readonly target: Target
  readonly operation: TransactOperation
  /** Monotonic. */
  readonly untilMs: number
  /** Its place among all of its client. */
  readonly serial: number
  /** Absent when it has ended. */
  done: Submitted | undefined
  /** Requests that carry it and are out. */
  attempts: number
  /** Invariant: once true it stays true, whatever later attempts are answered. */
  uncertain: boolean
  /** What a node said to its last attempt. */
  refusal: Refusal | undefined
}

export type Refusal = Pick<QuorateError, 'code' | 'detail'>

/** In a request, at most. */
export function operationBytes(operation: TransactOperation): number {
  if (!('batch' in operation)) return 17
  const sizeBytes = 320 + operation.batch.byteLength
  if (operation.kind === 'hold') return sizeBytes
  const isHalf = operation.kind === 'half'
  return sizeBytes + (isHalf ? 4 * operation.keyHashes.length : 12 * operation.others.length)
}

/** Its answer may wait for other partitions, or for other transactions. */
export function awaitsRelease(operation: TransactOperation): boolean {
  if (operation.kind === 'commit') return operation.others.length > 0
  return operation.kind === 'ask' || operation.kind === 'release'
}
