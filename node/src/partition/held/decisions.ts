// Decisions that a partition remembers after their transactions are over, so that late requests change
// nothing. None goes before its deadline; from then on the deadline itself refuses those. A table of
// parts/holds.ts and of parts/commits.ts. Big-endian:
//
//   decision = id flags:uint8(1 commit, 2 half message) time:uint64
import { deadlineOf } from '@quorate/protocol'
import { limits } from '../../limits.ts'
import type { RowFormat } from '../parts/tabled-part.ts'
import type { Rows } from '../tables/table.ts'

export interface Decision {
  readonly commits: boolean
  /** Its sender may ask long after the deadline, which is only that of its hold. */
  readonly isHalf: boolean
  /** When it took its place in the table, by the part's steady time. */
  readonly timeMs: number
}

/** Then one with a far deadline goes to the back, and does not keep the many behind it. */
const turnMs = 45_000

export const decisionFormat: RowFormat<string, Decision> = {
  bytesOf: () => 25,
  write: (fields, id, { commits, isHalf, timeMs }) => {
    fields.hex128(id)
    fields.uint8((commits ? 1 : 0) | (isHalf ? 2 : 0))
    fields.uint64(timeMs)
  },
  read: (fields) => {
    const [id, flags] = [fields.hex128(), fields.uint8()]
    return [id, { commits: (flags & 1) !== 0, isHalf: (flags & 2) !== 0, timeMs: fields.uint64() }]
  },
}

/** `passedMs`: deadlines up to this one need no memory. */
export function isOldestDue(
  decisions: Rows<string, Decision>,
  passedMs: number,
  steadyMs: number,
): boolean {
  const oldest = decisions.oldest()
  if (oldest === undefined) return false
  const ageMs = steadyMs - oldest.value.timeMs
  if (deadlineOf(oldest.key) > passedMs) return ageMs >= turnMs
  return (
    !oldest.value.isHalf || ageMs >= limits.decisionMemoryMs || decisions.size > limits.decisionsMax
  )
}

export function sweepOldest(
  decisions: Rows<string, Decision>,
  passedMs: number,
  steadyMs: number,
): void {
  const { key, value } = decisions.oldest()!
  if (deadlineOf(key) > passedMs) decisions.set(key, { ...value, timeMs: steadyMs })
  else decisions.delete(key)
}
