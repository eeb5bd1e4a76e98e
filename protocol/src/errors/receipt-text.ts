// Explains why a leader has refused a record of a bundle. A receipt has an error code but no text, so the sender
// writes the message.
import type { BundleResult } from '../codecs/api-codec.ts'
import type { BundledRecord } from '../codecs/bundle-codec.ts'
import { looksLikeTimestamp, timestampText } from '../options/duration.ts'
import { durationText } from '../options/units.ts'
import { shown } from './arguments.ts'
import type { ErrorCode } from './error.ts'

const retentionDaysMax = 3650
const dayMs = 86_400_000

interface SentBundle {
  readonly lane: { readonly topic: string; readonly partition: number }
  readonly madeMs: number
}

/** Returns the detail for the error of a receipt. `madeMs` is the cluster time at which the bundle was formed. */
export function refusalText(
  code: ErrorCode,
  { delay: given, recurrence }: Pick<BundledRecord, 'delay' | 'recurrence'>,
  { lane, madeMs }: SentBundle,
  { retentionMs, idempotencyWindowMs }: BundleResult,
): string {
  const name = `${lane.topic}/${lane.partition}`
  const alter = `quorate topic alter ${lane.topic}`
  const window = durationText(idempotencyWindowMs)
  switch (code) {
    case 'QUORATE_DELAY_TOO_LONG': {
      const delay = given ?? { afterMs: 0 }
      const delayMs = 'afterMs' in delay ? delay.afterMs : delay.atMs - madeMs
      const days = Math.ceil(Math.max(delayMs, retentionMs + 1) / dayMs)
      if ('afterMs' in delay && looksLikeTimestamp(delayMs))
        return `${timestampText('delay', delayMs)} Pass a duration such as '60s', or a Date.`
      if (retentionMs < 0 || days > retentionDaysMax) return 'a delay can be at most 10 years'
      return `the leader runs an older version, which limits delays to the retention of ${durationText(retentionMs)}; upgrade the cluster, or raise the retention: ${alter} --retention ${days}d`
    }
    case 'QUORATE_IDEMPOTENCY_WINDOW_FULL':
      return `${name} keeps each key for ${window}, and quorate cluster status shows which node or partition is full; send more slowly, give the nodes more memory, or shorten the window: ${alter} --idempotency-window DURATION`
    case 'QUORATE_IDEMPOTENCY_MISMATCH':
      return `${name} has this key with a different value or record key; use each idempotency key for one event only, because it is kept for ${window}`
    case 'QUORATE_INVALID_ARGUMENT':
      // The sender has validated everything except the time zone, which only the leader can check.
      if (recurrence === undefined || !('cron' in recurrence)) return name
      return `timeZone is ${shown(recurrence.timeZone)}, which the cluster does not know; use an IANA name like 'Europe/Berlin'`
    case 'QUORATE_HELD_FULL':
      if (recurrence !== undefined)
        return `${name} has 10,000 schedules or has reached its limit on delayed records; cancel some, or use more partitions`
      return `${name} will have room again when delayed records fall due or are cancelled`
    default:
      return name
  }
}
