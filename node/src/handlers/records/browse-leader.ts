// The part of `read` that runs at each node that leads partitions of the topic. One call merges all of that node's
// partitions by time, and another waits until one of them has a new record. browse.ts makes these calls.

import { type Chunks, QuorateError } from '@quorate/protocol'
import { readRecord, s, type ValueOf } from '@quorate/protocol/private'
import { ConnectedCaller } from '../../api/caller.ts'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import type { LogBrowser } from '../../partition/reading/log-browser.ts'
import { inGap } from '../../partition/reading/log-reads.ts'
import type { OffsetsAnswer } from '../../partition/reading/positions.ts'
import { all, type Task, waitFor } from '../../scheduling/task.ts'
import type { Payer } from '../../scheduling/time-shares.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import { SearchText } from '../../text/record-search.ts'
import { batchAt } from '../common/batch-at.ts'
import type { Needs } from '../common/context.ts'
import { waitSliceMs } from '../common/long-polls.ts'
import { servedBy } from '../common/peer-calls.ts'
import { recordsBytesMax } from '../common/record-replies.ts'
import { type BrowseScan, PartitionWalk } from './browse-partition.ts'
import { fittedRecord } from './browse-record.ts'

type Context = Needs<'host' | 'shares' | 'replicas' | 'held' | 'longPolls'>

const offset = s.count
const placeSchema = { topicId: s.integer, partitions: s.list(offset) }
const pageSchema = s.inline({
  ...placeSchema,
  topic: s.text,
  /** A list has one position for each of `partitions`. */
  start: s.anyOf(
    s.oneOf('earliest', 'latest'),
    s.inline({ timeMs: offset, byTimestamp: s.optional(s.flag) }),
    s.list(offset),
  ),
  backwards: s.flag,
  key: s.optionalOrUndefined(s.text),
  contains: s.optionalOrUndefined(s.text),
  limit: s.refined(s.integer, { minimum: 1 }),
  maxValueBytes: s.optionalOrUndefined(offset),
})
const nodePageSchema = s.inline({
  records: s.list(
    s.inline({
      rank: s.number,
      bytes: s.integer,
      isCut: s.flag,
      /** With `contains`, the number of records that remain in the partition if the next page starts at this one. */
      remaining: s.optionalOrUndefined(s.integer),
      shown: s.verbatim(readRecord),
    }),
  ),
  /** The position in each partition after `records`. */
  positions: s.list(offset),
  ended: s.flag,
  scanned: s.integer,
  skipped: s.integer,
  /** With `contains`, the number of records that remain in each partition after `positions`. */
  remaining: s.optionalOrUndefined(s.list(s.integer)),
})
export type PageWanted = ValueOf<typeof pageSchema>
export type NodePage = ValueOf<typeof nodePageSchema>

/** A page ends early once it has read or decoded this many bytes, or has taken this long. */
const [workBytesMax, workMsMax] = [48 * 1024 * 1024, 250]
/** A search for text may take this much longer to finish a batch, which the next page would have to decode again. */
const overtimeMs = 750
/** The event loop gets a turn after this many bytes. */
const turnBytes = 1024 * 1024
/** A leader does not know for whom a page is, so all pages together get the time of one user. */
const allPages: Payer = { login: undefined, door: 'mesh', peer: 'all pages' }

export const pageMethod: PeerMethod<PageWanted, NodePage, Context> = {
  name: 'read-page',
  request: pageSchema,
  reply: nodePageSchema,
  serve: servedBy(function* (context, wanted) {
    const opened = yield* all(wanted.partitions.map((_, at) => open(context, wanted, at)))
    return yield* new Merge(context, wanted, opened).run()
  }),
}

interface Opened {
  readonly log: LogBrowser
  readonly position: number
}

