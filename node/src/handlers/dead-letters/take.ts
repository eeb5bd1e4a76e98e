// `dlq-replay` and `dlq-delete` run as a series of requests, called pages. The first page changes nothing: it waits
// until the current dead letters have reached `$dlq.<group>` or that topic is full, and returns the topic's end offset.
// Each later page replays or deletes a bounded number of dead letters at the leader of that topic, oldest first, and
// says where the next page begins. A page can safely be repeated, because the records that it handled are no longer
// dead letters. A replayed record that fails again is stored after the end offset, so the same operation does not
// replay it twice.

import { decodeLetterCopy, QuorateError, type WalkedBatch } from '@quorate/protocol'
import { compactRecord, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { DeadLetterIndex } from '../../partition/dead-letters/dead-letter-index.ts'
import {
  deadLettersOf,
  type IndexedDeadLetter,
  pageNumberOf,
} from '../../partition/parts/dead-letter-rows.ts'
import { BatchReader, type ReadyBatch } from '../../partition/reading/log-reads.ts'
import { deadlineIn, resultOf, type Task, unwrap, waitFor } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { atTopic, findGroup } from '../common/group-lookup.ts'
import { pageStart } from '../common/page.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'
import {
  awaitIndex,
  callIndexLeader,
  givenBy,
  givenSchema,
  indexRequestFields,
} from './at-index.ts'
import {
  checkCovered,
  contentTest,
  type Filter,
  filterFields,
  isInPeriod,
  originTest,
} from './filter.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'peers'
  | 'deadLetterIndexes'
  | 'metadataLog'
  | 'groups'
>

/**
 * The progress of a replay or deletion in `$dlq.<group>`: that topic's id, the offset at which to continue, and the
 * offset at which to stop.
 */
const positionSchema = s.tuple(s.integer, s.integer, s.integer)
const sweepSchema = s.inline({
  ...filterFields,
  ...indexRequestFields,
  kind: s.oneOf('replay', 'discard'),
  dryRun: s.flag,
  /**
   * Where to continue. It is absent in the first step, which changes nothing and only finds the offset at which to
   * stop. Later steps pass that offset along, so a retried step stops at the same offset.
   */
  place: s.optionalOrUndefined(positionSchema),
})
const sweptSchema = s.inline({ count: s.integer, next: s.optionalOrUndefined(positionSchema) })
type SweepPosition = ValueOf<typeof positionSchema>
type Sweep = ValueOf<typeof sweepSchema>
type Swept = ValueOf<typeof sweptSchema>

const stepLetters = 8192
const readMs = limits.peerQuestionTimeoutMs / 4

const sweepMethod: PeerMethod<Sweep, Swept, Context> = {
  name: 'group-letters-sweep',
  request: sweepSchema,
  reply: sweptSchema,
  serve: servedBy(step),
}

/**
 * Returns at most about `stepLetters` dead letters with offsets in the range [`from`, `end`). If more may remain, it
 * also returns the offset at which to continue.
 */
export function lettersBetween(
  index: DeadLetterIndex,
  from: number,
  end: number,
): [IndexedDeadLetter[], number?] {
  const letters: IndexedDeadLetter[] = []
  for (const page of index.deadLetters.pages()) {
    if (page.number < pageNumberOf(from) || page.number > pageNumberOf(end)) continue
    if (letters.length >= stepLetters) return [letters, letters.at(-1)!.offset + 1]
    letters.push(...deadLettersOf(page).filter(({ offset }) => offset >= from && offset < end))
  }
  return [letters]
}

function* step(context: Context, sweep: Sweep): Task<Swept> {
  const index = yield* awaitIndex(context, sweep)
  const { host, machine } = index.leadership
  const { topicId } = host.shard
  if (sweep.place === undefined) return { count: 0, next: [topicId, 0, machine.nextOffset] }
  const [sweptId, from, end] = sweep.place
  if (sweptId !== topicId)
    throw new QuorateError('QUORATE_UNKNOWN_GROUP', 'it was removed during the operation')
  const [all, rest] = lettersBetween(index, from, end)
  const isMeant = originTest(context, sweep)
  const meant = all
    .filter(({ isDecodable }) => isDecodable || sweep.kind === 'discard')
    .filter(({ failedMs }) => isInPeriod(sweep, failedMs))
    .filter((each) => isMeant(each.groupId, each.originPartition, each.originOffset))
  const { chosen, unread = rest } = yield* byContent(index, sweep, meant)
  const count = sweep.dryRun
    ? chosen.length
    : yield* resultOf<number>((resume) => index.take(sweep.kind, chosen, resume))
  return { count, next: unread === undefined ? undefined : [topicId, unread, end] }
}

/** Selects the dead letters that match the filter's key and error, as `readMatching` does. */
function* byContent(
  index: DeadLetterIndex,
  filter: Filter,
  letters: readonly IndexedDeadLetter[],
): Task<{ chosen: readonly IndexedDeadLetter[]; unread?: number | undefined }> {
  const test = contentTest(filter)
  if (test === undefined) return { chosen: letters }
  return yield* readMatching(index, letters, (records, { offset }) =>
    test(decodeLetterCopy(compactRecord(records, offset))),
  )
}

/**
 * Reads the dead letters and selects those that `test` accepts. It gets each with the batch of its copy. If time runs
 * out, `unread` is the offset of the first one that was not read.
 */
export function* readMatching(
  index: DeadLetterIndex,
  letters: readonly IndexedDeadLetter[],
  test: (records: WalkedBatch, letter: IndexedDeadLetter) => boolean,
): Task<{ chosen: readonly IndexedDeadLetter[]; unread?: number | undefined }> {
  const deadline = yield* deadlineIn(readMs)
  const chosen: IndexedDeadLetter[] = []
  let read = 0
  const judge = (letter: IndexedDeadLetter, { records }: ReadyBatch): boolean => {
    if (test(records!, letter)) chosen.push(letter)
    read += 1
    return deadline.leftMs() > 0
  }
  const error = yield* waitFor<QuorateError | undefined>((resume) =>
    new BatchReader(index.leadership).each(letters, judge, resume),
  )
  // Retention may have deleted a record meanwhile. That is not an error, and the next step will not find it.
  if (error !== undefined && error.code !== 'QUORATE_OFFSET_OUT_OF_RANGE') throw error
  return { chosen, unread: letters[read]?.offset }
}

const countedSchema = s.inline({
  led: s.list(s.list(s.integer)),
  given: givenSchema,
  promised: givenSchema,
})
type Counted = ValueOf<typeof countedSchema>

const givenMethod: PeerMethod<{ readonly groupIds: readonly number[] }, Counted, Context> = {
  name: 'group-letters-given',
  request: s.inline({ groupIds: s.list(s.integer) }),
  reply: countedSchema,
  serve: ({ groups }, { groupIds }, done) => {
    const ledByGroup = groupIds.map((groupId) => groups.ledOf(groupId))
    const led = ledByGroup.map((all) => all.map(({ partition }) => partition))
    const given = givenBy(ledByGroup.flat(), ({ moved }) => moved)
    const promised = givenBy(ledByGroup.flat(), ({ moved, unmoved }) => moved + unmoved)
    done({ value: { led, given, promised } })
  },
}

function* handleLettersTake(
  context: Context,
  request: ApiRequest<'dlq-replay' | 'dlq-delete'>,
  kind: Sweep['kind'],
): ReplyTask<'dlq-replay' | 'dlq-delete'> {
  const { topic, dryRun = false, after: _, ...filter } = request.body
  const place = pageStart(request.body, 3) as SweepPosition | undefined
  const group = request.group
  const all = yield* findGroup(context, request)
  const groups = topic === undefined ? all : [atTopic(context, request, all, topic)]
  const groupIds = groups.map(({ record }) => record.id)
  let sweep: Sweep = { ...filter, kind, dryRun, place, group, groupIds, given: [] }
  if (place === undefined) {
    const { answers, failures } = yield* callAll(context, givenMethod, { groupIds })
    checkCovered(context, request, groups, answers, failures)
    const promised = answers.flatMap((answer) => answer.promised)
    if (promised.length === 0) return { count: 0 }
    sweep = { ...sweep, given: answers.flatMap((answer) => answer.given), promised }
  }
  const { count, next } = unwrap(yield* callIndexLeader(context, sweepMethod, sweep))
  return { count, ...(next && { next: next.join('-') }) }
}

export const deadLetterTakeModule = handlerModule(
  {
    'dlq-replay': (context, request) => handleLettersTake(context, request, 'replay'),
    'dlq-delete': (context, request) => handleLettersTake(context, request, 'discard'),
  },
  [givenMethod, sweepMethod],
)
