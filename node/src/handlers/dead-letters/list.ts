// `dlq-list` returns the dead letters of a group, newest first. Each node searches the cursors of the partitions that
// it leads, and then the leader of `$dlq.<group>` searches its index. Each search must read records from the log, so it
// stops after a limited time and reports how far back it got. The page ends where the first of them stopped, so it can
// be empty even though more pages follow. A dead letter keeps its sort key when it moves to `$dlq.<group>`, so pages
// neither miss nor repeat one. With `countErrors`, the same pages are counted instead of returned.

import {
  type DeadLettersReply,
  type DecodedRecord,
  deadLetterContent,
  decodeLetterCopy,
  type LetterCopy,
  type ListedDeadLetter,
  messageIdOf,
} from '@quorate/protocol'
import {
  deadLetter,
  errorPattern,
  groupBy,
  type Shape,
  s,
  searchLevel,
  type ValueOf,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import { required } from '../../observe/invariants.ts'
import type { DeadLetterIndex } from '../../partition/dead-letters/dead-letter-index.ts'
import { boundedRecord, shownHeadersMax } from '../../partition/decoding/batch-decoder.ts'
import type { FailedRecord, LedGroup } from '../../partition/delivery/local-groups.ts'
import { deadLettersOf, type IndexedDeadLetter } from '../../partition/parts/dead-letter-rows.ts'
import { BatchReader } from '../../partition/reading/log-reads.ts'
import { deadlineIn, sleep, type Task, unwrap, waitFor } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { atTopic, findGroup } from '../common/group-lookup.ts'
import { compareRanks, firstWithin, pageStart } from '../common/page.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'
import {
  awaitIndex,
  callIndexLeader,
  givenBy,
  givenSchema,
  type IndexRequest,
  indexRequestFields,
} from './at-index.ts'
import {
  checkCovered,
  contentTest,
  filterFields,
  isInPeriod,
  type OriginTest,
  originTest,
  topicOf,
} from './filter.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'peers'
  | 'groups'
  | 'deadLetterIndexes'
  | 'metadataLog'
>

/** The sort key of a dead letter: time of the failure, group id, partition and offset. */
type Rank = readonly number[]
const rankLength = 4

function newestFirst(one: Rank, other: Rank): number {
  return compareRanks(other, one)
}

const rankSchema = s.refined(s.list(s.number), { minItems: rankLength, maxItems: rankLength })
const searchFields = {
  ...filterFields,
  after: s.optionalOrUndefined(rankSchema),
  limit: s.refined(s.integer, { minimum: 1 }),
  /** Asks for dead letters without their content and stack trace, because they will only be counted. */
  isBrief: s.optionalOrUndefined(s.flag),
}
const foundFields = {
  letters: s.list(s.inline({ rank: rankSchema, letter: s.verbatim(deadLetter) })),
  /** The sort key of the last dead letter that was examined. It is absent if there are no older dead letters. */
  until: s.optionalOrUndefined(rankSchema),
}
const foundInCursorsSchema = s.inline({
  ...foundFields,
  led: s.list(s.list(s.integer)),
  /** How many dead letters each partition had moved to `$dlq.<group>` when the search ended. */
  given: s.optionalOrUndefined(givenSchema),
})
type Search = Shape<typeof searchFields>
type Found = Shape<typeof foundFields>
type FoundInCursors = ValueOf<typeof foundInCursorsSchema>

interface ReadLetter extends Omit<LetterCopy, 'groupId' | 'homeId' | 'resets' | 'cause'> {
  readonly group: string
  readonly copyOffset?: number
}

interface Candidate {
  readonly rank: Rank
  read(done: Respond<ReadLetter>): void
}

/**
 * A source of dead letters to search: the group's cursor in one partition, or one page of the dead-letter index. It
 * returns the dead letters that may match in a time range, and how many it examined.
 */
type Pile = (oldestMs: number, newestMs: number) => readonly [Candidate[], number]

/** The maximum number of records that one search reads. */
const readsMax = 1000
const rankedInOneTurn = 20_000
const searchMs = limits.peerQuestionTimeoutMs / 4
/**
 * The maximum size of a record whose content is included in the list. It is an eighth of a page, because a byte can
 * take up to six bytes in JSON, and a header may be included as base64 too.
 */
const recordBytesMax = limits.pageBytesMax / 8

/**
 * Finds the newest dead letters in `piles` that match the search, and reads their records. It yields to the event
 * loop after every `readsInOneTurn` reads.
 */
function* searchPiles(search: Search, piles: Pile[], readsInOneTurn: number): Task<Found> {
  const { after, sinceMs = 0, untilMs = Infinity } = search
  const newestMs = Math.min(untilMs, after?.[0] ?? untilMs)
  /**
   * The newest candidates so far. It holds one more than `readsMax`, so that the search knows whether any are left
   * over.
   */
  let kept: Candidate[] = []
  const rankIn = (pile: Pile): number => {
    const [all, seen] = pile(kept[readsMax]?.rank[0] ?? sinceMs, newestMs)
    const older = all
      .filter(({ rank: [failedMs = 0] }) => isInPeriod(search, failedMs))
      .filter(({ rank }) => after === undefined || newestFirst(rank, after) > 0)
    if (older.length === 0) return seen
    kept = kept.concat(older).sort((one, other) => newestFirst(one.rank, other.rank))
    kept.splice(readsMax + 1)
    return seen + kept.length
  }
  for (;;) {
    for (let ranked = 0; ranked < rankedInOneTurn && piles.length > 0;)
      ranked += rankIn(piles.pop()!)
    if (piles.length === 0) return yield* readLetters(search, kept, readsInOneTurn)
    yield* sleep(0)
  }
}

function* readLetters(
  search: Search,
  candidates: readonly Candidate[],
  readsInOneTurn: number,
): Task<Found> {
  const test = contentTest(search)
  const deadline = yield* deadlineIn(searchMs)
  const letters: Found['letters'][number][] = []
  let bytes = 0
  for (const [index, { rank, read }] of candidates.entries()) {
    const outcome = yield* waitFor(read)
    if ('error' in outcome) {
      // An offset is out of range if retention has deleted the record meanwhile, which is not an error.
      if (outcome.error.code !== 'QUORATE_OFFSET_OUT_OF_RANGE') throw outcome.error
    } else if (test?.(outcome.value) !== false) {
      letters.push({ rank, letter: listed(outcome.value, search) })
      bytes += jsonBytes(letters.at(-1))
    }
    const reads = index + 1
    if (reads % readsInOneTurn === 0) yield* sleep(0)
    // Stop at half a page, because the last dead letter may be large and the reply also lists the node's partitions.
    const isFull = letters.length >= search.limit || bytes >= limits.pageBytesMax / 2
    const isEnough = isFull || reads >= readsMax || deadline.leftMs() === 0
    if (isEnough && reads < candidates.length) return { letters, until: rank }
  }
  return { letters }
}

function listed(read: ReadLetter, { isBrief }: Search): ListedDeadLetter {
  const { group, topic, partition, record, failedTimestampMs, attempts, error, copyOffset } = read
  const { offset, timestampMs } = record
  const origin = { id: messageIdOf(read), group, topic, partition, offset, timestampMs }
  const letter = { ...origin, failedTimestampMs, attempts, error }
  if (isBrief) return { ...letter, error: error.split('\n', 1)[0] ?? '', headers: {} }
  const isSmall = record.headers.length <= shownHeadersMax && sizeBytes(record) <= recordBytesMax
  if (isSmall) return { ...letter, ...deadLetterContent(record) }
  return {
    ...letter,
    headers: {},
    large: true,
    ...(copyOffset === undefined ? {} : { copyOffset }),
  }
}

function sizeBytes({ key, value, headers }: DecodedRecord): number {
  let bytes = (key?.byteLength ?? 0) + (value?.byteLength ?? 0)
  for (const header of headers)
    bytes += 2 * (1 + header.key.length) + (header.value?.byteLength ?? 0)
  return bytes
}

/**
 * How many records a search reads before it yields to the event loop. The copies in `$dlq.<group>` are cheaper to
 * read than the original records, because they are adjacent in the log and not compressed.
 */
const readsInOneTurn = { ofRecords: 8, ofCopies: 100 }

const cursorSearchMethod: PeerMethod<Search, FoundInCursors, Context> = {
  name: 'group-dead-letters',
  request: s.inline(searchFields),
  reply: foundInCursorsSchema,
  serve: servedBy(function* (context, search) {
    const ledByGroup = search.groupIds.map((groupId) => context.groups.ledOf(groupId))
    const led = ledByGroup.map((all) => all.map(({ partition }) => partition))
    const test = originTest(context, search)
    const piles = ledByGroup.flat().flatMap((each) => {
      const topic = topicOf(context, each.group.id)
      return topic === undefined ? [] : pileOfCursor(each, topic, test, search.error ?? '')
    })
    const found = yield* searchPiles(search, piles, readsInOneTurn.ofRecords)
    return { ...found, led, given: givenBy(ledByGroup.flat(), ({ moved }) => moved) }
  }),
}

const indexSearchMethod: PeerMethod<Search & IndexRequest, Found, Context> = {
  name: 'group-letters-search',
  request: s.inline({ ...searchFields, ...indexRequestFields }),
  reply: s.inline(foundFields),
  serve: servedBy(function* (context, search) {
    const index = yield* awaitIndex(context, search)
    const piles = pilesOfIndex(index, search.group, originTest(context, search))
    return yield* searchPiles(search, piles, readsInOneTurn.ofCopies)
  }),
}

function pileOfCursor(led: LedGroup, topic: string, test: OriginTest, text: string): Pile {
  const { group, partition } = led
  const candidate = (failed: FailedRecord): Candidate => {
    const { offset, failedTimestampMs: timestampMs } = failed
    const bare = { offset, timestampMs, key: null, value: null, headers: [] }
    return {
      rank: [timestampMs, group.id, partition, offset],
      read: (done) =>
        led.read(offset, (error, record = bare) => {
          const value = { ...failed, group: group.name, topic, partition, record }
          done(error ? { error } : { value })
        }),
    }
  }
  return (oldestMs, newestMs) => {
    const all = led.deadLetters()
    const meant = all.filter(({ failedTimestampMs: timeMs, offset, error }) => {
      if (timeMs < oldestMs || timeMs > newestMs) return false
      return test(group.id, partition, offset) && error.includes(text)
    })
    return [meant.map(candidate), all.length]
  }
}

function pilesOfIndex(index: DeadLetterIndex, group: string, test: OriginTest): Pile[] {
  const reader = new BatchReader(index.leadership)
  const candidate = (letter: IndexedDeadLetter): Candidate => ({
    rank: [letter.failedMs, letter.groupId, letter.originPartition, letter.originOffset],
    read: (done) =>
      reader.at(letter.offset, (error, batch) => {
        if (error !== undefined) return done({ error })
        const records = required(batch?.records, 'the nodes write only decodable dead letters')
        const copy = decodeLetterCopy(boundedRecord(records, letter.offset))
        const record = { ...copy.record, value: letter.isDecodable ? copy.record.value : null }
        done({ value: { ...copy, group, record, copyOffset: letter.offset } })
      }),
  })
  const pages = index.deadLetters.pages().sort((one, other) => one.newestMs - other.newestMs)
  return pages.map((page) => (oldestMs, newestMs) => {
    if (page.newestMs < oldestMs || page.oldestMs > newestMs) return [[], 1]
    const all = deadLettersOf(page)
    const meant = all.filter((each) => test(each.groupId, each.originPartition, each.originOffset))
    return [meant.map(candidate), all.length]
  })
}

function* handleDeadLetters(
  context: Context,
  request: ApiRequest<'dlq-list'>,
): ReplyTask<'dlq-list'> {
  const { topic, countErrors, limit = countErrors ? readsMax : 100, ...filter } = request.body
  const after = pageStart(request.body, rankLength)
  const group = request.group
  const all = yield* findGroup(context, request)
  const groups = topic === undefined ? all : [atTopic(context, request, all, topic)]
  const groupIds = groups.map(({ record }) => record.id)
  const isBrief = context.cluster.level.has(searchLevel) ? countErrors : undefined
  const search = { ...filter, limit, after, groupIds, isBrief }
  const { answers, failures } = yield* callAll(context, cursorSearchMethod, search)
  checkCovered(context, request, groups, answers, failures)
  const given = answers.flatMap((answer) => answer.given ?? [])
  const found: Found[] = [...answers]
  if (given.length > 0)
    found.push(
      unwrap(yield* callIndexLeader(context, indexSearchMethod, { ...search, group, given })),
    )
  const page = pageOf(found, limit)
  return countErrors ? countedByError(page) : page
}

function countedByError(page: DeadLettersReply): DeadLettersReply {
  const byPattern = groupBy(page.deadLetters, ({ error }) => errorPattern(error))
  const errors = [...byPattern].map(([errorLine, same]) => ({
    errorLine,
    count: same.length,
    failedTimestampMs: required(same[0], 'no group is empty').failedTimestampMs,
  }))
  return { ...page, deadLetters: [], errors }
}

function pageOf(answers: readonly Found[], limit: number): DeadLettersReply {
  const [until] = answers
    .flatMap((answer) => (answer.until ? [answer.until] : []))
    .sort(newestFirst)
  // Remove duplicates. Two nodes may report the same dead letter while a partition's leader changes, or while the
  // dead letter moves to `$dlq.<group>`.
  const byId = new Map(
    answers.flatMap(({ letters }) => letters).map((each) => [each.letter.id, each]),
  )
  const certain = [...byId.values()]
    .filter(({ rank }) => until === undefined || newestFirst(rank, until) <= 0)
    .sort((one, other) => newestFirst(one.rank, other.rank))
  const page = firstWithin(certain.slice(0, limit))
  const last = page.length < certain.length ? page.at(-1)!.rank : until
  return {
    deadLetters: page.map(({ letter }) => letter),
    ...(last === undefined ? {} : { next: last.join('-') }),
  }
}

export const deadLetterListModule = handlerModule({ 'dlq-list': handleDeadLetters }, [
  cursorSearchMethod,
  indexSearchMethod,
])
