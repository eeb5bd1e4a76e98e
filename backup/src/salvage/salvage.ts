// Makes a backup from the data directory of a stopped node, for a cluster that has lost a majority of its disks. Each
// log is the more up-to-date of the node's replica and the latest restore point, so a run on each survivor merges them
// all. The logs may end at different moments. The backup is therefore labelled salvaged, and carries a report.

import type { MetadataMachine, TopicMetadata } from '@quorate/node/metadata/machine'
import { createdIndexOf } from '@quorate/node/metadata/state'
import { quorateErrorOf } from '@quorate/node/storage/disk/disk'
import {
  metadataKey,
  metadataShard,
  parseShardKey,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { logBeginMark } from '@quorate/node/storage/log/log-view'
import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { type BackupManifest, shardName } from '../files/manifest.ts'
import type { Keep, Pruned } from '../files/prune.ts'
import { type Backup, backupIds, openBackup } from '../files/reader.ts'
import { BackupWriter, type BackupWriterOptions, type FoundDamage } from '../files/writer.ts'
import { lastPointName } from '../journal/names.ts'
import { JournalPruning } from '../journal/pruning.ts'
import { buildReport } from '../replay/build-report.ts'
import { lacksHeldRecords, type ReplaySource, replayMetadata } from '../replay/replay.ts'
import {
  type DirectoryHistory,
  type LogOrigin,
  reportIn,
  type SalvageReport,
} from '../replay/report.ts'
import { bestLog, type FoundLog } from './best-log.ts'
import { earlierLogs } from './earlier-logs.ts'
import { historyOf, isMerged, withHistory } from './histories.ts'
import { type JournalLogsOptions, type JournalUse, storeJournalLogs } from './journal-logs.ts'
import { type DataFolder, openSurvivor, type SurvivingReplica, type Survivor } from './survivor.ts'
import { UncopiedReplicas } from './uncopied.ts'

export interface SalvageOptions extends Omit<BackupWriterOptions, 'clusterId'>, JournalLogsOptions {
  /** The data directory of the survivor. The caller must hold its lock. */
  readonly data: DataFolder
  /** If true, a missing or damaged log is no error, and the backup gets what can be read of it. */
  readonly partial?: boolean | undefined
  /** What remains in the directory afterwards. By default all backups remain. */
  readonly keep?: Keep | undefined
  progress?(doneBytes: number, totalBytes: number): void
}

export interface SalvageResult {
  readonly backup: Backup
  readonly report: SalvageReport
  readonly pruned: Pruned | undefined
  readonly damage: readonly FoundDamage[]
  readonly journal: JournalUse
  readonly node: string
  /** Why the run has saved nothing from the node, if that is so. */
  readonly nothingCopied: NothingCopied | undefined
}

/**
 * - `other-history`: the node's logs cannot be merged with those in the backup directory.
 * - `no-partitions`: the node has no readable entry of any partition.
 * - `behind`: the backup directory has a later version of each of the node's logs. Only this one is to be expected.
 */
export type NothingCopied = 'other-history' | 'no-partitions' | 'behind'

/** The error for a missing or damaged log. `advice` says what to do, which depends on what else has survived. */
export class IncompleteSalvageError extends QuorateError {
  readonly advice: string

  constructor(detail: string, advice: string) {
    super('QUORATE_BACKUP_INCOMPLETE', detail)
    this.advice = advice
  }
}

/** A partition in the metadata. */
interface Wanted {
  readonly topic: TopicMetadata
  readonly shard: ShardId
}

/** The maximum number of logs that an error message names. */
const namedMax = 5

/** Writes a salvaged backup, and never changes the data directory. Throws QUORATE_BACKUP_INCOMPLETE, among others. */
export function salvageNode(options: SalvageOptions): SalvageResult {
  const survivor = openSurvivor(options.data)
  const writer = new BackupWriter({ ...options, clusterId: survivor.identity.clusterId })
  try {
    return new Salvage(options, survivor, writer).run()
  } catch (error) {
    throw quorateErrorOf(error)
  } finally {
    writer.close()
  }
}

class Salvage {
  readonly #options: SalvageOptions
  readonly #survivor: Survivor
  readonly #node: string
  readonly #writer: BackupWriter
  readonly #latest: BackupManifest | undefined
  readonly #earlier: ReadonlyMap<ShardKey, FoundLog>
  readonly #replacedPoint: string | undefined
  readonly #journal: JournalUse
  /** The nodes that have been read. This node is the last, unless it belongs to another history. */
  readonly #nodes: readonly string[]
  readonly #uncopied: UncopiedReplicas
  readonly #history: DirectoryHistory
  readonly #histories: readonly DirectoryHistory[]
  readonly #totalBytes: number
  #doneBytes = 0

  constructor(options: SalvageOptions, survivor: Survivor, writer: BackupWriter) {
    this.#options = options
    this.#node = survivor.identity.nodeId
    this.#writer = writer
    this.#latest = backupIds(writer).length === 0 ? undefined : openBackup(writer).manifest
    this.#replacedPoint = lastPointName(writer)
    const earlier = earlierLogs(writer)
    const { logs, ...journal } = storeJournalLogs(writer, earlier, options)
    this.#earlier = new Map([...earlier, ...logs])
    this.#journal = journal
    const {
      nodes = [],
      uncopied = [],
      histories = [],
    } = (this.#latest && reportIn(this.#latest)) ?? {}
    this.#history = historyOf(options.data, survivor.identity, histories)
    this.#histories = withHistory(histories, this.#history)
    // A node of another history contributes no replica, so the new backup has the same logs as the latest one.
    const isRead = isMerged(this.#history)
    this.#survivor = isRead ? survivor : { ...survivor, replicas: new Map(), strays: [] }
    this.#nodes = isRead ? [...nodes.filter((node) => node !== this.#node), this.#node] : nodes
    this.#uncopied = new UncopiedReplicas(uncopied)
    const replicas = [...this.#survivor.replicas.values()].flat()
    this.#totalBytes = replicas.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  }

  run(): SalvageResult {
    const { keep } = this.#options
    const partial = this.#options.partial === true || !isMerged(this.#history)
    const ofMetadata = this.#copyMetadata()
    const metadata = replayMetadata(this.#sourceOf([ofMetadata]))
    const wanted = metadata.topics().flatMap((topic) => {
      return topic.partitions.map(({ partition }) => {
        return { topic, shard: { topicId: topic.id, partition } }
      })
    })
    // Refuse before the partitions are copied, which can take long.
    const missing = wanted.filter((each) => this.#isMissing(metadata, each))
    if (missing.length > 0 && !partial) throw this.#missingError(metadata, missing)
    const copied = [ofMetadata, ...wanted.map((each) => this.#copyPartition(metadata, each))]
    const logs = copied.map((log) => this.#uncopied.compare(log))
    this.#noteUnlisted(metadata)
    const damaged = logs.filter(({ origin }) => origin.state !== 'whole')
    if (damaged.length > 0 && !partial) throw damageError(damaged)
    const origins = new Map(logs.map(({ shard, origin }) => [shardKey(shard.shard), origin]))
    const originOf = (shard: ShardId): LogOrigin =>
      origins.get(shardKey(shard)) ?? { state: 'missing' }
    const source = this.#sourceOf(logs)
    const uncopied = this.#uncopied.all
    const report = {
      ...buildReport(source, originOf, this.#nodes),
      ...(uncopied.length > 0 && { uncopied }),
      histories: this.#histories,
    }
    const { shards, plan } = source.manifest
    const { formatVersion } = this.#survivor.identity
    const level = Math.max(formatVersion, metadata.state.level, this.#latest?.level ?? 0)
    const timeMs = shards.reduce((latestMs, { end }) => Math.max(latestMs, end.appendTimeMs), 0)
    const contents = { level, timeMs, plan, shards, report, replacedPoint: this.#replacedPoint }
    const backup = this.#writer.publish({ kind: 'salvaged', ...contents })
    const pruned =
      keep === undefined ? undefined : this.#writer.prune(keep, new JournalPruning(this.#writer))
    const nothingCopied = this.#nothingCopied(report)
    const { damage } = this.#writer
    return {
      backup,
      report,
      pruned,
      damage,
      journal: this.#journal,
      node: this.#node,
      nothingCopied,
    }
  }

  #nothingCopied({ metadata, partitions }: SalvageReport): NothingCopied | undefined {
    if (!isMerged(this.#history)) return 'other-history'
    const hasEntries = [...this.#survivor.replicas.values(), this.#survivor.strays]
      .flat()
      .some(({ last }) => last.index > 0)
    const isEmpty = partitions.length > 0 && partitions.every(({ state }) => state === 'missing')
    if (isEmpty || !hasEntries) return 'no-partitions'
    return [metadata, ...partitions].some(({ node }) => node === this.#node) ? undefined : 'behind'
  }

  #copyMetadata(): FoundLog {
    const found = this.#bestLog(
      metadataShard,
      undefined,
      this.#survivor.replicas.get(metadataKey) ?? [],
    )
    if (found !== undefined && found.shard.end.index > 0) return found
    const reason = found?.origin.reason ?? `the log on ${this.#node} is empty`
    throw new IncompleteSalvageError(
      `the metadata is required, but ${reason}, and no earlier backup has it`,
      'run the command on another surviving node first, or give it a directory that has a backup of this cluster',
    )
  }

  #copyPartition(metadata: MetadataMachine, wanted: Wanted): FoundLog {
    const { topic, shard } = wanted
    const found = this.#bestLog(shard, topic, this.#replicasOf(metadata, shard))
    if (found !== undefined) return found
    const writer = this.#writer.shard(shard)
    writer.begin(logBeginMark)
    const origin: LogOrigin = this.#isMissing(metadata, wanted)
      ? { state: 'missing', reason: `no replica was found on ${this.#nodes.join(', ')}` }
      : { state: 'whole', node: this.#node }
    return { shard: writer.finish(topic.name), origin }
  }

  /** Records the replicas that were not copied because the metadata lacks them. A later survivor may list them. */
  #noteUnlisted(metadata: MetadataMachine): void {
    for (const [key, replicas] of this.#survivor.replicas) {
      const { topicId, partition } = parseShardKey(key)
      const topic = metadata.topicById(topicId)
      if (key === metadataKey || topic?.partitions[partition] !== undefined) continue
      const reason = `the replica on ${this.#node} was not copied, because the metadata did not list the ${topic ? 'partition' : 'topic'} when that node was read`
      for (const replica of replicas) this.#uncopied.add(this.#node, replica, reason)
    }
  }

  /** Returns the node's replicas of a log. One without a term and vote counts only if the metadata still assigns it. */
  #replicasOf(metadata: MetadataMachine, shard: ShardId): SurvivingReplica[] {
    const { replicas, strays } = this.#survivor
    const assignedId = metadata.assignmentOf(shard, this.#node)?.replicaId
    const lost = strays.filter(({ owner }) => owner.replicaId === assignedId)
    return [...(replicas.get(shardKey(shard)) ?? []), ...lost]
  }

  #bestLog(
    shard: ShardId,
    topic: TopicMetadata | undefined,
    replicas: readonly SurvivingReplica[],
  ): FoundLog | undefined {
    return bestLog({
      writer: this.#writer.shard(shard),
      topic: topic?.name,
      node: this.#node,
      replicas,
      earlier: this.#earlier.get(shardKey(shard)),
      lacksHeldRecords: (log) =>
        topic !== undefined && lacksHeldRecords(this.#writer, { topic, shard: log }),
      damaged: (replica, reason) => this.#uncopied.add(this.#node, replica, reason),
      copied: (bytes) => {
        this.#doneBytes += bytes
        this.#options.progress?.(this.#doneBytes, this.#totalBytes)
      },
    })
  }

  /**
   * Returns true if neither the node nor a backup has the partition. A replica that the node was about to create counts
   * as empty instead, like any replica that is far behind.
   */
  #isMissing(metadata: MetadataMachine, { topic, shard }: Wanted): boolean {
    if (this.#replicasOf(metadata, shard).length > 0 || this.#earlier.has(shardKey(shard)))
      return false
    const isAssigned = metadata.assignmentOf(shard, this.#node) !== undefined
    const createdIndex = createdIndexOf(topic, shard.partition)
    const ownMetadata = this.#survivor.replicas.get(metadataKey) ?? []
    const isKnown = ownMetadata.some(({ last }) => createdIndex <= last.index)
    return !isAssigned || !isKnown || createdIndex <= this.#survivor.executedIndex
  }

  #missingError(metadata: MetadataMachine, missing: readonly Wanted[]): QuorateError {
    const othersOf = ({ shard }: Wanted): string[] => {
      const nodes = new Set(metadata.replicasOf(shard).map(({ nodeId }) => nodeId))
      return [...nodes].filter((node) => !this.#nodes.includes(node)).sort()
    }
    const names = missing.map((each) => {
      const name = shardName({ shard: each.shard, topic: each.topic.name })
      return `${name} (on ${othersOf(each).join(', ') || 'no other node'})`
    })
    const { refusedBy } = this.#history
    const others = [...new Set(missing.flatMap(othersOf))]
      .filter((node) => !refusedBy.includes(node))
      .sort()
    const merge = `then run the command on each surviving node of ${others.join(', ')} with the same backup directory, which merges their logs`
    return new IncompleteSalvageError(
      `${this.#node} has no replica of ${counted(missing.length, 'partition')}, and no earlier backup has one: ${firstOf(names)}`,
      others.length > 0
        ? `add --partial to save the logs that ${this.#node} has; ${merge}`
        : 'add --partial to save the other logs, and to restore these partitions empty',
    )
  }

  #sourceOf(logs: readonly FoundLog[]): ReplaySource {
    const { disk, folder } = this.#writer
    const shards = logs.map(({ shard }) => shard)
    return { disk, folder, manifest: { plan: this.#survivor.identity.plan, shards } }
  }
}

function damageError(logs: readonly FoundLog[]): QuorateError {
  const reasons = logs.map(({ shard, origin }) => `${shardName(shard)}: ${origin.reason}`)
  return new IncompleteSalvageError(
    `${counted(logs.length, 'log')} cannot be read completely: ${firstOf(reasons, '; ')}`,
    'add --partial to keep what is readable; if another node has survived, then run the command on it with the same backup directory',
  )
}

function firstOf(texts: readonly string[], separator = ', '): string {
  const more = texts.length > namedMax ? [`and ${texts.length - namedMax} more`] : []
  return [...texts.slice(0, namedMax), ...more].join(separator)
}
