// Lists, replays and deletes the dead letters of a group. The nodes answer in pages, and the caller
// gets the whole result.

import {
  type DeadLetter,
  type DeadLetterFilter,
  type DeadLettersTaken,
  deadLetterContent,
  decodeLetterCopy,
  letterTopicName,
  QuorateError,
  type TakeDeadLetters,
} from '@quorate/protocol'
import { hasErrorLine, maxStoredBatchBytes } from '@quorate/protocol/private'
import {
  flag,
  groupName,
  invalid,
  isGiven,
  shown,
  text,
  timeMs,
  wholeNumber,
} from '../common/arguments.ts'
import { type CallSettings, callSettings, checkOptions } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { noteReadHeaders } from '../records/passed-on-headers.ts'
import { topic, topicName } from '../records/topic.ts'
import { RecordStream, readerSettings } from '../stream/stream.ts'
import { adminCall, halfDone, timeLeft } from './call.ts'

/** Selects dead letters by their content, and by the time at which they failed. */
export interface DeadLetterSelector extends DeadLetterFilter {
  /** Selects the messages that became dead letters at or after this time. It needs feature level 7. */
  readonly since?: Date
  /** Selects the messages that became dead letters before this time. It needs feature level 7. */
  readonly until?: Date
}
type RequestFilter = Omit<TakeDeadLetters, 'after' | 'dryRun'>

/** Options of `admin.replayDeadLetters` and `admin.deleteDeadLetters`. */
export type DeadLetterActionOptions = DeadLetterSelector &
  CallSettings & {
    /** Counts the matching dead letters without changing anything. Default: false. */
    readonly dryRun?: boolean
  }

const filter = {
  ids: true,
  topic: true,
  key: true,
  error: true,
  errorLine: 'exact',
  since: 'exact',
  until: 'exact',
} as const

/** One listing stops loading content once it has this much from records above 1 MiB. */
const largeContentBytesMax = 64 * 1024 * 1024

export async function listDeadLetters(
  core: ClientCore,
  group: string,
  options: DeadLetterSelector & CallSettings & { readonly limit?: number },
): Promise<readonly (DeadLetter & { readonly large?: true })[]> {
  const request = { verb: 'dlq-list', group: groupName(group) } as const
  checkOptions('listDeadLetters', options, { ...callSettings, ...filter, limit: true })
  const wanted = filterOf(options)
  const limit = wholeNumber('limit', options.limit ?? 100, 1)
  const leftMs = timeLeft(core, options)
  const letters: (DeadLetter & { readonly large?: true })[] = []
  let largeBytes = 0
  let after: string | undefined
  do {
    const body = { ...wanted, after, limit: limit - letters.length }
    const timed = { ...options, timeout: leftMs() }
    const page = await adminCall(core, { ...request, body }, timed)
    for (const { large, copyOffset, ...letter } of page.deadLetters) {
      if (!passesNewerFilters(letter, wanted)) continue
      if (!large) letters.push(letter)
      else if (largeBytes >= largeContentBytesMax) letters.push({ ...letter, large })
      else {
        const loaded = await withContent(core, letter, copyOffset, leftMs(), options.signal)
        if (loaded === undefined) continue
        letters.push(loaded.letter)
        if (loaded.sizeBytes > maxStoredBatchBytes) largeBytes += loaded.sizeBytes
      }
    }
    after = page.next
  } while (after !== undefined && letters.length < limit)
  for (const { headers } of letters) noteReadHeaders(headers)
  return letters
}

/** Applies the filters that a node of an older version ignores in a listing. It refuses them in a replay or deletion. */
function passesNewerFilters(
  { error, failedTimestampMs }: DeadLetter,
  { errorLine, sinceMs = 0, untilMs = Infinity }: RequestFilter,
): boolean {
  if (failedTimestampMs < sinceMs || failedTimestampMs >= untilMs) return false
  return errorLine === undefined || hasErrorLine(error, errorLine)
}

/**
 * Reads a record that is too large for a JSON reply, from its partition or from `$dlq.<group>`. Returns
 * undefined if retention has deleted it since it was listed.
 */
