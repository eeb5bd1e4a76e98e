// Finds the delayed records that are due first in the partitions that one node leads, and reads them for `delayed`.
// The search follows each leader's heap of due times, so it does not visit the records that come after the page.

import {
  type Chunks,
  type DecodedRecord,
  decodeBatch,
  heldLimits,
  QuorateError,
  recordByteLength,
} from '@quorate/protocol'
import {
  type DelayedRecord,
  delayedId,
  delayedRecord,
  recordContent,
} from '@quorate/protocol/private'
import { z } from 'zod'
import { conforming, type PeerMethod, type Shape, together } from '../../api/peers.ts'
import type { Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import { readHeld } from '../../partition/held/copy-queue.ts'
import type { LedHolds } from '../../partition/held/node-holds.ts'
import { delays } from '../../partition/parts/delays.ts'
import type { BatchPlace, Schedule } from '../../partition/parts/held-change.ts'
import { schedules } from '../../partition/parts/schedules.ts'
import { timers } from '../../partition/parts/timers.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { compareRanks, firstWithin } from '../common/page.ts'

type Context = Needs<'host' | 'cluster' | 'held'>

/** The sort key of a record: its due time, its partition and its number in that partition. */
const rankSchema = z.array(z.number()).length(3)
const searchSchema = z.object({
  topic: z.string(),
  topicId: z.int(),
  partitions: z.array(z.int()),
  /** If given, only the record with this number is wanted. */
  number: z.int().optional(),
  /** If given, only the timer whose name has this hash is wanted. */
  hash: z.string().length(32).optional(),
  after: rankSchema.optional(),
  limit: z.int().min(1),
})
const foundSchema = z.object({
  rows: z.array(z.object({ rank: rankSchema, record: conforming(delayedRecord) })),
  /** True if the node has further records after these. */
  isCut: z.boolean(),
})
export type Search = Shape<typeof searchSchema>
export type Found = z.infer<typeof foundSchema>

interface Candidate {
  readonly rank: [dueMs: number, partition: number, number: number]
  readonly held: LedHolds
  readonly place: BatchPlace
  readonly isNamed: boolean
  readonly schedule: Schedule | undefined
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
  serve: searchHere,
}

function searchHere(context: Context, search: Search, done: Respond<Found>): void {
  const { topic, topicId } = search
  const led = new Map<number, LedHolds>()
  for (const partition of search.partitions) {
    const held = context.held.led.get(shardKey({ topicId, partition }))
    if (held === undefined) {
      done({ error: new QuorateError('QUORATE_NO_LEADER', `${topic}/${partition}`) })
      return
    }
    led.set(partition, held)
  }
  const first = firstDue(led, search)
  const chosen = firstWithin(
    first.slice(0, search.limit),
    readBytesMax,
    ({ place }) => place.byteLength,
  )
  read(chosen, (batches) => {
    if (chosen.some((candidate) => batches.get(candidate) === undefined)) {
      const detail = `a delayed record of ${topic} cannot be read at the moment`
      done({ error: new QuorateError('QUORATE_TIMEOUT', detail) })
      return
    }
    const name = { topic, topicId: context.cluster.topicIds.toClient(topicId) }
    const rows = rowsOf(name, chosen, batches)
    done({ value: { rows, isCut: rows.length < first.length } })
  })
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

type Batches = ReadonlyMap<Candidate, Chunks | undefined>

function read(candidates: readonly Candidate[], done: (batches: Batches) => void): void {
  const byLeader = new Map<LedHolds, Candidate[]>()
  for (const each of candidates) {
    if (byLeader.get(each.held)?.push(each) === undefined) byLeader.set(each.held, [each])
  }
  const batches = new Map<Candidate, Chunks | undefined>()
  together<[LedHolds, Candidate[]], void>(
    [...byLeader],
    ([{ leadership }, own], ended) =>
      readHeld(
        leadership,
        own.map(({ place }) => place),
        (all) => {
          for (const [at, candidate] of own.entries()) batches.set(candidate, all[at])
          ended()
        },
      ),
    () => done(batches),
  )
}

/** Returns as many of the candidates as fit on a page, and at least one if there is any. */
function rowsOf(
  name: { readonly topic: string; readonly topicId: number },
  candidates: readonly Candidate[],
  batches: Batches,
): Found['rows'] {
  const rows: Found['rows'] = []
  let [pageBytes, decodedBytes] = [0, 0]
  for (const candidate of candidates) {
    const { rank } = candidate
    const [deliverAtMs, partition, number] = rank
    const decoded = decodedOf(batches.get(candidate)!)
    const id = delayedId({ ...name, partition, number })
    const timer = candidate.isNamed ? timerOf(decoded) : {}
    const record = {
      id,
      topic: name.topic,
      partition,
      deliverAtMs,
      ...timer,
      ...(candidate.schedule && { schedule: scheduleOf(candidate.schedule) }),
      ...contentOf(decoded),
    }
    pageBytes += jsonBytes({ rank, record })
    if (pageBytes > limits.pageBytesMax && rows.length > 0) break
    rows.push({ rank, record })
    decodedBytes += decoded === undefined ? readBytesMax : recordByteLength(decoded)
    if (decodedBytes >= readBytesMax) break
  }
  return rows
}

/** Returns undefined if the batch cannot be decoded. Leaders check only the CRC of what they store. */
function decodedOf(batch: Chunks): DecodedRecord | undefined {
  try {
    return decodeBatch(batch)[0]
  } catch (error) {
    if (error instanceof QuorateError) return undefined
    throw error
  }
}

/** Returns the name of a timer, which is its record's key. */
function timerOf(record: DecodedRecord | undefined): Pick<DelayedRecord, 'timer'> {
  if (!record?.key) return {}
  return { timer: decoder.decode(record.key.subarray(0, heldLimits.timerNameBytes)) }
}

function scheduleOf({ recurrence, lastTickMs }: Schedule): NonNullable<DelayedRecord['schedule']> {
  const { ttlMs, ...when } = recurrence
  return { ...when, ...(ttlMs !== undefined && { ttlMs }), ...(lastTickMs > 0 && { lastTickMs }) }
}

function contentOf(record: DecodedRecord | undefined): Pick<DelayedRecord, 'headers' | 'large'> {
  if (record === undefined) return { headers: {} }
  const withoutValue = { ...record, value: null }
  if (recordByteLength(withoutValue) > shownBytesMax) return { headers: {}, large: true }
  if ((record.value?.length ?? 0) <= shownBytesMax) return recordContent(record)
  return { ...recordContent(withoutValue), large: true }
}
