// The topic with large records in a fault plan, as plain data. plan.ts validates it, large-plans.ts generates it, and
// large-traffic.ts runs its clients.
import { type Shape, s } from '@quorate/protocol/private'

export const mebibyte = 1024 * 1024

export const largeTopic = { name: 'kafka-large', partitions: 2 }
export const largeGroup = 'large'

export const largeFields = {
  /** The number of large records that are sent during the faults. */
  records: s.between(1, 100),
  /** The size of the first record's value. The others lie between 1 MiB and `otherBytesMax`. */
  firstBytes: s.between(mebibyte, 16 * mebibyte),
  otherBytesMax: s.between(mebibyte, 16 * mebibyte),
  /** With 1, the topic is compacted. */
  compacts: s.between(0, 1),
  /** With 1, the group turns every other large record into a dead letter, and replays it after the faults. */
  deadLetters: s.between(0, 1),
  /** With 1, the topic has the timestamp type `LogAppendTime`. Defaults to 0. */
  appendTime: s.optional(s.between(0, 1)),
  /** How many times the topic's size limit is lowered and raised again. Each time adds two large records. Defaults to 0. */
  limitChanges: s.optional(s.between(0, 10)),
}

export interface PlanLarge extends Shape<typeof largeFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameLarge: PlanLarge = {
  records: 1,
  firstBytes: mebibyte + 1_000,
  otherBytesMax: mebibyte + 1_000,
  compacts: 0,
  deadLetters: 0,
  appendTime: 0,
  limitChanges: 0,
}
