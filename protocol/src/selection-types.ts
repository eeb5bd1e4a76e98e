// Bodies of the JSON requests and replies by which records of a group are forwarded, parked, replayed and
// dropped. Each concerns one partition, and is asked again until its reply says that it has ended.
import type { DeadLetter } from './group-admin-types.ts'
import type { HeaderFilter } from './group-types.ts'

/** Of a forwarded record: the id of the message that it was first. */
export const originHeader = 'q-origin'

/** All that is given must hold. Default: all records. */
export interface Selector {
  readonly firstOffset?: number
  readonly lastOffset?: number
  readonly offsets?: readonly number[]
  /** Stored then or later. */
  readonly sinceMs?: number
  /** Stored before. */
  readonly untilMs?: number
  /** UTF-8. */
  readonly keys?: readonly string[]
  readonly headers?: HeaderFilter
  /** So many have failed, or more. */
  readonly attempts?: number
}

export interface SelectionRequest extends Selector {
  readonly partition: number
  /** Chosen by the caller, and the same until the end: the leader goes on where it was. */
  readonly call: string
  /** Of `group-forward`: a topic. */
  readonly to?: string
  /** The most records that this request takes. */
  readonly limit?: number
  readonly dryRun?: boolean
}

export interface SelectionReply {
  /** Another one when a leader has begun anew, and counts from 0. */
  readonly pass: string
  /** Records of this pass so far. */
  readonly count: number
  readonly startOffset: number
  /** The next one that is looked at. */
  readonly offset: number
  /** Behind the last one. To be kept by `lastOffset`, or a new leader takes later records too. */
  readonly endOffset: number
  readonly ended: boolean
  /** Of `park-list`: those that this request has found. */
  readonly records?: readonly ParkedRecord[]
}

export interface ParkedRecord extends Omit<DeadLetter, 'failedTimestampMs' | 'attempts' | 'error'> {
  /** Above 64 KiB key, headers and value are left out: a stream gives them. */
  readonly large?: true
}
