// Applies the `tables` of a fault plan, and the timing of its consumer protocol. The nodes of a simulation share one table
// of limits, which this file changes for the length of a run. No other code sees the change, because a run is synchronous.
import { limits } from '@quorate/node/limits/limits'
import type { Plan } from '../../simulator/plan/plan.ts'
import type { TableName } from '../../simulator/plan/plan-tables.ts'

/**
 * The tables that need not drain after the faults, because their entries wait for an operator or for a distant time.
 * None of these limits is replicated, so it may change while the nodes run.
 */
const lasting: readonly TableName[] = [
  'deadLetterBytesMax',
  'delayedRecordsMax',
  'timersMax',
  'heldBytesMax',
  // Decided half messages stay for an hour. At the real limits, `decisionsMax` evicts them before they fill this table.
  'recentTransactionsMax',
]

type LimitName = keyof typeof limits

const consumerHeartbeatMs = 400

export class TableLimits {
  readonly #before: Readonly<Partial<Record<LimitName, number>>>

  /** Lowers the limits until `restore` is called. */
  constructor({ tables, kafka, consumerProtocol }: Plan) {
    // In the consumer protocol, the coordinator chooses the timing of the members.
    const timing = consumerProtocol && {
      kafkaConsumerSessionMs: kafka!.sessionMs,
      kafkaConsumerHeartbeatMs: consumerHeartbeatMs,
    }
    const lowered = { ...tables, ...timing }
    const names = Object.keys(lowered) as LimitName[]
    this.#before = Object.fromEntries(names.map((name) => [name, limits[name]]))
    Object.assign(limits, lowered)
  }

  /** Restores the limits of the tables that need not drain. The cluster must finish its work within the other limits. */
  healed(): void {
    for (const name of lasting)
      Object.assign(limits, { [name]: this.#before[name] ?? limits[name] })
  }

  restore(): void {
    Object.assign(limits, this.#before)
  }
}
