// Encodes the `next` of a `read` reply: the position in each partition that the request reads. It names the topic by
// its id, so that it cannot be used on a topic that was created again. Each position is stored as its difference from
// the previous one, which keeps the cursor of 1,024 partitions short enough for a URL.
//
//   cursor = base64url( topic-id backwards first-partition *difference )     each is a varlong

import { QuorateError } from '@quorate/protocol'
import { VarintReader, writeVarlong } from '@quorate/protocol/private'
import { invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'

/** What a cursor is valid for. */
export interface CursorScope {
  /** The id of the topic as clients see it, which also identifies the cluster. */
  readonly topicId: number
  readonly backwards: boolean
  /** The partitions that are read. Invariant: there is at least one. */
  readonly partitions: readonly number[]
  /** True if partitions were added to the topic. An older cursor has no positions for them, so they start at 0. */
  readonly hasGrown: boolean
}

const varlongBytesMax = 10

export function encodeCursor(scope: CursorScope, positions: readonly number[]): string {
  const differences = positions.map((position, at) => position - (positions[at - 1] ?? 0))
  const numbers = [scope.topicId, Number(scope.backwards), scope.partitions[0]!, ...differences]
  const bytes = Buffer.alloc(varlongBytesMax * numbers.length)
  const end = numbers.reduce((at, number) => writeVarlong(bytes, at, number), 0)
  return bytes.toString('base64url', 0, end)
}

/** Returns the position in each partition of the scope. Throws QUORATE_INVALID_REQUEST if the cursor does not fit. */
export function decodeCursor(scope: CursorScope, cursor: string): number[] {
  const [topicId, backwards, first, ...differences] = numbersOf(cursor)
  let sum = 0
  const positions = differences.map((difference) => {
    sum += difference
    return sum
  })
  const isOffset = (position: number): boolean => Number.isSafeInteger(position) && position >= 0
  if (positions.length === 0 || !positions.every(isOffset) || (backwards !== 0 && backwards !== 1))
    throw invalidRequest('after must be the value of next in the previous page')
  if (topicId !== scope.topicId)
    throw invalidRequest('after belongs to another topic, or to a deleted topic of the same name')
  if (
    backwards !== Number(scope.backwards) ||
    first !== scope.partitions[0] ||
    positions.length > scope.partitions.length ||
    (positions.length < scope.partitions.length && !scope.hasGrown)
  )
    throw invalidRequest('after is incomplete, or belongs to another order, partition or key')
  return scope.partitions.map((_, at) => positions[at] ?? 0)
}

/** Returns the number of partitions for which a cursor has a position. */
export function positionCountOf(cursor: string): number {
  return numbersOf(cursor).length - 3
}

/** Returns an empty list if the text is not a list of numbers. */
function numbersOf(cursor: string): number[] {
  if (!/^[\w-]+$/.test(cursor)) return []
  const reader = new VarintReader(Buffer.from(cursor, 'base64url'))
  const numbers: number[] = []
  try {
    // One number too many is enough to refuse the cursor.
    while (reader.remaining > 0 && numbers.length < limits.partitionsPerTopicMax + 4)
      numbers.push(reader.varlong())
  } catch (error) {
    if (error instanceof QuorateError) return []
    throw error
  }
  return numbers
}
