// Finds the transactions about which the partitions of a backup disagree.
//
// A backup can hold more transactions than fit into memory. The first pass over the logs therefore keeps only a
// checksum for each bucket of transaction ids. A coordinator's commit adds a hash for each participant, and a
// participant that has committed its share subtracts the same hash, so a bucket sums to zero if its transactions agree.
// Further passes collect the evidence (see evidence.ts) for the remaining buckets, a bounded amount at a time, and
// mismatch.ts judges it. A consistent backup needs only the first pass.

import { kafkaTopicOf } from '@quorate/node/metadata/kafka-groups'
import type { MetadataMachine } from '@quorate/node/metadata/machine'
import type { PartitionMachine } from '@quorate/node/partition/machine/machine'
import { commits } from '@quorate/node/partition/parts/commits'
import { parseShardKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { deadlineOf } from '@quorate/protocol'
import { readFilesAhead } from '../files/data-file.ts'
import { sizeOf } from '../files/manifest.ts'
import { LogStartView, type ShareEvidence, type TransactionEvidence } from './evidence.ts'
import {
  doubtfulShares,
  isCommitGone,
  isShareGone,
  mismatchOf,
  type Partitions,
  type TransactionMismatch,
} from './mismatch.ts'
import { partitionsOf, type ReplaySource } from './replay.ts'

export interface MatchOptions {
  /** The partitions for which `hasTransactions` is false. Their entries are not read. */
  readonly idle?: ReadonlySet<ShardKey>
  /** If true, only the mismatches that a consistent backup cannot have are returned. */
  readonly isConsistent: boolean
  /** The search stops when it has found more mismatches than this. */
  readonly mismatchesMax: number
  /** The number of pieces of evidence that one pass collects, which bounds the memory. */
  readonly evidenceMax?: number
}

export interface Matched {
  /** The mismatches, sorted by id. An id starts with the deadline, so the oldest comes first. */
  readonly mismatches: readonly TransactionMismatch[]
  /** True if there are more than `mismatchesMax`. */
  readonly isTruncated: boolean
}

const defaultEvidenceMax = 500_000
const bucketsMax = 2 ** 20
const bytesPerBucket = 256
/** A leader that was cut off may have logged a cluster time that was this far ahead of the real leader's. */
const clockErrorMs = 5000

/** Returns true if the partition may have taken part in a transaction. Every transaction logs the cluster time. */
export function hasTransactions(machine: PartitionMachine): boolean {
  return machine.part(commits).passed.spans.length > 0
}

/** Compares the logs of all partitions. Throws QUORATE_BACKUP_DAMAGED if a file is damaged. */
export function matchTransactions(
  source: ReplaySource,
  metadata: MetadataMachine,
  options: MatchOptions,
): Matched {
  const { isConsistent, mismatchesMax, evidenceMax = defaultEvidenceMax } = options
  const matcher = new Matcher(source, metadata, options.idle ?? new Set())
  const found: TransactionMismatch[] = []
  // Transactions come first, so that half messages that are merely suspected cannot fill the list.
  for (const isHalf of isConsistent ? [false] : [false, true]) {
    for (const buckets of matcher.rounds(isHalf, evidenceMax)) {
      if (found.length > mismatchesMax) break
      for (const mismatch of matcher.judge(buckets)) {
        const isWanted = mismatch.isHalf === isHalf && (mismatch.isOfCut || !isConsistent)
        if (isWanted) found.push(mismatch)
      }
    }
  }
  const mismatches = found.slice(0, mismatchesMax)
  mismatches.sort((one, other) => (one.id < other.id ? -1 : 1))
  return { mismatches, isTruncated: found.length > mismatchesMax }
}

class Matcher implements Partitions {
  readonly starts: ReadonlyMap<ShardKey, LogStartView>
  readonly metadataIndex: number
  readonly kafkaCoordinator: ShardKey | undefined
  readonly #source: ReplaySource
  readonly #metadata: MetadataMachine
  /** The logs that have any evidence. */
  readonly #involved = new Set<LogStartView>()
  /** The checksum of each bucket. It is zero if the bucket's commits and shares match. */
  readonly #sums: Int32Array
  /** The number of pieces of evidence in each bucket. */
  readonly #counts: Uint32Array
  /** The latest deadline of a half message in each bucket. */
  readonly #halfDeadlines: Float64Array
  /**
   * The buckets that must be judged even if their checksum is zero. Such a bucket has a share that lacks a batch, a
   * share that is undecided although its coordinator may have finished, or an undecided or doubtful share of a
   * committed Kafka transaction.
   */
  readonly #doubted = new Set<number>()
  /** The topics to which each producer group has sent half messages. */
  readonly #topicsOfGroup = new Map<string, Set<number>>()
  /** The cluster time that each log recorded last. */
  readonly #lastTimes = new Map<ShardKey, number>()

  /** Reads every log that has transactions once, to compute the checksums of the buckets. */
  constructor(source: ReplaySource, metadata: MetadataMachine, idle: ReadonlySet<ShardKey>) {
    const partitions = partitionsOf(source, metadata)
    readFilesAhead(
      source,
      partitions.flatMap(({ shard }) => shard.state ?? []),
    )
    const views = partitions.map((each) => new LogStartView(source, each))
    this.starts = new Map(views.map((view) => [view.key, view]))
    this.metadataIndex = metadata.applied.index
    const kafkaTopic = kafkaTopicOf(metadata.state)
    this.kafkaCoordinator = kafkaTopic && shardKey({ topicId: kafkaTopic.id, partition: 0 })
    this.#source = source
    this.#metadata = metadata
    const wanted = Math.ceil(sizeOf(source.manifest.shards) / bytesPerBucket)
    const buckets = Math.min(bucketsMax, wanted + 1)
    this.#sums = new Int32Array(buckets)
    this.#counts = new Uint32Array(buckets)
    this.#halfDeadlines = new Float64Array(buckets)
    const unfinished = new Set<string>()
    const open: [ShareEvidence, ShardKey][] = []
    const active = views.filter(({ key }) => !idle.has(key))
    this.#readAhead(active)
    for (const view of active) {
      const lastMs = view.read(source, (evidence) => {
        this.#involved.add(view)
        this.#count(evidence)
        if (evidence.kind === 'commit' && !evidence.isFinished) unfinished.add(evidence.id)
        if (evidence.kind === 'share' && evidence.outcome === 'open') {
          if (typeof evidence.owner === 'string') open.push([evidence, evidence.owner])
        }
      })
      this.#lastTimes.set(view.key, lastMs)
    }
    for (const [share, coordinator] of open) {
      if (unfinished.has(share.id) && coordinator === this.kafkaCoordinator)
        this.#doubted.add(this.#bucketOf(share.id))
      else if (unfinished.has(share.id)) this.#countShare(share, coordinator)
      else if (isCommitGone(this, coordinator, share.id))
        this.#doubted.add(this.#bucketOf(share.id))
    }
  }

  mayLackHalf(producerGroup: string, deadlineMs: number): ShardKey[] {
    return this.#partitionsOf(producerGroup).filter((key) => deadlineMs > this.#wholeUntilMs(key))
  }

  /** Yields the buckets that must be judged, in sets whose evidence fits into memory. */
  *rounds(isHalf: boolean, evidenceMax: number): Generator<Set<number>> {
    let wholeUntilMs = Number.POSITIVE_INFINITY
    for (const group of this.#topicsOfGroup.keys()) {
      for (const key of this.#partitionsOf(group))
        wholeUntilMs = Math.min(wholeUntilMs, this.#wholeUntilMs(key))
    }
    const isSuspect = (bucket: number): boolean =>
      isHalf
        ? (this.#halfDeadlines[bucket] ?? 0) > wholeUntilMs
        : this.#sums[bucket] !== 0 || this.#doubted.has(bucket)
    let round = new Set<number>()
    let evidence = 0
    for (let bucket = 0; bucket < this.#counts.length; bucket += 1) {
      if (!isSuspect(bucket)) continue
      round.add(bucket)
      evidence += this.#counts[bucket] ?? 0
      if (evidence < evidenceMax) continue
      yield round
      round = new Set()
      evidence = 0
    }
    if (round.size > 0) yield round
  }

  /** Reads the logs again, and judges every transaction in these buckets. */
  judge(buckets: ReadonlySet<number>): TransactionMismatch[] {
    const byId = new Map<string, TransactionEvidence[]>()
    this.#readAhead([...this.#involved])
    for (const view of this.#involved) {
      view.read(this.#source, (evidence) => {
        if (!buckets.has(this.#bucketOf(evidence.id))) return
        if (byId.get(evidence.id)?.push(evidence) === undefined) byId.set(evidence.id, [evidence])
      })
    }
    return [...byId].flatMap(([id, evidence]) => mismatchOf(id, evidence, this) ?? [])
  }

  #count(evidence: TransactionEvidence): void {
    const bucket = this.#bucketOf(evidence.id)
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1
    if (evidence.kind === 'released' || evidence.isInherited) return
    if (evidence.kind === 'commit') {
      if (doubtfulShares(this, evidence).length > 0) this.#doubted.add(bucket)
      for (const other of evidence.others) {
        if (!isShareGone(this, other, evidence.id)) this.#add(evidence.id, evidence.at, other, 1)
      }
    } else if (typeof evidence.owner !== 'string') this.#countHalf(evidence, evidence.owner)
    else if (evidence.outcome === 'committed') this.#countShare(evidence, evidence.owner)
  }

  #countShare({ id, at, absentParts }: ShareEvidence, coordinator: ShardKey): void {
    if (absentParts > 0) this.#doubted.add(this.#bucketOf(id))
    else if (!isCommitGone(this, coordinator, id)) this.#add(id, coordinator, at, -1)
  }

  #countHalf(
    { id, at, outcome }: ShareEvidence,
    { producerGroup }: { producerGroup: string },
  ): void {
    const topics = this.#topicsOfGroup.get(producerGroup) ?? new Set()
    this.#topicsOfGroup.set(producerGroup, topics.add(parseShardKey(at).topicId))
    // An open half message may have been committed elsewhere, however old it is.
    const deadlineMs = outcome === 'open' ? Number.MAX_VALUE : deadlineOf(id)
    const bucket = this.#bucketOf(id)
    this.#halfDeadlines[bucket] = Math.max(this.#halfDeadlines[bucket] ?? 0, deadlineMs)
  }

  #add(id: string, coordinator: ShardKey, participant: ShardKey, sign: 1 | -1): void {
    const bucket = this.#bucketOf(id)
    // The hash is odd, so that it is never zero.
    const hash = hashOf(`${coordinator} ${participant} ${id}`) | 1
    this.#sums[bucket] = (this.#sums[bucket] ?? 0) + sign * hash
  }

  #readAhead(views: readonly LogStartView[]): void {
    readFilesAhead(
      this.#source,
      views.flatMap(({ partition }) => partition.shard.files),
    )
  }

  #bucketOf(id: string): number {
    return (hashOf(id) >>> 0) % this.#sums.length
  }

  #partitionsOf(producerGroup: string): ShardKey[] {
    return [...(this.#topicsOfGroup.get(producerGroup) ?? [])].flatMap((topicId) => {
      const partitions = this.#metadata.topicById(topicId)?.partitions ?? []
      return partitions.map(({ partition }) => shardKey({ topicId, partition }))
    })
  }

  /** Returns a time such that the log has every share with an earlier deadline that the partition ever accepted. */
  #wholeUntilMs(key: ShardKey): number {
    return Math.max(0, (this.#lastTimes.get(key) ?? 0) - clockErrorMs)
  }
}

/** Returns the 32-bit FNV-1a hash of a text, with the high bits mixed into the low ones. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at += 1)
    hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  return hash ^ (hash >>> 13)
}
