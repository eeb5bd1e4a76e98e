// Decides what happens to each record of a bundle (a send of records with delays or idempotency keys) once its
// sequence number is accepted. A record is a duplicate (by its idempotency key), is refused, is held until it
// is due, or is readable at once. The outcomes for the whole bundle go into one compound entry.
import type { Bundle, BundledRecord, ErrorCode, Receipt } from '@quorate/protocol'
import { delayMsMax, timerHash } from '@quorate/protocol/private'
import { idempotencyWindowOf, type TopicConfig } from '../../metadata/topic-config.ts'
import { idempotencyKeys } from '../parts/idempotency-keys.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { reportReplacement, type ScheduleAuthor } from './schedule-changes.ts'
import { admitSchedule } from './schedule-rules.ts'
import { addDelayed, hasRoomFor } from './timer-rules.ts'

type KeyRoom = Pick<LeaderContext, 'hasRoomForKey' | 'probe'>

/**
 * Stores or refuses each record of the bundle, and returns their receipts. `nowMs` must be cluster time,
 * because log time never goes back and so stays wrong after a clock has run ahead. A bundle without a producer
 * ends at its first refused record, and leaves nothing in the producer table.
 */
export function admitBundle(
  bundle: Bundle,
  draft: CompoundDraft,
  config: TopicConfig,
  nowMs: number,
  leader: KeyRoom,
  author?: ScheduleAuthor,
): Receipt[] {
  const { producerId, producerEpoch, baseSequence, records } = bundle
  draft.reserve(0)
  followWindow(draft, config)
  const receipts: Receipt[] = []
  for (const record of records) {
    const isCutOff = producerId === -1 && receipts.at(-1)?.error !== undefined
    receipts.push(
      isCutOff
        ? refused('QUORATE_OUT_OF_ORDER_SEQUENCE')
        : admitRecord(record, draft, config, nowMs, leader, author),
    )
  }
  if (producerId !== -1)
    draft.add({ kind: 'bundle', producerId, producerEpoch, baseSequence, receipts })
  draft.seal()
  return receipts
}

export function followWindow(draft: CompoundDraft, config: TopicConfig): void {
  const windowMs = idempotencyWindowOf(config)
  if (windowMs !== draft.part(idempotencyKeys).windowMs) draft.add({ kind: 'window', windowMs })
}

function admitRecord(
  record: BundledRecord,
  draft: CompoundDraft,
  config: TopicConfig,
  nowMs: number,
  leader: KeyRoom,
  author: ScheduleAuthor | undefined,
): Receipt {
  const hashes = record.idempotency
  if (hashes === undefined) return store(record, draft, config, nowMs, author)
  const keys = draft.part(idempotencyKeys)
  const first = keys.find(hashes.key, draft.logTimeMs)
  if (first !== undefined) {
    const { payload, offset, number, dueMs } = first
    if (payload !== hashes.payload) return refused('QUORATE_IDEMPOTENCY_MISMATCH')
    return { error: undefined, duplicate: true, offset, number, dueMs }
  }
  if (!leader.hasRoomForKey()) {
    leader.probe.reached('held.keys-full')
    return refused('QUORATE_IDEMPOTENCY_WINDOW_FULL')
  }
  const receipt = store(record, draft, config, nowMs, author)
  if (receipt.error === undefined) draft.add({ kind: 'key', hashes, receipt })
  return receipt
}

function store(
  { batch, delay, timer, recurrence }: BundledRecord,
  draft: CompoundDraft,
  config: TopicConfig,
  nowMs: number,
  author: ScheduleAuthor | undefined,
): Receipt {
  if (timer !== undefined && recurrence !== undefined) {
    const result = admitSchedule({ batch, timer, recurrence, author }, draft, config, nowMs)
    return typeof result === 'string' ? refused(result) : result
  }
  if (delay === undefined) {
    const offset = draft.nextOffset
    draft.add({ kind: 'records', batch: draft.newBatch(batch) })
    return { error: undefined, duplicate: false, offset, number: 0, dueMs: nowMs }
  }
  const delayMs = 'afterMs' in delay ? delay.afterMs : Math.max(0, delay.atMs - nowMs)
  if (delayMs > delayMsMax) return refused('QUORATE_DELAY_TOO_LONG')
  const hash = timer === undefined ? undefined : timerHash(timer)
  if (!hasRoomFor(draft, config, { batch, hash })) return refused('QUORATE_HELD_FULL')
  reportReplacement(author, 'replace', timer, draft)
  const dueMs = nowMs + delayMs
  const number = addDelayed(draft, { batch, dueMs, hash })
  return { error: undefined, duplicate: false, offset: -1, number, dueMs }
}

function refused(error: ErrorCode): Receipt {
  return { error, duplicate: false, offset: -1, number: 0, dueMs: 0 }
}
