// `dlq-list` returns the dead letters of a group, newest first. Each node searches the cursors of the partitions that
// it leads, and then the leader of `$dlq.<group>` searches its index. Each search must read records from the log, so it
// stops after a limited time and reports how far back it got. The page ends where the first of them stopped, so it can
// be empty even though more pages follow. A dead letter keeps its sort key when it moves to `$dlq.<group>`, so pages
// neither miss nor repeat one.

import {
  type DeadLettersReply,
  type DecodedRecord,
  deadLetterContent,
  decodeLetterCopy,
  type LetterCopy,
  type ListedDeadLetter,
  messageIdOf,
  type QuorateError,
} from '@quorate/protocol'
import { deadLetter, type Shape, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest, CallResult, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import type { DeadLetterIndex } from '../../partition/dead-letters/dead-letter-index.ts'
import type { FailedRecord, LedGroup } from '../../partition/delivery/local-groups.ts'
import { boundedRecord, shownHeadersMax } from '../../partition/leader/batch-decoder.ts'
import { BatchReader } from '../../partition/leader/log-reads.ts'
import { deadLettersOf, type IndexedDeadLetter } from '../../partition/parts/dead-letter-rows.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { atTopic, withGroup } from '../common/group-lookup.ts'
import { compareRanks, firstWithin, pageStart } from '../common/page.ts'
import {
  callIndexLeader,
  givenBy,
  givenSchema,
  type IndexRequest,
  indexRequestFields,
  withIndex,
} from './at-index.ts'
import {
  checkCovered,
  contentTest,
  filterFields,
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
  read(done: (error?: QuorateError, letter?: ReadLetter) => void): void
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
function searchPiles(
  context: Context,
  search: Search,
  piles: Pile[],
  readsInOneTurn: number,
  done: Respond<Found>,
): void {
  const { after } = search
  /**
   * The newest candidates so far. It holds one more than `readsMax`, so that the search knows whether any are left
   * over.
   */
  let kept: Candidate[] = []
  const rankIn = (pile: Pile): number => {
    const [all, seen] = pile(kept[readsMax]?.rank[0] ?? 0, after?.[0] ?? Number.POSITIVE_INFINITY)
    const older = all.filter(({ rank }) => after === undefined || newestFirst(rank, after) > 0)
    if (older.length === 0) return seen
    kept = kept.concat(older).sort((one, other) => newestFirst(one.rank, other.rank))
    kept.splice(readsMax + 1)
    return seen + kept.length
  }
  const goOn = (): void => {
    for (let ranked = 0; ranked < rankedInOneTurn && piles.length > 0; )
      ranked += rankIn(piles.pop()!)
    if (piles.length === 0) readLetters(context, search, kept, readsInOneTurn, done)
    else context.host.after(0, goOn)
  }
  goOn()
}

function readLetters(
  context: Context,
  search: Search,
  candidates: readonly Candidate[],
  readsInOneTurn: number,
  done: Respond<Found>,
): void {
  const test = contentTest(search)
  const untilMs = context.host.monotonicMs() + searchMs
  const letters: Found['letters'][number][] = []
  let bytes = 0
  const readOn = (index: number): void => {
    const candidate = candidates[index]
    // Stop at half a page, because the last dead letter may be large and the reply also lists the node's partitions.
    const isFull = letters.length >= search.limit || bytes >= limits.pageBytesMax / 2
    const isEnough =
      index > 0 && (isFull || index >= readsMax || context.host.monotonicMs() >= untilMs)
    if (candidate === undefined || isEnough) {
      done({ value: { letters, until: candidate && candidates[index - 1]!.rank } })
      return
    }
    candidate.read((error, letter) => {
      // An offset is out of range if retention has deleted the record meanwhile, which is not an error.
      if (error !== undefined && error.code !== 'QUORATE_OFFSET_OUT_OF_RANGE') {
        done({ error })
        return
      }
      if (error === undefined && test?.(letter!) !== false) {
        letters.push({ rank: candidate.rank, letter: listed(letter!) })
        bytes += jsonBytes(letters.at(-1))
      }
      if ((index + 1) % readsInOneTurn === 0) context.host.after(0, () => readOn(index + 1))
      else readOn(index + 1)
    })
  }
  readOn(0)
}

function listed(read: ReadLetter): ListedDeadLetter {
  const { group, topic, partition, record, failedTimestampMs, attempts, error, copyOffset } = read
  const { offset, timestampMs } = record
  const origin = { id: messageIdOf(read), group, topic, partition, offset, timestampMs }
  const letter = { ...origin, failedTimestampMs, attempts, error }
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
  serve: (context, search, done) => {
    const ledByGroup = search.groupIds.map((groupId) => context.groups.ledOf(groupId))
    const led = ledByGroup.map((all) => all.map(({ partition }) => partition))
    const test = originTest(context, search)
    const piles = ledByGroup.flat().flatMap((each) => {
      const topic = topicOf(context, each.group.id)
      return topic === undefined ? [] : pileOfCursor(each, topic, test, search.error ?? '')
    })
    searchPiles(context, search, piles, readsInOneTurn.ofRecords, (outcome) => {
      const given = givenBy(ledByGroup.flat(), ({ moved }) => moved)
      done('error' in outcome ? outcome : { value: { ...outcome.value, led, given } })
    })
  },
}

const indexSearchMethod: PeerMethod<Search & IndexRequest, Found, Context> = {
  name: 'group-letters-search',
  request: s.inline({ ...searchFields, ...indexRequestFields }),
  reply: s.inline(foundFields),
  serve: (context, search, done) =>
    withIndex(context, search, done, (index) => {
      const piles = pilesOfIndex(index, search.group, originTest(context, search))
      searchPiles(context, search, piles, readsInOneTurn.ofCopies, done)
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
          done(error, { ...failed, group: group.name, topic, partition, record })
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
        const copy = batch && decodeLetterCopy(boundedRecord(batch.records!, letter.offset))
        const value = letter.isDecodable ? (copy?.record.value ?? null) : null
        const copyOffset = letter.offset
        done(error, copy && { ...copy, group, record: { ...copy.record, value }, copyOffset })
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

function handleDeadLetters(context: Context, request: ApiRequest<'dlq-list'>): void {
  const { topic, ...filter } = { limit: 100, ...request.body }
  const after = pageStart(request.body, rankLength)
  const group = request.group
  withGroup(context, request, (all) => {
    const groups = topic === undefined ? all : [atTopic(context, request, all, topic)]
    const search = { ...filter, after, groupIds: groups.map(({ record }) => record.id) }
    const answered = (answers: FoundInCursors[], failures: QuorateError[]): void => {
      checkCovered(context, request, groups, answers, failures)
      const given = answers.flatMap((answer) => answer.given ?? [])
      const found = request.guard((moved: CallResult<Found>) => {
        if ('error' in moved) throw moved.error
        request.respond(pageOf([...answers, moved.value], filter.limit))
      })
      if (given.length === 0) found({ value: { letters: [] } })
      else callIndexLeader(context, indexSearchMethod, { ...search, group, given }, found)
    }
    context.peers.callAll(cursorSearchMethod, search, request.guard(answered))
  })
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
