// Tracks which entries have been synced on a simulated node's disk. It is the oracle for the rule
// that a quorum of disks holds an entry before it is acknowledged. It listens to durable
// writes of the WAL and of segments, so lookups are cheap, and `reload` rereads the synced files after a restart. An entry
// that is damaged later still counts, because it was synced.

import { replicaFolder, segmentPath } from '@quorate/node/storage/folder/layout'
import { parseChainText, sameChain } from '@quorate/node/storage/log/chain'
import {
  decodeEntryHeader,
  type EntryHeader,
  entryHeaderBytes,
} from '@quorate/node/storage/log/entry-format'
import { type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { indexBlockType } from '@quorate/node/storage/log-files/segment-format'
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
  /** The synced appends to each segment file to which the WAL may still refer, oldest first. */
  readonly #appends = new Map<string, { readonly position: number; readonly bytes: Uint8Array }[]>()

  /** `folder` is the node's data directory on the disk. */
  constructor(disk: SimulatedDisk, folder: string) {
    this.#disk = disk
    this.#folder = folder
    this.#prefix = `${folder}/wal/`
    disk.onSynced((path, position, bytes) => {
      if (path.startsWith(this.#prefix)) this.#written(path, bytes)
      else if (path.includes('/seg-') && isAppend(position, bytes)) {
        const earlier = (this.#appends.get(path) ?? []).filter((each) => each.position < position)
        this.#appends.set(path, [...earlier, { position, bytes: bytes.slice() }])
      }
    })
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
    this.#appends.clear()
    const intact = intactCopies(syncedImage(this.#disk), this.#folder)
    for (const replica of intact.replicas.values()) {
      const log = this.#logOf(replica.key, replica.replicaId)
      for (const [index, chain] of replica.entries) log.set(index, parseChainText(chain)!)
    }
    return intact
  }

  #written(path: string, bytes: Uint8Array): void {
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

  #play(record: DirectoryRecord, batch: Uint8Array): void {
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
    if (record.kind !== RecordKind.append && record.kind !== RecordKind.reference) return
    if (!record.copied) log.cutAfter(record.index - 1)
    const payload =
      record.kind === RecordKind.append ? batch.subarray(record.position) : this.#referenced(record)
    const view = viewOf(payload)
    let position = 0
    for (let count = 0; count < record.count && position < payload.byteLength; count += 1) {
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

  /** Returns the bytes of a reference. They are empty unless they were synced before the reference. */
  #referenced({ shard, replicaId, segmentIndex, position }: DirectoryRecord): Uint8Array {
    const path = segmentPath(replicaFolder(this.#folder, shardKey(shard), replicaId), segmentIndex)
    const appends = this.#appends.get(path) ?? []
    appends.splice(
      0,
      appends.findLastIndex((each) => each.position <= position),
    )
    const [append] = appends
    if (append === undefined || append.position > position) return new Uint8Array(0)
    return append.bytes.subarray(position - append.position)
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

/** Returns true if a write to a segment consists of whole entries and the index block of an append, which a move's does not. */
function isAppend(position: number, bytes: Uint8Array): boolean {
  const view = viewOf(bytes)
  for (let at = position === 0 ? blockBytes : 0; at + entryHeaderBytes <= bytes.byteLength;) {
    const header = decodeEntryHeader(view, at)
    if (header === undefined) return false
    if (header.type === indexBlockType) return header.baseOffset >= 0
    at += header.sizeBytes
  }
  return false
}