function* logOf({ replicas }: Context, shard: ShardId): Task<LogBrowser> {
  const detail = `partition ${shard.partition}`
  const log = yield* waitFor<LogBrowser | undefined>((respond) => {
    const replica = replicas.get(shard)
    if (replica === undefined) respond(undefined)
    else if (!replica.send({ type: 'browse', respond }))
      throw new QuorateError('QUORATE_OVERLOADED', detail)
  })
  if (log === undefined) throw new QuorateError('QUORATE_NOT_LEADER', detail)
  return log
}

/** Finds the starting position in the partition with this index. */
function* open(context: Context, wanted: PageWanted, at: number): Task<Opened> {
  const { topicId, start, backwards } = wanted
  const partition = wanted.partitions[at]!
  const log = yield* logOf(context, { topicId, partition })
  const position = yield* positionIn(log, start, at)
  const gap = log.gaps.around(position)
  // A backward read is positioned after the offset that the caller gave, and a gap's start is a valid offset.
  const given = backwards ? position - 1 : position
  if (gap !== undefined && given > gap.from) throw inGap(partition, given, gap)
  if (position <= log.endOffset || backwards)
    return { log, position: Math.min(position, log.endOffset) }
  const detail = `offset ${position} is after the end of partition ${partition}, which is ${log.endOffset}`
  throw new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail)
}

function* positionIn(log: LogBrowser, start: PageWanted['start'], at: number): Task<number> {
  if (start === 'earliest') return log.startOffset
  if (start === 'latest') return log.endOffset
  if (!('timeMs' in start)) return start[at] ?? 0
  const answer = yield* waitFor<OffsetsAnswer>((resume) => log.offsetAt(start, resume))
  if ('error' in answer) throw new QuorateError(answer.error)
  return answer.offset
}

/** Collects one page from the partitions that this node leads, always from the partition with the lowest rank. */
class Merge {
  readonly #context: Context
  readonly #wanted: PageWanted
  readonly #walk: BrowseScan
  readonly #partitions: readonly PartitionWalk[]
  readonly #records: NodePage['records'][number][] = []
  readonly #untilMs: number
  #roomBytes = recordsBytesMax
  #skipped = 0
  /** The value of `workBytes` at which the event loop gets its next turn. */
  #pauseAtBytes = turnBytes
  /** True once any partition has moved. Until then the limits on work do not apply, so that every page makes progress. */
  #hasBegun = false

