// The limits on a node's tables that a fault plan may lower, so that a few seconds of traffic fill them. Each has the
// name and the meaning of a row in the node's table of limits, and applies to all nodes of the run.
import { limitTable } from '@quorate/node/limits/limits'
import { type Shape, s } from '@quorate/protocol/private'

const lowered = (name: keyof typeof limitTable, min = 1) =>
  s.optional(s.between(min, limitTable[name].value))

export const tableFields = {
  partlySettledPagesMax: lowered('partlySettledPagesMax'),
  /** With 0, a group can park only plain ranges, and no record that a new filter displaces. */
  scatteredPagesMax: lowered('scatteredPagesMax', 0),
  failingRecordsMax: lowered('failingRecordsMax'),
  leasedRecordsMax: lowered('leasedRecordsMax'),
  deadLetterBytesMax: lowered('deadLetterBytesMax'),
  delayedRecordsMax: lowered('delayedRecordsMax'),
  timersMax: lowered('timersMax'),
  heldBytesMax: lowered('heldBytesMax'),
  openTransactionsMax: lowered('openTransactionsMax'),
  recentTransactionsMax: lowered('recentTransactionsMax'),
  /** With a near deadline, Kafka transactions of a few seconds take the paths of those that last for an hour. */
  kafkaDeadlineMsMax: lowered('kafkaDeadlineMsMax'),
  compactionMapBytes: lowered('compactionMapBytes'),
  rollPointsMax: lowered('rollPointsMax', 16),
}

export interface PlanTables extends Shape<typeof tableFields> {}

export type TableName = keyof PlanTables

export const tableNames = Object.keys(tableFields) as readonly TableName[]
