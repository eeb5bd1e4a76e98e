// A state of the model of transactions: partitions as logs whose entries commit or never were, and one
// batch of a transaction in each. Each deadline passes in each log by itself, which covers all wrong clocks.
// Whatever was said once arrives at any time, any number of times, or never; so a message is a flag that stays.
// Fields marked "judge" are read by no rule.
import type { TransactionClause } from './transaction-clauses.ts'

export interface Shape {
  readonly home: number
  readonly others: readonly number[]
}

export interface Scenario {
  /** Each is a topic of its own. */
  readonly partitions: number
  readonly transactions: readonly Shape[]
  /** All transactions acknowledge the same message, which lies in their home. */
  readonly consumes?: true
  /** Partitions whose topic may be deleted at any time. */
  readonly deleted?: readonly number[]
  readonly without?: TransactionClause
}

export interface Partition {
  topic: 'open' | 'closed' | 'reported' | 'gone'
}

/** A transaction in a partition that is not its home. */
export interface Holder {
  readonly partition: number
  /** The deadline has passed here. */
  isLate: boolean
  batches: number
  /** It remembers that it has released or dropped it. */
  isDecided: boolean
  saidHeld: boolean
  saidReleased: boolean
  /** Judge. */
  readable: number
}

export interface Transaction {
  readonly shape: Shape
  readonly holders: readonly Holder[]
  /** In the home. `long-past`: a commit has been remembered for long enough. */
  deadline: 'ahead' | 'past' | 'long-past'
  /** What the home remembers. `finished`: all others have released. */
  row: 'none' | 'refused' | 'committed' | 'finished'
  lease: 'none' | 'held' | 'lost'
  sentCommit: boolean
  /** To holders, by the client or by a replica of the home. */
  saidDrop: boolean
  saidRelease: boolean
  /** To the client. */
  saidAborted: boolean
  /** Judge: entries that commit it, and make the home's records readable. */
  commits: number
}

export interface World {
  readonly partitions: readonly Partition[]
  readonly transactions: readonly Transaction[]
  /** The message that the transactions acknowledge. */
  isSettled: boolean
}

export function firstWorld({ partitions, transactions }: Scenario): World {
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

export function copyOf({ partitions, transactions, isSettled }: World): World {
  return {
    partitions: partitions.map((partition) => ({ ...partition })),
    transactions: transactions.map((transaction) => ({
      ...transaction,
      holders: transaction.holders.map((holder) => ({ ...holder })),
    })),
    isSettled,
  }
}

/** The words of a field differ in their first letters. */
export function keyOf({ partitions, transactions, isSettled }: World): string {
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
