// Finds the delayed records that are due first in the partitions that one node leads, and reads them for `delayed`.
// The search follows each leader's heap of due times, so it does not visit the records that come after the page.

import {
  type Chunks,
  type DecodedRecord,
  heldLimits,
  QuorateError,
  recordByteLength,
  WalkedBatch,
} from '@quorate/protocol'
import {
  type DelayedRecord,
  delayedId,
  delayedRecord,
  groupBy,
  recordContent,
  s,
  type ValueOf,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import { recordToShow } from '../../partition/decoding/batch-decoder.ts'
import { readHeld } from '../../partition/held/copy-queue.ts'
import type { LedHolds } from '../../partition/held/node-holds.ts'
import { delays } from '../../partition/parts/delays.ts'
import type { BatchPlace, Schedule } from '../../partition/parts/held-change.ts'
import { schedules } from '../../partition/parts/schedules.ts'
import { timers } from '../../partition/parts/timers.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { compareRanks, firstWithin } from '../common/page.ts'
import { servedBy } from '../common/peer-calls.ts'
import { decoded } from './browse-record.ts'

type Context = Needs<'host' | 'cluster' | 'held' | 'decoder'>

/** The sort key of a record: its due time, its partition and its number in that partition. */
const rankSchema = s.refined(s.list(s.number), { minItems: 3, maxItems: 3 })
const searchSchema = s.inline({
  topic: s.text,
  topicId: s.integer,
  partitions: s.list(s.integer),
  /** If given, only the record with this number is wanted. */
  number: s.optionalOrUndefined(s.integer),
  /** If given, only the timer whose name has this hash is wanted. */
  hash: s.optionalOrUndefined(s.refined(s.text, { minLength: 32, maxLength: 32 })),
  /** If true, a schedule is listed with the user who set it. */
  showsUsers: s.optionalOrUndefined(s.flag),
  after: s.optionalOrUndefined(rankSchema),
  limit: s.refined(s.integer, { minimum: 1 }),
})
const foundSchema = s.inline({
  rows: s.list(s.inline({ rank: rankSchema, record: s.verbatim(delayedRecord) })),
  /** True if the node has further records after these. */
  isCut: s.flag,
})
export type Search = ValueOf<typeof searchSchema>
export type Found = ValueOf<typeof foundSchema>

export interface Candidate {
  readonly rank: [dueMs: number, partition: number, number: number]
  readonly held: LedHolds
  readonly place: BatchPlace
  readonly isNamed: boolean
  readonly schedule: Schedule | undefined
  readonly isPaused: boolean
  readonly setBy: string | undefined
}

/** A listing leaves out a larger value, and also a key and headers that are larger together. */
const shownBytesMax = 64 * 1024
/** How many bytes of records a node reads for one page, and how many it decompresses. */
const readBytesMax = 4 * 1024 * 1024
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export const delayedMethod: PeerMethod<Search, Found, Context> = {
  name: 'delayed-records',
  request: searchSchema,
  reply: foundSchema,
  serve: servedBy(searchHere),
}

function* searchHere(context: Context, search: Search): Task<Found> {
  const { topic, topicId } = search
  const led = new Map<number, LedHolds>()
  for (const partition of search.partitions) {
    const held = context.held.led.get(shardKey({ topicId, partition }))
    if (held === undefined) throw new QuorateError('QUORATE_NO_LEADER', `${topic}/${partition}`)
    led.set(partition, held)
  }
  const first = firstDue(led, search)
  const chosen = readable(first.slice(0, search.limit))
  const batches = yield* read(chosen, `a delayed record of ${topic}`)
  const name = { topic, topicId: context.cluster.topicIds.toClient(topicId) }
  const rows = rowsOf(name, chosen, yield* decodeFirst(context, batches))
  return { rows, isCut: rows.length < first.length }
}

/** Decodes the record of each batch, until `readBytesMax` are decompressed. A malformed batch gives undefined. */
function* decodeFirst(
  context: Context,
  batches: readonly Chunks[],
): Task<(DecodedRecord | undefined)[]> {
  const records: (DecodedRecord | undefined)[] = []
  let decodedBytes = 0
  for (const stored of batches) {
    const batch = yield* decoded(context, stored)
    records.push(batch && recordToShow(batch, batch.baseOffset))
    decodedBytes += batch?.bytes.byteLength ?? readBytesMax
    if (decodedBytes >= readBytesMax) break
  }
  return records
}

/** Returns the first `limit + 1` records after the search's cursor, in order. */
function firstDue(led: ReadonlyMap<number, LedHolds>, search: Search): Candidate[] {
  const { after, limit } = search
  const kept: Candidate[] = []
  /** No record after this one can be among the first `limit + 1`. */
  let last: Candidate | undefined
  const trim = (): void => {
    kept.sort((one, other) => compareRanks(one.rank, other.rank)).splice(limit + 1)
    last = kept[limit]
  }
  for (const [partition, held] of led) {
    const table = held.leadership.machine.part(delays)
    const names = held.leadership.machine.part(timers)
    const recurring = held.leadership.machine.part(schedules)
    const offer = (number: number, dueMs: number): boolean => {
      if (after !== undefined && order(dueMs, partition, number, after) <= 0) return true
      if (last !== undefined && order(dueMs, partition, number, last.rank) > 0) return false
      const place = table.get(number)
      if (place !== undefined)
        kept.push({
          rank: [dueMs, partition, number],
          held,
          place,
          isNamed: names.isNamed(number),
          schedule: recurring.get(number),
          isPaused: recurring.isPaused(number),
          setBy: search.showsUsers ? recurring.setterOf(number)?.user : undefined,
        })
      if (kept.length > 2 * limit) trim()
      return true
    }
    const only = search.hash === undefined ? search.number : names.numberOf(search.hash)
    if (only !== undefined) offer(only, table.get(only)?.dueMs ?? 0)
    else if (search.hash === undefined) held.visitDelayed(offer)
  }
  trim()
  return kept
}

/** Works like `compareRanks`, without allocating a rank for each record that the search passes. */
function order(dueMs: number, partition: number, number: number, rank: readonly number[]): number {
  return dueMs - rank[0]! || partition - rank[1]! || number - rank[2]!
}

/** Returns as many of the candidates as a node reads for one page. */
export function readable<Each extends Pick<Candidate, 'place'>>(
  candidates: readonly Each[],
): Each[] {
  return firstWithin(candidates, readBytesMax, ({ place }) => place.byteLength)
}

/** Returns the batch of each candidate. `what` names the record in the error if one cannot be read. */
export function* read(
  candidates: readonly Pick<Candidate, 'held' | 'place'>[],
  what: string,
): Task<Chunks[]> {
  const batches: Chunks[] = []
  const byLeader = groupBy(candidates.entries(), ([, { held }]) => held)
  const reads = [...byLeader].map(([{ leadership }, own]) => {
    const places = own.map(([, { place }]) => place)
    return readHeld(leadership, places)
  })
  const found = (yield* all(reads)).flat()
  for (const [index, [at]] of [...byLeader.values()].flat().entries()) {
    const batch = found[index]
    if (batch === undefined)
      throw new QuorateError('QUORATE_TIMEOUT', `${what} cannot be read at the moment`)
    batches[at] = batch
  }
  return batches
}

/** Returns as many of the decoded candidates as fit on a page, and at least one if there is any. */
function rowsOf(
  name: { readonly topic: string; readonly topicId: number },
  candidates: readonly Candidate[],
  records: readonly (DecodedRecord | undefined)[],
): Found['rows'] {
  const rows: Found['rows'][number][] = []
  let pageBytes = 0
  for (const [at, stored] of records.entries()) {
    const candidate = candidates[at]!
    const { rank } = candidate
    const [deliverAtMs, partition, number] = rank
    const id = delayedId({ ...name, partition, number })
    const timer = candidate.isNamed ? timerOf(stored) : {}
    const record = {
      id,
      topic: name.topic,
      partition,
      deliverAtMs,
      ...timer,
      ...(candidate.schedule && { schedule: scheduleOf(candidate.schedule, candidate) }),
      ...contentOf(stored),
    }
    pageBytes += jsonBytes({ rank, record })
    if (pageBytes > limits.pageBytesMax && rows.length > 0) break
    rows.push({ rank, record })
  }
  return rows
}

/** Returns undefined if the batch cannot be decoded. Leaders check only the CRC of what they store. */
export function decodedOf(batch: Chunks): DecodedRecord | undefined {
  try {
    const records = new WalkedBatch(batch)
    return recordToShow(records, records.baseOffset)
  } catch (error) {
    if (error instanceof QuorateError) return undefined
    throw error
  }
}

/** Returns the name of a timer, which is its record's key. */
export function timerOf(record: DecodedRecord | undefined): Pick<DelayedRecord, 'timer'> {
  if (!record?.key) return {}
  return { timer: decoder.decode(record.key.subarray(0, heldLimits.timerNameBytes)) }
}

export function scheduleOf(
  { recurrence, lastTickMs }: Schedule,
  { isPaused, setBy }: Pick<Candidate, 'isPaused' | 'setBy'>,
): NonNullable<DelayedRecord['schedule']> {
  const { ttlMs, ...when } = recurrence
  return {
    ...when,
    ...(ttlMs !== undefined && { ttlMs }),
    ...(lastTickMs > 0 && { lastTickMs }),
    ...(isPaused && { paused: true }),
    ...(setBy !== undefined && { setBy }),
  }
}

function contentOf(record: DecodedRecord | undefined): Pick<DelayedRecord, 'headers' | 'large'> {
  if (record === undefined) return { headers: {} }
  const withoutValue = { ...record, value: null }
  if (recordByteLength(withoutValue) > shownBytesMax) return { headers: {}, large: true }
  if ((record.value?.length ?? 0) <= shownBytesMax) return recordContent(record)
  return { ...recordContent(withoutValue), large: true }
}
