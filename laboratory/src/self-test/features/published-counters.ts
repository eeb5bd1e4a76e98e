// The counters of features that the published type `RunResult` declares. A further feature need not add its own here,
// because they appear in the result and in the totals anyway.
import type { GroupLedger } from '../../simulator/checkers/group-ledger.ts'

export interface PublishedCounters {
  /** How many requests to create or delete a topic got a definite answer during the traffic. */
  readonly churned: number
  /** How many core NATS messages plain subscribers received. */
  readonly coreDelivered: number
  /** In a fault plan with groups, how many group events of each kind, such as deliveries, were checked. */
  readonly groups?: Readonly<GroupLedger['counts']>
  /** In a fault plan with held records, how many changes and answers of each kind were checked. */
  readonly held?: Readonly<Record<string, number>>
  /**
   * In a combined plan, how many times each feature took effect, and how many records were handled, expired
   * and so on.
   */
  readonly combined?: Readonly<Record<string, number>>
  /** In a fault plan with users, how many changes of each kind were confirmed, and how many logins were judged. */
  readonly users?: Readonly<Record<string, number>>
  /** In a fault plan with quotas, how many logins were renewed, users throttled, and limits changed. */
  readonly quotas?: Readonly<Record<string, number>>
  /** In a fault plan with timers, how many calls of each kind had each outcome, and how many records fired. */
  readonly timers?: Readonly<Record<string, number>>
  /** In a fault plan with backups, how many backups, recoveries and restores of each kind were checked. */
  readonly backup?: Readonly<Record<string, number>>
  /** In a fault plan with Kafka clients, the number of responses by API and error, and of events such as restarts. */
  readonly kafka?: Readonly<Record<string, number>>
  /** In a fault plan with a growing topic, the number of additions, of sends by outcome, and of checked records. */
  readonly growth?: Readonly<Record<string, number>>
  /** In a fault plan with a compacted topic, the number of passes, of removed records, of reads and of recoveries. */
  readonly compaction?: Readonly<Record<string, number>>
  /** In a fault plan with a mistake, how many directories were replaced, and what came of that. */
  readonly mistake?: Readonly<Record<string, number>>
  /** In a fault plan with zones, in how many outages of a zone every partition was seen to take a write. */
  readonly zoneOutages?: number
  /** In a fault plan with searches by timestamp, how many answers were compared with the log. */
  readonly searches?: number
}
