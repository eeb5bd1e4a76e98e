// Tracks which entries have been synced on a simulated node's disk. It is the oracle for the rule
// that a quorum of disks holds an entry before it is acknowledged. It listens to durable WAL
// writes, so lookups are cheap, and `reload` rereads the synced files after a restart. An entry
// that is damaged later still counts, because it was synced.

import { parseChainText, sameChain } from '@quorate/node/storage/log/chain'
import {
  decodeEntryHeader,
  type EntryHeader,
  entryHeaderBytes,
} from '@quorate/node/storage/log/entry-format'
import { type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { walNumberOf } from '@quorate/node/storage/log-files/wal-file'
import {
  announcedBlocks,
  blockBytes,
  type DirectoryRecord,
  decodeDirectory,
  decodeWalFileHeader,
  RecordKind,
} from '@quorate/node/storage/log-files/wal-format'
import { viewOf } from '@quorate/protocol'
import type { Chain } from '@quorate/raft'
import { type IntactCopies, intactCopies, syncedImage } from './intact-copies.ts'
import type { SimulatedDisk } from './simulated-disk.ts'

/** An entry that has been synced to the disk. */
export interface SyncedEntry {
  readonly group: ShardKey
  readonly replicaId: number
  readonly header: EntryHeader
  readonly payload: Uint8Array
}

/** The chain hashes of one replica's synced entries, by index. */
export class SyncedLog {
  readonly #chains = new Map<number, Chain>()
  /** An upper bound on the indexes in `#chains`, from which `cutAfter` starts deleting. */
  #last = 0
  /** The index of the last snapshot that replaced the log, or 0 if none did. */
  snapshotIndex = 0

  holds(index: number, chain: Chain): boolean {
    const held = this.#chains.get(index)
    return held !== undefined && sameChain(held, chain)
  }

  set(index: number, chain: Chain): void {
    this.#chains.set(index, chain)
    this.#last = Math.max(this.#last, index)
  }

  cutAfter(index: number): void {
    for (; this.#last > index; this.#last -= 1) this.#chains.delete(this.#last)
  }

  clear(): void {
    this.#chains.clear()
    this.#last = 0
    this.snapshotIndex = 0
  }
}

const none: ReadonlyMap<number, SyncedLog> = new Map()

export class SyncedEntries {
  /** Called for each entry of each durable write to the WAL. */
  synced: ((entry: SyncedEntry) => void) | undefined
  readonly #disk: SimulatedDisk
  readonly #folder: string
  /** The prefix of the paths of WAL files. */
  readonly #prefix: string
  /** The logs by shard and replica id. A removed replica may share the disk with its replacement. */
  readonly #shards = new Map<ShardKey, Map<number, SyncedLog>>()
  readonly #salts = new Map<number, number>()

  /** `folder` is the node's data directory on the disk. */
  constructor(disk: SimulatedDisk, folder: string) {
    this.#disk = disk
    this.#folder = folder
    this.#prefix = `${folder}/wal/`
    disk.onSynced((path, _position, bytes) => this.#written(path, bytes))
  }

  /** Returns true if any replica of the shard on this disk has synced the entry. */
  holds(shard: ShardKey, index: number, chain: Chain): boolean {
    for (const log of this.replicas(shard).values()) if (log.holds(index, chain)) return true
    return false
  }

  of(shard: ShardKey, replicaId: number): SyncedLog | undefined {
    return this.#shards.get(shard)?.get(replicaId)
  }

  /** Returns the logs of the shard's replicas on this disk, by replica id. */
  replicas(shard: ShardKey): ReadonlyMap<number, SyncedLog> {
    return this.#shards.get(shard) ?? none
  }

  /** Adds the entries that the synced files hold now. Call this after a crash or a restart. */
  reload(): IntactCopies {
    // The data directory may have been replaced, in which case its WAL files count from 1 again.
    this.#salts.clear()
    const intact = intactCopies(syncedImage(this.#disk), this.#folder)
    for (const replica of intact.replicas.values()) {
      const log = this.#logOf(replica.key, replica.replicaId)
      for (const [index, chain] of replica.entries) log.set(index, parseChainText(chain)!)
    }
    return intact
  }

  #written(path: string, bytes: Uint8Array): void {
    if (!path.startsWith(this.#prefix)) return
    const number = walNumberOf(path.slice(this.#prefix.length))
    if (number === undefined || bytes.byteLength < blockBytes) return
    const blocks = announcedBlocks(bytes.subarray(0, blockBytes), number)
    if (blocks === undefined) return
    const directoryBytes = blocks * blockBytes
    const salt = this.#salt(path, number)
    const directory = decodeDirectory(bytes.subarray(0, directoryBytes), number, salt)
    if (directory === undefined) return
    for (const record of directory.records) this.#play(record, bytes.subarray(directoryBytes))
  }

  #play(record: DirectoryRecord, payload: Uint8Array): void {
    const { replicaId } = record
    const shard = shardKey(record.shard)
    const log = this.#logOf(shard, replicaId)
    if (record.kind === RecordKind.dropReplica) log.clear()
    if (record.kind === RecordKind.truncateAfter) log.cutAfter(record.index)
    if (record.kind === RecordKind.resetToSnapshot) {
      log.clear()
      log.set(record.index, record.chain)
      log.snapshotIndex = record.index
    }
    if (record.kind !== RecordKind.append) return
    if (!record.copied) log.cutAfter(record.index - 1)
    const view = viewOf(payload)
    let position = record.position
    for (let count = 0; count < record.count; count += 1) {
      const header = decodeEntryHeader(view, position)
      if (header === undefined) return
      log.set(header.index, header.chain)
      if (this.synced !== undefined) {
        const from = position + entryHeaderBytes
        const bytes = payload.subarray(from, from + header.payloadBytes)
        this.synced({ group: shard, replicaId, header, payload: bytes })
      }
      position += entryHeaderBytes + header.payloadBytes
    }
  }

  #logOf(shard: ShardKey, replicaId: number): SyncedLog {
    let logs = this.#shards.get(shard)
    if (logs === undefined) {
      logs = new Map()
      this.#shards.set(shard, logs)
    }
    let log = logs.get(replicaId)
    if (log === undefined) {
      log = new SyncedLog()
      logs.set(replicaId, log)
    }
    return log
  }

  /**
   * Returns the salt from a WAL file's header, which is synced before the first batch. The header
   * is read through the process's open file, because a fault may have deleted the directory while
   * the process keeps writing and syncing successfully.
   */
  #salt(path: string, number: number): number {
    let salt = this.#salts.get(number)
    if (salt === undefined) {
      const block = new Uint8Array(blockBytes)
      const file = [...this.#disk.open].findLast(([opened]) => opened.path === path)
      file?.[1].readSynced(block, 0)
      const header = decodeWalFileHeader(block)
      salt = typeof header === 'object' ? header.salt : 0
      this.#salts.set(number, salt)
    }
    return salt
  }
}
