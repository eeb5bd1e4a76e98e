// The continuous backup of a fault plan, as plain data. plan.ts validates it, journal-plans.ts adds it to random plans,
// and journal-run.ts carries it out. The rate, the number of kept backups and the restores come from the field `backup`.
import { type Shape, s } from '@quorate/protocol/private'

export const journalFields = {
  /** The time between two restore points. */
  everyMs: s.between(100, 600_000),
  /** The time between two full backups. */
  backupEveryMs: s.between(500, 86_400_000),
  /** The period within which pruning keeps every point. With 0, `backup.keep` applies instead. */
  keepMs: s.between(0, 365 * 86_400_000),
  /** The size at which a journal object or a data file is full, or 0 for the product's sizes. */
  objectBytesMax: s.between(0, 1024 ** 3),
  /** With 1, the target is a bucket. With 0, it is a directory. */
  bucket: s.between(0, 1),
  /** How many of every 1,000 requests to the bucket fail, lose their reply, stall or take effect late. */
  storeFaultPerMille: s.between(0, 500),
  /** The longest time for which a request to the bucket stalls, or by which it takes effect late. */
  storeDelayMsMax: s.between(1, 600_000),
  /** The number of commands that write to the target at once. */
  writers: s.between(1, 2),
  /** The mean pause between two kills, power cuts, pauses or graceful stops of a command, or outages of the target. With 0, there are none. */
  faultEveryMs: s.between(0, 600_000),
  /** The mean pause between two jumps of a command's clock or the store's clock. With 0, there are none. */
  jumpEveryMs: s.between(0, 600_000),
  /** The faults wait this long for the first point. With 0, the commands start together with the faults. */
  headStartMs: s.between(0, 60_000),
  /** The mean pause between two passes of a standby, from whose files the new nodes are formatted. With 0, there is none. */
  standbyEveryMs: s.between(0, 600_000),
}

export interface PlanJournal extends Shape<typeof journalFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameJournal: PlanJournal = {
  standbyEveryMs: 0,
  headStartMs: 0,
  writers: 1,
  faultEveryMs: 0,
  jumpEveryMs: 0,
  storeFaultPerMille: 0,
  storeDelayMsMax: 1_000,
  bucket: 0,
  objectBytesMax: 0,
  keepMs: 0,
  backupEveryMs: 86_400_000,
  everyMs: 1_000,
}
