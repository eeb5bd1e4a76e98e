// Copies held batches to the end of a leader's log, either to make them readable (`release`) or to keep them
// when retention deletes their old entries (`carry`). A queue keeps the batches in order and skips those that
// are no longer held. It reads many batches at a time, because batches that are close together in the log need
// only one read. It limits how many copies are uncommitted, so that a million records that fall due together do
// not starve live sends.

import { type Chunks, chunksOf, joinChunks, sliceChunks } from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import { outOfBounds, required } from '../../observe/invariants.ts'
import type { LogStart } from '../../replication/log-start.ts'
import { all, type Task, waitFor } from '../../scheduling/task.ts'
import { sectionsOf } from '../../storage/log/compound-entry.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { Storage } from '../../storage/storage.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { changeBatch } from '../parts/change-codec.ts'
import { delays } from '../parts/delays.ts'
import type { BatchPlace, HeldName } from '../parts/held-change.ts'
import { holds } from '../parts/holds.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { CompoundDraft } from './compound-draft.ts'

export const roundBatches = 2048
/** How many copies may be uncommitted at a time when no client is waiting for them. */
export const backgroundBatches = 128
/**
 * In the limits on copying, every batch counts as at least this size, because a smaller one takes just as long
 * to copy.
 */
const batchBytesMin = 1024
const retryMs = 200

interface Round {
  readonly names: readonly HeldName[]
  /** The position in `names` of the next batch to copy. */
  next: number
  /** The batch that was read for each element of `names`. The list is undefined until the read completes. */
  batches: readonly (Chunks | undefined)[] | undefined
}

export class CopyQueue {
  readonly #leadership: LeaderContext
  readonly #kind: 'release' | 'carry'
  readonly #uncommittedBytesMax: number
  readonly #allowance: DiskAllowance
  /** The queue consists of `#front` in reverse order, followed by `#back`. */
  #front: HeldName[] = []
  #back: HeldName[] = []
  #round: Round | undefined
  #uncommitted: { readonly index: number; readonly byteLength: number }[] = []
  #pausedUntilMs = 0

  constructor(
    leadership: LeaderContext,
    kind: 'release' | 'carry',
    uncommittedBatches: number,
    fullDiskBytes = 0,
  ) {
    this.#allowance = new DiskAllowance(leadership.storage, fullDiskBytes)
    this.#uncommittedBytesMax = uncommittedBatches * batchBytesMin
    this.#leadership = leadership
    this.#kind = kind
  }

  get size(): number {
    const round = this.#round
    return this.#front.length + this.#back.length + (round ? round.names.length - round.next : 0)
  }

  /** Returns the queued names, in no particular order. */
  names(): HeldName[] {
    return this.#front.concat(this.#back, this.#round?.names.slice(this.#round.next) ?? [])
  }

  add(name: HeldName): void {
    this.#back.push(name)
  }