  constructor(context: Context, wanted: PageWanted, opened: readonly Opened[]) {
    const { backwards, key, contains, limit, partitions } = wanted
    this.#context = context
    this.#wanted = wanted
    this.#untilMs = context.host.monotonicMs() + workMsMax
    this.#walk = {
      backwards,
      key: key === undefined ? undefined : Buffer.from(key),
      text: contains === undefined ? undefined : new SearchText(contains),
      nowMs: context.held.clusterTimeMs(),
      readBytes: (partitions.length === 1 ? 256 : 64) * 1024,
      firstSpan: (key ?? contains) === undefined ? Math.ceil(limit / partitions.length) : 1024,
      scanned: 0,
      workBytes: 0,
    }
    this.#partitions = opened.map(({ log, position }, at) => {
      const first = Math.max(position, log.startOffset)
      if (!backwards) this.#skipped += log.gaps.recordsBetween(position, first)
      return new PartitionWalk(log, partitions[at]!, first, this.#walk)
    })
  }

  *run(): Task<NodePage> {
    yield* this.#pause()
    while (this.#records.length < this.#wanted.limit) {
      const isSpent = this.#isSpent()
      const next = this.#lowest(isSpent)
      if (next === undefined) break
      if (next.head !== undefined) {
        if (!this.#take(next)) break
      } else if (isSpent && !this.#mayFinishBatch(next)) break
      else if (next.needsLoad) {
        const error = yield* waitFor<QuorateError | undefined>((resume) => next.load(resume))
        if (error !== undefined) throw error
        this.#hasBegun ||= next.hasBegun
        yield* this.#pause()
        continue
      } else {
        next.seek()
        this.#hasBegun ||= next.hasBegun
      }
      if (this.#walk.workBytes >= this.#pauseAtBytes || this.#context.shares.isSpent)
        yield* this.#pause()
    }
    return {
      records: this.#records,
      positions: this.#partitions.map(({ position }) => position),
      ended: this.#partitions.every(({ ended }) => ended),
      scanned: this.#walk.scanned,
      skipped: this.#skipped,
      remaining: this.#walk.text && this.#partitions.map(({ remaining }) => remaining),
    }
  }

  /** Waits for a later turn, so that the merge never runs inside a partition's actor. */
  *#pause(): Task {
    yield* this.#context.shares.turnOf(allPages)
    this.#pauseAtBytes = this.#walk.workBytes + turnBytes
  }

  #isSpent(): boolean {
    if (!this.#hasBegun) return false
    return this.#walk.workBytes >= workBytesMax || this.#context.host.monotonicMs() >= this.#untilMs
  }

  #mayFinishBatch({ isInBatch }: PartitionWalk): boolean {
    if (this.#walk.text === undefined) return false
    return isInBatch && this.#context.host.monotonicMs() < this.#untilMs + overtimeMs
  }

  /** When the limits on work are reached, the partitions that were not read yet are left for the next page. */
  #lowest(onlyBegun: boolean): PartitionWalk | undefined {
    let lowest: PartitionWalk | undefined
    for (const each of this.#partitions) {
      if (each.ended || (onlyBegun && !each.hasBegun)) continue
      if (lowest === undefined || each.rank < lowest.rank) lowest = each
    }
    return lowest
  }

  /** Adds the partition's head to the page. Returns false if the page has no room for it. */
  #take(from: PartitionWalk): boolean {
    const { topic, maxValueBytes } = this.#wanted
    const { record, undecodable } = from.head!
    const { shown, bytes, isCut } = fittedRecord(topic, from.partition, record, maxValueBytes)
    if (bytes > this.#roomBytes) return false
    this.#roomBytes -= bytes + wrapperBytes
    this.#records.push({
      rank: from.rank,
      bytes,
      isCut,
      remaining: this.#walk.text && from.remaining,
      shown: undecodable === undefined ? shown : { ...shown, undecodable },
    })
    from.pass()
    return true
  }
}

/** The size of the JSON around each record in a reply between nodes. */
const wrapperBytes = 96

const waitSchema = s.inline({
  ...placeSchema,
  id: s.text,
  positions: s.list(offset),
  waitMs: s.between(0, waitSliceMs),
})

/** Answers when one of the partitions has a record at its position or changes its leader, or when the time is up. */
export const awaitMethod: PeerMethod<ValueOf<typeof waitSchema>, null, Context> = {
  name: 'read-await',
  request: waitSchema,
  reply: s.oneOf(null),
  timeoutMs: limits.plainRequestTimeoutMs,
  serve: ({ host, replicas, longPolls }, { id, topicId, partitions, positions, waitMs }, done) => {
    // The long polls at all partitions share this caller, so closing it cancels all of them.
    const caller = new ConnectedCaller('mesh', 0)
    const end = (): void => caller.close()
    const forget = longPolls.add(id, end)
    caller.whenClosed(() => {
      forget()
      done({ value: null })
    })
    host.after(waitMs, end)
    for (const [at, partition] of partitions.entries()) {
      const place = { topicId, partition, offset: positions[at] ?? 0 }
      const request = { ...place, maxBytes: 1, waitMs: limits.fetchWaitMsMax }
      if (!replicas.get(place)?.send({ type: 'fetch', request, caller, respond: end })) end()
      if (caller.closed) return
    }
  },
}

const batchSchema = s.inline({ topicId: s.integer, partition: offset, offset })

/** Returns the stored batch that has a record. Unlike the record's JSON, a batch always fits into a reply. */
export const batchMethod: PeerMethod<ValueOf<typeof batchSchema>, Chunks, Context> = {
  name: 'read-batch',
  request: batchSchema,
  reply: 'bytes',
  serve: servedBy(function* (context, place) {
    const log = yield* logOf(context, place)
    return (yield* batchAt(log, place.offset)).payload
  }),
}
