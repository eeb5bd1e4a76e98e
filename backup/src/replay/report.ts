// The report of a salvaged backup. It says where each log came from and where it ends, and lists the transactions about
// which the logs disagree. It is stored in the manifest and printed as JSON, so its fields must never change.
// build-report.ts computes it.
import type { FolderAge } from '@quorate/node/storage/folder/age-file'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { isJsonObject } from '@quorate/node/text/shown-json'
import type { BackupManifest } from '../files/manifest.ts'

/** Where a log came from. If it names neither a node nor a backup, it was read from the running cluster. */
export interface LogOrigin {
  /** `whole` means that all of the source's log was read. The source itself may have been behind the lost nodes. */
  readonly state: 'whole' | 'partial' | 'missing'
  /** Why the log is partial or missing. */
  readonly reason?: string
  /** The node from whose data directory the log was read. */
  readonly node?: string
  /** The earlier backup from which the log was taken, because no surviving replica was as recent. */
  readonly backupId?: string
}

export interface ReportedLog extends LogOrigin {
  /** The append time of the last entry, or 0 if there is none. Whatever was written later is lost. */
  readonly lastTimeMs: number
  /** The nodes that had replicas of the log. */
  readonly replicas: readonly string[]
}

export interface ReportedPlace extends ShardId {
  readonly topic: string
}

export interface ReportedPartition extends ReportedPlace, ReportedLog {
  /** The offset of the last record, or -1 if the partition has never had one. */
  readonly lastOffset: number
}

/**
 * What is wrong with a transaction:
 * - `torn`: it was committed, but partitions have lost their share of its records.
 * - `repeated`: a participant's records were committed, but the coordinator has lost the commit, and with it its own
 *   records and the acknowledgement. The message is delivered again, or moved or forwarded again.
 * - `undecided`: it was committed, and partitions still hold their share. A half message then waits for a
 *   check. An ordinary transaction is completed by the restore, so the report counts it in `released` instead.
 * - `unconfirmed`: it may be torn, but the logs cannot show whether it is.
 */
export type TransactionProblem = 'torn' | 'repeated' | 'undecided' | 'unconfirmed'

export interface ReportedTransaction {
  readonly id: string
  /** A `transaction` is one of a native producer, a `message.send` with its acknowledgement, or a forward. */
  readonly kind: 'transaction' | 'kafka-transaction' | 'dead-letter-move' | 'half-message'
  readonly problem: TransactionProblem
  /** The transaction was begun shortly before this time. */
  readonly deadlineMs: number
  /** The partitions that lack their part, or may lack it. */
  readonly lacking: readonly ReportedPlace[]
  /** The partitions that have their part. For a participant, `records` lists the offsets that are already readable. */
  readonly having: readonly (ReportedPlace & { readonly records?: readonly OffsetRun[] })[]
}

interface OffsetRun {
  readonly offset: number
  readonly count: number
}

/** A partition and the dead-letter queue of a group disagree about the number of dead letters that have moved. */
export interface ReportedDeadLetters extends ReportedPlace {
  readonly group: string
  /** The number of dead letters that have left the partition, but are not in the queue. */
  readonly lost: number
  /** The number of dead letters in the queue whose records the group may receive again. */
  readonly repeated: number
}

/** A survivor's replica that has entries which the backup lacks, because it is damaged or its topic is not listed. */
export interface UncopiedReplica extends ShardId {
  readonly node: string
  /** The replica's last entry. */
  readonly last: { readonly index: number; readonly term: number }
  readonly reason: string
}

/**
 * The evidence from one data directory that shows whether its logs can be merged with those of other directories. They
 * cannot if some nodes were formatted again or restored from copies, and then ran without the others.
 */
export interface DirectoryHistory {
  readonly node: string
  /** The age of the directory, followed by the ages that it has seen of other nodes. Later runs compare them. */
  readonly ages: readonly FolderAge[]
  /** The nodes that have refused this directory as out of date. */
  readonly refusedBy: readonly string[]
  /** The nodes in the backup that have another history. If there are any, the backup has no log from this directory. */
  readonly differsFrom: readonly string[]
}

export interface SalvageReport {
  /** The nodes whose data directories have been read, in this run and in earlier ones. This run's node is the last. */
  readonly nodes: readonly string[]
  readonly metadata: ReportedLog
  readonly partitions: readonly ReportedPartition[]
  readonly transactions: readonly ReportedTransaction[]
  /** True if there are more than `transactionsMax` transactions to list. */
  readonly isTruncated: boolean
  /** The number of committed transactions that are complete, and that the restore releases. They are not listed. */
  readonly released: number
  /** The latest time up to which retention has deleted the log of a partition with transactions, or 0 if none. */
  readonly retiredUntilMs: number
  readonly deadLetters: readonly ReportedDeadLetters[]
  /** The replicas that this run or an earlier one could not copy to their end. It is absent if there are none. */
  readonly uncopied?: readonly UncopiedReplica[]
  /** The histories of the data directories that this run and earlier ones were given. Older versions leave it out. */
  readonly histories?: readonly DirectoryHistory[]
}

/** The number of transactions that a report lists. Only the loss of much of a busy partition's log leads to more. */
export const transactionsMax = 100_000

/** Returns the report of a salvaged backup, or undefined for a consistent one. */
export function reportIn({ report }: BackupManifest): SalvageReport | undefined {
  const isReport = isJsonObject(report) && Array.isArray(report['partitions'])
  // The manifest's checksum protects the report, and its format version covers the fields.
  return isReport ? (report as unknown as SalvageReport) : undefined
}
