// Holds the bytes of one simulated file in two versions: the page cache, which readers see, and the
// synced bytes, which survive a power loss. It also tracks the dirty sectors and their older
// unsynced versions, because a power loss may leave any one version of each sector.
import type { Random } from '@quorate/actors'
import { SparseBytes } from './sparse-bytes.ts'

export const sectorBytes = 512
/** The maximum number of older versions of a dirty sector that a power loss may bring back. */
const olderMax = 2

interface Version {
  readonly bytes: Uint8Array
  readonly sequence: number
}

interface Dirty {
  /** The sequence number of the write that produced the cached contents. */
  sequence: number
  /** The versions that later unsynced writes replaced, oldest first, or undefined if there are none. */
  older: Version[] | undefined
}

export class SimulatedContent {
  #cache = new SparseBytes()
  #synced = new SparseBytes()
  #dirty = new Map<number, Dirty>()
  #size = 0
  #syncedSize = 0

  get size(): number {
    return this.#size
  }

  /** Returns a copy of the bytes that would survive any power loss. */
  synced(): Uint8Array {
    return this.#synced.slice(0, this.#syncedSize)
  }

  get syncedSize(): number {
    return this.#syncedSize
  }

  read(into: Uint8Array, position: number): number {
    return copyOut(this.#cache, this.#size, into, position)
  }

  readSynced(into: Uint8Array, position: number): number {
    return copyOut(this.#synced, this.#syncedSize, into, position)
  }

  /** Writes into the page cache. `sequence` orders writes relative to syncs. */
  write(bytes: Uint8Array, position: number, sequence: number): void {
    if (bytes.byteLength === 0) return
    const end = position + bytes.byteLength
    const last = sectorOf(end - 1)
    for (let sector = sectorOf(position); sector <= last; sector += 1) {
      this.#markDirty(sector, sequence)
    }
    this.#cache.write(bytes, position)
    this.#size = Math.max(this.#size, end)
  }

  /** Makes all writes up to `sequence` durable. Later writes stay unsynced. */
  sync(sequence: number): void {
    // The sectors of one write are consecutive, so they are collected into a range and copied
    // together.
    let runStart = 0
    let runEnd = 0
    for (const [sector, dirty] of this.#dirty) {
      if (dirty.sequence > sequence) {
        this.#settleOlder(sector, dirty, sequence)
        continue
      }
      this.#dirty.delete(sector)
      if (sector !== runEnd) {
        this.#settle(runStart, runEnd)
        runStart = sector
      }
      runEnd = sector + 1
    }
    this.#settle(runStart, runEnd)
    this.#syncedSize = Math.max(this.#syncedSize, this.#size)
  }

  /** Writes and syncs in one step. Only the sectors of this range become durable. */
  writeDurable(bytes: Uint8Array, position: number): void {
    if (bytes.byteLength === 0) return
    const end = position + bytes.byteLength
    this.#cache.write(bytes, position)
    this.#size = Math.max(this.#size, end)
    const first = sectorOf(position)
    const last = sectorOf(end - 1)
    if (this.#dirty.size > 0) {
      for (let sector = first; sector <= last; sector += 1) this.#dirty.delete(sector)
    }
    this.#settle(first, last + 1)
    this.#syncedSize = Math.max(this.#syncedSize, end)
  }

  /**
   * Marks dirty pages as clean without writing them, as the kernel does after a failed fsync. Their
   * contents are lost when the cache is dropped.
   */
  forgetDirty(): void {
    this.#dirty.clear()
  }

  /** Evicts the clean pages, as under memory pressure, so that reads return the synced bytes. */
  dropCache(): void {
    const sectors = Math.ceil(this.#size / sectorBytes)
    for (let sector = 0; sector < sectors; sector += 1) {
      if (!this.#dirty.has(sector)) this.#cacheSynced(sector)
    }
  }

  /** Damages synced bytes. Readers see the damage, except in sectors that an unsynced write covers. */
  damage(position: number, byteLength: number, change: (bytes: Uint8Array) => void): void {
    const end = Math.min(position + byteLength, this.#syncedSize)
    if (end <= position) return
    change(this.#synced.view(position, end))
    const last = sectorOf(end - 1)
    for (let sector = sectorOf(position); sector <= last; sector += 1) {
      if (!this.#dirty.has(sector)) this.#cacheSynced(sector)
    }
  }

  /** Replaces both the cached and the synced contents, and forgets all unsynced writes. */
  replace(bytes: Uint8Array): void {
    this.#cache = new SparseBytes(bytes)
    this.#synced = new SparseBytes(bytes)
    this.#dirty = new Map()
    this.#size = bytes.byteLength
    this.#syncedSize = bytes.byteLength
  }

  /** Simulates a power loss. Each dirty sector keeps its latest, an older or its synced version. */
  losePower(random: Random, purpose: string, survivePercent: number): void {
    const size = this.#survivingSize(random, purpose, survivePercent)
    for (const [sector, dirty] of this.#dirty) {
      if (sector * sectorBytes >= size) continue
      if (random.integer(purpose, 100) >= survivePercent) continue
      const older = dirty.older ?? []
      const versions = [...older.map(({ bytes }) => bytes), this.#cached(sector)]
      this.#setSynced(sector, versions[random.integer(purpose, versions.length)]!)
    }
    this.#syncedSize = size
    this.#synced.clearFrom(size)
    this.#cache = this.#synced.clone()
    this.#size = size
    this.#dirty = new Map()
  }

  #survivingSize(random: Random, purpose: string, survivePercent: number): number {
    const grownBy = this.#size - this.#syncedSize
    if (grownBy <= 0 || random.integer(purpose, 100) >= survivePercent) return this.#syncedSize
    return this.#syncedSize + random.integer(purpose, grownBy + 1)
  }

  #markDirty(sector: number, sequence: number): void {
    const dirty = this.#dirty.get(sector)
    if (dirty === undefined) {
      this.#dirty.set(sector, { sequence, older: undefined })
      return
    }
    const version = { bytes: this.#cached(sector), sequence: dirty.sequence }
    dirty.sequence = sequence
    if (dirty.older === undefined) dirty.older = [version]
    else if (dirty.older.push(version) > olderMax) dirty.older.shift()
  }

  /**
   * Handles a sector that was written again after a sync began. Only its newest version from before
   * the sync, whose number is `sequence`, becomes durable.
   */
  #settleOlder(sector: number, { older = [] }: Dirty, sequence: number): void {
    const settled = older.findLastIndex((version) => version.sequence <= sequence)
    if (settled === -1) return
    this.#setSynced(sector, older[settled]!.bytes)
    older.splice(0, settled + 1)
  }

  /**
   * Copies the sectors from `first` up to, but not including, `end` from the cache to the synced
   * bytes.
   */
  #settle(first: number, end: number): void {
    this.#synced.copyFrom(this.#cache, first * sectorBytes, end * sectorBytes)
  }

  #cached(sector: number): Uint8Array {
    return this.#cache.slice(sector * sectorBytes, (sector + 1) * sectorBytes)
  }

  #cacheSynced(sector: number): void {
    const from = sector * sectorBytes
    const to = Math.min(from + sectorBytes, this.#size)
    this.#cache.copyFrom(this.#synced, from, to)
  }

  #setSynced(sector: number, bytes: Uint8Array): void {
    this.#synced.write(bytes, sector * sectorBytes)
  }
}

function sectorOf(position: number): number {
  return Math.floor(position / sectorBytes)
}

function copyOut(from: SparseBytes, size: number, into: Uint8Array, position: number): number {
  const length = Math.max(Math.min(into.byteLength, size - position), 0)
  from.read(into.subarray(0, length), position)
  return length
}
