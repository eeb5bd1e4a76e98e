// Has the log say which deadlines have passed (passed-deadlines.ts), before anything is judged by them.
// Previous stop: held-service.ts; next stops: holder-rules.ts and home-rules.ts.
import { deadlineOf } from '@quorate/protocol'
import { commits } from '../parts/commits.ts'
import type { CompoundDraft } from './compound-draft.ts'
import type { HeldOperation } from './led-holds.ts'
import { isOutOfReach } from './passed-deadlines.ts'

export function tellTime(draft: CompoundDraft, nowMs: number): void {
  if (draft.part(commits).passed.nowMs !== nowMs) draft.add({ kind: 'time', nowMs })
}

/** A deadline far ahead is ended only for who asks: a holder would else keep its batches until then. */
export function expireIfLate(operation: HeldOperation, draft: CompoundDraft): void {
  if (!('id' in operation)) return
  const { kind, id } = operation
  const { passed } = draft.part(commits)
  const isLate = kind === 'ask' ? isOutOfReach(id, passed.nowMs) : deadlineOf(id) <= passed.nowMs
  if (isLate && !passed.has(id)) draft.add({ kind: 'expire', id })
}
