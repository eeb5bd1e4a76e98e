// Carries out the two steps of a compaction pass: reading the log to extend the key map, and copying the survivors that
// the plan selects. Both steps are tasks, which compaction-service.ts runs inside the partition actor.

import { allocate, type WalkedBatch } from '@quorate/protocol'
import { type ClusterLevel, sizeLevel } from '../../limits/level.ts'
import { required } from '../../observe/invariants.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { resultOf, type Task, waitFor } from '../../scheduling/task.ts'
import { type StoredBatch, storedBatchesOf } from '../../storage/log/compound-entry.ts'
import type { KeepChange } from '../parts/keep-change.ts'
import { type KeptRange, kept } from '../parts/kept.ts'
import { type LogReading, readEntries, readRange } from '../reading/log-reads.ts'
import {
  packedBytesOf,
  type RawRecord,
  rawRecordsOf,
  wholeBatchRecord,
} from '../reading/packed-records.ts'
import type { Obstacle } from '../service/leader-service.ts'
import { firstThat } from '../tables/first-that.ts'
import type { KeyMap } from './key-map.ts'
import { hasExpired, type PassFacts, type PassPlan } from './pass-plan.ts'
import { RangeBuilder, type Survivors } from './range-builder.ts'
import { asWholeBatch, needsWholeBatch } from './whole-batches.ts'

export interface PassDependencies {
  readonly leadership: LogReading
  readonly probe: NodeProbe
  readonly level: Pick<ClusterLevel, 'has'>
  readonly event: TellEvent
  /** Proposes a change, and returns once it has been copied into the log and there is room for another. */
  keep(change: KeepChange): Task
  /** Called with the size of each read. */
  read(byteLength: number): void
}

const readBytes = 1024 * 1024
/** The number of records that are examined before the event loop may get a turn. */
const stepRecords = 2048

/** The batch from which a walk has taken some records. */
interface Source extends StoredBatch {
  /** What a pass does with the batch if it is malformed: it corrects the offset deltas, or keeps the batch as it is. */
  readonly remedy: 'renumbered' | 'unchanged' | undefined
}

export class CompactionPass {
  /** The record at which the pass has stopped early, if any. The map must then be discarded. */
  obstacle: Obstacle | undefined
  readonly #dependencies: PassDependencies
  readonly #leadership: LogReading
  readonly #map: KeyMap
  /** All reads of segments share this buffer, because a new one for each would cost more than the read itself. */
  #buffer: Uint8Array | undefined

  constructor(dependencies: PassDependencies, map: KeyMap) {
    this.#dependencies = dependencies
    this.#leadership = dependencies.leadership
    this.#map = map
  }

