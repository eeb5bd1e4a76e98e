// The part of `read` that runs at each node that leads partitions of the topic. One call merges all of that node's
// partitions by time, and another waits until one of them has a new record. browse.ts makes these calls.

import { type Chunks, QuorateError } from '@quorate/protocol'
import { readRecord, s, type ValueOf } from '@quorate/protocol/private'
import type { Payer } from '../../access/time-shares.ts'
import { ConnectedCaller } from '../../api/caller.ts'
import { type PeerMethod, together } from '../../api/peers.ts'
import type { CallResult, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { LogBrowser } from '../../partition/leader/log-browser.ts'
import { inGap } from '../../partition/leader/log-reads.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { waitSliceMs } from '../common/long-polls.ts'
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
  start: s.anyOf(s.oneOf('earliest', 'latest'), s.inline({ timeMs: offset }), s.list(offset)),
  backwards: s.flag,
  key: s.optionalOrUndefined(s.text),
  limit: s.refined(s.integer, { minimum: 1 }),
  maxValueBytes: s.optionalOrUndefined(offset),
})
const nodePageSchema = s.inline({
  records: s.list(
    s.inline({
      rank: s.number,
      bytes: s.integer,
      isCut: s.flag,
      shown: s.verbatim(readRecord),
    }),
  ),
  /** The position in each partition after `records`. */
  positions: s.list(offset),
  ended: s.flag,
  scanned: s.integer,
  skipped: s.integer,
})
export type PageWanted = ValueOf<typeof pageSchema>
export type NodePage = ValueOf<typeof nodePageSchema>

/** A page ends early once it has read or decoded this many bytes, or has taken this long. */
const [workBytesMax, workMsMax] = [48 * 1024 * 1024, 250]
/** The event loop gets a turn after this many bytes. */
const turnBytes = 1024 * 1024
/** A leader does not know for whom a page is, so all pages together get the time of one user. */
const allPages: Payer = { login: undefined, door: 'mesh', peer: 'all pages' }

export const pageMethod: PeerMethod<PageWanted, NodePage, Context> = {
  name: 'read-page',
  request: pageSchema,
  reply: nodePageSchema,
  serve: (context, wanted, done) =>
    together<number, CallResult<Opened>>(
      wanted.partitions.map((_, at) => at),
      (at, opened) => open(context, wanted, at, opened),
      (outcomes) => {
        const failed = outcomes.find((outcome) => 'error' in outcome)
        const opened = outcomes.flatMap((outcome) => ('value' in outcome ? [outcome.value] : []))
        if (failed !== undefined) done(failed)
        else new Merge(context, wanted, opened, done).goOn()
      },
    ),
}

interface Opened {
  readonly log: LogBrowser
  readonly position: number
}

function withLog(
  { replicas }: Context,
  shard: ShardId,
  done: Respond<never>,
  then: (log: LogBrowser) => void,
): void {
  const refuse = (code: 'QUORATE_NOT_LEADER' | 'QUORATE_OVERLOADED'): void =>
    done({ error: new QuorateError(code, `partition ${shard.partition}`) })
  const respond = (log: LogBrowser | undefined): void =>
    log === undefined ? refuse('QUORATE_NOT_LEADER') : then(log)
  const replica = replicas.get(shard)
  if (replica === undefined) refuse('QUORATE_NOT_LEADER')
  else if (!replica.send({ type: 'browse', respond })) refuse('QUORATE_OVERLOADED')
}

