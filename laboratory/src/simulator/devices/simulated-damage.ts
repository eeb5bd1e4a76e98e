// Damages a simulated disk: its stored bytes, its file names, or a single read or write. Each damage is
// described by plain JSON, and does nothing if its file is gone. Positions that the description omits are
// random. `flip` and `zero` change synced bytes, which readers do not notice in sectors that have an unsynced
// write. `truncate`, `stale` and `swap` also discard the file's unsynced writes. damageable-files.ts lists the
// possible targets.
import { type SimulatedContent, sectorBytes } from './simulated-content.ts'
import type { SimulatedDisk } from './simulated-disk.ts'
import { FolderNode } from './simulated-tree.ts'

const blockBytes = 4096

export type DiskDamage =
  /** Flips stored bits. By default, it flips one bit anywhere in the written part of the file. */
  | { readonly kind: 'flip'; readonly path: string; readonly at?: number; readonly bits?: number }
  /** Overwrites stored bytes with zeros. By default, it overwrites one block of 4 KiB. */
  | {
      readonly kind: 'zero'
      readonly path: string
      readonly from?: number
      readonly byteLength?: number
    }
  /** Cuts off the end of the file. */
  | { readonly kind: 'truncate'; readonly path: string; readonly to?: number }
  /** Removes the file's name. A process that has the file open can keep using it. */
  | { readonly kind: 'delete'; readonly path: string }
  /** Does no damage, but saves the synced contents for a later `stale`. */
  | { readonly kind: 'remember'; readonly path: string }
  /** Restores the contents that the last `remember` of this path saved. */
  | { readonly kind: 'stale'; readonly path: string }
  /** Exchanges the contents of two files. */
  | { readonly kind: 'swap'; readonly path: string; readonly with: string }
  /** Makes each of the next reads return one wrong bit. The stored bytes stay intact. */
  | { readonly kind: 'flip-read'; readonly path: string; readonly times?: number }
  /** Makes the next read return another block of the same file. The stored bytes stay intact. */
  | { readonly kind: 'misdirect-read'; readonly path: string }
  /** Makes the next write report success but land in another block of the same file. */
  | { readonly kind: 'misdirect'; readonly path: string }
  /** Evicts clean pages, which reveals the writes that a failed fsync lost. Synced bytes stay intact. */
  | { readonly kind: 'drop-cache'; readonly path: string }

/** Describes a damage that took effect, with its range of bytes. */
export interface DamageDone {
  readonly kind: DiskDamage['kind']
  readonly path: string
  readonly from: number
  readonly to: number
}

export class SimulatedDamage {
  /** All damage that has changed bytes or names so far. */
  readonly done: DamageDone[] = []
  readonly #disk: SimulatedDisk
  readonly #purpose: string
  readonly #remembered = new Map<string, Uint8Array>()
  readonly #readsToFlip = new Map<string, number>()
  readonly #misdirected = new Set<string>()
  readonly #readsToMisdirect = new Set<string>()

  constructor(disk: SimulatedDisk) {
    this.#disk = disk
    this.#purpose = `${disk.name}/damage`
  }

  /** Applies a damage. Returns undefined if nothing changed, or if it waits for a read or write. */
  apply(damage: DiskDamage): DamageDone | undefined {
    const content = this.#contentOf(damage.path)
    if (content === undefined) return undefined
    switch (damage.kind) {
      case 'flip':
        return this.#flip(damage, content)
      case 'zero':
        return this.#zero(damage, content)
      case 'truncate':
        return this.#truncate(damage, content)
      case 'delete':
        this.#disk.tree.lose(damage.path)
        return this.#note(damage, 0, content.syncedSize)
      case 'stale':
        return this.#replace(damage, content, this.#remembered.get(damage.path))
      case 'swap':
        return this.#swap(damage, content)
      default:
        return this.#prepare(damage, content)
    }
  }

  /** Cancels all damage that is waiting for a read or a write. */
  forget(): void {
    this.#readsToFlip.clear()
    this.#misdirected.clear()
    this.#readsToMisdirect.clear()
  }

  /** True if some damage is waiting for a read or a write. */
  get pending(): boolean {
    return this.#readsToFlip.size + this.#misdirected.size + this.#readsToMisdirect.size > 0
  }

