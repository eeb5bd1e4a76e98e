// The state of the transaction model: partitions are logs whose entries either commit or vanish,
// and a transaction has one batch in each. Deadlines pass independently in each log, which covers
// all clock errors. A message may arrive at any time, any number of times, or never, so it is a
// flag that stays set. Fields marked "Judge" serve only the checks; no protocol rule reads them.
import type { TransactionClause } from './transaction-clauses.ts'

export interface TransactionShape {
  readonly home: number
  readonly others: readonly number[]
}

export interface TransactionScenario {
  /** The number of partitions. Each belongs to a separate topic. */
  readonly partitions: number
  readonly transactions: readonly TransactionShape[]
  /** All transactions acknowledge the same message, which lies in their home. */
  readonly consumes?: true
  /** Partitions whose topic may be deleted at any time. */
  readonly deleted?: readonly number[]
  readonly without?: TransactionClause
}

export interface Partition {
  topic: 'open' | 'closed' | 'reported' | 'gone'
}

/** The state of a transaction in a participant partition. */
export interface Holder {
  readonly partition: number
  /** The deadline has passed here. */
  isLate: boolean
  batches: number
  /** It remembers that it has released or dropped it. */
  isDecided: boolean
  saidHeld: boolean
  saidReleased: boolean
  /** Judge: how many batches have become readable here. */
  readable: number
}

export interface ModelTransaction {
  readonly shape: TransactionShape
  readonly holders: readonly Holder[]
  /** The deadline at the coordinator. `long-past` means that a commit may be forgotten. */
  deadline: 'ahead' | 'past' | 'long-past'
  /** What the coordinator remembers. `finished` means that all participants have released. */
  row: 'none' | 'refused' | 'committed' | 'finished'
  lease: 'none' | 'held' | 'lost'
  sentCommit: boolean
  /** What the client or a coordinator replica has sent to the participants. */
  saidDrop: boolean
  saidRelease: boolean
  /** True once the client has been told that the transaction is aborted. */
  saidAborted: boolean
  /** Judge: entries that commit it, and make the home's records readable. */
  commits: number
}

export interface TransactionWorld {
  readonly partitions: readonly Partition[]
  readonly transactions: readonly ModelTransaction[]
  /** The message that the transactions acknowledge. */
  isSettled: boolean
}

export function firstWorld({ partitions, transactions }: TransactionScenario): TransactionWorld {
  const holder = { batches: 0, isDecided: false, saidHeld: false, saidReleased: false, readable: 0 }
  const silent = { sentCommit: false, saidDrop: false, saidRelease: false, saidAborted: false }
  return {
    partitions: Array.from({ length: partitions }, () => ({ topic: 'open' })),
    transactions: transactions.map((shape) => {
      const holders = shape.others.map((partition) => ({ partition, isLate: false, ...holder }))
      return {
        shape,
        holders,
        deadline: 'ahead',
        row: 'none',
        lease: 'none',
        commits: 0,
        ...silent,
      }
    }),
    isSettled: false,
  }
}

export function copyOf({
  partitions,
  transactions,
  isSettled,
}: TransactionWorld): TransactionWorld {
  return {
    partitions: partitions.map((partition) => ({ ...partition })),
    transactions: transactions.map((transaction) => ({
      ...transaction,
      holders: transaction.holders.map((holder) => ({ ...holder })),
    })),
    isSettled,
  }
}

/** Encodes a state. The values of each field must differ in their first letter. */
export function keyOf({ partitions, transactions, isSettled }: TransactionWorld): string {
  const codes = [Number(isSettled)]
  for (const { topic } of partitions) codes.push(topic.charCodeAt(0))
  for (const each of transactions) {
    codes.push(
      each.row.charCodeAt(0),
      each.lease.charCodeAt(0),
      each.deadline.charCodeAt(0),
      each.commits,
    )
    codes.push(+each.sentCommit, +each.saidDrop, +each.saidRelease, +each.saidAborted)
    for (const { batches, readable, isLate, isDecided, saidHeld, saidReleased } of each.holders) {
      codes.push(batches, readable, +isLate, +isDecided, +saidHeld, +saidReleased)
    }
  }
  return String.fromCharCode(...codes)
}
