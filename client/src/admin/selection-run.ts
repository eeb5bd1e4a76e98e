// Parks, forwards, replays, drops or lists the selected records of a group. It sends requests to each
// partition's leader until that partition is finished, adds up the counts, and applies the rate limit. The
// leaders store the progress, so a call can safely be interrupted at any moment.
import {
  type ParkedRecord,
  QuorateError,
  type SelectionReply,
  type SelectionRequest,
} from '@quorate/protocol'
import { OffsetGaps } from '@quorate/protocol/private'
import { pause } from '../common/abort.ts'
import { checkFunction, flag, groupName, isGiven } from '../common/arguments.ts'
import type { CallSettings } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { randomName } from '../core/group/shared-parts.ts'
import { noteReadHeaders } from '../records/passed-on-headers.ts'
import { adminCall, halfDone, timeLeft } from './call.ts'
import {
  type CheckedSelection,
  partsOf,
  type SelectionOptions,
  type SelectionPart,
} from './selection.ts'

interface Progress extends SelectionPart {
  last: SelectionReply | undefined
  /** The number of records counted in earlier passes. A pass is one scan by a leader, which `last.pass` identifies. */
  earlier: number
  first: Pick<SelectionReply, 'startOffset' | 'endOffset'> | undefined
}

const partitionsAtOnce = 8
/**
 * The timeout of each request, including retries, if the caller gave no `timeout`. It is long enough for a
 * node to restart.
 */
const requestMs = 30_000
/** With a rate limit, each request processes as many records as the rate allows in this interval. */
const sliceMs = 100

type SelectionVerb = 'group-forward' | 'group-park' | 'park-replay' | 'park-drop'

export async function runSelection(
  core: ClientCore,
  verb: SelectionVerb,
  group: string,
  selection: CheckedSelection,
  options: SelectionOptions,
  { to, stepMs }: { readonly to?: string; readonly stepMs?: number | undefined } = {},
): Promise<{ readonly count: number }> {
  const dryRun = flag('dryRun', options.dryRun)
  if (isGiven(options.onProgress)) checkFunction('onProgress', options.onProgress)
  const all = await partsOf(core, group, selection, options)
  // A group that consumes a pattern may also consume the topic `to`, to which records are forwarded. Skip
  // that topic. If the group has no other topic, the request is sent anyway, so that the node explains the
  // error.
  const others = all.filter(({ topic }) => topic !== to)
  const parts = (others.length > 0 ? others : all).map(({ topic, body }) => {
    return { topic, body: { ...body, dryRun, ...(to !== undefined && { to }) } }
  })
  const run = new SelectionRun(core, { verb, group }, parts, options)
  return { count: await run.run(dryRun ? undefined : stepMs) }
}

export async function listParked(
  core: ClientCore,
  group: string,
  selection: CheckedSelection,
  limit: number,
  options: CallSettings,
): Promise<readonly ParkedRecord[]> {
  const leftMs = timeLeft(core, options)
  const request = { verb: 'park-list', group: groupName(group), slow: true } as const
  const found: ParkedRecord[] = []
  for (const { topic, body: first } of await partsOf(core, group, selection, options)) {
    let page: SelectionReply | undefined
    while (!page?.ended && found.length < limit) {
      const from = page && { firstOffset: page.offset }
      const call = randomName(core.environment.random)
      const body = { ...first, ...from, call, limit: limit - found.length }
      const timed = { ...options, timeout: leftMs() }
      page = await adminCall(core, { ...request, topic, body }, timed)
      found.push(...(page.records ?? []))
    }
  }
  for (const { headers } of found) noteReadHeaders(headers)
  return found
}

class SelectionRun {
  readonly #core: ClientCore
  readonly #request: { readonly verb: SelectionVerb; readonly group: string }
  readonly #options: SelectionOptions
  readonly #all: readonly Progress[]
  /** The partitions that are unfinished and that no worker has taken. */
  readonly #open: Progress[]
  readonly #call: string
  readonly #leftMs: () => number

  constructor(
    core: ClientCore,
    request: { readonly verb: SelectionVerb; readonly group: string },
    parts: readonly SelectionPart[],
    options: SelectionOptions,
  ) {
    this.#core = core
    this.#request = request
    this.#options = options
    this.#all = parts.map((part) => ({ ...part, last: undefined, earlier: 0, first: undefined }))
    this.#open = [...this.#all]
    this.#call = randomName(core.environment.random)
    this.#leftMs = isGiven(options.timeout) ? timeLeft(core, options) : () => requestMs
  }

