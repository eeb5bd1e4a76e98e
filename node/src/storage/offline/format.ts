// Formats a data directory, which start-up never does by itself. Everything is written into
// `<folder>.tmp`, synced and renamed, so the directory is either complete or absent. The node's
// metadata replica is created here too, because there is no log yet that could commit its creation.
import { QuorateError } from '@quorate/protocol'
import { type AccessTable, openTable } from '../../access/table.ts'
import { accessLevel } from '../../limits/level.ts'
import { required } from '../../observe/invariants.ts'
import { ifDisksLost } from '../../text/no-quorum.ts'
import { type Disk, DiskError, folderOf, quorateErrorOf } from '../disk/disk.ts'
import { ensureFolderSync, removeTreeSync } from '../disk/folders.ts'
import { accessPath, encodeAccess } from '../folder/access-file.ts'
import { writeNewFileSync } from '../folder/checked-text.ts'
import { type Identity, isFounder, writeIdentitySync } from '../folder/identity.ts'
import { replicaFolder, shardsFolder } from '../folder/layout.ts'
import { emptyManifest, type ManifestShard, writeManifestsSync } from '../folder/manifest.ts'
import {
  type ClusterPlan,
  type JoinedNode,
  metadataConfiguration,
  metadataReplicaId,
  type PlanNode,
  type PublicPlan,
  parsePlan,
  planNode,
  publicPlanOf,
} from '../folder/plan.ts'
import { writeSecretsSync } from '../folder/secret.ts'
import { formatHardStateSync, type HardStateRecord } from '../hard-state/hard-state-format.ts'
import { metadataKey, metadataShard } from '../log/log-entry.ts'

/** Describes the replicas with which a node starts, and the users that it knows. */
export interface FirstContents {
  readonly records: readonly HardStateRecord[]
  /** The replicas that already have a log. */
  readonly shards: readonly ManifestShard[]
  /** The metadata index up to which `records` has all the replicas that are assigned to the node. */
  readonly executedIndex: number
  readonly access: AccessTable | undefined
}

/** Creates the directories of a node's replicas in the unfinished data directory `folder`, and syncs their files. */
export type WriteReplicas = (folder: string, identity: Identity) => FirstContents

/**
 * Creates a node's data directory from the cluster plan. Throws QUORATE_DATA_EXISTS if the
 * directory is not empty, and QUORATE_INVALID_ARGUMENT if the plan has no such node, or if the node
 * must be restored from a backup.
 */
export function formatNode(disk: Disk, plan: ClusterPlan, nodeId: string, folder: string): void {
  formatNodeWith(disk, plan, nodeId, folder, undefined)
}

/**
 * Like `formatNode`, but lets `restore` write the replicas. It must be given for the founding nodes of a plan that
 * restores a backup, and for no other node. `prepared` is an unfinished data directory to use instead of
 * `<folder>.tmp`. The directories of its replicas are left to `restore`, and are kept if the format fails.
 */
export function formatNodeWith(
  disk: Disk,
  plan: ClusterPlan,
  nodeId: string,
  folder: string,
  restore: WriteReplicas | undefined,
  prepared?: string,
): void {
  const checked = parsePlan(JSON.stringify(plan))
  const node = planNode(checked, nodeId)
  if (node === undefined) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `the cluster plan has no node ${nodeId}`)
  }
  if ('sinceIndex' in node && node.sinceIndex === 0) {
    const detail = `the cluster plan has an unfinished add-node or replace-node, and the cluster has not accepted ${nodeId} yet; run that command again when the cluster has a quorum; ${ifDisksLost}`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  const problem = backupProblem(checked, node, restore !== undefined)
  if (problem !== undefined) throw new QuorateError('QUORATE_INVALID_ARGUMENT', problem)
  vacate(disk, folder)
  const temporary = prepared ?? `${folder}.tmp`
  const clear = (): void =>
    (prepared === undefined ? removeTreeSync : keepOnlyReplicas)(disk, temporary)
  const writeEmpty: WriteReplicas = (temporary, identity) =>
    writeEmptyMetadata(disk, temporary, identity, node)
  try {
    clear()
    formatSync(disk, checked, node, { folder, temporary }, restore ?? writeEmpty)
  } catch (error) {
    try {
      // A restore may have filled the disk.
      clear()
    } catch {
      // The caller reports the first error, and the next format deletes the files.
    }
    throw quorateErrorOf(error)
  }
}

