// Formats the data directory of a founding node from a backup. It replays the log of each partition that the new
// metadata assigns to the node, which verifies the log and finds its segment boundaries, and writes the entries
// unchanged. If a standby has prepared the logs, it replays only what they lack. Then it appends the entries that
// separate the new history from the lost one.

import type { Assignment, MetadataMachine } from '@quorate/node/metadata/machine'
import { required } from '@quorate/node/observe/invariants'
import type { PartitionMachine } from '@quorate/node/partition/machine/machine'
import { restoreEntries } from '@quorate/node/partition/restore/restore-entries'
import { type SalvageFacts, surveyPartitions } from '@quorate/node/partition/restore/survey'
import { EntryRun } from '@quorate/node/replication/entry-run'
import { type Disk, DiskError } from '@quorate/node/storage/disk/disk'
import { ensureFolderSync, removeTreeSync } from '@quorate/node/storage/disk/folders'
import type { Identity } from '@quorate/node/storage/folder/identity'
import { replicaName, shardsFolder } from '@quorate/node/storage/folder/layout'
import type { ManifestShard } from '@quorate/node/storage/folder/manifest'
import {
  type ClusterPlan,
  metadataConfiguration,
  metadataReplicaId,
} from '@quorate/node/storage/folder/plan'
import type { PlanRestore } from '@quorate/node/storage/folder/plan-restore'
import type { HardStateRecord } from '@quorate/node/storage/hard-state/hard-state-format'
import {
  EntryType,
  type LogEntry,
  metadataShard,
  type ShardId,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import {
  type FirstContents,
  formatNodeWith,
  type WriteReplicas,
} from '@quorate/node/storage/offline/format'
import { chunksOf, emptyChunks, QuorateError } from '@quorate/protocol'
import type { Configuration } from '@quorate/raft'
import type { Backup } from '../files/reader.ts'
import { logsOfPoint } from '../journal/points.ts'
import { type CopyOptions, catchUp, unreadable, type WantedLog } from '../prepared/catch-up.ts'
import { checkpoint, store } from '../prepared/prepared-log.ts'
import {
  PreparedLogs,
  scratchOf,
  type Workplace,
  workplaceError,
} from '../prepared/prepared-logs.ts'
import { metadataAt } from '../prepared/prepared-metadata.ts'
import type { ReplicaFiles } from '../prepared/replica-files.ts'
import {
  checkStandbyFolder,
  claimStandbyFolder,
  isStandbyFolder,
  type StandbyClaim,
  standbyFolderOf,
  standbyWorkplace,
} from '../prepared/standby-folder.ts'
import { firstRuleOf, partitionsIn, partitionsOf, replayPartition } from '../replay/replay.ts'
import { openRestoration, type Restoration } from './restore-plan.ts'

export interface RestoreSource extends CopyOptions {
  /** The backup directory. */
  readonly folder: string
  /** The disk of the backup directory, if it is not that of the data directory. */
  readonly disk?: Disk
}

/** The unfinished data directory, and the node that it is for. */
interface Target extends Workplace {
  readonly identity: Identity
}

interface WrittenReplica {
  readonly record: HardStateRecord
  readonly shard: ManifestShard
}

/**
 * Like `formatNode`, for a founding node of a plan from `planRestore`. It also throws if the backup is missing, damaged
 * or not the one that the plan names. The data directory is either complete or absent afterwards. If a standby has
 * prepared it, the caller must hold the lock of the standby's directory. A failed call keeps the prepared files.
 */
export function restoreNode(
  disk: Disk,
  plan: ClusterPlan,
  nodeId: string,
  folder: string,
  source: RestoreSource,
): void {
  const standby = isStandbyFolder(disk, standbyFolderOf(folder))
    ? standbyWorkplace(disk, folder)
    : undefined
  const { restore } = plan
  const replicaFolders = new Set<string>()
  const write: WriteReplicas = (data, identity) => {
    if (restore === undefined) throw new QuorateError('QUORATE_INTERNAL', 'the plan has no backup')
    const from = { disk: source.disk ?? disk, folder: source.folder }
    const place = standby ?? { disk, data, work: `${data}/work` }
    ensureFolderSync(disk, place.work)
    const restoration = openRestoration(from, plan, restore, (point) =>
      metadataAt(point, place, source.progress),
    )
    if (standby !== undefined) claimStandbyFolder(standby, claimOf(plan, restore))
    const contents = writeReplicas({ ...place, identity }, restoration, source)
    for (const shard of contents.shards) replicaFolders.add(replicaName(shard))
    if (standby === undefined) removeTreeSync(disk, place.work)
    return contents
  }
  try {
    if (standby !== undefined && restore !== undefined)
      checkStandbyFolder(standby, claimOf(plan, restore))
    formatNodeWith(disk, plan, nodeId, folder, write, standby?.data)
  } catch (error) {
    throw workplaceError(error)
  }
  if (standby !== undefined) removeUnused(standby, folder, replicaFolders)
}

function claimOf({ formatVersion: level }: ClusterPlan, { origins }: PlanRestore): StandbyClaim {
  const { clusterId } = required(origins.at(-1), 'the last origin is the cluster of the backup')
  return { clusterId, origins, level }
}

/**
 * Deletes the standby's directory, and the prepared partitions that belong to other nodes. They are kept until the
 * format has succeeded, because another cluster plan may need them.
 */
function removeUnused({ disk, work }: Workplace, folder: string, used: ReadonlySet<string>): void {
  try {
    removeTreeSync(disk, work)
    for (const name of disk.listSync(shardsFolder(folder)))
      if (!used.has(name)) removeTreeSync(disk, `${shardsFolder(folder)}/${name}`)
  } catch (error) {
    // The data directory is complete, and a node deletes the directories of unknown replicas when it starts.
    if (!(error instanceof DiskError)) throw error
  }
}

function writeReplicas(
  target: Target,
  restoration: Restoration,
  options: CopyOptions,
): FirstContents {
  const { point, old, restored } = restoration
  const { base } = point
  // The partitions of a salvaged backup may disagree about a transaction, so all of them must be read first.
  const salvage = base.manifest.kind === 'salvaged' ? surveyOf(base, old) : undefined
  const partitionOf = finderOf(partitionsIn(base, logsOfPoint(point), old))
  const logs = new PreparedLogs(target)
  const wanted = restored.assignmentsOf(target.identity.nodeId).map((assignment) => {
    const log = logs.take(assignment.shard, target.identity, assignment.replicaId)
    log.adopt()
    const { topic, shard } = partitionOf(assignment.shard)
    return { assignment, log, topic, end: shard.end }
  })
  for (const _ of catchUp(point, wanted, scratchOf(target), options));
  const replicas = [
    writeMetadata(logs, target.identity, restored),
    ...wanted.map((each) => endPartition(each, restoration, salvage)),
  ]
  return {
    records: replicas.map(({ record }) => record),
    shards: replicas.map(({ shard }) => shard),
    // A replica that later loses its files must count as lost, instead of being created again empty.
    executedIndex: restored.applied.index,
    access: restored.state.access.table(),
  }
}

function surveyOf(backup: Backup, metadata: MetadataMachine): SalvageFacts {
  const partitionOf = finderOf(partitionsOf(backup, metadata))
  return surveyPartitions(metadata, (shard, visitor) =>
    replayPartition(backup, partitionOf(shard), visitor),
  )
}

function finderOf<Partition extends { readonly shard: { readonly shard: ShardId } }>(
  partitions: readonly Partition[],
): (shard: ShardId) => Partition {
  const byKey = new Map(partitions.map((each) => [shardKey(each.shard.shard), each]))
  return (shard) => required(byKey.get(shardKey(shard)), 'the backup has every partition')
}

/** Writes a metadata replica whose log starts at a checkpoint of the restored state. */
function writeMetadata(
  logs: PreparedLogs,
  identity: Identity,
  machine: MetadataMachine,
): WrittenReplica {
  const { nodes } = identity.plan
  const replicaId = metadataReplicaId(nodes, identity.nodeId)
  if (replicaId === undefined) throw new Error(`${identity.nodeId} is not a founding node`)
  const start = { ...machine.applied, endOffset: 0, appendTimeMs: machine.lastAppendTimeMs }
  const files = logs.take(metadataShard, identity, replicaId).create(start)
  try {
    files.checkpoint(() => chunksOf(machine.snapshot()))
    // One entry gives the log a segment, whose header records the log start in case both manifests are lost.
    const run = new EntryRun(start, start.term, start.appendTimeMs)
    files.append(run.add(EntryType.termStart, emptyChunks))
    return finished(files, metadataConfiguration(nodes))
  } finally {
    files.close()
  }
}

/** Appends the entries of the restore to a log that has caught up. Its progress file does not list them. */
function endPartition(
  { assignment, log, topic }: WantedLog & { readonly assignment: Assignment },
  { cutTimeMs, restoreTimeMs }: Restoration,
  salvage: SalvageFacts | undefined,
): WrittenReplica {
  const open = log.open(firstRuleOf(topic))
  if (open === undefined) throw unreadable(log)
  const { files, machine } = open
  try {
    const startIndex = files.start.index
    const restore = { topic, partition: assignment.shard.partition, startIndex, salvage }
    for (const entry of restoreEntries(machine, { ...restore, cutTimeMs, restoreTimeMs }))
      store(open, entry, machine.apply(entry))
    const entry = configurationEntry(machine, assignment)
    store(open, entry, machine.apply(entry))
    checkpoint(open)
    return finished(files, assignment.configuration)
  } finally {
    files.close()
  }
}

/**
 * Returns the entry that names the new voters. A replica that is added later copies the whole log, and would otherwise
 * take the last configuration of the old cluster for the one in force.
 */
function configurationEntry(machine: PartitionMachine, assignment: Assignment): LogEntry {
  const { applied, lastAppendTimeMs } = machine
  const nodeOf = (id: number) =>
    assignment.members.find(({ replicaId }) => replicaId === id)?.nodeId
  const run = new EntryRun(applied, applied.term, lastAppendTimeMs)
  return run.addConfiguration(assignment.configuration, nodeOf)
}

/** Syncs a replica's files, and returns its hard state. `configuration` takes effect at the end of its log. */
function finished(files: ReplicaFiles, configuration: Configuration): WrittenReplica {
  const { index, term } = files.last
  const shard = files.finish()
  const record = {
    shard: shard.shard,
    replicaId: shard.replicaId,
    hardState: { term, votedFor: 0 },
    configuration,
    configurationIndex: index,
    configurationTerm: term,
    tailUnknown: false,
  }
  return { record, shard }
}