async function withContent(
  core: ClientCore,
  letter: DeadLetter,
  copyOffset: number | undefined,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<{ readonly letter: DeadLetter; readonly sizeBytes: number } | undefined> {
  const { host } = core.environment
  const { id, partition, offset, timestampMs } = letter
  const hasMoved = copyOffset !== undefined
  const source = topic(hasMoved ? letterTopicName(letter.group) : letter.topic, { codec: 'bytes' })
  const from = hasMoved ? { partition: 0, offset: copyOffset } : { partition, offset }
  const settings = readerSettings(source.name, { from, until: 'end', maxBufferedBytes: 65_536 })
  const stream = new RecordStream(
    core,
    source,
    { ...settings, givesExpired: true },
    signal,
    () => {},
  )
  const timer = host.setTimer(() => stream.fail(new QuorateError('QUORATE_TIMEOUT', id)), timeoutMs)
  try {
    const { value: record } = await stream.next()
    if (record === undefined) return undefined
    const { keyBytes: key, value, rawHeaders: headers } = record
    const stored = { offset, timestampMs, key, value, headers }
    const content = deadLetterContent(hasMoved ? decodeLetterCopy(stored).record : stored)
    return {
      letter: { ...letter, ...content },
      sizeBytes: (key?.length ?? 0) + (value?.length ?? 0),
    }
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'QUORATE_OFFSET_OUT_OF_RANGE')
      return undefined
    throw error
  } finally {
    host.clearTimer(timer)
    await stream.close()
  }
}

export function deadLetterAction(call: string, options: DeadLetterActionOptions): TakeDeadLetters {
  if (!isGiven(options)) throw invalid(`${call} needs a filter, or {} for all dead letters`)
  checkOptions(call, options, { ...callSettings, ...filter, dryRun: true })
  return { ...filterOf(options), dryRun: flag('dryRun', options.dryRun) }
}

/**
 * Builds the request for `deleteDeadLetters`. Throws if the filter has fields but none of them has a value,
 * so that an undefined variable cannot delete all dead letters.
 */
export function deadLetterDeletion(options: DeadLetterActionOptions): TakeDeadLetters {
  const request = deadLetterAction('deleteDeadLetters', options)
  const unset = Object.keys(filter).find((name) => name in options)
  if (unset === undefined || Object.keys(filterOf(options)).length > 0) return request
  throw invalid(`${unset} has no value; to delete all dead letters leave it out`)
}

function filterOf(selector: DeadLetterSelector): RequestFilter {
  const { ids, topic, key, error, errorLine, since, until } = selector
  if (isGiven(ids) && !Array.isArray(ids)) throw invalid(`ids is ${shown(ids)}, not a list`)
  return {
    ...(isGiven(ids) ? { ids: ids.map((id) => text('one of ids', id)) } : {}),
    ...(isGiven(topic) ? { topic: topicName(topic) } : {}),
    ...(isGiven(key) ? { key: key === '' ? key : text('key', key) } : {}),
    ...(isGiven(error) && error !== '' ? { error: text('error', error) } : {}),
    ...(isGiven(errorLine)
      ? { errorLine: errorLine === '' ? '' : text('errorLine', errorLine) }
      : {}),
    ...(isGiven(since) ? { sinceMs: timeMs('since', since) } : {}),
    ...(isGiven(until) ? { untilMs: timeMs('until', until) } : {}),
  }
}

export async function takeDeadLetters(
  core: ClientCore,
  verb: 'dlq-replay' | 'dlq-delete',
  group: string,
  wanted: TakeDeadLetters,
  options: CallSettings,
): Promise<{ readonly count: number }> {
  const request = { verb, group: groupName(group) }
  const leftMs = timeLeft(core, options)
  let page: DeadLettersTaken = { count: 0 }
  let count = 0
  do {
    const next = { ...request, body: { ...wanted, after: page.next } } as const
    const timed = isGiven(options.timeout) ? { ...options, timeout: leftMs() } : options
    page = await adminCall(core, next, timed).catch((error: unknown) => {
      throw wanted.dryRun || page.next === undefined
        ? error
        : halfDone(error, count, 'dead letters')
    })
    count += page.count
  } while (page.next !== undefined)
  return { count }
}