/**
 * Makes sure that a finished data directory can be renamed to `folder`, by removing an empty directory there. That
 * fails for a mount point, so call it before copying a backup. Throws QUORATE_DATA_EXISTS if `folder` is not empty.
 */
export function vacate(disk: Disk, folder: string): void {
  if (disk.listSync(folder).length > 0) throw new QuorateError('QUORATE_DATA_EXISTS', folder)
  if (disk.existsSync(folder)) replacing(folder, () => disk.removeSync(folder))
}

/** Deletes everything but the replicas' directories from an unfinished data directory. */
export function keepOnlyReplicas(disk: Disk, folder: string): void {
  for (const path of disk.listSync(folder).map((name) => `${folder}/${name}`))
    if (path !== shardsFolder(folder)) removeTreeSync(disk, path)
}

/** An empty founding node would vote as if it had the restored logs, and two of them could elect an empty leader. */
function backupProblem(
  { restore }: ClusterPlan,
  node: PlanNode | JoinedNode,
  hasBackup: boolean,
): string | undefined {
  const needsBackup = restore !== undefined && !('sinceIndex' in node)
  if (needsBackup === hasBackup) return undefined
  if (restore === undefined)
    return 'the cluster plan restores no backup; use the plan that was written with --new-plan and --backup, or leave out --backup'
  return needsBackup
    ? `the cluster plan restores backup ${restore.backupId}, so ${node.id} needs --backup with a copy of it`
    : `${node.id} was added or replaced after the restore and copies its data from the other nodes, so leave out --backup`
}

function formatSync(
  disk: Disk,
  checked: ClusterPlan,
  node: PlanNode | JoinedNode,
  { folder, temporary }: { readonly folder: string; readonly temporary: string },
  writeReplicas: WriteReplicas,
): void {
  for (const name of ['', '/wal', '/groups', '/trash'])
    ensureFolderSync(disk, `${temporary}${name}`)
  const identity: Identity = {
    formatVersion: checked.formatVersion,
    clusterId: checked.clusterId,
    nodeId: node.id,
    incarnation: node.incarnation,
    plan: publicPlanOf(checked),
  }
  writeIdentitySync(disk, temporary, identity)
  // A node that is formatted during a rotation must accept both secrets, because its peers may prove either.
  const { secret, nextSecret = secret } = checked
  const next = nextSecret === secret ? {} : { next: { secret: nextSecret, isProven: false } }
  writeSecretsSync(disk, temporary, { secret, ...next })
  const { records, shards, executedIndex, access } = writeReplicas(temporary, identity)
  if (access !== undefined)
    writeNewFileSync(disk, accessPath(temporary), encodeAccess(checked.clusterId, access))
  formatHardStateSync(disk, temporary, identity, records, executedIndex)
  writeManifestsSync(disk, temporary, { ...emptyManifest, shards })
  for (const name of ['/groups', '/wal', '']) disk.syncFolderSync(`${temporary}${name}`)
  replacing(folder, () => disk.renameSync(temporary, folder))
  disk.syncFolderSync(folderOf(folder))
}

function writeEmptyMetadata(
  disk: Disk,
  folder: string,
  identity: Identity,
  node: PlanNode | JoinedNode,
): FirstContents {
  const { plan } = identity
  const record = firstRecord(plan, node)
  disk.makeFolderSync(replicaFolder(folder, metadataKey, record.replicaId))
  // A node that joins later gets no access table, because the cluster plan does not say what has changed since.
  const hasTable = isFounder(identity) && plan.formatVersion >= accessLevel
  const access = hasTable ? { ...openTable, locked: plan.locked === true } : undefined
  return { records: [record], shards: [], executedIndex: 0, access }
}

function replacing(folder: string, step: () => void): void {
  try {
    step()
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause
    const why = `${folder} cannot be replaced; if it is a mount point, use a subdirectory of it`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', why, { cause })
  }
}

/**
 * Returns the initial hard state of the node's metadata replica. A node that joins an existing
 * cluster starts with no voters, and learns the configuration from the leader.
 */
function firstRecord(plan: PublicPlan, node: PlanNode | JoinedNode): HardStateRecord {
  const joined = 'metadataReplicaId' in node
  return {
    shard: metadataShard,
    replicaId: joined
      ? node.metadataReplicaId
      : required(metadataReplicaId(plan.nodes, node.id), 'the cluster plan lists each founder'),
    hardState: { term: 0, votedFor: 0 },
    configuration: joined ? { voters: [] } : metadataConfiguration(plan.nodes),
    configurationIndex: 0,
    configurationTerm: 0,
    tailUnknown: false,
  }
}
