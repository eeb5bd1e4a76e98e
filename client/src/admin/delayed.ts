// Lists the delayed records of a topic, from as many pages as the limit needs.
import { type DelayedRecord, parseDelayedId, timerName } from '@quorate/protocol/private'
import { invalid, isGiven, wholeNumber } from '../common/arguments.ts'
import { type CallSettings, refuseUnknown } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { adminCall, timeLeft } from './call.ts'

/** Options of `admin.listDelayed`. */
export interface ListDelayedOptions extends CallSettings {
  /** Returns only the record with this id, which a delayed `send` has returned. */
  readonly id?: string
  /** Returns only the timer or schedule with this name. */
  readonly timer?: string
  /** The maximum number of records, at most 100,000. Default: 100. */
  readonly limit?: number
}

const pageRecordsMax = 1000

export async function listDelayed(
  core: ClientCore,
  topic: string,
  options: ListDelayedOptions,
): Promise<DelayedRecord[]> {
  refuseUnknown('listDelayed', options, ['id', 'timer', 'limit', 'timeout', 'signal'])
  const id = options.id ?? undefined
  if (isGiven(id)) parseDelayedId(id)
  const timer = isGiven(options.timer) ? timerName(options.timer) : undefined
  if (isGiven(id) && isGiven(timer)) throw invalid('listDelayed takes either id or timer, not both')
  const limit = wholeNumber('limit', options.limit ?? 100, 1, 100_000)
  const leftMs = timeLeft(core, options)
  const records: DelayedRecord[] = []
  let after: string | undefined
  do {
    const body = { id, timer, after, limit: Math.min(limit - records.length, pageRecordsMax) }
    const timed = { ...options, timeout: leftMs() }
    const page = await adminCall(core, { verb: 'delayed', topic, body }, timed)
    records.push(...page.records)
    after = page.next
  } while (after !== undefined && records.length < limit)
  return records
}
