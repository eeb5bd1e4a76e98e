// What the JSON replies of `read` and `receive` have in common: their size, the fields that locate a record, and a last
// check of the caller's rights, which may have changed during a long poll.

import { type DecodedRecord, isLetterTopic, maxPayloadBytes } from '@quorate/protocol'
import { operationOf, type ReadRecord } from '@quorate/protocol/private'
import type { ApiRequest } from '../../api/request.ts'
import { type Task, withDeadline } from '../../scheduling/task.ts'
import { type Authorizing, refusalOf } from './authorize.ts'
import type { Needs } from './context.ts'
import { synchronize } from './metadata.ts'

/** The size of the records in one reply, as JSON. The rest of the payload is for positions, cursors and subjects. */
export const recordsBytesMax: number = maxPayloadBytes - 48 * 1024

type Position = Pick<ReadRecord, 'id' | 'topic' | 'partition' | 'offset' | 'timestampMs'>

export function positionOf(
  topic: string,
  partition: number,
  { offset, timestampMs }: Pick<DecodedRecord, 'offset' | 'timestampMs'>,
): Position {
  return { id: `${topic}/${partition}/${offset}`, topic, partition, offset, timestampMs }
}

/**
 * Throws unless the caller may still have the records. What a dead-letter queue needs depends on the topics that its
 * group has joined, so it is judged with the latest metadata.
 */
export function* checkStillAllowed<Each extends 'read' | 'receive'>(
  context: Authorizing & Needs<'metadataLog'>,
  request: ApiRequest<Each>,
): Task {
  if (!context.guard.isLocked) return
  // A long poll may have used up the request's own deadline.
  if (isLetterTopic(request.topic)) yield* withDeadline(undefined, synchronize(context))
  const refusal = refusalOf(context, request, operationOf(request.verb).needs(request))
  if (refusal !== undefined) throw refusal
}