  /**
   * Appends copies of the next queued batches. While the queue is not empty, call it after each commit and wake-up.
   * `takeBack` is called just before a batch is copied. If it returns true, the batch leaves the queue without a copy.
   */
  propose(
    draft: CompoundDraft,
    batchesOfRound = roundBatches,
    takeBack?: (name: HeldName) => boolean,
  ): void {
    if (this.size === 0 || !this.#mayGoOn()) return
    if (this.#round === undefined) this.#begin(draft, batchesOfRound * batchBytesMin)
    const round = this.#round
    if (round?.batches === undefined) return
    const { names, batches } = round
    let byteLength = 0
    for (; round.next < names.length && byteLength < this.#uncommittedBytesMax; round.next += 1) {
      const [name, bytes] = [names[round.next] ?? outOfBounds(), batches[round.next]]
      if (placeIn(draft, name) === undefined) {
        this.#leadership.probe.reached('held.ended-while-copied')
        continue
      }
      if (takeBack?.(name)) continue
      if (bytes === undefined) {
        this.#readAgainLater(round)
        break
      }
      draft.reserve(bytes.byteLength)
      draft.add({ kind: this.#kind, id: name.id, number: name.number, batch: changeBatch(bytes) })
      this.#allowance.spend(bytes.byteLength)
      byteLength += Math.max(bytes.byteLength, batchBytesMin)
    }
    if (round.next === names.length) this.#round = undefined
    if (byteLength > 0) this.#uncommitted.push({ index: draft.index, byteLength })
    else this.#leadership.proposeSoon()
  }

  #mayGoOn(): boolean {
    const { clock, machine } = this.#leadership
    // A `release` queue pauses on a full disk. A `carry` queue continues, because its copies let retention free space.
    const isFull = this.#kind === 'release' && this.#allowance.refusal() !== undefined
    if (isFull || clock.monotonicMs() < this.#pausedUntilMs) {
      this.#leadership.wakeAt(clock.monotonicMs() + retryMs)
      return false
    }
    this.#uncommitted = this.#uncommitted.filter(({ index }) => index > machine.applied.index)
    return (
      this.#uncommitted.reduce((sum, { byteLength }) => sum + byteLength, 0) <
      this.#uncommittedBytesMax
    )
  }

  /**
   * Retries a failed read later. By then peers may have repaired the damage, or the batch may have a newer
   * copy in the log.
   */
  #readAgainLater({ names, next }: Round): void {
    this.#front = this.#front.concat(names.slice(next).reverse())
    this.#round = undefined
    this.#pausedUntilMs = this.#leadership.clock.monotonicMs() + retryMs
    this.#leadership.wakeAt(this.#pausedUntilMs)
  }

  #begin(draft: CompoundDraft, roundBytes: number): void {
    const names: HeldName[] = []
    const places: BatchPlace[] = []
    let byteLength = 0
    while (this.size > 0 && byteLength < roundBytes) {
      if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), []]
      const name = required(
        this.#front.at(-1),
        'a queue without a round has its names in the lists',
      )
      const place = placeIn(draft, name)
      // This batch's entry has not been appended to the log yet, so it cannot be read.
      if (place !== undefined && place.index > this.#leadership.host.log.lastIndex) break
      this.#front.pop()
      if (place === undefined) continue
      names.push(name)
      places.push(place)
      byteLength += Math.max(place.byteLength, batchBytesMin)
    }
    if (names.length === 0) return
    const round: Round = { names, next: 0, batches: undefined }
    this.#leadership.scope.start(readHeld(this.#leadership, places), (batches) => {
      round.batches = batches
      if (this.#round === round) this.#leadership.proposeSoon()
    })
    this.#round = round
  }
}

function placeIn(
  draft: Pick<CompoundDraft, 'part'>,
  { id, number }: HeldName,
): BatchPlace | undefined {
  return id === '' ? draft.part(delays).get(number) : draft.part(holds).placeAt(id, number)
}

/** Appends held batches again before retention reaches them, so that the log can shrink. */
export class Carrier {
  readonly copies: CopyQueue
  readonly #leadership: LeaderContext
  /** The log start that retention wanted when batches were last queued for copying. */
  #prepared: LogStart | undefined

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
    this.copies = new CopyQueue(leadership, 'carry', backgroundBatches)
  }

  /**
   * Returns a log start that deletes no held batch, or undefined if there is none yet. Also queues copies of
   * the held batches that `wanted` would delete. In that case the result may be an earlier call's `wanted`,
   * whose batches have been copied by now. Otherwise retention might never catch up under load, when `wanted`
   * advances with every call.
   */
  allowed(wanted: LogStart, end: BatchAdmission): LogStart | undefined {
    if (this.copies.size > 0) return undefined
    const names = end
      .part(delays)
      .heldThrough(wanted.index)
      .concat(end.part(holds).heldThrough(wanted.index))
    if (names.length === 0) return wanted
    for (const name of names) this.copies.add(name)
    this.#leadership.probe.reached('held.carried')
    this.#leadership.proposeSoon()
    const before = this.#prepared
    this.#prepared = wanted
    const { rolls } = this.#leadership.machine
    if (before === undefined || !rolls.some(({ index }) => index === before.index)) return undefined
    // A commit may have turned a queued batch into a delayed record. That changes its `HeldName`, so it has not been
    // copied.
    const isClear = names.every(
      (name) => required(placeIn(end, name), 'a held batch has a place').index > before.index,
    )
    return isClear ? before : undefined
  }
}

/**
 * Lets a leader use a little of a full disk's reserve, for work that must finish before space can be freed. A
 * topic is deleted only once its committed transactions are readable, and a dead letter blocks retention until
 * it has moved to `$dlq.<group>`.
 */
