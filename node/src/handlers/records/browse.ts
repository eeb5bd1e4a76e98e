// `read` returns records as JSON, at any node. It asks each node that leads some of the partitions for one page, and
// merges the pages by time. If there are no records yet, it waits at those nodes and then asks again. The request keeps
// no state: the position in each partition travels in the cursor.

import { type ErrorCode, partitionForKey, QuorateError } from '@quorate/protocol'
import type { ReadRecord, RequestOf } from '@quorate/protocol/private'
import { together } from '../../api/peers.ts'
import { type ApiRequest, type CallResult, invalidRequest } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { recordToShow } from '../../partition/leader/batch-decoder.ts'
import type { Authorizing } from '../common/authorize.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { endWaitMethod, waitSliceMs } from '../common/long-polls.ts'
import { ifStillAllowed, recordsBytesMax } from '../common/record-replies.ts'
import { checkPartition, resolveTopic } from '../common/topic-lookup.ts'
import { type CursorScope, decodeCursor, encodeCursor } from './browse-cursor.ts'
import {
  awaitMethod,
  batchMethod,
  type NodePage,
  type PageWanted,
  pageMethod,
} from './browse-leader.ts'
import { shownRecord } from './browse-record.ts'
import { unanswered, unreached } from './retries.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'peers' | 'longPolls' | 'decoder'>

/** How long a request keeps trying while a partition has no leader. It is long enough for an election. */
const failoverMs = 3000
const retryMs = 50
/** The pause before another wait, which keeps a wait that ends at once from becoming a busy loop. */
const pauseMs = 10
const defaultLimit = 100
/** These errors mean that the partition's leader was not reached. The client gets QUORATE_NO_LEADER instead. */
const ofOneNode: ReadonlySet<string> = new Set<ErrorCode>([
  ...unreached,
  ...unanswered,
  'QUORATE_CLOSED',
])

function handleRead(context: Context, request: ApiRequest<'read'>): void {
  const { partition, from, offset, timeMs } = request.body
  if ([from, offset, timeMs].filter((start) => start !== undefined).length > 1)
    throw invalidRequest('give only one of from, offset and timeMs')
  if (offset !== undefined && partition === undefined)
    throw invalidRequest('offset needs partition, because each partition has its own offsets')
  resolveTopic(context, request, request.topic, {}, (topic) =>
    new Reading(context, request, topic).ask(),
  )
}

function partitionsOf(topic: TopicMetadata, { partition, key }: RequestOf<'read'>): number[] {
  if (partition !== undefined) {
    checkPartition(topic, partition)
    return [partition]
  }
  if (key !== undefined) return [partitionForKey(key, topic.partitions.length)]
  return topic.partitions.map((_, each) => each)
}

function startOf(scope: CursorScope, body: RequestOf<'read'>): PageWanted['start'] {
  const { after, from, offset, timeMs } = body
  if (after !== undefined) return decodeCursor(scope, after)
  if (timeMs !== undefined) return { timeMs }
  if (offset === undefined) return from ?? (scope.backwards ? 'latest' : 'earliest')
  return [scope.backwards ? Math.min(offset + 1, Number.MAX_SAFE_INTEGER) : offset]
}

/** A node and the partitions of the request that it leads. */
type Share = readonly [node: string, partitions: readonly number[]]

/** Serves one `read` request. */
class Reading {
  readonly #context: Context
  readonly #request: ApiRequest<'read'>
  readonly #topic: TopicMetadata
  readonly #scope: CursorScope
  readonly #waitUntilMs: number
  /** Where the next page starts. A list has one position for each partition of the scope. */
  #start: PageWanted['start']
  #scanned = 0
  #hasWaited = false
  #failingSinceMs: number | undefined

