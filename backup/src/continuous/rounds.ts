// Takes one restore point after the other. A round takes a cut, copies the logs that have changed up to that cut, and
// stores them. What a failed round has copied stays in the open object, for the next round to use.
//
// A busy cluster is also read between the cuts, in evenly spaced passes, and while an object is being uploaded. That
// spreads the load on the nodes, and leaves little to copy between a cut and the upload of its point. A pass raises the
// producers' latency while it runs. To keep it short, it reuses the last listing and sends its reads in one burst.
import { latestLevel, sizeLevel } from '@quorate/node/limits/level'
import { all, sleep, type Task, waitFor } from '@quorate/node/scheduling/task'
import {
  metadataKey,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { newerFormat } from '../files/layout.ts'
import { shardName } from '../files/manifest.ts'
import type { PointCut, PointLog } from '../journal/header.ts'
import { type BackupCut, type CutOptions, takeCut } from '../online/cut.ts'
import { GrowingPause } from '../online/growing-pause.ts'
import { committedInFollowers, type Listing, listLogs } from '../online/listing.ts'
import { type CopyTarget, copiesMax, LogCopy } from '../online/log-copy.ts'
import { type BackupRun, incomplete } from '../online/run.ts'
import { Sources } from '../online/sources.ts'
import { BurstReader, BurstSize, type BurstTarget } from './burst.ts'
import { type ChainEnd, type JournalWriter, rolledBackAdvice } from './journal-writer.ts'

export interface RoundOptions {
  /** The time from one cut to the next. */
  readonly everyMs: number
  /** The rate at which each node is read. It may be Infinity. */
  readonly bytesPerSecond: number
  readonly pauseMs?: CutOptions['pauseMs']
  /** Called often while entries are copied. `totalBytes` is an estimate. */
  progress?(doneBytes: number, totalBytes: number): void
  /** Called when an object is stored. `cut` is given only if the object is a restore point. */
  stored(object: { readonly name: string; readonly sizeBytes: number }, cut?: PointCut): void
  warn(text: string): void
}

/** Followers learn with the next heartbeat what is committed. After this wait they can spare the leaders the reads. */
const heartbeatMs = 100
/**
 * The size of a pass, as a share of a full object. By default it is 24 MiB, because a few large passes delay fewer sends than
 * many small ones. Larger passes would delay the point, and would not fit into the 32 MiB of newest entries that a node
 * sends without copying them.
 */
const passShare = {
  wanted: 3 * 2 ** -6,
  /** A pass has at least 128 KiB for each changed log, because each log costs the nodes CPU time. */
  perLogMin: 2 ** -12,
  /** A pass should have at most 512 KiB for each log, because a node keeps only about 2 MiB of a very busy log in memory. */
  perLogMax: 2 ** -10,
  /** However few logs have changed, a pass may have 8 MiB. */
  fewLogs: 2 ** -6,
}
/** A pass should be smaller if the nodes' rate limits would make it last longer than this. */
const passMs = 250
/** The shortest time from the start of one pass to the start of the next. */
const passEveryMsMin = 200
/** Progress is reported at this interval. */
const progressMs = 300
/** The logs are listed again after this time, to follow leaders and replicas that have moved. */
const listingMs = 60_000
/** The pause between two attempts to take a cut. */
const cutRetryMs = 250

export class Rounds {
  readonly #options: RoundOptions
  readonly #run: BackupRun
  readonly #writer: JournalWriter
  readonly #sources: Sources
  readonly #burstSize: BurstSize
  readonly #pause = new GrowingPause()
  /** The logs of the newest stored point. */
  #stored: readonly PointLog[]
  /** The monotonic time after which the listing is too old to be used. */
  #listingEndsMs: number
  /** The bytes that had been read when the last cut was copied. */
  #readBytesAtCut = 0
  /** The time between two passes. It is Infinity if the last round was small enough for a single pass. */
  #passEveryMs = Number.POSITIVE_INFINITY
  /** The monotonic time at which the last pass or cut began. */
  #passAtMs = 0
  /** True while a restore point is being stored. */
  #isStoringPoint = false
  /** The logs that were new or had grown at the last cut. */
  #changed: ReadonlySet<ShardKey> = new Set()
  /** The cluster's feature level at the last cut. */
  #level = 0
  /** Ends the wait of `#runPasses` for the next pass. */
  #wake = (): void => {}

  constructor(
    options: RoundOptions,
    run: BackupRun,
    listing: Listing,
    { writer, end }: { readonly writer: JournalWriter; readonly end: ChainEnd },
  ) {
    this.#options = options
    this.#run = run
    this.#writer = writer
    this.#sources = new Sources(run, listing, options.bytesPerSecond)
    this.#burstSize = new BurstSize(writer.objectBytesMax, options.bytesPerSecond)
    this.#stored = end.logs
    this.#listingEndsMs = run.monotonicMs() + listingMs
  }

  /** The monotonic time for the next call of `copyAhead`, or Infinity if the next round needs none. */
  get nextPassMs(): number {
    return this.#passAtMs + this.#passEveryMs
  }

  get #hasPasses(): boolean {
    return this.#passEveryMs < Number.POSITIVE_INFINITY
  }

  /**
   * False if the nodes lack `backup-recent`, or if the open object is full. A burst would end long before the upload of that
   * object, whereas `#copy` goes on reading meanwhile.
   */
  get #canBurst(): boolean {
    return this.#level >= sizeLevel && !this.#writer.isFull
  }

  get #isListingOld(): boolean {
    return this.#sources.hasSetback || this.#run.monotonicMs() > this.#listingEndsMs
  }

  /**
   * Copies what is committed already, unless `mustEnd` returns true first. It reads the logs that had grown at the last
   * cut, and those that the listing shows ahead of the journal. A log that cannot be read is left for later.
   */
  *copyAhead(mustEnd: () => boolean): Task {
    this.#passAtMs = this.#run.monotonicMs()
    // A pass learns each log's commit index from its burst. Without a burst, the indexes must come from a new listing.
    if (this.#isListingOld || !this.#canBurst) yield* this.#listAgain()
    const listed = [...this.#sources.listing.logs].flatMap(([key, log]) => {
      const target = { shard: log.shard, index: committedInFollowers(log) }
      const isBusy = this.#changed.has(key) || this.#endOf(log.shard) < target.index
      return isBusy && key !== metadataKey ? [target] : []
    })
    yield* this.#copy(yield* this.#burst(listed, mustEnd), mustEnd)
  }

  /**
   * Takes a cut, and stores it as a restore point unless it equals the last one. Returns the cut once it is stored. The
   * passes of the next round begin during the upload, unless `isLast` returns true. Throws QUORATE_BACKUP_INCOMPLETE if
   * the cut cannot be copied, or the error of the disk.
   */
  *takePoint(isLast: () => boolean): Task<BackupCut> {
    const repeated = { retryMs: cutRetryMs, growing: this.#pause, isUrgent: isLast }
    this.#passAtMs = this.#run.monotonicMs()
    const cut = yield* takeCut(this.#run, this.#options, repeated)
    if (cut.level > latestLevel)
      throw newerFormat('the cluster', `feature level ${cut.level}`, latestLevel)
    this.#level = cut.level
    this.#changed = this.#changedLogs(cut)
    if (this.#changed.size === 0 && cut.logs.length === this.#stored.length) {
      this.#passEveryMs = Number.POSITIVE_INFINITY
      return cut
    }
    yield* sleep(heartbeatMs)
    const { logs: listed } = this.#sources.listing
    // The logs are listed again if one was created or deleted, so that the passes do not read deleted logs.
    const isListed =
      listed.size === cut.logs.length && cut.logs.every(({ shard }) => listed.has(shardKey(shard)))
    if (!isListed || this.#isListingOld) yield* this.#listAgain()
    yield* this.#copyToCut(cut)
    const point = this.#pointOf(cut)
    this.#planPasses()
    yield* this.#storePoint(point, isLast)
    return cut
  }

  /** Returns the logs of a cut that are new or have grown since the newest stored point. Throws if one has shrunk. */
  #changedLogs({ logs }: BackupCut): Set<ShardKey> {
    const ends = new Map(this.#stored.map(({ shard, end }) => [shardKey(shard), end.index]))
    const shorter = logs.find(({ shard, index }) => index < (ends.get(shardKey(shard)) ?? 0))
    if (shorter !== undefined) {
      const name = this.#nameOf(shorter.shard)
      throw incomplete(
        `the journal has entries of ${name} that the cluster lacks; ${rolledBackAdvice}`,
      )
    }
    const changed = logs.filter(({ shard, index }) => ends.get(shardKey(shard)) !== index)
    return new Set(changed.map(({ shard }) => shardKey(shard)))
  }

  /** Divides the next round into passes, on the assumption that it will be as large as this one. */
  #planPasses(): void {
    const { everyMs, bytesPerSecond } = this.#options
    const roundBytes = this.#sources.readBytes - this.#readBytesAtCut
    this.#readBytesAtCut = this.#sources.readBytes
    const { objectBytesMax } = this.#writer
    const { wanted, perLogMin, perLogMax, fewLogs } = passShare
    const allowedBytes = (this.#sources.nodeCount * bytesPerSecond * passMs) / 1000
    const fittingBytes = objectBytesMax * Math.max(fewLogs, this.#changed.size * perLogMax)
    const wantedBytes = Math.min(objectBytesMax * wanted, allowedBytes, fittingBytes)
    const leastBytes = objectBytesMax * this.#changed.size * perLogMin
    const passes = Math.ceil(roundBytes / Math.max(wantedBytes, leastBytes))
    this.#passEveryMs =
      passes > 1 ? Math.max(passEveryMsMin, Math.ceil(everyMs / passes)) : Number.POSITIVE_INFINITY
  }

  /** Stores a point, and meanwhile runs the passes that become due. The writer rolls back only after both have ended. */
  *#storePoint(point: PointCut, isLast: () => boolean): Task {
    this.#isStoringPoint = true
    const [ofStore, ofPasses] = yield* all([
      failureOf(this.#storeThenWake(point)),
      failureOf(this.#runPasses(isLast)),
    ])
    const failure = ofStore ?? ofPasses
    if (failure === undefined) return
    this.#writer.rollBack()
    throw failure.error
  }

  *#storeThenWake(point: PointCut): Task {
    try {
      yield* this.#store(point)
    } finally {
      this.#isStoringPoint = false
      this.#wake()
    }
  }

  /** A full object ends the passes, because only one object is stored at a time. */
  *#runPasses(isLast: () => boolean): Task {
    const mustEnd = (): boolean => !this.#isStoringPoint || this.#writer.isFull || isLast()
    while (!mustEnd() && this.#hasPasses) {
      const delayMs = Math.max(0, Math.ceil(this.nextPassMs - this.#run.monotonicMs()))
      yield* waitFor((resume) => {
        this.#wake = resume
        this.#run.after(delayMs, resume)
      })
      if (!mustEnd()) yield* this.copyAhead(mustEnd)
    }
  }

  /** Copies the metadata last, so that it lies next to the header, where one short read finds both. */
  *#copyToCut({ logs }: BackupCut): Task {
    const partitions = logs.filter(({ shard }) => shardKey(shard) !== metadataKey)
    const metadata = logs.filter(({ shard }) => shardKey(shard) === metadataKey)
    const behind = partitions.filter(({ shard, index }) => this.#endOf(shard) < index)
    if (this.#hasPasses || behind.length > copiesMax)
      yield* this.#burst(behind.map((log) => ({ ...log, lastIndex: log.index })))
    for (const targets of [partitions, metadata]) {
      if ((yield* this.#copy(targets)) === undefined) continue
      // The replicas may have moved since the listing.
      yield* this.#listAgain()
      const obstacle = yield* this.#copy(targets)
      if (obstacle !== undefined) throw incomplete(obstacle)
    }
  }

  /** Throws unless the journal holds exactly the cut. */
  #pointOf({ timeMs, level, plan, logs: ofCut }: BackupCut): PointCut {
    const { topics } = this.#sources.listing
    const logs = ofCut.map(({ shard, index, logStartIndex }): PointLog => {
      const { last, restartIndex } = this.#writer.log(shard)
      // A log with a later start may lack records and held batches that the partition still had at the cut.
      if (restartIndex > logStartIndex)
        throw incomplete(`retention overtook the copy of ${this.#nameOf(shard)}`)
      // A follower may have supplied entries that the leader had not applied at the cut.
      if (last.index !== index) throw incomplete(`the journal is ahead of ${this.#nameOf(shard)}`)
      const topic = topics.get(shard.topicId)
      return { shard, ...(topic && { topic }), end: last }
    })
    return { timeMs, level, plan, logs }
  }

  /**
   * Copies logs. An object that fills up is stored while the copy goes on into the next one. Returns why a log could
   * not be copied, if that is so.
   */
  *#copy(targets: readonly CopyTarget[], mustEnd = (): boolean => false): Task<string | undefined> {
    const writer = this.#writer
    const entriesLeft = (): number =>
      targets.reduce((sum, { shard, index }) => sum + Math.max(0, index - this.#endOf(shard)), 0)
    const attempt = this.#attempt(mustEnd, this.#progressOf(entriesLeft))
    while (entriesLeft() > 0 && !mustEnd()) {
      const queue = targets.filter(({ shard, index }) => this.#endOf(shard) < index).values()
      const length = Math.min(targets.length, copiesMax)
      yield* this.#runCopies(
        attempt,
        Array.from({ length }, () => this.#copyFrom(queue, attempt)),
      )
      if (!writer.isFull) break
    }
    return entriesLeft() === 0 ? undefined : attempt.obstacle
  }

  /**
   * Reads the logs in one burst if that is possible, which usually gets all of their new entries. Returns the targets for
   * `#copy`, which must follow. A log that was read gets its replica's commit index as its target.
   */
  *#burst(
    targets: readonly BurstTarget[],
    mustEnd = (): boolean => false,
  ): Task<readonly CopyTarget[]> {
    if (!this.#canBurst) return targets
    const attempt = this.#attempt(mustEnd)
    const burst = new BurstReader({
      sources: this.#sources,
      sinkOf: (shard) => this.#writer.log(shard),
      mustPause: () => attempt.mustPause(),
      damaged: (shard, node, fault) =>
        this.#options.warn(
          `${node} sent damaged entries of ${this.#nameOf(shard)}, so they are read again: ${fault}`,
        ),
    })
    const startMs = this.#run.monotonicMs()
    yield* this.#runCopies(attempt, burst.tasks(targets, this.#burstSize))
    this.#burstSize.took(this.#run.monotonicMs() - startMs)
    return targets.map((target) => ({
      ...target,
      index: burst.commitIndexOf(target) ?? target.index,
    }))
  }

  #attempt(mustEnd: () => boolean, progressed = (): void => {}): CopyAttempt {
    return new CopyAttempt(this.#sources, () => this.#writer.isFull || mustEnd(), progressed)
  }

  /** Runs the copy tasks concurrently, and waits for all of them. If the open journal object is full, it is uploaded meanwhile. */
  *#runCopies(attempt: CopyAttempt, copies: readonly Task[]): Task {
    const tasks = this.#writer.isFull ? [this.#store(), ...copies] : copies
    yield* all(tasks.map((task) => attempt.run(task)))
    if (attempt.failure === undefined) return
    if (!this.#isStoringPoint) this.#writer.rollBack()
    throw attempt.failure.error
  }

  *#copyFrom(queue: Iterable<CopyTarget>, attempt: CopyAttempt): Task {
    for (const { shard, index } of queue) {
      if (attempt.mustPause()) return
      const log = this.#writer.log(shard)
      const { restartsWithLoss } = log
      const outcome = yield* new LogCopy(shard, log, attempt, true).copyTo(index)
      const name = this.#nameOf(shard)
      if (outcome === 'overtaken') attempt.obstacle = `retention overtook the copy of ${name}`
      else if (typeof outcome === 'object')
        attempt.obstacle = `${name} could not be copied: ${outcome.obstacle}`
      if (log.restartsWithLoss > restartsWithLoss) {
        this.#options.warn(
          `retention or compaction deleted records of ${name} before they were copied, so no restore point has them; raise --rate, or give the topic a longer retention or compaction lag`,
        )
      }
    }
  }

  /** Returns a function that reports the progress of a copy. It estimates the total from the entries that are left. */
  #progressOf(entriesLeft: () => number): () => void {
    const [totalEntries, beforeBytes] = [entriesLeft(), this.#sources.readBytes]
    let reportedMs = this.#run.monotonicMs()
    return () => {
      if (this.#run.monotonicMs() - reportedMs < progressMs) return
      reportedMs = this.#run.monotonicMs()
      const doneBytes = this.#sources.readBytes - beforeBytes
      const doneEntries = Math.max(1, totalEntries - entriesLeft())
      this.#options.progress?.(doneBytes, Math.ceil((doneBytes * totalEntries) / doneEntries))
    }
  }

  *#store(cut?: PointCut): Task {
    const object = yield* this.#writer.store(cut)
    if (cut !== undefined) this.#stored = cut.logs
    this.#options.stored(object, cut)
  }

  *#listAgain(): Task {
    const listing = yield* listLogs(this.#run)
    if (listing.clusterId !== this.#sources.listing.clusterId)
      throw new QuorateError('QUORATE_WRONG_CLUSTER', 'another cluster has replaced the old one')
    this.#sources.listing = listing
    this.#listingEndsMs = this.#run.monotonicMs() + listingMs
  }

  #endOf(shard: ShardId): number {
    return this.#writer.log(shard).last.index
  }

  #nameOf(shard: ShardId): string {
    const topic = this.#sources.listing.topics.get(shard.topicId)
    return shardName(topic ? { shard, topic } : { shard })
  }
}

interface Failure {
  readonly error: unknown
}

function* failureOf(task: Task): Task<Failure | undefined> {
  try {
    yield* task
    return undefined
  } catch (error) {
    return { error }
  }
}

/** What the concurrent copies of some logs share. */
class CopyAttempt {
  readonly sources: Sources
  readonly progressed: () => void
  readonly #mustEnd: () => boolean
  /** Why the last log that could not be copied has failed. */
  obstacle: string | undefined
  failure: Failure | undefined

  constructor(sources: Sources, mustEnd: () => boolean, progressed: () => void) {
    this.sources = sources
    this.progressed = progressed
    this.#mustEnd = mustEnd
  }

  /** Keeps the task's exception until the other tasks have ended, so that none writes after the writer has rolled back. */
  *run(task: Task): Task {
    const failure = yield* failureOf(task)
    this.failure ??= failure
  }

  mustPause(): boolean {
    return this.failure !== undefined || this.#mustEnd()
  }
}