export class DiskAllowance {
  readonly #storage: Pick<Storage, 'writable'>
  readonly #bytesMax: number
  /** The bytes written since the disk became full. */
  #spentBytes = 0

  constructor(storage: Pick<Storage, 'writable'>, bytesMax: number) {
    this.#storage = storage
    this.#bytesMax = bytesMax
  }

  /** Works like `Storage.writable`, but accepts a full disk until the allowance is spent. */
  refusal(): ReturnType<Storage['writable']> {
    const refusal = this.#storage.writable()
    if (refusal === 'QUORATE_DISK_FULL')
      return this.#spentBytes < this.#bytesMax ? undefined : refusal
    this.#spentBytes = 0
    return refusal
  }

  spend(byteLength: number): void {
    if (this.#storage.writable() === 'QUORATE_DISK_FULL') this.#spentBytes += byteLength
  }
}

/** One read covers at most this many neighbouring entries, and about this many bytes. */
const [nearEntries, readBytes] = [16, 256 * 1024]
/**
 * The maximum number of concurrent reads for one call of `readHeld`. On a busy disk, every read waits in the node's
 * queue for background IO, and the waits of sequential reads would add up.
 */
const readsInFlightMax = 4

/**
 * Reads held batches from the log, reading each entry once. It does not wait if all
 * entries are still in memory, as those of short transactions are. If a read fails, its batches
 * are undefined, and other batches may be too.
 */
export function* readHeld(
  { host }: Pick<LeaderContext, 'host'>,
  places: readonly BatchPlace[],
): Task<readonly (Chunks | undefined)[]> {
  const batches: (Chunks | undefined)[] = places.map(() => undefined)
  const wanted = groupBy(places.entries(), ([, { index }]) => index)
  const take = ({ index, payload }: LogEntry, isKept: boolean): void => {
    const { held } = required(sectionsOf(payload), 'a compound entry has sections')
    for (const [at, place] of wanted.get(index) ?? []) batches[at] = batchAt(held, place, isKept)
  }
  const spans = spansOf([...wanted.keys()]).reverse()
  const length = Math.min(spans.length, readsInFlightMax)
  yield* all(Array.from({ length }, () => readSpans(host.log, spans, take)))
  return batches
}

/**
 * Removes spans from the end of the list, reads them, and passes each entry to `take`. `isKept` means that the entry is in
 * the cache. A failed read empties the list, which also stops the other tasks that share it.
 */
function* readSpans(
  log: LeaderContext['host']['log'],
  spans: number[][],
  take: (entry: LogEntry, isKept: boolean) => void,
): Task {
  for (let span = spans.pop(); span !== undefined; span = spans.pop()) {
    const from = { index: Math.min(...span) }
    const limit = { index: Math.max(...span), bytes: readBytes }
    const entries = yield* waitFor<readonly LogEntry[]>((resume) =>
      log.read(from, limit, (_error, _previous, read) => resume(read)),
    )
    const before = span.length
    for (const entry of entries) {
      if (entry.index !== span[0] || entry.type !== EntryType.compound) continue
      take(entry, entry.index > log.base.index)
      span.shift()
    }
    if (span.length === before) spans.length = 0
    else if (span.length > 0) spans.push(span)
  }
}

/** Sorts log indexes, and splits them into groups that one read can cover. */
function spansOf(indexes: readonly number[]): number[][] {
  const spans: number[][] = []
  for (const index of indexes.toSorted((one, other) => one - other)) {
    const last = spans.at(-1)
    if (last !== undefined && index < (last[0] ?? outOfBounds()) + nearEntries) last.push(index)
    else spans.push([index])
  }
  return spans
}

/**
 * Extracts one held batch from its log entry. The batch is copied so that the read buffer can be freed, unless
 * the entry stays in memory anyway.
 */
function batchAt(
  held: Chunks,
  { position, byteLength }: BatchPlace,
  isKept: boolean,
): Chunks | undefined {
  // Another leader may have replaced the entry while this one was reading.
  if (position + byteLength > held.byteLength) return undefined
  const slice = sliceChunks(held, position, position + byteLength)
  return isKept ? slice : chunksOf(new Uint8Array(joinChunks(slice)))
}
