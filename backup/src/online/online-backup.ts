// Backs up a running cluster. It copies what the logs contain already, takes a cut, and then copies each log up to its
// index in the cut. Retention never waits for it, so a cut may become unusable, and the backup then takes another.

import { required } from '@quorate/node/observe/invariants'
import {
  metadataKey,
  metadataShard,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import type { RequestNode } from '@quorate/protocol/private'
import { type BackupShard, type DataFile, filesOf, shardName } from '../files/manifest.ts'
import type { Pruned } from '../files/prune.ts'
import type { Backup } from '../files/reader.ts'
import { BackupWriter, type BackupWriterOptions } from '../files/writer.ts'
import { buildReport } from '../replay/build-report.ts'
import { lacksHeldRecords, replayMetadata } from '../replay/replay.ts'
import type { LogOrigin } from '../replay/report.ts'
import { type Cut, type CutOptions, takeCut } from './cut.ts'
import { committedIn, type Listing, listedBytes, listLogs } from './listing.ts'
import { type CopyOutcome, LogCopy, retentionTriesMax } from './log-copy.ts'
import { giveUpMs, incomplete, obstacleOf, Run, type RunHost, retryMs } from './run.ts'
import { Sources } from './sources.ts'

export interface OnlineBackupOptions extends Omit<BackupWriterOptions, 'clusterId'>, CutOptions {
  readonly host: RunHost
  readonly request: RequestNode
  /** The rate at which each node is read. It may be Infinity. */
  readonly bytesPerSecond: number
  /** The number of backups that remain in the directory afterwards. By default all remain. */
  readonly keep?: number | undefined
  /** Called often, whenever the copy has got further. `totalBytes` is an estimate. */
  progress?(doneBytes: number, totalBytes: number): void
  /** Called with each valid cut. The last one is that of the backup. */
  cutTaken?(cut: Cut): void
}

export interface BackupResult {
  readonly backup: Backup
  /** The bytes that were read from the cluster. */
  readonly readBytes: number
  /** The size of the backup's files that were in the directory already. */
  readonly reusedBytes: number
  /** The logs of a partial backup that do not reach the cut, each with the reason. */
  readonly shortLogs: readonly { readonly shard: BackupShard; readonly reason: string }[]
  readonly pruned: Pruned | undefined
}

export type BackupOutcome = { readonly value: BackupResult } | { readonly error: unknown }

/** A log, and the index up to which it must be copied. */
interface Target {
  readonly shard: ShardId
  readonly index: number
}

/** A log that no replica could supply. */
interface Unread extends Target {
  readonly obstacle: string
}

/** Says since when the copy after a cut has lacked the same number of entries. */
interface Stall {
  readonly missing: number
  readonly sinceMs: number
}

/** The number of logs that are copied at a time. Each has at most one request in flight, which bounds the memory. */
const copiesMax = 8
/** The copy before the cut is repeated, up to `passesMax` times, while it takes longer than `quickPassMs`. */
const quickPassMs = 10_000
const passesMax = 3
/** The number of cuts after which the backup fails even if retention has spoiled fewer than `retentionTriesMax`. */
const cutsMax = 10

/**
 * Starts a backup, and calls `done` once, never synchronously. Returns a function that stops the backup, after which
 * `done` is not called. What was copied stays in the directory in any case, so that the next run can reuse it.
 */
export function backUpCluster(
  options: OnlineBackupOptions,
  done: (outcome: BackupOutcome) => void,
): () => void {
  let writer: BackupWriter | undefined
  const stop = (): void => {
    run.end()
    writer?.close()
  }
  const end = (outcome: BackupOutcome): void => {
    stop()
    done(outcome)
  }
  const run = new Run(options.host, options.request, (error) => end({ error }))
  list(run, options, (listing) => {
    writer = new BackupWriter({ ...options, clusterId: listing.clusterId })
    const sources = new Sources(run, listing, options.bytesPerSecond)
    new OnlineBackup(options, run, sources, writer, (value) => end({ value })).copyBeforeCut(1)
  })
  return stop
}

function list(run: Run, options: OnlineBackupOptions, done: (listing: Listing) => void): void {
  run.retry<Listing>(
    'the logs could not be listed',
    (_waitedMs, listed) =>
      listLogs(run, (outcome) => {
        if ('error' in outcome) options.waiting?.(obstacleOf(outcome.error))
        listed(outcome)
      }),
    done,
  )
}

class OnlineBackup {
  readonly #options: OnlineBackupOptions
  readonly #run: Run
  readonly #sources: Sources
  readonly #writer: BackupWriter
  readonly #done: (result: BackupResult) => void
  readonly #copies = new Map<ShardKey, LogCopy>()
  /** The names of all topics that any listing has shown, including those that were deleted since. */
  readonly #names: Map<number, string>
  /** The hashes of the stored files that have been reused. */
  readonly #reused = new Set<string>()
  #reusedBytes = 0
  #totalBytes: number
  #cuts = 0
  #overtakenCuts = 0

  constructor(
    options: OnlineBackupOptions,
    run: Run,
    sources: Sources,
    writer: BackupWriter,
    done: (result: BackupResult) => void,
  ) {
    this.#options = options
    this.#run = run
    this.#sources = sources
    this.#writer = writer
    this.#done = done
    this.#names = new Map(sources.listing.topics)
    this.#totalBytes = listedBytes(sources.listing)
  }

  /** Copies what was committed at the last listing. A log that cannot be read now is left for after the cut. */
  copyBeforeCut(pass: number): void {
    const sinceMs = this.#run.nowMs()
    const logs = [...this.#sources.listing.logs.values()]
    const targets = logs.map((log) => ({ shard: log.shard, index: committedIn(log) }))
    this.#copyAll(targets, (unread) => {
      const isMuchLeft = unread.length > 0 || this.#run.nowMs() - sinceMs > quickPassMs
      if (isMuchLeft && pass < passesMax) this.#listAgain(() => this.copyBeforeCut(pass + 1))
      else this.#cut()
    })
  }

  #cut(): void {
    takeCut(this.#run, this.#options, (cut) => {
      this.#options.cutTaken?.(cut)
      this.#cuts += 1
      const isListed = ({ shard }: Target): boolean =>
        this.#sources.listing.logs.has(shardKey(shard))
      if (cut.leaderless.length === 0 && cut.logs.every(isListed)) this.#copyToCut(cut, cut.logs)
      else this.#listAgain(() => this.#copyLeaderless(cut))
    })
  }

  #copyLeaderless(cut: Cut): void {
    const targets = cut.leaderless.flatMap((shard) => {
      const log = this.#sources.listing.logs.get(shardKey(shard))
      return log === undefined ? [] : [{ shard, index: committedIn(log) }]
    })
    this.#copyAll(targets, () => this.#copyToCut(cut, cut.logs))
  }

  /** Copies logs up to the cut, and retries those that cannot be read for as long as any of them gets further. */
  #copyToCut(cut: Cut, targets: readonly Target[], before?: Stall): void {
    this.#copyAll(targets, (unread) => {
      if (unread.length === 0) {
        this.#finish(cut, [])
        return
      }
      const missing = unread.reduce(
        (sum, { shard, index }) => sum + index - this.#copyOf(shard).writer.last.index,
        0,
      )
      const isStill = before !== undefined && missing >= before.missing
      const stall = isStill ? before : { missing, sinceMs: this.#run.nowMs() }
      this.#listAgain(() => {
        const { topics } = this.#sources.listing
        const deleted = unread.find(({ shard }) => !topics.has(shard.topicId))
        const required = unread.find(
          ({ shard }) => !this.#options.partial || shardKey(shard) === metadataKey,
        )
        const { shard, obstacle } = required ?? unread[0]!
        const problem = `${this.#nameOf(shard)} could not be copied`
        if (deleted !== undefined) this.#cutAgain(`${this.#nameOf(deleted.shard)} was deleted`)
        else if (this.#run.nowMs() - stall.sinceMs < giveUpMs) {
          this.#options.waiting?.(`${problem}: ${obstacle}`)
          this.#run.after(retryMs, () => this.#copyToCut(cut, unread, stall))
        } else if (required === undefined) this.#finish(cut, unread)
        else throw incomplete(`${problem} for 1 minute: ${obstacle}`)
      })
    })
  }

  #cutAgain(why: string): void {
    if (this.#cuts === cutsMax) throw incomplete(`none of ${cutsMax} cuts could be copied: ${why}`)
    this.#listAgain(() => this.copyBeforeCut(passesMax))
  }

  #finish(cut: Cut, unread: readonly Unread[]): void {
    const short = new Map<ShardKey, string>([
      ...cut.leaderless.map((shard) => [shardKey(shard), 'it has no leader'] as const),
      ...unread.map(({ shard, obstacle }) => [shardKey(shard), obstacle] as const),
    ])
    const whole = cut.logs.filter(({ shard }) => !short.has(shardKey(shard)))
    // A later log start may lack records and held batches that the partition still had at the cut.
    const overtaken = whole.find(
      ({ shard, logStartIndex }) => this.#copyOf(shard).writer.start.index > logStartIndex,
    )
    if (overtaken !== undefined) {
      this.#overtakenCuts += 1
      if (this.#overtakenCuts === retentionTriesMax) throw this.#overtakenError(overtaken.shard)
      this.#cutAgain(`retention overtook the copy of ${this.#nameOf(overtaken.shard)}`)
      return
    }
    // A follower may have supplied entries that the leader had not applied at the cut.
    for (const { shard, index } of whole) this.#copyOf(shard).writer.endAt(index)
    const all = [...cut.logs.map(({ shard }) => shard), ...cut.leaderless]
    all.sort((one, other) => one.topicId - other.topicId || one.partition - other.partition)
    const shortShards = all.filter((shard) => short.has(shardKey(shard)))
    if (shortShards.length > 0) this.#keepBestPrefixes(cut, shortShards)
    const shards = all.map((shard) =>
      this.#copyOf(shard).writer.finish(this.#names.get(shard.topicId) || undefined),
    )
    this.#publish(cut, shards, short)
  }

  #keepBestPrefixes({ plan }: Cut, partitions: readonly ShardId[]): void {
    const { disk, folder } = this.#writer
    const shards = [this.#copyOf(metadataShard).writer.finish()]
    const { topics } = replayMetadata({ disk, folder, manifest: { plan, shards } }).state
    for (const partition of partitions) {
      const topic = required(topics.get(partition.topicId), 'the cut has only existing topics')
      this.#copyOf(partition).keepBestPrefix(
        (shard) => shard.start.index === 0 || !lacksHeldRecords(this.#writer, { topic, shard }),
      )
    }
  }

  #publish(cut: Cut, shards: readonly BackupShard[], short: ReadonlyMap<ShardKey, string>): void {
    const { timeMs, level, plan } = cut
    const { keep } = this.#options
    const kind = short.size === 0 ? 'consistent' : 'salvaged'
    const originOf = (shard: ShardId): LogOrigin => {
      const reason = short.get(shardKey(shard))
      return reason === undefined ? { state: 'whole' } : { state: 'partial', reason }
    }
    const { disk, folder } = this.#writer
    const source = { disk, folder, manifest: { plan, shards } }
    const report = kind === 'salvaged' ? buildReport(source, originOf) : undefined
    const backup = this.#writer.publish({ timeMs, level, plan, kind, shards, report })
    const reused = shards.flatMap(filesOf).filter(({ sha256 }) => this.#reused.has(sha256))
    this.#done({
      backup,
      readBytes: this.#sources.readBytes,
      reusedBytes: reused.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      shortLogs: shards.flatMap((shard) => {
        const reason = short.get(shardKey(shard.shard))
        return reason === undefined ? [] : [{ shard, reason }]
      }),
      pruned: keep === undefined ? undefined : this.#writer.prune(keep),
    })
  }

  /** Makes one attempt to copy each log, `copiesMax` at a time. `done` gets those that no replica could supply. */
  #copyAll(targets: readonly Target[], done: (unread: Unread[]) => void): void {
    const unread: Unread[] = []
    let [started, running] = [0, 0]
    let isStarting = false
    const ended = ({ shard, index }: Target, outcome: CopyOutcome): void => {
      if (outcome === 'overtaken') throw this.#overtakenError(shard)
      if (outcome !== 'copied') unread.push({ shard, index, ...outcome })
      running -= 1
      // A log that is complete already ends synchronously, and thousands of them must not deepen the stack.
      if (!isStarting) startMore()
    }
    const startMore = (): void => {
      isStarting = true
      while (running < copiesMax && started < targets.length) {
        const target = targets[started]!
        started += 1
        running += 1
        this.#copyOf(target.shard).copyTo(target.index, (outcome) => ended(target, outcome))
      }
      isStarting = false
      if (running === 0) done(unread)
    }
    startMore()
  }

  #listAgain(then: () => void): void {
    list(this.#run, this.#options, (listing) => {
      this.#sources.listing = listing
      this.#totalBytes = listedBytes(listing)
      for (const [topicId, name] of listing.topics) this.#names.set(topicId, name)
      then()
    })
  }

  #copyOf(shard: ShardId): LogCopy {
    let copy = this.#copies.get(shardKey(shard))
    if (copy === undefined) {
      const progressed = (reused: readonly DataFile[]): void => this.#progressed(reused)
      copy = new LogCopy(shard, this.#writer.shard(shard), { sources: this.#sources, progressed })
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
    return incomplete(`${detail}; raise --rate, or give the topic a longer retention`)
  }

  #nameOf(shard: ShardId): string {
    const topic = this.#names.get(shard.topicId)
    return shardName(topic === undefined ? { shard } : { shard, topic })
  }
}
