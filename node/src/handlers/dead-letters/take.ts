// `dlq-replay` and `dlq-delete` run as a series of requests, called pages. The first page changes nothing: it waits
// until the current dead letters have reached `$dlq.<group>` or that topic is full, and returns the topic's end offset.
// Each later page replays or deletes a bounded number of dead letters at the leader of that topic, oldest first, and
// says where the next page begins. A page can safely be repeated, because the records that it handled are no longer
// dead letters. A replayed record that fails again is stored after the end offset, so the same operation does not
// replay it twice.

import { type DeadLettersTaken, decodeLetterCopy, QuorateError } from '@quorate/protocol'
import { compactRecord, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest, CallResult, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { DeadLetterIndex } from '../../partition/dead-letters/dead-letter-index.ts'
import { BatchReader, type ReadyBatch } from '../../partition/leader/log-reads.ts'
import {
  deadLettersOf,
  type IndexedDeadLetter,
  pageNumberOf,
} from '../../partition/parts/dead-letter-rows.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { atTopic, type GroupAtTopic, withGroup } from '../common/group-lookup.ts'
import { pageStart } from '../common/page.ts'
import { callIndexLeader, givenBy, givenSchema, indexRequestFields, withIndex } from './at-index.ts'
import { checkCovered, contentTest, type Filter, filterFields, originTest } from './filter.ts'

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
  serve: (context, sweep, done) =>
    withIndex(context, sweep, done, (index) => {
      const { host, machine } = index.leadership
      const { topicId } = host.shard
      const { place } = sweep
      if (place === undefined) done({ value: { count: 0, next: [topicId, 0, machine.nextOffset] } })
      else if (place[0] === topicId) step(context, index, sweep, place, done)
      else
        done({
          error: new QuorateError('QUORATE_UNKNOWN_GROUP', 'it was removed during the operation'),
        })
    }),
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

function step(
  context: Context,
  index: DeadLetterIndex,
  sweep: Sweep,
  [topicId, from, end]: SweepPosition,
  done: Respond<Swept>,
): void {
  const [all, rest] = lettersBetween(index, from, end)
  const isMeant = originTest(context, sweep)
  const meant = all
    .filter(({ isDecodable }) => isDecodable || sweep.kind === 'discard')
    .filter((each) => isMeant(each.groupId, each.originPartition, each.originOffset))
  byContent(context, index, sweep, meant, (error, chosen, unread = rest) => {
    const next = unread === undefined ? undefined : ([topicId, unread, end] as const)
    const taken: Respond<number> = (outcome) =>
      done('error' in outcome ? outcome : { value: { count: outcome.value, next } })
    if (error !== undefined) done({ error })
    else if (sweep.dryRun) taken({ value: chosen.length })
    else index.take(sweep.kind, chosen, taken)
  })
}

/**
 * Reads the dead letters and selects those that match the filter's key and error. If time runs out, `unread` is the
 * offset of the first one that was not read.
 */
function byContent(
  context: Context,
  index: DeadLetterIndex,
  filter: Filter,
  letters: readonly IndexedDeadLetter[],
  done: (
    error: QuorateError | undefined,
    chosen: readonly IndexedDeadLetter[],
    unread?: number,
  ) => void,
): void {
  const test = contentTest(filter)
  if (test === undefined) {
    done(undefined, letters)
    return
  }
  const untilMs = context.host.monotonicMs() + readMs
  const chosen: IndexedDeadLetter[] = []
  let read = 0
  const judge = (letter: IndexedDeadLetter, { records }: ReadyBatch): boolean => {
    if (test(decodeLetterCopy(compactRecord(records!, letter.offset)))) chosen.push(letter)
    read += 1
    return context.host.monotonicMs() < untilMs
  }
  new BatchReader(index.leadership).each(letters, judge, (error) => {
    // Retention may have deleted a record meanwhile. That is not an error, and the next step will not find it.
    const isTaken = error?.code === 'QUORATE_OFFSET_OUT_OF_RANGE'
    done(isTaken ? undefined : error, chosen, letters[read]?.offset)
  })
}

type TakeRequest = ApiRequest<'dlq-replay' | 'dlq-delete'>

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

function handleLettersTake(context: Context, request: TakeRequest, kind: Sweep['kind']): void {
  const { topic, dryRun = false, after: _, ...filter } = request.body
  const place = pageStart(request.body, 3) as SweepPosition | undefined
  const group = request.group
  withGroup(context, request, (all) => {
    const groups = topic === undefined ? all : [atTopic(context, request, all, topic)]
    const groupIds = groups.map(({ record }) => record.id)
    const sweep = { ...filter, kind, dryRun, place, group, groupIds, given: [] }
    if (place === undefined) begin(context, request, groups, sweep)
    else goOn(context, request, sweep)
  })
}

function begin(
  context: Context,
  request: TakeRequest,
  groups: readonly GroupAtTopic[],
  sweep: Sweep,
): void {
  const answered = (answers: Counted[], failures: QuorateError[]): void => {
    checkCovered(context, request, groups, answers, failures)
    const given = answers.flatMap((answer) => answer.given)
    const promised = answers.flatMap((answer) => answer.promised)
    if (promised.length === 0) request.respond({ count: 0 })
    else goOn(context, request, { ...sweep, given, promised })
  }
  const { groupIds } = sweep
  context.peers.callAll(givenMethod, { groupIds }, request.guard(answered))
}

function goOn(context: Context, request: TakeRequest, sweep: Sweep): void {
  const swept = (outcome: CallResult<Swept>): void => {
    if ('error' in outcome) throw outcome.error
    const { count, next } = outcome.value
    const reply: DeadLettersTaken = { count, ...(next && { next: next.join('-') }) }
    request.respond(reply)
  }
  callIndexLeader(context, sweepMethod, sweep, request.guard(swept))
}

export const deadLetterTakeModule = handlerModule(
  {
    'dlq-replay': (context, request) => handleLettersTake(context, request, 'replay'),
    'dlq-delete': (context, request) => handleLettersTake(context, request, 'discard'),
  },
  [givenMethod, sweepMethod],
)
