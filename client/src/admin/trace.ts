// Finds the records that a `trace` call selects. Nodes have no index of keys, so a search by key reads
// the key's partition backwards from its end, in growing ranges.
import {
  partitionForKey,
  QuorateError,
  type RecordTrace,
  type TraceRequest,
  type Verb,
} from '@quorate/protocol'
import { delayedId, idempotencyKeyHash, OffsetGaps, type ReplyOf } from '@quorate/protocol/private'
import { invalid, isGiven, shown, wholeNumber } from '../common/arguments.ts'
import { type CallSettings, refuseUnknown } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import type { VerbCall } from '../core/cluster/calls.ts'
import { topic } from '../records/topic.ts'
import { RecordStream, readerSettings } from '../stream/stream.ts'
import { adminCall, callSettingsOf, timeLeft } from './call.ts'
import { listDelayed } from './delayed.ts'

/**
 * Options of `admin.trace`. Give exactly one of `partition` with `offset`, `key`, `idempotencyKey`, `id`
 * or `timer`.
 */
export interface TraceOptions extends CallSettings {
  /** The record's partition. With `key`, give it only if the producer chose the partition explicitly. */
  readonly partition?: number
  /** The offset of the record in `partition`. */
  readonly offset?: number
  /** Traces the newest records with this key. The client reads the key's partition to find them. */
  readonly key?: string
  /** With `key`, the number of records to trace, at most 1,000. Default: 10. */
  readonly limit?: number
  /**
   * Traces the record that was sent with this idempotency key, within the topic's `idempotencyWindow`.
   */
  readonly idempotencyKey?: string
  /** Traces the delayed record with this id. It is found only until it is delivered or cancelled. */
  readonly id?: string
  /** Traces the pending timer or schedule with this name. Use `key` for those that have been delivered. */
  readonly timer?: string
}

const names = [
  'partition',
  'offset',
  'key',
  'limit',
  'idempotencyKey',
  'id',
  'timer',
  'timeout',
  'signal',
]
const firstStretch = 1024

/**
 * Returns the partition and offset of each record to trace. A delayed record that is not yet due has no
 * offset, so its complete `RecordTrace` is returned instead.
 */
export async function findTraced(
  core: ClientCore,
  name: string,
  options: TraceOptions,
): Promise<readonly (TraceRequest | RecordTrace)[]> {
  const { partition, offset, key, idempotencyKey, id, timer } = options ?? {}
  if ([offset, key, idempotencyKey, id, timer].filter(isGiven).length !== 1)
    throw invalid(
      'trace takes exactly one of { partition, offset }, { key }, { idempotencyKey }, { id } or { timer }',
    )
  refuseUnknown('trace', options, names)
  if (isGiven(key)) return new KeySearch(core, name, options).last()
  if (isGiven(id) || isGiven(timer)) {
    const only = { ...(isGiven(id) && { id }), ...(isGiven(timer) && { timer }) }
    const records = await listDelayed(core, name, { ...callSettingsOf(options), ...only })
    return records.map((record) => ({
      id: record.id,
      topic: name,
      partition: record.partition,
      deliverAtMs: record.deliverAtMs,
      ...(record.timer !== undefined && { timer: record.timer }),
      ...(record.schedule !== undefined && { schedule: record.schedule }),
      groups: [],
    }))
  }
  if (!isGiven(idempotencyKey))
    return [
      { partition: wholeNumber('partition', partition), offset: wholeNumber('offset', offset) },
    ]
  const body = { keyHash: idempotencyKeyHash(idempotencyKey) }
  const request = { verb: 'find-key', topic: name, body } as const
  const { topicId, sends } = await adminCall(core, request, options)
  return sends.map(({ partition, offset, number, dueMs }) => {
    if (offset >= 0) return { partition, offset }
    const id = delayedId({ topic: name, topicId, partition, number })
    return { id, topic: name, partition, deliverAtMs: dueMs, groups: [] }
  })
}

class KeySearch {
  readonly #core: ClientCore
  readonly #topic: string
  readonly #options: TraceOptions
  readonly #key: Buffer
  readonly #leftMs: () => number

  constructor(core: ClientCore, name: string, options: TraceOptions) {
    if (typeof options.key !== 'string') throw invalid(`key is ${shown(options.key)}, not a string`)
    this.#core = core
    this.#topic = name
    this.#options = options
    this.#key = Buffer.from(options.key)
    this.#leftMs = timeLeft(core, options)
  }

  async last(): Promise<TraceRequest[]> {
    const limit = wholeNumber('limit', this.#options.limit ?? 10, 1, 1000)
    const { partitions, partitionCounts = [partitions.length] } = await this.#call({
      verb: 'route',
      body: {},
    })
    const { partition: given } = this.#options
    // If the topic has grown, search the key's current partition first, because it has the newest records.
    const searched = isGiven(given)
      ? [wholeNumber('partition', given)]
      : partitionCounts.map((count) => partitionForKey(this.#key, count)).reverse()
    const found: TraceRequest[] = []
    for (const partition of new Set(searched))
      if (found.length < limit) found.push(...(await this.#lastIn(partition, limit - found.length)))
    return found
  }

  async #lastIn(partition: number, limit: number): Promise<TraceRequest[]> {
    const offsetAt = (at: 'earliest' | 'latest'): Promise<ReplyOf<'offsets'>> =>
      this.#call({ verb: 'offsets', body: { partition, at } })
    const { offset: start, gaps } = await offsetAt('earliest')
    const found: number[] = []
    let { offset: to } = await offsetAt('latest')
    for (let length = firstStretch; to > start && found.length < limit; length *= 4) {
      const from = Math.max(start, new OffsetGaps(gaps).back(to, length))
      found.push(...(await this.#between(partition, from, to, limit)).reverse())
      to = from
    }
    return found.slice(0, limit).map((offset) => ({ partition, offset }))
  }

  /** Returns the offsets of the last `limit` records in the range that have the traced key, in ascending order. */
  async #between(partition: number, from: number, to: number, limit: number): Promise<number[]> {
    const { host } = this.#core.environment
    const source = topic(this.#topic, { codec: 'bytes' })
    const range = { from: { partition, offset: from }, until: 'end', overtaken: 'skip' } as const
    const settings = { ...readerSettings(source.name, range), givesExpired: true }
    const signal = this.#options.signal ?? undefined
    const stream = new RecordStream(this.#core, source, settings, signal, () => {})
    const late = new QuorateError(
      'QUORATE_TIMEOUT',
      `the search for the key got only as far back as offset ${to}`,
    )
    const timer = host.setTimer(() => stream.fail(late), this.#leftMs())
    const offsets: number[] = []
    try {
      for await (const { offset, keyBytes } of stream) {
        if (offset >= to) break
        if (keyBytes !== null && this.#key.equals(keyBytes) && offsets.push(offset) > limit)
          offsets.shift()
      }
      return offsets
    } finally {
      host.clearTimer(timer)
    }
  }

  #call<Each extends Verb>(request: VerbCall<Each>): Promise<ReplyOf<Each>> {
    const timed = { ...this.#options, timeout: this.#leftMs() }
    return adminCall<Each>(this.#core, { ...request, topic: this.#topic }, timed)
  }
}
