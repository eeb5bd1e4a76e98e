// Lowers the limits on the tables that a fault plan's traffic uses, makes its nodes short of memory, and adds searches by
// timestamp. These choices have a random stream of their own, so the rest of the plan stays as it was drawn.
import { keyedRandom } from '@quorate/actors'
import type { Plan } from '../../simulator/plan/plan.ts'
import { hasSlowDisk } from '../../simulator/plan/plan-menu.ts'
import { type PlanTables, type TableName, tableNames } from '../../simulator/plan/plan-tables.ts'

/** One seed in this many has small tables. */
const tablesEvery = 4
/** Lower seeds are left alone, because the tests choose among them those that detect mutants or reach rare branches. */
const firstSeed = 2_000

interface SmallTable {
  readonly sizes: readonly number[]
  /** Returns true if the plan's traffic adds entries to the table. */
  isUsed(plan: Plan): boolean
}

const hasGroups = ({ groups, combined }: Plan): boolean => (groups ?? combined) !== undefined
const hasHeld = ({ held, timers }: Plan): boolean => (held ?? timers) !== undefined
/** A full table of transactions gives Kafka's producers a fatal error, which the checkers count as a violation. */
const mayRefuseTransactions = (plan: Plan): boolean => hasHeld(plan) && !plan.kafka?.transactions
/**
 * Returns true if handlers send records in transactions and the disk is slow. Such a plan keeps `openTransactionsMax`.
 * A handler's transaction is retried for as long as a table is full. With room for only a few open transactions and a slow
 * disk, several of them can block each other through many deadlines in a row, which exceeds the checkers' time limits.
 */
const handlersSendOnSlowDisk = ({ held, settings }: Plan): boolean =>
  (held?.outputEvery ?? 0) > 0 && hasSlowDisk(settings)

const smallTables: Readonly<Record<TableName, SmallTable>> = {
  partlySettledPagesMax: { sizes: [1], isUsed: hasGroups },
  scatteredPagesMax: { sizes: [0, 1], isUsed: ({ combined }) => combined !== undefined },
  failingRecordsMax: { sizes: [1, 3], isUsed: hasGroups },
  leasedRecordsMax: { sizes: [2, 5], isUsed: hasGroups },
  deadLetterBytesMax: { sizes: [1, 200], isUsed: hasGroups },
  delayedRecordsMax: { sizes: [2, 5], isUsed: hasHeld },
  timersMax: { sizes: [1, 3], isUsed: ({ timers }) => timers !== undefined },
  // Groups size their dead letters and forwarded records by this limit, and the checkers expect them whole.
  heldBytesMax: {
    sizes: [1_000, 3_000],
    isUsed: (plan) => mayRefuseTransactions(plan) && !hasGroups(plan) && !plan.large,
  },
  openTransactionsMax: {
    sizes: [1, 3],
    isUsed: (plan) => mayRefuseTransactions(plan) && !handlersSendOnSlowDisk(plan),
  },
  recentTransactionsMax: { sizes: [10, 30], isUsed: mayRefuseTransactions },
  kafkaDeadlineMsMax: { sizes: [5, 200], isUsed: ({ kafka }) => kafka?.transactions !== undefined },
  compactionMapBytes: { sizes: [1], isUsed: ({ compaction }) => compaction !== undefined },
  rollPointsMax: { sizes: [16], isUsed: () => true },
}

/** The smallest key map of compaction has room for up to 48 keys. */
const keysBeyondMap = 100

/** Lowers about half of the limits that the plan can reach. If all were low, the lowest would hide the others. */
export function withSmallTables(plan: Plan, seed: number): Plan {
  const random = keyedRandom(`tables/${seed}`)
  const isDrawn = (name: string): boolean => random.integer(name, 2) === 0
  const lowered = tableNames.filter((name) => smallTables[name].isUsed(plan) && isDrawn(name))
  const sizeOf = (name: TableName): number => {
    const { sizes } = smallTables[name]
    return sizes[random.integer(`${name}/size`, sizes.length)]!
  }
  const tables: PlanTables = Object.fromEntries(lowered.map((name) => [name, sizeOf(name)]))
  const { settings, workload, compaction } = plan
  const memory = hasHeld(plan) && isDrawn('memory') && { memoryShortMs: 1_500 }
  const index = isDrawn('index') && { indexRowsMax: 16 }
  const segments = tables.rollPointsMax && !settings.calendarSpeed && { segmentMs: 250 }
  const searchEveryMs = Math.max(200, Math.ceil(workload.durationMs / 100))
  return {
    ...plan,
    settings: { ...settings, ...memory, ...index, ...segments },
    workload: { ...workload, searchEveryMs },
    ...(compaction &&
      tables.compactionMapBytes && { compaction: { ...compaction, keys: keysBeyondMap } }),
    tables,
  }
}

export function withDrawnTables(plan: Plan, seed: number): Plan {
  const isDrawn = keyedRandom(`tables/${seed}`).integer('any', tablesEvery) === 0
  return seed >= firstSeed && isDrawn ? withSmallTables(plan, seed) : plan
}
