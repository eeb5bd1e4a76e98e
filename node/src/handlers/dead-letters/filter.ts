// Selects the dead letters that a request names, in the same way for listing, replaying and deleting. Ids and times can
// be tested without reading the log, but testing a key or an error text may require reading the record.

import { type LetterCopy, QuorateError } from '@quorate/protocol'
import { groupBy, hasErrorLine, type Shape, s } from '@quorate/protocol/private'
import type { AnyRequest } from '../../api/request.ts'
import type { Needs } from '../common/context.ts'
import type { GroupAtTopic } from '../common/group-lookup.ts'
import { partitionsText } from '../common/visibility.ts'

type Context = Needs<'metadata'>

export const filterFields = {
  groupIds: s.list(s.integer),
  ids: s.optionalOrUndefined(s.list(s.text)),
  key: s.optionalOrUndefined(s.text),
  error: s.optionalOrUndefined(s.text),
  errorLine: s.optionalOrUndefined(s.text),
  sinceMs: s.optionalOrUndefined(s.count),
  untilMs: s.optionalOrUndefined(s.count),
}
export type Filter = Shape<typeof filterFields>

export type OriginTest = (groupId: number, partition: number, offset: number) => boolean
type Content = Pick<LetterCopy, 'record' | 'error'>

export function originTest(context: Context, { groupIds, ids }: Filter): OriginTest {
  const topics = new Map(groupIds.map((groupId) => [groupId, topicOf(context, groupId)]))
  if (ids === undefined) return (groupId) => topics.has(groupId)
  const byOffset = groupBy(ids, (id) => Number(id.split('/')[2]))
  return (groupId, partition, offset) => {
    const named = topics.has(groupId) ? byOffset.get(offset) : undefined
    return named?.some((id) => id.startsWith(`${topics.get(groupId)}/${partition}/`)) === true
  }
}

export function isInPeriod({ sinceMs = 0, untilMs = Infinity }: Filter, failedMs: number): boolean {
  return failedMs >= sinceMs && failedMs < untilMs
}

/** Returns a predicate that matches a dead letter by its key and error text, or undefined if the filter tests neither. */
export function contentTest({
  key,
  error = '',
  errorLine,
}: Filter): ((of: Content) => boolean) | undefined {
  if ((key ?? errorLine) === undefined && error === '') return undefined
  const wanted = key === undefined ? undefined : Buffer.from(key)
  return ({ record, error: text }) =>
    text.includes(error) &&
    (errorLine === undefined || hasErrorLine(text, errorLine)) &&
    (!wanted || (record.key !== null && wanted.equals(record.key)))
}

export function topicOf(context: Context, groupId: number): string | undefined {
  const metadata = context.metadata()
  return metadata.topicById(metadata.groupById(groupId)?.topicId ?? -1)?.name
}

/** A node's answer. `led` lists, for each group in the request, the partitions that the node leads. */
interface Covering {
  readonly led: readonly (readonly number[])[]
}

/** Throws unless the answers cover every partition, because a partial result would look complete. */
export function checkCovered(
  context: Needs<'guard'>,
  request: AnyRequest,
  groups: readonly GroupAtTopic[],
  answers: readonly Covering[],
  failures: readonly QuorateError[],
): void {
  const missing = groups.flatMap(({ topic }, index) => {
    const covered = new Set(answers.flatMap(({ led }) => led[index] ?? []))
    const left = topic.partitions.filter(({ partition }) => !covered.has(partition))
    return left.map(({ partition }) => ({ topic: topic.name, partition }))
  })
  if (missing.length === 0) return
  const final = failures.find(({ retriable }) => !retriable)
  throw final ?? new QuorateError('QUORATE_NO_LEADER', partitionsText(context, request, missing))
}