  /** Extends the map up to an offset, or until it is full or meets an obstacle. */
  *extendMap(to: number): Task {
    const map = this.#map
    const { probe } = this.#dependencies
    const reached = yield* this.#walk(map.to, to, function* (records) {
      const refused = records.find((record) => !map.set(record, packedBytesOf(record)))
      if (refused !== undefined) probe.reached('limit.key-map')
      return refused?.offset
    })
    map.to = Math.max(map.to, reached)
  }

  /** Carries out a plan. Throws a QuorateError if the log cannot be read. */
  *copy(plan: PassPlan, facts: PassFacts): Task {
    const { machine } = this.#leadership
    const part = machine.part(kept)
    const coveredTo = Math.max(part.end, machine.logStart.offset)
    const lastOffset = machine.gaps.before(machine.nextOffset) - 1
    const storesTimestamp = this.#dependencies.level.has(sizeLevel)
    const builder = new RangeBuilder(facts.config, this.#map.to, lastOffset, storesTimestamp)
    const { readableFrom } = machine
    const survives = (record: RawRecord): boolean =>
      record.offset >= readableFrom &&
      !this.#map.isReplaced(record, packedBytesOf(record)) &&
      (record.offset === lastOffset || !hasExpired(facts, record.keptMs))

    for (const [at, range] of plan.ranges.entries()) {
      const successor = part.ranges[part.positionOf(range.nextOffset)]
      const records = (yield* this.#readRange(range)).filter(survives)
      const { firstOffset: from, nextOffset: to, recordsTimeMs } = range
      yield* this.#add(builder, { from, to, records, recordsTimeMs })
      // A change replaces all ranges in its interval, so it must end before one that the plan leaves alone.
      if (successor !== plan.ranges[at + 1]) yield* this.#finish(builder)
    }
    if (plan.end > coveredTo) yield* this.#cover(builder, coveredTo, plan.end, survives)
    yield* this.#finish(builder)
  }

  *#cover(
    builder: RangeBuilder,
    from: number,
    to: number,
    survives: (record: RawRecord) => boolean,
  ): Task {
    const { machine } = this.#leadership
    let coveredTo = from
    const visit = function* (
      this: CompactionPass,
      records: readonly RawRecord[],
      source: Source,
    ): Task<number | undefined> {
      const { rolls, lastRoll } = machine
      const first = required(records[0], 'a walk visits at least one record at a time')
      const roll = rolls[firstThat(rolls, ({ offset }) => offset > first.offset)] ?? lastRoll
      const recordsTimeMs = Math.max(0, roll.recordsTimeMs - machine.part(kept).jumpsMs)
      for (const original of records) {
        if (!survives(original)) continue
        const record = this.#needsWhole(original) ? yield* this.#whole(original, source) : original
        if (record === undefined) return original.offset
        const one = { from: coveredTo, to: record.offset + 1, records: [record], recordsTimeMs }
        yield* this.#add(builder, one)
        coveredTo = one.to
      }
      const { baseOffset: offset, nextOffset, remedy } = source
      if (remedy !== undefined && records.at(-1)?.offset === nextOffset - 1)
        this.#dependencies.event('compaction.malformed-batch', { offset, nextOffset, remedy })
      return undefined
    }
    const reached = yield* this.#walk(this.#map.from, to, visit.bind(this))
    if (reached > coveredTo)
      yield* this.#add(builder, { from: coveredTo, to: reached, records: [], recordsTimeMs: 0 })
    this.#map.from = reached
  }

  #needsWhole(record: RawRecord): boolean {
    if (record.batchFrom >= 0) return false
    const { level, probe } = this.#dependencies
    return (
      needsWholeBatch(record) || (level.has(sizeLevel) && probe.provoke('compaction.whole-batch'))
    )
  }

  /** Returns a survivor as a whole batch. If that is not possible, it sets `obstacle`. */
  *#whole(record: RawRecord, source: Source): Task<RawRecord | undefined> {
    // The stored batch of a renumbered record is malformed, so readers must not get it.
    const whole = this.#dependencies.level.has(sizeLevel)
      ? yield* asWholeBatch(this.#leadership, record, source.payload, source.remedy === undefined)
      : undefined
    if (whole === undefined)
      this.obstacle = {
        offset: record.offset,
        reason: 'its record is too large without compression',
      }
    return whole
  }

  *#add(builder: RangeBuilder, survivors: Survivors): Task {
    const { host, machine } = this.#leadership
    if (!builder.hasRoomFor(survivors)) yield* this.#finish(builder)
    builder.add(survivors, Math.max(1, host.logTimeMs() - machine.part(kept).jumpsMs))
  }

  *#finish(builder: RangeBuilder): Task {
    const change = builder.finish()
    if (change !== undefined) yield* this.#dependencies.keep(change)
  }

  *#readRange(range: KeptRange): Task<RawRecord[]> {
    const leadership = this.#leadership
    this.#dependencies.read(range.byteLength)
    return yield* resultOf((resume) => readRange(leadership, range, resume, this.#allocator()))
  }

  /**
   * Visits the original records from `from` up to `to`, a few at a time. `visit` can stop the walk by returning the offset
   * of a record. Returns the offset at which the walk has ended.
   */
  *#walk(
    from: number,
    to: number,
    visit: (records: readonly RawRecord[], source: Source) => Task<number | undefined>,
  ): Task<number> {
    const leadership = this.#leadership
    const { gaps } = leadership.machine
    let offset = gaps.after(from)
    while (offset < to) {
      for (const batch of yield* this.#readBatches(offset)) {
        offset = Math.max(offset, batch.baseOffset)
        if (offset >= to) break
        const valid = yield* this.#decode(batch, false)
        const records = valid ?? (yield* this.#decode(batch, true))
        if (records === undefined) {
          if (!this.#dependencies.level.has(sizeLevel)) {
            this.obstacle = { offset, reason: 'its batch cannot be decoded' }
            return offset
          }
          // The batch has no known key, so it always survives. Some other reader may be able to decode it.
          const whole = wholeBatchRecord(batch.payload, batch.appendTimeMs)
          if (batch.nextOffset > to) return offset
          if ((yield* visit([whole], { ...batch, remedy: 'unchanged' })) !== undefined)
            return offset
          offset = batch.nextOffset
          continue
        }
        const source: Source = { ...batch, remedy: valid === undefined ? 'renumbered' : undefined }
        const end = Math.min(to, batch.nextOffset)
        while (offset < end) {
          const stepEnd = Math.min(end, offset + stepRecords)
          const some = rawRecordsOf(records, batch.appendTimeMs, offset, stepEnd)
          const stoppedAt = yield* visit(some, source)
          if (stoppedAt !== undefined) return stoppedAt
          offset = stepEnd
          if (offset < end) yield* waitFor((resume) => leadership.runPaced(resume))
        }
      }
      offset = gaps.after(offset)
    }
    return to
  }

  #decode({ payload }: StoredBatch, ignoresDeltas: boolean): Task<WalkedBatch | undefined> {
    const leadership = this.#leadership
    const later = (run: () => void): void => leadership.runLater(() => leadership.runPaced(run))
    return waitFor((done) =>
      leadership.runPaced(() => leadership.decoder.decode(payload, later, done, ignoresDeltas)),
    )
  }

  #readBatches(offset: number): Task<StoredBatch[]> {
    return resultOf((resume) =>
      readEntries(
        this.#leadership,
        offset,
        readBytes,
        (error, entries) => {
          for (const { sizeBytes } of entries) this.#dependencies.read(sizeBytes)
          resume(error === undefined ? { value: storedBatchesOf(entries, offset) } : { error })
        },
        this.#allocator(),
      ),
    )
  }

  /** Returns the allocator for one read. It overwrites the records of the previous read. */
  #allocator(): (byteLength: number) => Uint8Array {
    let used = 0
    return (byteLength) => {
      if (byteLength < readBytes / 4) return allocate(byteLength)
      this.#buffer ??= allocate(1.5 * readBytes)
      if (used + byteLength > this.#buffer.byteLength) return allocate(byteLength)
      used += byteLength
      return this.#buffer.subarray(used - byteLength, used)
    }
  }
}
