// Backs up a running cluster. It copies what the logs contain already, takes a cut, and then copies each log up to its
// index in the cut. Retention never waits for it, so a cut may become unusable, and the backup then takes another.

import { required } from '@quorate/node/observe/invariants'
import { all, runTask, sleep, type Task, waitFor } from '@quorate/node/scheduling/task'
import {
  metadataKey,
  metadataShard,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { type BucketError, bucketOf } from '../files/bucket-access.ts'
import { type FileSizeRule, largeFileBytes } from '../files/file-sizes.ts'
import { type BackupShard, type DataFile, filesOf, shardName } from '../files/manifest.ts'
import type { Keep, Pruned } from '../files/prune.ts'
import type { Backup } from '../files/reader.ts'
import { BackupWriter, type BackupWriterOptions, type FoundDamage } from '../files/writer.ts'
import { lastPointName } from '../journal/names.ts'
import { JournalPruning } from '../journal/pruning.ts'
import type { LogOrigin } from '../replay/report.ts'
import type { JournalLogsOptions, JournalUse } from '../salvage/journal-logs.ts'
import { type BackupCut, type CutLog, type CutOptions, takeCut } from './cut.ts'
import { committedIn, type ListedLog, type Listing, listedBytes, listLogs } from './listing.ts'
import { type CopyTarget, copiesMax, retentionTriesMax } from './log-copy.ts'
import type { PartialSteps } from './partial-steps.ts'
import { ReusingCopy } from './reusing-copy.ts'
import { BackupRun, type BackupRunOptions, giveUpMs, incomplete, retryMs } from './run.ts'
import { Sources } from './sources.ts'

export interface OnlineBackupOptions
  extends Omit<BackupWriterOptions, 'clusterId'>,
    Pick<FileSizeRule, 'filesPerRun'>,
    CutOptions,
    JournalLogsOptions,
    BackupRunOptions {
  /** The rate at which each node is read. It may be Infinity. */
  readonly bytesPerSecond: number
  /** It must be given if `partial` is true. */
  readonly partialSteps?: PartialSteps | undefined
  /** What remains in the directory afterwards. By default all backups remain. */
  readonly keep?: Keep | undefined
  /** Called often, whenever the copy has got further or waits for uploads. `totalBytes` is an estimate. */
  progress?(doneBytes: number, totalBytes: number): void
  /** Called now and then while the files of earlier backups are checked. */
  checking?(doneBytes: number, totalBytes: number): void
  /** Called with each valid cut. The last one is that of the backup. */
  cutTaken?(cut: BackupCut): void
}

export interface BackupResult {
  readonly backup: Backup
  /** The bytes that were read from the cluster. */
  readonly readBytes: number
  /** The size of the backup's files that were in the directory already. */
  readonly reusedBytes: number
  /** The logs of a partial backup that do not reach the cut, each with the reason. */
  readonly shortLogs: readonly { readonly shard: BackupShard; readonly reason: string }[]
  /** What the short logs have got from the journal. It is undefined if there are none. */
  readonly journal: JournalUse | undefined
  readonly pruned: Pruned | undefined
  readonly damage: readonly FoundDamage[]
}

export type BackupOutcome = { readonly value: BackupResult } | { readonly error: unknown }

/** A log that no replica could supply. */
interface Unread extends CopyTarget {
  readonly obstacle: string
}

/** The copy before the cut is repeated, up to `passesMax` times, while it takes longer than `quickPassMs`. */
const quickPassMs = 10_000
const passesMax = 3
/** The number of cuts after which the backup fails even if retention has spoiled fewer than `retentionTriesMax`. */
const cutsMax = 10
/** The check of the stored files pauses after this long, so that the connections and Ctrl-C are served. */
const checkTurnMs = 50
const reportEveryMs = 1000

/**
 * Starts a backup, and calls `done` once. That call is synchronous only if `options.request` throws. Returns a function
 * that stops the backup, after which `done` is not called. What was copied stays in the directory in any case, so that
 * the next run can reuse it.
 */
export function backUpCluster(
  options: OnlineBackupOptions,
  done: (outcome: BackupOutcome) => void,
): () => void {
  const run = new BackupRun(options)
  let writer: BackupWriter | undefined
  const stop = (): void => {
    run.end()
    writer?.close()
  }
  function* backUp(): Task<BackupResult> {
    const listing = yield* listLogs(run)
    writer = new BackupWriter({ ...options, clusterId: listing.clusterId })
    return yield* new OnlineBackup(options, run, listing, writer).take()
  }
  const end = (outcome: BackupOutcome): void => {
    stop()
    done(outcome)
  }
  const failed = (error: unknown): void => {
    // An exception after the end comes from the caller's own `done`, which must not be called a second time.
    if (run.hasEnded) throw error
    end({ error })
  }
  runTask({ host: run, failed }, backUp(), (value) => end({ value }))
  return stop
}

class OnlineBackup {
  readonly #options: OnlineBackupOptions
  readonly #run: BackupRun
  readonly #sources: Sources
  readonly #writer: BackupWriter
  readonly #copies = new Map<ShardKey, ReusingCopy>()
  /** The names of all topics that any listing has shown, including those that were deleted since. */
  readonly #names: Map<number, string>
  /** The hashes of the stored files that have been reused. */
  readonly #reused = new Set<string>()
  /** For a partial backup, the newest restore point that was stored before any of its cuts. */
  readonly #replacedPoint: string | undefined
  #journal: JournalUse | undefined
  #reusedBytes = 0
  #totalBytes: number

  constructor(
    options: OnlineBackupOptions,
    run: BackupRun,
    listing: Listing,
    writer: BackupWriter,
  ) {
    this.#options = options
    this.#run = run
    this.#sources = new Sources(run, listing, options.bytesPerSecond)
    this.#writer = writer
    this.#replacedPoint = options.partial ? lastPointName(writer) : undefined
    this.#names = new Map(listing.topics)
    this.#totalBytes = listedBytes(listing)
  }

  *take(): Task<BackupResult> {
    yield* this.#checkStoredFiles()
    let overtakenCuts = 0
    for (let cuts = 1; ; cuts += 1) {
      yield* this.#copyBeforeCut(cuts === 1 ? passesMax : 1)
      const cut = yield* takeCut(this.#run, this.#options)
      this.#options.cutTaken?.(cut)
      const isListed = cut.logs.every(({ shard }) => this.#listed(shard) !== undefined)
      if (cut.leaderless.length > 0 || !isListed) yield* this.#listAgain()
      yield* this.#copyCommitted(cut.leaderless.flatMap((shard) => this.#listed(shard) ?? []))
      const unread = yield* this.#copyToCut(cut)

      const short = new Map<ShardKey, string>([
        ...cut.leaderless.map((shard) => [shardKey(shard), 'it has no leader'] as const),
        ...unread.map(({ shard, obstacle }) => [shardKey(shard), obstacle] as const),
      ])
      const whole = cut.logs.filter(({ shard }) => !short.has(shardKey(shard)))
      const deleted = unread.find((log) => this.#isDeleted(log))
      const spoiled = deleted ?? whole.find((log) => this.#isOvertaken(log))
      if (spoiled === undefined) return this.#finish(cut, whole, short)

      if (deleted === undefined) overtakenCuts += 1
      if (overtakenCuts === retentionTriesMax) throw this.#overtakenError(spoiled.shard)
      const name = this.#nameOf(spoiled.shard)
      const why = deleted ? `${name} was deleted` : `retention overtook the copy of ${name}`
      if (cuts === cutsMax) throw incomplete(`none of ${cutsMax} cuts could be copied: ${why}`)
      yield* this.#listAgain()
    }
  }

  /** Reads the files that will be reused before the copy begins, so that no request and no cut waits for that. */
  *#checkStoredFiles(): Task {
    const beganMs = this.#run.monotonicMs()
    let turnMs = beganMs
    for (const [doneBytes, totalBytes] of this.#writer.checkRecentFiles()) {
      if (this.#run.monotonicMs() - turnMs < checkTurnMs) continue
      this.#options.checking?.(doneBytes, totalBytes)
      yield* sleep(0)
      turnMs = this.#run.monotonicMs()
    }
    if (this.#run.monotonicMs() - beganMs > quickPassMs) yield* this.#listAgain()
  }

  /** Copies what is committed already. A log that cannot be read now is left for after the cut. */
  *#copyBeforeCut(passes: number): Task {
    for (let pass = 1; ; pass += 1) {
      yield* this.#chooseFileSizes()
      const sinceMs = this.#run.monotonicMs()
      const unread = yield* this.#copyCommitted([...this.#sources.listing.logs.values()])
      const isMuchLeft = unread.length > 0 || this.#run.monotonicMs() - sinceMs > quickPassMs
      if (!isMuchLeft || pass === passes) return
      yield* this.#listAgain()
    }
  }

  /** Gives large files to the logs that have much to copy. A log's size only grows, because later passes copy less. */
  *#chooseFileSizes(): Task {
    const totalBytes = this.#totalBytes
    if (largeFileBytes(totalBytes, totalBytes, this.#options) === undefined) return
    const queue = [...this.#sources.listing.logs.values()]
      .map(({ shard }) => this.#copyOf(shard))
      .values()
    const newBytes = new Map<ReusingCopy, number>()
    function* estimate(): Task {
      for (const copy of queue) newBytes.set(copy, yield* copy.newBytes())
    }
    yield* all(Array.from({ length: copiesMax }, estimate))
    const runBytes = [...newBytes.values()].reduce(
      (sum, bytes) => sum + bytes,
      this.#sources.readBytes,
    )
    for (const [{ writer }, logBytes] of newBytes) {
      const bytes = largeFileBytes(runBytes, logBytes, this.#options) ?? 0
      if (bytes > (writer.largeFileBytes ?? 0)) writer.largeFileBytes = bytes
    }
  }

  /** The writer would block for as long as a large upload takes, and the requests and connections would time out. */
  *#awaitUploads(): Task {
    const bucket = bucketOf(this.#writer.disk)
    if (bucket === undefined || !this.#writer.hasLargeFiles) return
    let isWaiting = true
    // The wait counts as progress, because an upload that stalls misses its deadline.
    const report = (): void => {
      if (!isWaiting) return
      this.#progressed([])
      this.#run.after(reportEveryMs, report)
    }
    this.#run.after(reportEveryMs, report)
    const error = yield* waitFor<BucketError | undefined>((resume) =>
      bucket.whenCaughtUp((failure) => {
        if (!this.#run.hasEnded) resume(failure)
      }),
    )
    isWaiting = false
    if (error !== undefined) throw error
  }

  /**
   * Copies logs up to the cut, and retries those that cannot be read for as long as any of them gets further. Returns
   * the unread logs if one of them was deleted, or if a partial backup can do without them.
   */
  *#copyToCut(cut: BackupCut): Task<Unread[]> {
    let unread = yield* this.#copyAll(cut.logs)
    let stall = { missing: Number.POSITIVE_INFINITY, sinceMs: 0 }
    while (unread.length > 0) {
      const missing = unread.reduce(
        (sum, { shard, index }) => sum + index - this.#copyOf(shard).writer.last.index,
        0,
      )
      if (missing < stall.missing) stall = { missing, sinceMs: this.#run.monotonicMs() }
      yield* this.#listAgain()
      if (unread.some((log) => this.#isDeleted(log))) break
      const needed = unread.find(
        ({ shard }) => !this.#options.partial || shardKey(shard) === metadataKey,
      )
      const { shard, obstacle } = needed ?? unread[0]!
      const problem = `${this.#nameOf(shard)} could not be copied`
      if (this.#run.monotonicMs() - stall.sinceMs >= giveUpMs) {
        if (needed === undefined) break
        throw incomplete(`${problem} for 1 minute: ${obstacle}`)
      }
      this.#options.waiting?.(`${problem}: ${obstacle}`)
      yield* sleep(retryMs)
      unread = yield* this.#copyAll(unread)
    }
    return unread
  }

  #listed(shard: ShardId): ListedLog | undefined {
    return this.#sources.listing.logs.get(shardKey(shard))
  }

  #isDeleted({ shard }: CopyTarget): boolean {
    return !this.#sources.listing.topics.has(shard.topicId)
  }

  /** A copy with a later log start may lack records and held batches that the partition still had at the cut. */
  #isOvertaken({ shard, logStartIndex }: CutLog): boolean {
    return this.#copyOf(shard).writer.start.index > logStartIndex
  }

  #finish(
    cut: BackupCut,
    whole: readonly CutLog[],
    short: ReadonlyMap<ShardKey, string>,
  ): BackupResult {
    // A follower may have supplied entries that the leader had not applied at the cut.
    for (const { shard, index } of whole) this.#copyOf(shard).writer.endAt(index)
    const logs = [...cut.logs.map(({ shard }) => shard), ...cut.leaderless]
    logs.sort((one, other) => one.topicId - other.topicId || one.partition - other.partition)
    const shortShards = logs.filter((shard) => short.has(shardKey(shard)))
    if (shortShards.length > 0) this.#keepBestPrefixes(cut, shortShards)
    const shards = logs.map((shard) =>
      this.#copyOf(shard).writer.finish(this.#names.get(shard.topicId) || undefined),
    )
    return this.#publish(cut, shards, short)
  }

  get #partialSteps(): PartialSteps {
    return required(this.#options.partialSteps, 'only a partial backup has short logs')
  }

  #keepBestPrefixes({ plan }: BackupCut, partitions: readonly ShardId[]): void {
    const { earlierLogs, lacksHeldRecords, replayMetadata, storeJournalLogs } = this.#partialSteps
    const { disk, folder } = this.#writer
    const shards = [this.#copyOf(metadataShard).writer.finish()]
    const { topics } = replayMetadata({ disk, folder, manifest: { plan, shards } }).state
    // Copy these logs from the journal into data files first, so that `keepBestPrefix` can choose them too.
    const keys = new Set(partitions.map(shardKey))
    const earlier = earlierLogs(this.#writer)
    const { point, problems } = storeJournalLogs(this.#writer, earlier, this.#options, (key) =>
      keys.has(key),
    )
    this.#journal = { point, problems }
    for (const partition of partitions) {
      const topic = required(topics.get(partition.topicId), 'the cut has only existing topics')
      this.#copyOf(partition).keepBestPrefix(
        (shard) => shard.start.index === 0 || !lacksHeldRecords(this.#writer, { topic, shard }),
      )
    }
  }

  #publish(
    cut: BackupCut,
    shards: readonly BackupShard[],
    short: ReadonlyMap<ShardKey, string>,
  ): BackupResult {
    const { timeMs, level, plan } = cut
    const { keep } = this.#options
    const kind = short.size === 0 ? 'consistent' : 'salvaged'
    const originOf = (shard: ShardId): LogOrigin => {
      const reason = short.get(shardKey(shard))
      return reason === undefined ? { state: 'whole' } : { state: 'partial', reason }
    }
    const { disk, folder } = this.#writer
    const source = { disk, folder, manifest: { plan, shards } }
    const report =
      kind === 'salvaged' ? this.#partialSteps.buildReport(source, originOf) : undefined
    const replacedPoint = kind === 'salvaged' ? this.#replacedPoint : undefined
    const backup = this.#writer.publish({
      timeMs,
      level,
      plan,
      kind,
      shards,
      report,
      replacedPoint,
    })
    const reused = shards.flatMap(filesOf).filter(({ sha256 }) => this.#reused.has(sha256))
    return {
      backup,
      readBytes: this.#sources.readBytes,
      reusedBytes: reused.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      shortLogs: shards.flatMap((shard) => {
        const reason = short.get(shardKey(shard.shard))
        return reason === undefined ? [] : [{ shard, reason }]
      }),
      journal: this.#journal,
      pruned:
        keep === undefined ? undefined : this.#writer.prune(keep, new JournalPruning(this.#writer)),
      damage: this.#writer.damage,
    }
  }

  #copyCommitted(logs: readonly ListedLog[]): Task<Unread[]> {
    return this.#copyAll(logs.map((log) => ({ shard: log.shard, index: committedIn(log) })))
  }

  /** Makes one attempt to copy each log, `copiesMax` at a time. Returns those that no replica could supply. */
  *#copyAll(targets: readonly CopyTarget[]): Task<Unread[]> {
    const queue = targets.values()
    const unread: Unread[] = []
    yield* all(Array.from({ length: copiesMax }, () => this.#copyFrom(queue, unread)))
    return unread
  }

  *#copyFrom(queue: Iterable<CopyTarget>, unread: Unread[]): Task {
    for (const { shard, index } of queue) {
      const copy = this.#copyOf(shard)
      const outcome = yield* copy.copyTo(index)
      copy.writer.pause()
      if (outcome === 'overtaken') throw this.#overtakenError(shard)
      if (typeof outcome === 'object') unread.push({ shard, index, ...outcome })
    }
  }

  *#listAgain(): Task {
    const listing = yield* listLogs(this.#run)
    this.#sources.listing = listing
    this.#totalBytes = listedBytes(listing)
    for (const [topicId, name] of listing.topics) this.#names.set(topicId, name)
  }

  #copyOf(shard: ShardId): ReusingCopy {
    let copy = this.#copies.get(shardKey(shard))
    if (copy === undefined) {
      const progressed = (reused: readonly DataFile[]): void => this.#progressed(reused)
      copy = new ReusingCopy(shard, this.#writer.shard(shard), {
        sources: this.#sources,
        progressed,
        awaitUploads: () => this.#awaitUploads(),
      })
      this.#copies.set(shardKey(shard), copy)
    }
    return copy
  }

  #progressed(reused: readonly DataFile[]): void {
    for (const { sha256, sizeBytes } of reused) {
      if (!this.#reused.has(sha256)) this.#reusedBytes += sizeBytes
      this.#reused.add(sha256)
    }
    const doneBytes = this.#sources.readBytes + this.#reusedBytes
    this.#options.progress?.(doneBytes, Math.max(doneBytes, this.#totalBytes))
  }

  #overtakenError(shard: ShardId): Error {
    const detail = `retention overtook the copy of ${this.#nameOf(shard)} ${retentionTriesMax} times`
    return incomplete(
      `${detail}; raise --rate, or give the topic a longer retention or compaction lag`,
    )
  }

  #nameOf(shard: ShardId): string {
    const topic = this.#names.get(shard.topicId)
    return shardName(topic === undefined ? { shard } : { shard, topic })
  }
}
