// Takes one restore point after the other. A round takes a cut, copies the logs that have changed up to that cut, and
// stores them. What a failed round has copied stays in the open object, for the next round to use.
import { latestLevel } from '@quorate/node/limits/level'
import { all, sleep, type Task } from '@quorate/node/scheduling/task'
import { metadataKey, type ShardId, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { newerFormat } from '../files/layout.ts'
import { shardName } from '../files/manifest.ts'
import type { PointCut, PointLog } from '../journal/header.ts'
import { type BackupCut, takeCut } from '../online/cut.ts'
import { committedIn, type Listing, listLogs } from '../online/listing.ts'
import { type CopyTarget, copiesMax, LogCopy } from '../online/log-copy.ts'
import { type BackupRun, incomplete } from '../online/run.ts'
import { Sources } from '../online/sources.ts'
import type { ChainEnd, JournalWriter } from './journal-writer.ts'

export interface RoundOptions {
  /** The rate at which each node is read. It may be Infinity. */
  readonly bytesPerSecond: number
  readonly pauseMs?: number | undefined
  /** Called often while entries are copied. `totalBytes` is an estimate. */
  progress?(doneBytes: number, totalBytes: number): void
  /** Called when an object is stored. `cut` is given only if the object is a restore point. */
  stored(object: { readonly name: string; readonly sizeBytes: number }, cut?: PointCut): void
  warn(text: string): void
}

/** Followers learn with the next heartbeat what is committed. After this wait they can spare the leaders the reads. */
const heartbeatMs = 100
/** If the copy of a round takes longer than this, the next round copies most of its entries before its cut. */
const quickCopyMs = 300
/** A pass ahead of the cut that takes at most this long has left little to copy. */
const quickPassMs = 150
/** The logs are listed again after this time, to follow leaders and replicas that have moved. */
const listingMs = 60_000
/** The pause between two attempts to take a cut. */
const cutRetryMs = 250

export class Rounds {
  readonly #options: RoundOptions
  readonly #run: BackupRun
  readonly #writer: JournalWriter
  readonly #sources: Sources
  /** The logs of the newest stored point. */
  #stored: readonly PointLog[]
  /** The monotonic time after which the listing is too old to be used. */
  #listingEndsMs: number
  /** The time that the current round has spent on copying. */
  #copyMs = 0
  #lastCopyMs = 0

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
    this.#stored = end.logs
    this.#listingEndsMs = run.monotonicMs() + listingMs
  }

  /** How long before a cut `copyAhead` should begin. It is 0 if a round is quick without that. */
  get leadMs(): number {
    return this.#lastCopyMs > quickCopyMs ? this.#lastCopyMs : 0
  }

  /**
   * Copies what is committed already, until `mustEnd` returns true or little is left. Each pass copies what was committed
   * during the one before it. A log that cannot be read is left for later.
   */
  *copyAhead(mustEnd: () => boolean): Task {
    for (let passMs = Number.POSITIVE_INFINITY; passMs > quickPassMs && !mustEnd(); ) {
      yield* this.#listAgain()
      const targets = [...this.#sources.listing.logs.values()]
        .filter(({ shard }) => shardKey(shard) !== metadataKey)
        .map((log) => ({ shard: log.shard, index: committedIn(log) }))
      const sinceMs = this.#run.monotonicMs()
      yield* this.#copy(targets, mustEnd)
      passMs = this.#run.monotonicMs() - sinceMs
    }
  }

  /**
   * Takes a cut, and stores it as a restore point unless it equals the last one. Returns the cut once it is
   * stored. Throws QUORATE_BACKUP_INCOMPLETE if the cut cannot be copied, or the error of the disk.
   */
  *takePoint(): Task<BackupCut> {
    const { pauseMs } = this.#options
    const retryMs = pauseMs === undefined ? cutRetryMs : undefined
    const cut = yield* takeCut(this.#run, { pauseMs, retryMs })
    if (cut.level > latestLevel)
      throw newerFormat('the cluster', `feature level ${cut.level}`, latestLevel)
    if (this.#isStored(cut)) {
      this.#lastCopyMs = 0
      return cut
    }
    yield* sleep(heartbeatMs)
    const { logs: listed } = this.#sources.listing
    const isListed = cut.logs.every(({ shard }) => listed.has(shardKey(shard)))
    if (!isListed || this.#run.monotonicMs() > this.#listingEndsMs) yield* this.#listAgain()
    yield* this.#copyToCut(cut)
    const point = this.#pointOf(cut)
    yield* this.#store(point)
    this.#stored = point.logs
    this.#lastCopyMs = this.#copyMs
    this.#copyMs = 0
    return cut
  }

  #isStored({ logs }: BackupCut): boolean {
    if (logs.length !== this.#stored.length) return false
    const ends = new Map(this.#stored.map(({ shard, end }) => [shardKey(shard), end.index]))
    return logs.every(({ shard, index }) => ends.get(shardKey(shard)) === index)
  }

  /** Copies the metadata last, so that it lies next to the header, where one short read finds both. */
  *#copyToCut({ logs }: BackupCut): Task {
    const partitions = logs.filter(({ shard }) => shardKey(shard) !== metadataKey)
    const metadata = logs.filter(({ shard }) => shardKey(shard) === metadataKey)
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

  /** Copies logs, and stores each object that fills up. Returns why one of them could not be copied, if that is so. */
  *#copy(targets: readonly CopyTarget[], mustEnd = (): boolean => false): Task<string | undefined> {
    const writer = this.#writer
    const entriesLeft = (): number =>
      targets.reduce(
        (sum, { shard, index }) => sum + Math.max(0, index - writer.log(shard).last.index),
        0,
      )
    const attempt = new CopyAttempt(
      this.#sources,
      () => writer.isFull || mustEnd(),
      this.#progressOf(entriesLeft),
    )
    const sinceMs = this.#run.monotonicMs()
    for (;;) {
      const queue = targets
        .filter(({ shard, index }) => writer.log(shard).last.index < index)
        .values()
      yield* all(Array.from({ length: copiesMax }, () => this.#copyFrom(queue, attempt)))
      if (attempt.failure !== undefined) {
        writer.rollBack()
        throw attempt.failure.error
      }
      if (!writer.isFull) break
      yield* this.#store()
    }
    this.#copyMs += this.#run.monotonicMs() - sinceMs
    return entriesLeft() === 0 ? undefined : attempt.obstacle
  }

  /** An exception is kept until all copies have ended, so that none of them writes after the writer has rolled back. */
  *#copyFrom(queue: Iterable<CopyTarget>, attempt: CopyAttempt): Task {
    for (const { shard, index } of queue) {
      if (attempt.mustPause()) return
      const log = this.#writer.log(shard)
      const { restartIndex } = log
      try {
        const outcome = yield* new LogCopy(shard, log, attempt, true).copyTo(index)
        const name = this.#nameOf(shard)
        if (outcome === 'overtaken') attempt.obstacle = `retention overtook the copy of ${name}`
        else if (typeof outcome === 'object')
          attempt.obstacle = `${name} could not be copied: ${outcome.obstacle}`
      } catch (error) {
        attempt.failure ??= { error }
      }
      if (log.restartIndex !== restartIndex && shardKey(shard) !== metadataKey) {
        this.#options.warn(
          `retention or compaction deleted entries of ${this.#nameOf(shard)} before they were copied, so no restore point has them; raise --rate, or give the topic a longer retention or compaction lag`,
        )
      }
    }
  }

  /** Returns a function that reports the progress of a copy. It estimates the total from the entries that are left. */
  #progressOf(entriesLeft: () => number): () => void {
    const [totalEntries, beforeBytes] = [entriesLeft(), this.#sources.readBytes]
    let reportedMs = this.#run.monotonicMs()
    return () => {
      if (this.#run.monotonicMs() - reportedMs < quickCopyMs) return
      reportedMs = this.#run.monotonicMs()
      const doneBytes = this.#sources.readBytes - beforeBytes
      const doneEntries = Math.max(1, totalEntries - entriesLeft())
      this.#options.progress?.(doneBytes, Math.ceil((doneBytes * totalEntries) / doneEntries))
    }
  }

  *#store(cut?: PointCut): Task {
    try {
      const object = yield* this.#writer.store(cut)
      this.#options.stored(object, cut)
    } catch (error) {
      this.#writer.rollBack()
      throw error
    }
  }

  *#listAgain(): Task {
    const listing = yield* listLogs(this.#run)
    if (listing.clusterId !== this.#sources.listing.clusterId)
      throw new QuorateError('QUORATE_WRONG_CLUSTER', 'another cluster has replaced the old one')
    this.#sources.listing = listing
    this.#listingEndsMs = this.#run.monotonicMs() + listingMs
  }

  #nameOf(shard: ShardId): string {
    const topic = this.#sources.listing.topics.get(shard.topicId)
    return shardName(topic ? { shard, topic } : { shard })
  }
}

/** What the concurrent copies of some logs share. */
class CopyAttempt {
  readonly sources: Sources
  readonly progressed: () => void
  readonly #mustEnd: () => boolean
  /** Why the last log that could not be copied has failed. */
  obstacle: string | undefined
  failure: { readonly error: unknown } | undefined

  constructor(sources: Sources, mustEnd: () => boolean, progressed: () => void) {
    this.sources = sources
    this.progressed = progressed
    this.#mustEnd = mustEnd
  }

  mustPause(): boolean {
    return this.failure !== undefined || this.#mustEnd()
  }
}