  constructor(context: Context, request: ApiRequest<'read'>, topic: TopicMetadata) {
    const { body, deadlineMs = Number.POSITIVE_INFINITY } = request
    this.#context = context
    this.#request = request
    this.#topic = topic
    this.#scope = {
      topicId: context.cluster.topicIds.toClient(topic.id),
      backwards: body.order === 'newest',
      partitions: partitionsOf(topic, body),
    }
    this.#start = startOf(this.#scope, body)
    this.#waitUntilMs = Math.min(context.host.monotonicMs() + (body.waitMs ?? 0), deadlineMs)
  }

  /** Asks every leader for a page. */
  ask(): void {
    const shares = this.#shares()
    if (shares instanceof QuorateError) {
      this.#retry(shares)
      return
    }
    const { key, limit = defaultLimit, maxValueBytes } = this.#request.body
    const { id: topicId, name: topic } = this.#topic
    const wanted = { topicId, topic, backwards: this.#scope.backwards, key, limit, maxValueBytes }
    const answered = (outcomes: CallResult<NodePage>[]): void => {
      const failed = outcomes.find((outcome) => 'error' in outcome)
      const pages = outcomes.flatMap((outcome) => ('value' in outcome ? [outcome.value] : []))
      if (failed !== undefined) this.#retry(failed.error)
      else this.#answer(shares, pages, merged(pages, limit))
    }
    together<Share, CallResult<NodePage>>(
      shares,
      ([node, partitions], done) => {
        const start = Array.isArray(this.#start) ? this.#pick(this.#start, partitions) : this.#start
        this.#context.peers.call(node, pageMethod, { ...wanted, partitions, start }, done)
      },
      this.#request.guard(answered),
    )
  }

  #pick(positions: readonly number[], partitions: readonly number[]): number[] {
    return partitions.map((partition) => positions[partition - this.#scope.partitions[0]!]!)
  }

  /** Groups the partitions by their leader, or returns an error if one has no leader. */
  #shares(): Share[] | QuorateError {
    const { cluster } = this.#context
    const topicId = this.#topic.id
    if (this.#context.metadata().topicById(topicId) === undefined)
      throw new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted')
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

  #retry(error: QuorateError): void {
    const { host } = this.#context
    const { body, deadlineMs = Number.POSITIVE_INFINITY } = this.#request
    const nowMs = host.monotonicMs()
    // Retention may have deleted records during the read, or a cursor may be ahead of a leader that was just deposed.
    const mayPass =
      error.code === 'QUORATE_OFFSET_OUT_OF_RANGE'
        ? body.after !== undefined || body.offset === undefined
        : error.retriable || ofOneNode.has(error.code)
    this.#failingSinceMs ??= nowMs
    if (mayPass && nowMs + retryMs < Math.min(this.#failingSinceMs + failoverMs, deadlineMs)) {
      host.after(
        retryMs,
        this.#request.guard(() => this.ask()),
      )
    } else if (ofOneNode.has(error.code)) {
      const detail = [this.#topic.name, error.detail].filter(Boolean).join(', ')
      this.#request.fail(new QuorateError('QUORATE_NO_LEADER', detail))
    } else this.#request.fail(error)
  }

  #answer(shares: readonly Share[], pages: readonly NodePage[], page: Merged): void {
    const { backwards, partitions } = this.#scope
    const { records, left } = page
    const positions = partitions.map(() => 0)
    for (const [index, [, led]] of shares.entries()) {
      for (const [at, partition] of led.entries())
        positions[partition - partitions[0]!] = pages[index]!.positions[at]!
    }
    // A partition continues at its first record that did not make it into this page.
    for (const { partition, offset } of left.toReversed())
      positions[partition - partitions[0]!] = backwards ? offset + 1 : offset
    this.#start = positions
    this.#failingSinceMs = undefined
    this.#scanned += pages.reduce((sum, { scanned }) => sum + scanned, 0)
    const skipped = pages.reduce((sum, each) => sum + each.skipped, 0)
    const ended = left.length === 0 && pages.every((each) => each.ended)
    const leftMs = Math.ceil(this.#waitUntilMs - this.#context.host.monotonicMs())
    const isEmpty = records.length === 0 && skipped === 0 && ended
    if (isEmpty && !backwards && leftMs > 0 && !this.#request.caller.closed) {
      this.#wait(shares, positions, leftMs)
      return
    }
    const reply = {
      ended,
      scanned: this.#scanned,
      ...(skipped > 0 && { skipped }),
      ...(!(backwards && ended) && { next: encodeCursor(this.#scope, positions) }),
    }
    this.#completed(shares, page, (whole) =>
      ifStillAllowed(this.#context, this.#request, () =>
        this.#request.respond({ records: whole, ...reply }),
      ),
    )
  }

  /** Waits until any leader has something new, and then asks again. */
  #wait(shares: readonly Share[], positions: readonly number[], leftMs: number): void {
    const { host, peers, longPolls, metadataLog } = this.#context
    const release = longPolls.admit(shares.length)
    const id = metadataLog.requestId()
    const waitMs = Math.min(leftMs, waitSliceMs)
    const waiting = new Set<string>()
    let isOver = false
    let unwatch = (): void => {}
    const end = (): void => {
      if (isOver) return
      isOver = true
      release()
      unwatch()
      for (const node of waiting) peers.call(node, endWaitMethod, { id }, () => {})
      host.after(
        this.#hasWaited ? pauseMs : 0,
        this.#request.guard(() => this.ask()),
      )
      this.#hasWaited = true
    }
    unwatch = this.#request.caller.whenClosed(end)
    host.after(waitMs, end)
    for (const [node, partitions] of shares) {
      if (isOver) return
      const place = { topicId: this.#topic.id, partitions }
      const wanted = { ...place, id, positions: this.#pick(positions, partitions), waitMs }
      waiting.add(node)
      peers.call(node, awaitMethod, wanted, () => {
        waiting.delete(node)
        end()
      })
    }
  }

  /**
   * Restores a record that was cut only to fit into a reply between nodes, if the caller's protocol has no such limit.
   */
  #completed(
    shares: readonly Share[],
    { records, isFirstCut }: Merged,
    then: (records: readonly ReadRecord[]) => void,
  ): void {
    const { caller, body, guard } = this.#request
    const [first, ...others] = records
    if (first === undefined || caller.door !== 'http' || !isFirstCut) {
      then(records)
      return
    }
    const { topic, partition, offset } = first
    const [node] = shares.find(([, partitions]) => partitions.includes(partition))!
    this.#context.peers.call(
      node,
      batchMethod,
      { topicId: this.#topic.id, partition, offset },
      guard((outcome) => {
        if ('error' in outcome) throw outcome.error
        this.#context.decoder.decode(
          outcome.value,
          guard((run) => run()),
          (whole) => {
            if (whole === undefined)
              throw new QuorateError('QUORATE_CORRUPT_BATCH', `${topic}/${partition}@${offset}`)
            const record = recordToShow(whole, offset)
            then([shownRecord(topic, partition, record, body.maxValueBytes), ...others])
          },
        )
      }),
    )
  }
}

interface Merged {
  readonly records: readonly ReadRecord[]
  /** True if the first record was cut to fit into a reply. Such a record always begins a page. */
  readonly isFirstCut: boolean
  /** The records that the nodes have returned, but that belong to a later page. */
  readonly left: readonly ReadRecord[]
}

function merged(pages: readonly NodePage[], limit: number): Merged {
  const queues = pages.map(({ records, ended }) => ({ records: [...records], ended }))
  const records: ReadRecord[] = []
  let roomBytes = recordsBytesMax
  let isFirstCut = false
  // Stop when a node that has more records runs out, because its next one may come before those of the others.
  while (records.length < limit && queues.every((each) => each.ended || each.records.length > 0)) {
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
    left: queues.flatMap((each) => each.records.map(({ shown }) => shown)),
  }
}

export const browseModule = handlerModule({ read: handleRead }, [
  pageMethod,
  awaitMethod,
  batchMethod,
  endWaitMethod,
])