  get #count(): number {
    return this.#all.reduce((sum, { earlier, last }) => sum + earlier + (last?.count ?? 0), 0)
  }

  /**
   * Processes all partitions, and returns the number of records processed. `stepMs` is the average interval
   * between two records, or undefined for no rate limit.
   */
  async run(stepMs: number | undefined): Promise<number> {
    const workers =
      stepMs === undefined
        ? Array.from({ length: partitionsAtOnce }, () => this.#oneAfterTheOther())
        : [this.#paced(stepMs)]
    const stopOthers = (error: unknown): never => {
      this.#open.length = 0
      throw error
    }
    const ends = await Promise.allSettled(workers.map((worker) => worker.catch(stopOthers)))
    const failed = ends.find((end) => end.status === 'rejected')
    if (failed !== undefined) throw this.#halfDone(failed.reason)
    return this.#count
  }

  async #oneAfterTheOther(): Promise<void> {
    for (let part = this.#open.shift(); part !== undefined; part = this.#open.shift()) {
      while (!part.last?.ended) await this.#ask(part, {})
    }
  }

  /**
   * Processes one record per `stepMs` on average. It visits the partitions round-robin, so that all members
   * of the group have work.
   */
  async #paced(stepMs: number): Promise<void> {
    const { host } = this.#core.environment
    const limit = Math.max(1, Math.floor(sliceMs / stepMs))
    let nextMs = host.monotonicMs()
    for (let part = this.#open.shift(); part !== undefined; part = this.#open.shift()) {
      await this.#until(nextMs)
      // If the cluster was unavailable, do not make up for the lost time, because that would cause a burst.
      nextMs = Math.max(nextMs, host.monotonicMs() - sliceMs)
      const before = this.#count
      await this.#ask(part, { limit })
      nextMs += (this.#count - before) * stepMs
      if (!part.last!.ended) this.#open.push(part)
    }
  }

  #until(monotonicMs: number): Promise<void> {
    const { host } = this.#core.environment
    const longestMs = isGiven(this.#options.timeout) ? this.#leftMs() : Number.POSITIVE_INFINITY
    const pauseMs = Math.min(Math.ceil(monotonicMs - host.monotonicMs()), longestMs)
    const signal = this.#options.signal ?? undefined
    return pauseMs <= 0 ? Promise.resolve() : pause({ host, signal }, pauseMs)
  }

  async #ask(part: Progress, more: Pick<SelectionRequest, 'limit'>): Promise<void> {
    const { topic, last, first } = part
    const { signal, dryRun, onProgress } = this.#options
    const timeout = this.#leftMs()
    if (timeout <= 1) throw new QuorateError('QUORATE_TIMEOUT', this.#request.verb)
    const end = first && { lastOffset: Math.max(0, first.endOffset - 1) }
    // Requests for parked records resume at the offset of the last reply. Other requests must not, because an
    // unsettled record before that offset may have been examined, but not yet parked or forwarded.
    const start = last && this.#request.verb.startsWith('park-') && { firstOffset: last.offset }
    const body = { ...part.body, ...start, ...end, ...more, call: this.#call }
    const request = { ...this.#request, topic, body, slow: true } as const
    const settings = { timeout, ...(isGiven(signal) && { signal }) }
    const reply = await adminCall(this.#core, request, settings)
    // When the leader starts a new scan (`pass`), keep the count of the previous one. The exception is a dry
    // run that restarts from the beginning, because it counts the same records again.
    if (last !== undefined && last.pass !== reply.pass && (start || !dryRun))
      part.earlier += last.count
    part.first ??= reply
    part.last = reply
    onProgress?.({ count: this.#count, share: this.#share() })
  }

  #share(): number {
    const shares = this.#all.map(({ first, last }) => {
      if (first === undefined || last === undefined) return 0
      const { startOffset, endOffset } = first
      const gaps = new OffsetGaps(last.gaps)
      const records = gaps.recordsBetween(startOffset, endOffset)
      return last.ended ? 1 : gaps.recordsBetween(startOffset, last.offset) / (records || 1)
    })
    return shares.reduce((sum, share) => sum + share, 0) / shares.length
  }

  #halfDone(error: unknown): unknown {
    const isUntouched = this.#count === 0 && error instanceof QuorateError && !error.retriable
    if (this.#options.dryRun || isUntouched) return error
    return halfDone(error, this.#count, this.#request.group)
  }
}
