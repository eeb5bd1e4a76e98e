// The layout of a data directory: the version of its files, and the paths of each replica's files.
// A replica's directory is named after both the shard and the replica id, because one node may hold
// two replicas of a shard (a dead one and its replacement). Indexes are padded so that names sort
// by index.
import { parseShardKey, type ShardId, type ShardKey, shardKey } from '../log/log-entry.ts'

/**
 * The version of the layout of each file in a data directory. A file with another version is
 * refused with an error that names it. What the files may contain is decided by the directory's
 * feature level (identity.ts).
 */
export const formatVersion = 1

const indexDigits = 16

export function shardsFolder(folder: string): string {
  return `${folder}/groups`
}

export function trashFolder(folder: string): string {
  return `${folder}/trash`
}

export function replicaFolder(folder: string, key: ShardKey, replicaId: number): string {
  return `${shardsFolder(folder)}/${replicaFolderName(key, replicaId)}`
}

export function replicaFolderName(key: ShardKey, replicaId: number): string {
  return `${key}.${replicaId}`
}

/** Returns a name that identifies a replica on this node by its shard and replica id. */
export function replicaName(replica: {
  readonly shard: ShardId
  readonly replicaId: number
}): string {
  return replicaFolderName(shardKey(replica.shard), replica.replicaId)
}

/** Parses the name of a replica's directory. Returns undefined for any other name. */
export function parseReplicaFolderName(
  name: string,
): { shard: ShardId; replicaId: number } | undefined {
  const [, key, replicaId] = /^(\d+-\d+)\.(\d+)$/.exec(name) ?? []
  return key === undefined ? undefined : { shard: parseShardKey(key), replicaId: Number(replicaId) }
}

export function segmentPath(replicaFolderPath: string, firstIndex: number): string {
  return `${replicaFolderPath}/seg-${padded(firstIndex)}`
}

export function checkpointPath(replicaFolderPath: string, index: number): string {
  return `${replicaFolderPath}/checkpoint-${padded(index)}`
}

export function segmentIndexOf(name: string): number | undefined {
  return indexOf(name, 'seg-')
}

export function checkpointIndexOf(name: string): number | undefined {
  return indexOf(name, 'checkpoint-')
}

function padded(index: number): string {
  return String(index).padStart(indexDigits, '0')
}

function indexOf(name: string, prefix: string): number | undefined {
  if (!name.startsWith(prefix)) return undefined
  const digits = name.slice(prefix.length)
  return digits.length === indexDigits && /^\d+$/.test(digits) ? Number(digits) : undefined
}

/** Returns the path of the file with the node's TLS certificate and key. A node need not have one. */
export function certificatePath(folder: string): string {
  return `${folder}/tls.pem`
}

/** Returns true for the socket by which a process locks a data directory or a backup directory. */
export function isLockName(name: string): boolean {
  return /^lock-[0-9a-f]{16}$/.test(name)
}

export type ReplicaIdentity = Parameters<typeof replicaName>[0]

/** Returns true if both have the same `replicaName`. It builds no strings, so it suits a search among all replicas. */
export function isSameReplica(one: ReplicaIdentity, other: ReplicaIdentity): boolean {
  return (
    one.replicaId === other.replicaId &&
    one.shard.topicId === other.shard.topicId &&
    one.shard.partition === other.shard.partition
  )
}
