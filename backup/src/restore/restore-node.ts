// Formats the data directory of a founding node from a backup. It replays the log of each partition that the new
// metadata assigns to the node, which verifies the log and finds its segment boundaries, and writes the entries
// unchanged. Then it appends the entries that separate the new history from the lost one.

import type { Assignment, MetadataMachine } from '@quorate/node/metadata/machine'
import type { PartitionMachine } from '@quorate/node/partition/machine/machine'
import { restoreEntries } from '@quorate/node/partition/restore/restore-entries'
import { type SalvageFacts, surveyPartitions } from '@quorate/node/partition/restore/survey'
import { EntryRun } from '@quorate/node/replication/entry-run'
import type { Disk } from '@quorate/node/storage/disk/disk'
import type { Identity } from '@quorate/node/storage/folder/identity'
import type { ManifestShard } from '@quorate/node/storage/folder/manifest'
import {
  type ClusterPlan,
  metadataConfiguration,
  metadataReplicaId,
} from '@quorate/node/storage/folder/plan'
import type { HardStateRecord } from '@quorate/node/storage/hard-state/hard-state-format'
import {
  EntryType,
  type LogEntry,
  metadataShard,
  type ShardId,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { type FirstContents, formatNodeWith } from '@quorate/node/storage/offline/format'
import { chunksOf, emptyChunks, QuorateError } from '@quorate/protocol'
import type { Configuration } from '@quorate/raft'
import type { BackupFolder } from '../files/layout.ts'
import { sizeOf } from '../files/manifest.ts'
import { removeScratch, unpackPoint } from '../journal/unpack.ts'
import { type BackupPartition, replayPartition } from '../replay/replay.ts'
import { ReplicaFiles } from './replica-files.ts'
import { openRestoration, type Restoration } from './restore-plan.ts'

export interface RestoreSource {
  /** The backup directory. */
  readonly folder: string
  /** The disk of the backup directory, if it is not that of the data directory. */
  readonly disk?: Disk
  /** Called as the node's partitions are copied, with approximate numbers of bytes. */
  progress?(doneBytes: number, totalBytes: number): void
}

/** The unfinished data directory. */
interface Target {
  readonly disk: Disk
  readonly folder: string
  readonly identity: Identity
}

interface WrittenReplica {
  readonly record: HardStateRecord
  readonly shard: ManifestShard
}

/** Allows every format in a checkpoint, because a restored cluster starts at the latest feature level. */
const everyLevel = { has: (): boolean => true }

/**
 * Like `formatNode`, for a founding node of a plan from `planRestore`. It also throws if the backup is missing, damaged
 * or not the one that the plan names. The data directory is either complete or absent afterwards.
 */
export function restoreNode(
  disk: Disk,
  plan: ClusterPlan,
  nodeId: string,
  folder: string,
  source: RestoreSource,
): void {
  formatNodeWith(disk, plan, nodeId, folder, (temporary, identity) => {
    const { restore } = plan
    if (restore === undefined) throw new QuorateError('QUORATE_INTERNAL', 'the plan has no backup')
    const from = { disk: source.disk ?? disk, folder: source.folder }
    const scratch = { disk, folder: `${temporary}/unpacked` }
    const restoration = openRestoration(from, plan, restore, { scratch })
    const contents = writeReplicas(
      { disk, folder: temporary, identity },
      restoration,
      source,
      scratch,
    )
    removeScratch(scratch)
    return contents
  })
}

function writeReplicas(
  target: Target,
  restoration: Restoration,
  { progress }: RestoreSource,
  scratch: BackupFolder,
): FirstContents {
  const { point, old, restored } = restoration
  const assignments = restored.assignmentsOf(target.identity.nodeId)
  const wanted = point.journal && new Set(assignments.map(({ shard }) => shardKey(shard)))
  const backup = unpackPoint(point, { scratch, wanted, ...(progress && { progress }) })
  const stored = new Map(backup.manifest.shards.map((log) => [shardKey(log.shard), log]))
  const partitionOf = (shard: ShardId): BackupPartition => {
    const found = stored.get(shardKey(shard))
    const topic = old.topicById(shard.topicId)
    if (found === undefined || topic === undefined)
      throw new Error(`the backup has no partition ${shardKey(shard)}`)
    return { topic, shard: found }
  }
  // The partitions of a salvaged backup may disagree about a transaction, so all of them must be read first.
  const salvage =
    backup.manifest.kind === 'salvaged'
      ? surveyPartitions(old, (shard, visitor) =>
          replayPartition(backup, partitionOf(shard), visitor),
        )
      : undefined
  const totalBytes = sizeOf(assignments.map(({ shard }) => partitionOf(shard).shard))
  let doneBytes = 0
  const copied = (bytes: number): void => {
    doneBytes += bytes
    progress?.(Math.min(doneBytes, totalBytes), totalBytes)
  }
  const replicas = [
    writeMetadata(target, restored),
    ...assignments.map((assignment) => {
      const partition = partitionOf(assignment.shard)
      return writePartition(target, assignment, { restoration, partition, salvage, copied })
    }),
  ]
  return {
    records: replicas.map(({ record }) => record),
    shards: replicas.map(({ shard }) => shard),
    // A replica that later loses its files must count as lost, instead of being created again empty.
    executedIndex: restored.applied.index,
    access: restored.state.access.table(),
  }
}

/** Writes a metadata replica whose log starts at a checkpoint of the restored state. */
function writeMetadata(
  { disk, folder, identity }: Target,
  machine: MetadataMachine,
): WrittenReplica {
  const { nodes } = identity.plan
  const replicaId = metadataReplicaId(nodes, identity.nodeId)
  if (replicaId === undefined) throw new Error(`${identity.nodeId} is not a founding node`)
  const start = { ...machine.applied, endOffset: 0, appendTimeMs: machine.lastAppendTimeMs }
  const files = new ReplicaFiles(disk, folder, { identity, shard: metadataShard, replicaId }, start)
  try {
    files.checkpoint(chunksOf(machine.snapshot()))
    // One entry gives the log a segment, whose header records the log start in case both manifests are lost.
    const run = new EntryRun(start, start.term, start.appendTimeMs)
    files.append(run.add(EntryType.termStart, emptyChunks))
    return finished(files, metadataConfiguration(nodes))
  } finally {
    files.close()
  }
}

interface PartitionSource {
  readonly restoration: Restoration
  readonly partition: BackupPartition
  readonly salvage: SalvageFacts | undefined
  copied(bytes: number): void
}

function writePartition(
  { disk, folder, identity }: Target,
  assignment: Assignment,
  { restoration, partition, salvage, copied }: PartitionSource,
): WrittenReplica {
  const { backup, cutTimeMs, restoreTimeMs } = restoration
  const { shard, replicaId } = assignment
  const files = new ReplicaFiles(
    disk,
    folder,
    { identity, shard, replicaId },
    partition.shard.start,
  )
  const checkpoint = (machine: PartitionMachine): void =>
    files.checkpoint(machine.freeze(everyLevel))
  const write = (entry: LogEntry, { roll }: { roll: boolean }, machine: PartitionMachine): void => {
    files.append(entry)
    copied(entry.sizeBytes)
    if (!roll) return
    files.roll()
    checkpoint(machine)
  }
  try {
    const machine = replayPartition(backup, partition, { begun: checkpoint, entry: write })
    const startIndex = partition.shard.start.index
    const restore = { topic: partition.topic, partition: shard.partition, startIndex, salvage }
    for (const entry of restoreEntries(machine, { ...restore, cutTimeMs, restoreTimeMs })) {
      write(entry, machine.apply(entry), machine)
    }
    const entry = configurationEntry(machine, assignment)
    write(entry, machine.apply(entry), machine)
    checkpoint(machine)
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
