// `read` returns records as JSON, at any node. It asks each node that leads some of the partitions for one page, and
// merges the pages by time. If there are no records yet, it waits at those nodes and then asks again. The request keeps
// no state: the position in each partition travels in the cursor.

import { type ErrorCode, partitionForKey, QuorateError } from '@quorate/protocol'
import type { ReadRecord, RequestOf } from '@quorate/protocol/private'
import { type ApiRequest, type CallResult, invalidRequest } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { partitionCountsOf } from '../../metadata/state.ts'
import { required } from '../../observe/invariants.ts'
import { recordToShow } from '../../partition/decoding/batch-decoder.ts'
import {
  all,
  type Deadline,
  deadlineIn,
  race,
  sleep,
  type Task,
  unwrap,
  waitFor,
} from '../../scheduling/task.ts'
import { checkSearchText } from '../../text/record-search.ts'
import type { Authorizing } from '../common/authorize.ts'
import { checkByTimestamp } from '../common/by-timestamp.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { endWaitMethod, waitSliceMs } from '../common/long-polls.ts'
import { catchUp } from '../common/metadata.ts'
import { callPeer } from '../common/peer-calls.ts'
import { checkStillAllowed, recordsBytesMax } from '../common/record-replies.ts'
import { checkExists, checkPartition, resolveTopic } from '../common/topic-lookup.ts'
import { type CursorScope, decodeCursor, encodeCursor, positionCountOf } from './browse-cursor.ts'
import {
  awaitMethod,
  batchMethod,
  type NodePage,
  type PageWanted,
  pageMethod,
} from './browse-leader.ts'
import { decoded, shownRecord } from './browse-record.ts'
import { failoverMs, retryMs, unanswered, unreached } from './retries.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'peers' | 'longPolls' | 'decoder'>

/** The pause before another wait, which keeps a wait that ends at once from becoming a busy loop. */
const pauseMs = 10
const defaultLimit = 100
/** These errors mean that the partition's leader was not reached. The client gets QUORATE_NO_LEADER instead. */
const ofOneNode: ReadonlySet<string> = new Set<ErrorCode>([
  ...unreached,
  ...unanswered,
  'QUORATE_CLOSED',
])

function* handleRead(context: Context, request: ApiRequest<'read'>): ReplyTask<'read'> {
  const { partition, from, offset, timeMs, byTimestamp, contains = '' } = request.body
  checkSearchText(contains)
  if ([from, offset, timeMs].filter((start) => start !== undefined).length > 1)
    throw invalidRequest('give only one of from, offset and timeMs')
  if (byTimestamp && timeMs === undefined) throw invalidRequest('byTimestamp needs timeMs')
  if (offset !== undefined && partition === undefined)
    throw invalidRequest('offset needs partition, because each partition has its own offsets')
  yield* checkByTimestamp(context, request.body)
  // The previous page may come from a node that already knows of added partitions.
  const { after } = request.body
  let topic = yield* resolveTopic(context, request, request.topic, { partition })
  if (after !== undefined && positionCountOf(after) > partitionsOf(topic, request.body).length) {
    yield* catchUp(context)
    topic = checkExists(context, topic.id)
  }
  const reply = yield* new Reading(context, request, topic).run()
  return byTimestamp ? { ...reply, byTimestamp } : reply
}

/** Returns the partitions to read. When a topic grows, this list only gets longer, so a cursor stays valid. */
function partitionsOf(topic: TopicMetadata, { partition, key }: RequestOf<'read'>): number[] {
  if (partition !== undefined) {
    checkPartition(topic, partition)
    return [partition]
  }
  if (key !== undefined)
    return [...new Set(partitionCountsOf(topic).map((count) => partitionForKey(key, count)))]
  return topic.partitions.map((_, each) => each)
}

function startOf(scope: CursorScope, body: RequestOf<'read'>): PageWanted['start'] {
  const { after, from, offset, timeMs, byTimestamp } = body
  if (after !== undefined) return decodeCursor(scope, after)
  if (timeMs !== undefined) return byTimestamp ? { timeMs, byTimestamp } : { timeMs }
  if (offset === undefined) return from ?? (scope.backwards ? 'latest' : 'earliest')
  return [scope.backwards ? Math.min(offset + 1, Number.MAX_SAFE_INTEGER) : offset]
}

/** A node and the partitions of the request that it leads. */
type Share = readonly [node: string, partitions: readonly number[]]

/** The answers of the leaders. `pages[i]` comes from the node of `shares[i]`. */
interface Pages {
  readonly shares: readonly Share[]
  readonly pages: readonly NodePage[]
}

/** Serves one `read` request. */
class Reading {
  readonly #context: Context
  readonly #request: ApiRequest<'read'>
  readonly #topic: TopicMetadata
  readonly #scope: CursorScope

