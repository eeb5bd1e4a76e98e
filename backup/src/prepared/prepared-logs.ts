// The prepared logs of an unfinished data directory. It finds their directories, and deletes those that are obsolete.
import { type Disk, folderOf, quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { ensureFolderSync, removeTreeSync } from '@quorate/node/storage/disk/folders'
import {
  parseReplicaFolderName,
  replicaFolder,
  shardsFolder,
} from '@quorate/node/storage/folder/layout'
import { type ShardId, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import type { BackupFolder } from '../files/layout.ts'
import { PreparedLog } from './prepared-log.ts'
import type { FileIdentity } from './replica-files.ts'

/** The directories in which logs are prepared. */
export interface Workplace {
  readonly disk: Disk
  /** The unfinished data directory. */
  readonly data: string
  /** The directory for everything that a node does not need. */
  readonly work: string
}

export const progressName = 'progress'

/** Returns the directory into which the journal is unpacked. */
export function scratchOf({ disk, work }: Workplace): BackupFolder {
  return { disk, folder: `${work}/unpacked` }
}

/** Converts an error of the disk. Unpacking blames a full disk on the backup directory, but here it is the node's. */
export function workplaceError(error: unknown): unknown {
  if (error instanceof QuorateError && error.code === 'QUORATE_BACKUP_DISK_FULL')
    return new QuorateError('QUORATE_DISK_FULL', error.detail)
  return quorateErrorOf(error)
}

export class PreparedLogs {
  readonly #disk: Disk
  readonly #data: string
  readonly #progressFolder: string
  /** The directory of each log. Its name has the replica id with which the log was last used. */
  readonly #folders = new Map<ShardKey, string>()

  /** Creates the directories that are missing. `work` must exist. */
  constructor({ disk, data, work }: Workplace) {
    this.#disk = disk
    this.#data = data
    this.#progressFolder = `${work}/${progressName}`
    for (const folder of [data, shardsFolder(data), this.#progressFolder]) {
      ensureFolderSync(disk, folder)
      disk.syncFolderSync(folderOf(folder))
    }
    // A process that was killed may have replaced a progress file without making that durable.
    disk.syncFolderSync(this.#progressFolder)
    for (const name of disk.listSync(shardsFolder(data))) {
      const shard = parseReplicaFolderName(name)?.shard
      const path = `${shardsFolder(data)}/${name}`
      if (shard === undefined || this.#folders.has(shardKey(shard))) removeTreeSync(disk, path)
      else this.#folders.set(shardKey(shard), path)
    }
  }

  /** Returns the log of a shard, after giving its directory the name of this replica. Call it once for each shard. */
  take(shard: ShardId, identity: FileIdentity, replicaId: number): PreparedLog {
    const key = shardKey(shard)
    const folder = replicaFolder(this.#data, key, replicaId)
    const found = this.#folders.get(key)
    if (found !== undefined && found !== folder) this.#disk.renameSync(found, folder)
    this.#folders.set(key, folder)
    const owner = { identity, shard, replicaId }
    return new PreparedLog(this.#disk, folder, `${this.#progressFolder}/${key}`, owner)
  }

  /** Deletes the files of all logs but these. */
  keepOnly(keys: ReadonlySet<string>): void {
    const disk = this.#disk
    const unwanted = disk.listSync(this.#progressFolder).filter((name) => !keys.has(name))
    for (const name of unwanted) removeTreeSync(disk, `${this.#progressFolder}/${name}`)
    if (unwanted.length > 0) disk.syncFolderSync(this.#progressFolder)
    for (const [key, folder] of this.#folders) if (!keys.has(key)) removeTreeSync(disk, folder)
  }
}
