// Defines a record in a consumer's prefetch buffer (`Lease`), the leased records of one key (`Run`), and a
// handler call (`Work`). prefetch-buffer.ts manages their state. Once a record is acknowledged, failed or
// given back, its `Lease` object also serves as the settlement that is sent to the node.
import {
  messageIdOf,
  originalOf,
  type PlacedRecord,
  type Settlement,
  type SettlementKind,
  type TakenRecord,
} from '@quorate/protocol'
import type { ProcessSpan } from '../../tracing/process-span.ts'
import type { TransactionRecord } from '../transact/shares.ts'
import type { Member } from './member.ts'

export type Verdict = Pick<Settlement, 'kind' | 'afterMs' | 'error'> & {
  /**
   * The records to commit atomically with an ack. `'later'` means that `commits.supply` will provide them.
   */
  readonly records?: readonly TransactionRecord[] | 'later'
}

/** Reports whether a settlement was committed. `failure` says why the transaction of an ack was aborted. */
export type Settled = (committed: boolean, failure?: { readonly thrown: unknown }) => void

/** A run: the records of one key that are leased to a member, as a linked list in delivery order. */
export interface Run {
  readonly member: Member
  /** The oldest record whose settlement has not been passed to the session yet. */
  first: Lease | undefined
  /** The first record that has not started. Invariant: no record after it has started. */
  unstarted: Lease | undefined
  last: Lease | undefined
  /** Whether the lease on this key has ended. If so, any further records that arrive for this run are ignored. */
  isEnded: boolean
}

/** One call of a handler. */
export interface Work {
  readonly leases: readonly Lease[]
  /** The time from which the handler's timeout counts. */
  startedMs: number
  /** Whether the call is waiting for its store, which suspends its timeout. */
  isWaiting?: boolean
  /** The error that made the call wait for its store, if there was one. */
  storeError?: string | undefined
  /** When the abort signal of one of the call's records last fired. */
  abortedMs: number | undefined
  isOver: boolean
  /** The call's consumer span. The field exists only if tracing is on. */
  span?: ProcessSpan
  /** The step that the handler last reported, for diagnostics. */
  step?: {
    readonly label: string
    readonly sinceMs: number
    readonly stack: (() => string) | undefined
  }
}

export class Lease implements Settlement {
  readonly run: Run
  readonly taken: TakenRecord
  readonly member: number
  readonly partition: number
  readonly term: number
  readonly token: number
  readonly offset: number
  /**
   * The state `committing` means that the handler has acknowledged the record together with records to send,
   * and the transaction that commits both has not ended yet.
   */
  state: 'waiting' | 'started' | 'committing' | 'decided' | 'void' = 'waiting'
  sinceMs: number
  next: Lease | undefined
  work: Work | undefined
  abortReason: Error | undefined
  /**
   * The message object, which belongs to the code that runs the handler. That code clears it after an ack that
   * sends no records.
   */
  message: unknown
  kind: SettlementKind = 'give-back'
  abandoned: boolean | undefined
  afterMs: number | undefined
  error: string | undefined
  /** The sequence number of this settlement in its session, which keeps resent settlements in order. */
  serial = 0
  done: Settled | undefined

  constructor(run: Run, taken: TakenRecord, nowMs: number) {
    this.run = run
    this.taken = taken
    this.member = taken.member
    this.partition = taken.partition
    this.term = taken.term
    this.token = taken.token
    this.offset = taken.record.offset
    this.sinceMs = nowMs
  }

  get topic(): string {
    return this.run.member.joined.topic
  }

  /**
   * The record with its original topic, partition and offset, which the program sees. For a replayed record,
   * these differ from the partition and offset that are used to settle it.
   */
  get original(): PlacedRecord {
    return originalOf(this.topic, this.partition, this.taken.record)
  }

  get id(): string {
    return messageIdOf(this.original)
  }
}

export function isCommitting({ leases }: Work): boolean {
  return leases.some(({ state }) => state === 'committing')
}

const namedMax = 8

/** Lists the message ids of the given handler calls, for use in a warning. */
export function idsOf(works: Iterable<Pick<Work, 'leases'>>): string {
  const leases = [...works].flatMap((work) => work.leases)
  const named = leases
    .slice(0, namedMax)
    .map(({ id }) => id)
    .join(', ')
  return leases.length > namedMax ? `${named} and ${leases.length - namedMax} more` : named
}