  constructor(context: Context, request: ApiRequest<'read'>, topic: TopicMetadata) {
    const { body } = request
    this.#context = context
    this.#request = request
    this.#topic = topic
    this.#scope = {
      topicId: context.cluster.topicIds.toClient(topic.id),
      backwards: body.order === 'newest',
      partitions: partitionsOf(topic, body),
      hasGrown: topic.growths !== undefined,
    }
  }

  *run(): ReplyTask<'read'> {
    const { body, caller } = this.#request
    const { backwards } = this.#scope
    const deadline = yield* deadlineIn(body.waitMs ?? 0)
    let start = startOf(this.#scope, body)
    let scanned = 0
    for (let hasWaited = false; ; hasWaited = true) {
      const { shares, pages } = yield* this.#askUntilAnswered(start)
      const page = merged(pages, body)
      const positions = this.#positionsAfter({ shares, pages }, page)
      const progress = progressOf({ shares, pages }, page)
      scanned += progress.scanned
      const skipped = pages.reduce((sum, each) => sum + each.skipped, 0)
      const ended = page.left.length === 0 && pages.every((each) => each.ended)
      const isEmpty = page.records.length === 0 && skipped === 0 && ended
      const leftMs = deadline.leftMs()
      if (!isEmpty || backwards || leftMs === 0 || caller.closed) {
        const records = yield* this.#completed(shares, page)
        yield* checkStillAllowed(this.#context, this.#request)
        const paging = !(backwards && ended) && { next: encodeCursor(this.#scope, positions) }
        const search = body.contains !== undefined && { remaining: progress.remaining }
        return { records, ended, scanned, ...search, ...(skipped > 0 && { skipped }), ...paging }
      }
      yield* this.#wait(shares, positions, Math.min(leftMs, waitSliceMs))
      yield* sleep(hasWaited ? pauseMs : 0)
      start = positions
    }
  }

  *#askUntilAnswered(start: PageWanted['start']): Task<Pages> {
    const { body } = this.#request
    let deadline: Deadline | undefined
    for (;;) {
      const outcome = yield* this.#ask(start)
      if ('value' in outcome) return outcome.value
      const { error } = outcome
      // Retention may have deleted records during the read, or a cursor may be ahead of a leader that was just deposed.
      const mayPass =
        error.code === 'QUORATE_OFFSET_OUT_OF_RANGE'
          ? body.after !== undefined || body.offset === undefined
          : error.retriable || ofOneNode.has(error.code)
      deadline ??= yield* deadlineIn(failoverMs)
      if (mayPass && (yield* deadline.backOff(retryMs))) continue
      const detail = [this.#topic.name, error.detail].filter(Boolean).join(', ')
      throw ofOneNode.has(error.code) ? new QuorateError('QUORATE_NO_LEADER', detail) : error
    }
  }

  /** Asks every leader for a page. If `from` is a list, it has one position for each partition of the scope. */
  *#ask(from: PageWanted['start']): Task<CallResult<Pages>> {
    const shares = this.#shares()
    if (shares instanceof QuorateError) return { error: shares }
    const { key, contains, limit = defaultLimit, maxValueBytes } = this.#request.body
    const { id: topicId, name: topic } = this.#topic
    const { backwards } = this.#scope
    const wanted = { topicId, topic, backwards, key, contains, limit, maxValueBytes }
    const calls = shares.map(([node, partitions]) => {
      const start = Array.isArray(from) ? this.#pick(from, partitions) : from
      return callPeer(this.#context, node, pageMethod, { ...wanted, partitions, start })
    })
    const outcomes = yield* all(calls)
    const failed = outcomes.find((outcome) => 'error' in outcome)
    return failed ?? { value: { shares, pages: outcomes.map(unwrap) } }
  }

  #pick(positions: readonly number[], partitions: readonly number[]): number[] {
    return partitions.map((partition) => positions[this.#placeOf(partition)]!)
  }

  /** Returns the index of a partition in the scope, and so in a list of positions. */
  #placeOf(partition: number): number {
    const { partitions } = this.#scope
    return partitions[partition] === partition ? partition : partitions.indexOf(partition)
  }

  /** Groups the partitions by their leader, or returns an error if one has no leader. */
  #shares(): Share[] | QuorateError {
    const { cluster } = this.#context
    const topicId = this.#topic.id
    checkExists(this.#context, topicId)
    const shares = new Map<string, number[]>()
    for (const partition of this.#scope.partitions) {
      const node = cluster.leaders.get({ topicId, partition })?.node
      if (node === undefined || !cluster.isUp(node))
        return new QuorateError('QUORATE_NO_LEADER', `partition ${partition}`)
      if (!shares.has(node)) shares.set(node, [])
      shares.get(node)!.push(partition)
    }
    return [...shares]
  }

  /** Returns the position of each partition at which the next page starts. */
  #positionsAfter({ shares, pages }: Pages, { left }: Merged): number[] {
    const { backwards, partitions } = this.#scope
    const positions = partitions.map(() => 0)
    for (const [index, [, led]] of shares.entries()) {
      for (const [at, partition] of led.entries())
        positions[this.#placeOf(partition)] = pages[index]!.positions[at]!
    }
    // A partition continues at its first record that did not make it into this page.
    for (const { partition, offset } of left.map(({ shown }) => shown).reverse())
      positions[this.#placeOf(partition)] = backwards ? offset + 1 : offset
    return positions
  }

  /** Waits until any leader has something new. */
  *#wait(shares: readonly Share[], positions: readonly number[], waitMs: number): Task {
    const context = this.#context
    const releases = [context.longPolls.admit(shares.length)]
    const id = context.metadataLog.requestId()
    const waiting = new Set<string>()
    const wantedOf = (partitions: readonly number[]) => {
      const place = { topicId: this.#topic.id, partitions }
      return { ...place, id, positions: this.#pick(positions, partitions), waitMs }
    }
    function* waitAt([node, partitions]: Share): Task {
      waiting.add(node)
      yield* callPeer(context, node, awaitMethod, wantedOf(partitions))
      waiting.delete(node)
    }
    const closed = waitFor((resume) => releases.push(this.#request.caller.whenClosed(resume)))
    try {
      yield* race(closed, sleep(waitMs), ...shares.map(waitAt))
    } finally {
      for (const release of releases) release()
      for (const node of waiting) context.peers.call(node, endWaitMethod, { id }, () => {})
    }
  }

  /**
   * Restores a record that was cut only to fit into a reply between nodes, if the caller's protocol has no such limit.
   */
  *#completed(
    shares: readonly Share[],
    { records, isFirstCut }: Merged,
  ): Task<readonly ReadRecord[]> {
    const { caller, body } = this.#request
    const [first, ...others] = records
    if (first === undefined || caller.door !== 'http' || !isFirstCut) return records
    const { topic, partition, offset } = first
    const share = shares.find(([, partitions]) => partitions.includes(partition))
    const [node] = required(share, 'a record comes from a partition that was asked for')
    const place = { topicId: this.#topic.id, partition, offset }
    const batch = unwrap(yield* callPeer(this.#context, node, batchMethod, place))
    const whole = yield* decoded(this.#context, batch)
    if (whole === undefined)
      throw new QuorateError('QUORATE_CORRUPT_BATCH', `${topic}/${partition}@${offset}`)
    const record = recordToShow(whole, offset)
    return [shownRecord(topic, partition, record, body.maxValueBytes), ...others]
  }
}

interface Merged {
  readonly records: readonly ReadRecord[]
  /** True if the first record was cut to fit into a reply. Such a record always begins a page. */
  readonly isFirstCut: boolean
  /** The records that the nodes have returned, but that belong to a later page. */
  readonly left: NodePage['records']
}

/** Counts the examined and the remaining records. What the next page of a search examines again counts as remaining. */
function progressOf(
  { shares, pages }: Pages,
  { left }: Merged,
): { scanned: number; remaining: number } {
  const restarts = new Map(left.toReversed().map((each) => [each.shown.partition, each.remaining]))
  let scanned = pages.reduce((sum, each) => sum + each.scanned, 0)
  let remaining = 0
  for (const [index, [, led]] of shares.entries()) {
    for (const [at, partition] of led.entries()) {
      const unseen = pages[index]?.remaining?.[at] ?? 0
      const ahead = restarts.get(partition) ?? unseen
      remaining += ahead
      scanned -= ahead - unseen
    }
  }
  return { scanned: Math.max(0, scanned), remaining }
}

function merged(
  pages: readonly NodePage[],
  { limit = defaultLimit, contains }: RequestOf<'read'>,
): Merged {
  const queues = pages.map(({ records, ended }) => ({ records: [...records], ended }))
  const records: ReadRecord[] = []
  let roomBytes = recordsBytesMax
  let isFirstCut = false
  // Stop when a node that has more records runs out, because its next one may come before those of the others.
  // A search for text goes on, because a node without matches would make the others repeat their work for every page.
  const mayGoOn = (): boolean =>
    contains !== undefined || queues.every((each) => each.ended || each.records.length > 0)
  while (records.length < limit && mayGoOn()) {
    const [lowest] = queues
      .filter((each) => each.records.length > 0)
      .sort((one, other) => one.records[0]!.rank - other.records[0]!.rank)
    const next = lowest?.records[0]
    if (next === undefined || next.bytes > roomBytes || (next.isCut && records.length > 0)) break
    roomBytes -= next.bytes + 1
    isFirstCut ||= next.isCut
    records.push(lowest!.records.shift()!.shown)
  }
  return {
    records,
    isFirstCut,
    left: queues.flatMap((each) => each.records),
  }
}

export const browseModule = handlerModule({ read: handleRead }, [
  pageMethod,
  awaitMethod,
  batchMethod,
  endWaitMethod,
])