/** Finds the starting position in the partition with this index. */
function open(context: Context, wanted: PageWanted, at: number, done: Respond<Opened>): void {
  const { topicId, start, backwards } = wanted
  const partition = wanted.partitions[at]!
  withLog(context, { topicId, partition }, done, (log) => {
    const found = (position: number): void => {
      const gap = log.gaps.around(position)
      // A backward read is positioned after the offset that the caller gave, and a gap's start is a valid offset.
      const given = backwards ? position - 1 : position
      if (gap !== undefined && given > gap.from) {
        done({ error: inGap(partition, given, gap) })
        return
      }
      if (position <= log.endOffset || backwards) {
        done({ value: { log, position: Math.min(position, log.endOffset) } })
        return
      }
      const detail = `offset ${position} is after the end of partition ${partition}, which is ${log.endOffset}`
      done({ error: new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail) })
    }
    if (start === 'earliest') found(log.startOffset)
    else if (start === 'latest') found(log.endOffset)
    else if (!('timeMs' in start)) found(start[at] ?? 0)
    else {
      log.offsetAt(start.timeMs, (answer) =>
        'error' in answer ? done({ error: new QuorateError(answer.error) }) : found(answer.offset),
      )
    }
  })
}

/** Collects one page from the partitions that this node leads, always from the partition with the lowest rank. */
class Merge {
  readonly #context: Context
  readonly #wanted: PageWanted
  readonly #done: Respond<NodePage>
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

  constructor(
    context: Context,
    wanted: PageWanted,
    opened: readonly Opened[],
    done: Respond<NodePage>,
  ) {
    const { backwards, key, limit, partitions } = wanted
    this.#context = context
    this.#wanted = wanted
    this.#done = done
    this.#untilMs = context.host.monotonicMs() + workMsMax
    this.#walk = {
      backwards,
      key: key === undefined ? undefined : Buffer.from(key),
      nowMs: context.held.clusterTimeMs(),
      readBytes: (partitions.length === 1 ? 256 : 64) * 1024,
      firstSpan: key === undefined ? Math.ceil(limit / partitions.length) : 1024,
      scanned: 0,
      workBytes: 0,
    }
    this.#partitions = opened.map(({ log, position }, at) => {
      const first = Math.max(position, log.startOffset)
      if (!backwards) this.#skipped += log.gaps.recordsBetween(position, first)
      return new PartitionWalk(log, partitions[at]!, first, this.#walk)
    })
  }

  /** Continues in a later turn, so that the merge never runs inside a partition's actor. */
  goOn(): void {
    const { host, shares } = this.#context
    host.after(0, () =>
      shares.run(allPages, () => {
        this.#pauseAtBytes = this.#walk.workBytes + turnBytes
        if (this.#run()) this.#finish()
      }),
    )
  }

  /** Returns true if the page is complete, and false if the merge continues later. */
  #run(): boolean {
    while (this.#records.length < this.#wanted.limit) {
      const isSpent = this.#isSpent()
      const next = this.#lowest(isSpent)
      if (next === undefined) return true
      if (next.head !== undefined) {
        if (!this.#take(next)) return true
      } else if (isSpent) return true
      else if (next.needsLoad) {
        next.load((error) => {
          this.#hasBegun ||= next.hasBegun
          if (error === undefined) this.goOn()
          else this.#done({ error })
        })
        return false
      } else {
        next.seek()
        this.#hasBegun ||= next.hasBegun
      }
      if (this.#walk.workBytes >= this.#pauseAtBytes || this.#context.shares.isSpent) {
        this.goOn()
        return false
      }
    }
    return true
  }

  #isSpent(): boolean {
    if (!this.#hasBegun) return false
    return this.#walk.workBytes >= workBytesMax || this.#context.host.monotonicMs() >= this.#untilMs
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
      shown: undecodable === undefined ? shown : { ...shown, undecodable },
    })
    from.pass()
    return true
  }

  #finish(): void {
    this.#done({
      value: {
        records: this.#records,
        positions: this.#partitions.map(({ position }) => position),
        ended: this.#partitions.every(({ ended }) => ended),
        scanned: this.#walk.scanned,
        skipped: this.#skipped,
      },
    })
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
  serve: (context, place, done) =>
    withLog(context, place, done, (log) =>
      log.read(place.offset, 1, (error, [batch]) =>
        done(error === undefined ? { value: batch!.payload } : { error }),
      ),
    ),
}
