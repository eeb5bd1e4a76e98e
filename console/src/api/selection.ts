// Parks, forwards, replays or drops the selected records of a group. The API does that for one partition at a time, in
// steps, so this file visits every partition and adds up the counts.
import type { SelectionReply, Selector } from '@quorate/protocol'
import { counted, sentence } from '../text/format.ts'
import { ApiError, type Arguments, allPages, call } from './client.ts'

export type SelectionRoute = 'parkRecords' | 'forwardRecords' | 'replayParked' | 'dropParked'

export interface Selection extends Pick<Selector, 'attempts' | 'keys' | 'untilMs'> {
  readonly group: string
  readonly topic?: string
  /** Selects only the records with these message ids. */
  readonly ids?: readonly string[]
  /** The topic to which the records are forwarded. */
  readonly to?: string
}

export interface MessagePlace {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

export function placeOf(id: string): MessagePlace {
  const [topic = '', partition, offset] = id.split('/')
  return { topic, partition: Number(partition), offset: Number(offset) }
}

/** Returns a new value for the `call` field, by which a leader recognises the steps of one scan. */
export function newCallId(): string {
  return crypto.getRandomValues(new Uint32Array(3)).join('-')
}

const partitionsAtOnce = 4

/** What a dry run has found. */
export interface Counted {
  readonly count: number
  /** Carries the action out, but not for records that were stored after the dry run. Returns how many it affected. */
  run(): Promise<number>
}

type Part = Arguments<SelectionRoute>

/**
 * Counts the selected records. Forwarding is counted like parking, because its target need not exist yet if
 * `needsTarget` is false.
 */
export async function countSelection(
  route: SelectionRoute,
  { ids, topic: onlyTopic, to, ...fields }: Selection,
  signal: AbortSignal,
  needsTarget = true,
): Promise<Counted> {
  const places = ids?.map(placeOf)
  // This fails with the node's own words if the topic does not exist.
  if (needsTarget && to !== undefined) await call('describeTopic', { topic: to }, signal)
  const parts = (await allPages('describeGroup', 'topics', { group: fields.group }, signal))
    .filter(({ topic }) => (onlyTopic === undefined ? topic !== to : topic === onlyTopic))
    .flatMap(({ topic, partitions }) =>
      partitions.flatMap(({ partition, parked }) => {
        const offsets = places
          ?.filter((place) => place.topic === topic && place.partition === partition)
          .map(({ offset }) => offset)
        const isEmpty = offsets?.length === 0 || (takesParked(route) && parked === 0)
        return isEmpty ? [] : [{ ...fields, topic, partition, offsets, call: '' }]
      }),
    )
  const found: Part[] = []
  let count = 0
  await forEach(parts, async (part) => {
    const before = { count: 0 }
    const countRoute = route === 'forwardRecords' ? 'parkRecords' : route
    const lastOffset = await scan(countRoute, { ...part, dryRun: true }, before, signal)
    if (before.count > 0) found.push({ ...part, to, lastOffset })
    count += before.count
  })
  const run = (): Promise<number> =>
    inSteps((done) => forEach(found, async (part) => void (await scan(route, part, done))))
  return { count, run }
}

export type DeadLetterSelection = Omit<Arguments<'replayDeadLetters'>, 'topic' | 'after' | 'dryRun'>

/** Counts the selected dead letters. The reply to the first page fixes the end of the selection. */
export async function countDeadLetters(
  route: 'replayDeadLetters' | 'dropDeadLetters',
  filter: DeadLetterSelection,
  signal: AbortSignal,
): Promise<Counted> {
  const { next: start } = await call(route, { ...filter, dryRun: true }, signal)
  const take = async (done: Tally, dryRun: boolean): Promise<void> => {
    for (let after = start; after !== undefined;) {
      const page = await call(route, { ...filter, dryRun, after }, dryRun ? signal : undefined)
      done.count += page.count
      after = page.next
    }
  }
  const before = { count: 0 }
  await take(before, true)
  return { count: before.count, run: () => inSteps((done) => take(done, false)) }
}

interface Tally {
  count: number
}

/** Runs an action of many requests, and returns its count. If it fails halfway, the error says how far it got. */
async function inSteps(work: (done: Tally) => Promise<void>): Promise<number> {
  const done = { count: 0 }
  try {
    await work(done)
    return done.count
  } catch (error) {
    if (done.count === 0 || !(error instanceof ApiError)) throw error
    const progress = `The action has already affected ${counted(done.count, 'record')} or more. Repeat it for the rest.`
    throw new ApiError(`${sentence(error.message)} ${progress}`, error.status, error.code, false)
  }
}

/** Works on a few parts at a time. After a failure it starts no more, and rejects when the others have ended. */
async function forEach(parts: readonly Part[], work: (part: Part) => Promise<void>): Promise<void> {
  const open = [...parts]
  const failures: unknown[] = []
  const worker = async (): Promise<void> => {
    for (
      let part = open.shift();
      part !== undefined && failures.length === 0;
      part = open.shift()
    ) {
      await work(part).catch((error: unknown) => failures.push(error))
    }
  }
  await Promise.all(Array.from({ length: partitionsAtOnce }, worker))
  if (failures.length > 0) throw failures[0]
}

function takesParked(route: SelectionRoute): boolean {
  return route === 'replayParked' || route === 'dropParked'
}

/** Scans one partition and adds to the tally. Returns the last offset that the scan has covered. */
async function scan(
  route: SelectionRoute,
  part: Part,
  tally: Tally,
  signal?: AbortSignal,
): Promise<number> {
  const request = { ...part, call: newCallId() }
  let last: SelectionReply = await call(route, request, signal)
  const lastOffset = part.lastOffset ?? Math.max(0, last.endOffset - 1)
  tally.count += last.count
  while (!last.ended) {
    const firstOffset = takesParked(route) ? last.offset : undefined
    const reply: SelectionReply = await call(route, { ...request, firstOffset, lastOffset }, signal)
    // A new scan counts from 0. A dry run that starts again from the beginning counts the same records again.
    const goesOn = reply.pass !== last.pass && (takesParked(route) || !part.dryRun)
    tally.count += reply.count - (goesOn ? 0 : last.count)
    last = reply
  }
  return lastOffset
}