  /** Returns the position that a read really uses, which differs if the read is misdirected. */
  placeOfRead(path: string, position: number, byteLength: number, size: number): number {
    if (!this.#readsToMisdirect.has(path)) return position
    const blocks = Math.floor(size / blockBytes)
    const turn = 1 + this.#draw(Math.max(blocks - 1, 1))
    const block = (Math.floor(position / blockBytes) + turn) % Math.max(blocks, 1)
    const place = block * blockBytes + (position % blockBytes)
    // A misdirected read must still return as many bytes as were requested.
    if (place === position || place + byteLength > size) return position
    this.#readsToMisdirect.delete(path)
    return place
  }

  /** Flips a bit in the result of a read, if a `flip-read` is pending for the file. */
  ofRead(path: string, into: Uint8Array, bytesRead: number): void {
    const left = this.#readsToFlip.get(path)
    if (left === undefined || bytesRead === 0) return
    if (left === 1) this.#readsToFlip.delete(path)
    else this.#readsToFlip.set(path, left - 1)
    const at = this.#draw(bytesRead)
    into[at] = into[at]! ^ (1 << this.#draw(8))
  }

  /** Returns the position at which a write lands, which differs if the write is misdirected. */
  placeOfWrite(path: string, position: number, byteLength: number, size: number): number {
    if (!this.#misdirected.delete(path)) return position
    const blocks = Math.ceil(size / blockBytes)
    const offset = position % blockBytes
    const block = Math.floor(position / blockBytes)
    const place = (block + 1 + this.#draw(Math.max(blocks - 1, 1))) % Math.max(blocks, 2)
    const landed = place * blockBytes + offset
    // A misdirected write cannot grow the file, because the file system still sets the size correctly.
    if (landed === position || landed + byteLength > size) return position
    this.done.push({ kind: 'misdirect', path, from: position, to: position + byteLength })
    this.done.push({ kind: 'misdirect', path, from: landed, to: landed + byteLength })
    return landed
  }

  #prepare(damage: DiskDamage, content: SimulatedContent): undefined {
    switch (damage.kind) {
      case 'remember':
        this.#remembered.set(damage.path, content.synced())
        return
      case 'flip-read':
        this.#readsToFlip.set(damage.path, damage.times ?? 1)
        return
      case 'misdirect-read':
        this.#readsToMisdirect.add(damage.path)
        return
      case 'misdirect':
        this.#misdirected.add(damage.path)
        return
      case 'drop-cache':
        content.dropCache()
        return
    }
  }

  #flip(
    damage: Extract<DiskDamage, { kind: 'flip' }>,
    content: SimulatedContent,
  ): DamageDone | undefined {
    const written = writtenBytes(content)
    const at = damage.at ?? (written === 0 ? 0 : this.#draw(written))
    if (at >= content.syncedSize) return undefined
    // Each flip hits a different bit, because flipping the same bit twice would undo the damage.
    const bits = Math.min(damage.bits ?? 1, 8 * (content.syncedSize - at))
    const first = this.#draw(8)
    const byteLength = Math.ceil(bits / 8)
    content.damage(at, byteLength, (bytes) => {
      for (let bit = 0; bit < bits; bit += 1) {
        const byte = Math.floor(bit / 8)
        bytes[byte] = bytes[byte]! ^ (1 << ((first + bit) % 8))
      }
    })
    return this.#note(damage, at, at + byteLength)
  }

  #zero(
    damage: Extract<DiskDamage, { kind: 'zero' }>,
    content: SimulatedContent,
  ): DamageDone | undefined {
    const blocks = Math.max(Math.ceil(writtenBytes(content) / blockBytes), 1)
    const from = damage.from ?? this.#draw(blocks) * blockBytes
    const to = Math.min(from + (damage.byteLength ?? blockBytes), content.syncedSize)
    let changed = false
    content.damage(from, to - from, (bytes) => {
      changed = bytes.some((byte) => byte !== 0)
      bytes.fill(0)
    })
    return changed ? this.#note(damage, from, to) : undefined
  }

  #truncate(
    damage: Extract<DiskDamage, { kind: 'truncate' }>,
    content: SimulatedContent,
  ): DamageDone | undefined {
    const bytes = content.synced()
    if (bytes.byteLength === 0) return undefined
    const to = damage.to ?? this.#draw(bytes.byteLength)
    if (to >= bytes.byteLength) return undefined
    content.replace(bytes.subarray(0, to))
    return this.#note(damage, to, bytes.byteLength)
  }

  #swap(
    damage: Extract<DiskDamage, { kind: 'swap' }>,
    content: SimulatedContent,
  ): DamageDone | undefined {
    const other = this.#contentOf(damage.with)
    if (other === undefined || other === content) return undefined
    const bytes = content.synced()
    const done = this.#replace(damage, content, other.synced())
    if (done !== undefined) other.replace(bytes)
    return done
  }

  #replace(
    damage: DiskDamage,
    content: SimulatedContent,
    bytes: Uint8Array | undefined,
  ): DamageDone | undefined {
    if (bytes === undefined || same(bytes, content.synced())) return undefined
    content.replace(bytes)
    return this.#note(damage, 0, bytes.byteLength)
  }

  #note({ kind, path }: DiskDamage, from: number, to: number): DamageDone {
    const done = { kind, path, from, to }
    this.#disk.note(`${kind} ${path} ${from}-${to}`)
    this.done.push(done)
    return done
  }

  /** Finds a file by its synced name, or else by its unsynced name. */
  #contentOf(path: string): SimulatedContent | undefined {
    const { tree } = this.#disk
    const found = tree.findSynced(path) ?? tree.find(path)
    return found instanceof FolderNode ? undefined : found
  }

  #draw(bound: number): number {
    return this.#disk.random.integer(this.#purpose, bound)
  }
}

/**
 * Returns the file's length without trailing sectors of zeros. Random damage is aimed at this part,
 * because most of a WAL file is preallocated and empty.
 */
function writtenBytes(content: SimulatedContent): number {
  const bytes = content.synced()
  const last = bytes.findLastIndex((byte) => byte !== 0)
  return Math.min(Math.ceil((last + 1) / sectorBytes) * sectorBytes, bytes.byteLength)
}

function same(one: Uint8Array, other: Uint8Array): boolean {
  return one.byteLength === other.byteLength && one.every((byte, at) => byte === other[at])
}
