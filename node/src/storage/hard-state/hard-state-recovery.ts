// Reads hard.A and hard.B at start-up, and finds the newest state of each pair of slots. A slot
// that is unreadable in one file is taken from the other, and a lost file is restored from the
// other. B is written only after A is synced, so a torn write cannot affect the same slot in both.
// If a slot is unreadable in both, its replica has lost its term and vote. Any changes that
// recovery requires are written before hard-state.ts takes over the files.

import { QuorateError } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import type { Disk, DiskFile } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import { replaceFileSync } from '../folder/checked-text.ts'
import { replicaName } from '../folder/layout.ts'
import type { WalIdentity } from '../log-files/wal-file.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import {
  checkHardStateHeader,
  encodeHeader,
  encodeSlot,
  extentBytes,
  hardStatePaths,
  letterOf,
  pairBytes,
  type Slot,
  type SlotContent,
  slotAt,
  slotBytes,
  slotPosition,
} from './hard-state-format.ts'

export interface RecoveredPair {
  readonly pair: number
  readonly slot: Slot
}

/** A pair of hard-state slots in which one slot is unreadable in both hard.A and hard.B. */
export interface DamagedPair {
  readonly pair: number
  /**
   * The newest readable state of the pair. The unreadable slot may have held a newer term or vote,
   * on which other replicas have relied.
   */
  readonly known: Slot | undefined
  readonly from: number
  readonly to: number
}

export interface RecoveredHardState {
  /** The open files, A and then B. In `read` mode, missing files are left out. */
  readonly files: readonly DiskFile[]
  readonly pairs: readonly RecoveredPair[]
  readonly damaged: readonly DamagedPair[]
  /** The number of pairs of slots that both files have room for. */
  readonly capacity: number
  /**
   * The contents of hard.A after its header. hard.B is the same, except that some of its slots may hold older states.
   */
  readonly slots: Uint8Array
  /** The number of slots that were unreadable or outdated in one file, and need a repair. */
  readonly mended: number
  /** The files that were restored from the other copy, or whose header was rewritten. */
  readonly repaired: readonly { readonly path: string; readonly reason: string }[]
}

/**
 * The result of reading one slot from one hard-state file. `absent` means that the whole file is missing or unusable.
 */
type FoundSlot = Slot | 'empty' | 'bad' | 'absent'

interface FoundFile {
  readonly path: string
  readonly bytes: Uint8Array
  /** Describes what is wrong with the file as a whole, if anything. */
  readonly fault: string | undefined
  readonly isOther?: boolean
}

/**
 * Discards the contents of hard.A if it has the header of hard.B, or the reverse, because it may be
 * an outdated copy of the other file. If the two files have merely swapped names, both are kept.
 */
function unlessSwapped(found: readonly FoundFile[]): FoundFile[] {
  const swapped = found.every(({ isOther }) => isOther === true)
  const none = new Uint8Array(0)
  return found.map((each) => (each.isOther === true && !swapped ? { ...each, bytes: none } : each))
}

/**
 * Reads both hard-state files, and finds the newest state of each pair of slots. In `write` mode,
 * it also repairs and syncs the files. `read` mode changes nothing.
 */
export function recoverHardStateSync(
  disk: Disk,
  folder: string,
  identity: WalIdentity,
  mode: 'read' | 'write',
): RecoveredHardState {
  const found = unlessSwapped(
    hardStatePaths(folder).map((path, at) => readWhole(disk, path, letterOf(at), identity)),
  )
  const capacity = Math.max(...found.map(({ bytes }) => pairsIn(bytes)))
  const pairs: RecoveredPair[] = []
  const damaged: DamagedPair[] = []
  const repairs: Repair[] = []
  for (let pair = 0; pair < capacity; pair += 1) {
    const slots = withoutStrays(
      [0, 1].map((parity) => found.map(({ bytes }) => foundSlotAt(bytes, pair, parity))),
    )
    const newest = newestOf(slots)
    const parity = damagedParity(slots, newest)
    if (parity !== undefined) {
      const from = slotPosition(pair, parity)
      damaged.push({ pair, known: newest, from, to: from + slotBytes })
      continue
    }
    if (newest !== undefined) pairs.push({ pair, slot: newest })
    collectRepairs(slots, pair, newest, repairs)
  }
  const mended = repairs.length
  const repaired = found.flatMap(({ path, fault }) =>
    fault === undefined ? [] : [{ path, reason: fault }],
  )
  const slots = repairedSlots(found, repairs, capacity)
  if (mode === 'read') {
    const files = found.filter(({ path }) => disk.existsSync(path))
    return {
      files: files.map(({ path }) => disk.openSync(path, 'read')),
      pairs,
      damaged,
      capacity,
      slots,
      mended,
      repaired,
    }
  }
  makeAgainSync(disk, found, identity)
  const files = found.map(({ path }) => disk.openSync(path, 'write'))
  writeRepairsSync(files, repairs)
  const pairsMax = Math.min(...files.map((file) => pairsOfSize(file.sizeSync())))
  return { files, pairs, damaged, capacity: pairsMax, slots, mended, repaired }
}

/** Rewrites each faulty hard-state file. If both are lost, they are created with empty slots for recovery to fill. */
function makeAgainSync(disk: Disk, found: readonly FoundFile[], identity: WalIdentity): void {
  for (const [position, { path, fault, bytes: own }] of found.entries()) {
    if (fault === undefined) continue
    const other = required(found[1 - position], 'there are two hard-state files').bytes
    const source = own.byteLength > 0 ? own : other
    const bytes = new Uint8Array(Math.max(source.byteLength, blockBytes + extentBytes))
    bytes.set(source)
    bytes.set(encodeHeader(letterOf(position), identity))
    replaceFileSync(disk, path, bytes)
  }
}

interface Repair {
  /** 0 for hard.A, and 1 for hard.B. */
  readonly file: number
  readonly bytes: Uint8Array
  readonly position: number
}

/** Returns the contents that hard.A will have after its header, once it is restored and repaired. */
function repairedSlots(
  found: readonly FoundFile[],
  repairs: readonly Repair[],
  capacity: number,
): Uint8Array {
  const source =
    found.find(({ bytes }) => bytes.byteLength > 0)?.bytes ?? new Uint8Array(blockBytes)
  const slots = new Uint8Array(capacity * pairBytes)
  slots.set(source.subarray(blockBytes, blockBytes + slots.byteLength))
  for (const { file, bytes, position } of repairs)
    if (file === 0) slots.set(bytes, position - blockBytes)
  return slots
}

function writeRepairsSync(files: readonly DiskFile[], repairs: readonly Repair[]): void {
  files.forEach((file, at) => {
    for (const repair of repairs)
      if (repair.file === at) file.writeSync(repair.bytes, repair.position)
    // Sync even without repairs, because what was read may have been only in the page cache.
    file.syncSync()
  })
}

/**
 * Marks as `bad` the slots that a misdirected disk write put in the wrong place. Such a slot is
 * intact and may appear to be the newest, but it names a different replica than the other slots of
 * its pair, which are consistent with each other.
 */
function withoutStrays(
  slots: readonly (readonly FoundSlot[])[],
): readonly (readonly FoundSlot[])[] {
  const all = slots.flat().filter((slot) => typeof slot === 'object')
  // A slot is linked if both files have it, or if it precedes or follows another slot.
  const isLinked = (slot: Slot): boolean =>
    all.some((other) => follows(slot, other) || follows(other, slot)) ||
    all.filter(({ crc }) => crc === slot.crc).length > 1
  const linked = all.filter(isLinked)
  const names = new Set(linked.map(nameOf))
  if (names.size === 0) return slots
  const isStray = (slot: FoundSlot): boolean =>
    typeof slot === 'object' && !linked.includes(slot) && !names.has(nameOf(slot))
  return slots.map((copies) => copies.map((slot) => (isStray(slot) ? 'bad' : slot)))
}

function follows(slot: Slot, before: Slot): boolean {
  return slot.sequence === before.sequence + 1 && slot.previousCrc === before.crc
}

function nameOf({ content }: Slot): string {
  if (content.kind === 'node' || content.kind === 'free') return content.kind
  const { shard, replicaId } = content.kind === 'replica' ? content.record : content
  return replicaName({ shard, replicaId })
}

/**
 * Returns the newest readable state of a pair. The argument is indexed as `slots[parity][file]`.
 */
function newestOf(slots: readonly (readonly FoundSlot[])[]): Slot | undefined {
  let newest: Slot | undefined
  for (const slot of slots.flat()) {
    if (typeof slot === 'string') continue
    if (newest === undefined || slot.sequence > newest.sequence) newest = slot
  }
  return newest
}

/**
 * Returns which slot of a pair (0 or 1) was written but is readable in neither file, or undefined
 * if there is no such slot.
 */
function damagedParity(
  slots: readonly (readonly FoundSlot[])[],
  newest: Slot | undefined,
): number | undefined {
  for (const [parity, copies] of slots.entries()) {
    const there = copies.filter((slot) => slot !== 'absent')
    if (there.length > 0 && there.every((slot) => slot === 'bad')) return parity
    // Writes alternate between two slots. After the second write, an empty slot therefore means damage.
    const inUse = (newest?.sequence ?? 0) > 1
    if (inUse && copies.every((slot) => typeof slot === 'string')) return parity
  }
  return undefined
}

function collectRepairs(
  slots: readonly (readonly FoundSlot[])[],
  pair: number,
  newest: Slot | undefined,
  repairs: Repair[],
): void {
  for (const [parity, copies] of slots.entries()) {
    for (const [file, slot] of copies.entries()) {
      const position = slotPosition(pair, parity)
      const holdsNewest = newest !== undefined && newest.sequence % 2 === parity
      if (holdsNewest) {
        if (typeof slot === 'object' && slot.sequence === newest.sequence) continue
        repairs.push({ file, bytes: encodeOf(newest), position })
      } else if (slot === 'bad' || slot === 'empty') {
        // Restore the older slot too. Otherwise the pair would appear damaged after the next torn write.
        const other = copies.find((copy) => typeof copy === 'object')
        if (other !== undefined) repairs.push({ file, bytes: encodeOf(other), position })
        else if (slot === 'bad') repairs.push({ file, bytes: new Uint8Array(slotBytes), position })
      }
    }
  }
}

function encodeOf({ sequence, previousCrc, content }: Slot): Uint8Array {
  return encodeSlot(sequence, previousCrc, content).bytes
}

function readWhole(disk: Disk, path: string, letter: 'A' | 'B', identity: WalIdentity): FoundFile {
  const lost = (fault: string): FoundFile => ({ path, bytes: new Uint8Array(0), fault })
  if (!disk.existsSync(path)) return lost('the file is missing')
  const file = disk.openSync(path, 'read')
  const whole = new Uint8Array(file.sizeSync())
  const bytes = whole.subarray(0, readBytesSync(file, whole, 0))
  file.close()
  if (bytes.byteLength < blockBytes + pairBytes)
    return lost(`only ${bytes.byteLength} bytes are left`)
  const fault = checkHardStateHeader(bytes.subarray(0, blockBytes), letter, identity)
  if (fault === 'version') throw new QuorateError('QUORATE_FORMAT_VERSION', path)
  if (fault === 'foreign') return lost('it belongs to another node')
  if (fault === 'letter') {
    return {
      path,
      bytes,
      fault: 'its header belongs to the other one of hard.A and hard.B',
      isOther: true,
    }
  }
  // A damaged header does not invalidate the slots, because each has its own CRC.
  return { path, bytes, fault: fault === undefined ? undefined : `bytes 0..${blockBytes}` }
}

function pairsIn(bytes: Uint8Array): number {
  return pairsOfSize(bytes.byteLength)
}

function pairsOfSize(size: number): number {
  return Math.max(Math.floor((size - blockBytes) / pairBytes), 0)
}

/** Decodes a slot. Returns `absent` if the file is lost, and `empty` if the file is too short. */
function foundSlotAt(bytes: Uint8Array, pair: number, parity: number): FoundSlot {
  return bytes.byteLength === 0 ? 'absent' : slotAt(bytes, pair, parity)
}

/**
 * Writes the changes that recovery requires to the hard-state files, before any replica starts. It
 * frees the slots of dropped replicas, raises terms, and records unknown tails and lost replicas.
 * As always, hard.A is synced before hard.B is written.
 */
export function settleHardStateSync(
  hard: RecoveredHardState,
  contents: ReadonlyMap<number, SlotContent>,
): RecoveredHardState {
  if (contents.size === 0) return hard
  const known = new Map(hard.pairs.map(({ pair, slot }) => [pair, slot]))
  for (const { pair, known: slot } of hard.damaged) if (slot !== undefined) known.set(pair, slot)
  const damaged = new Set(hard.damaged.map(({ pair }) => pair))
  const writes: { pair: number; slot: Slot; bytes: Uint8Array }[] = []
  for (const [pair, content] of contents) {
    // Write both slots of a damaged pair, so that neither stays unreadable.
    for (let count = damaged.has(pair) ? 2 : 1; count > 0; count -= 1) {
      const before = known.get(pair)
      const sequence = (before?.sequence ?? 0) + 1
      const previousCrc = before?.crc ?? 0
      const { bytes, crc } = encodeSlot(sequence, previousCrc, content)
      const slot = { sequence, previousCrc, content, crc }
      known.set(pair, slot)
      writes.push({ pair, slot, bytes })
    }
  }
  for (const file of hard.files) {
    for (const { pair, slot, bytes } of writes) {
      file.writeSync(bytes, slotPosition(pair, slot.sequence))
    }
    file.syncSync()
  }
  const pairs = [...known].map(([pair, slot]) => ({ pair, slot }))
  const left = hard.damaged.filter(({ pair }) => !contents.has(pair))
  const capacity = Math.max(hard.capacity, ...pairs.map(({ pair }) => pair + 1))
  const slots = new Uint8Array(Math.max(hard.slots.byteLength, capacity * pairBytes))
  slots.set(hard.slots)
  for (const { pair, slot, bytes } of writes) {
    slots.set(bytes, slotPosition(pair, slot.sequence) - blockBytes)
  }
  return { ...hard, pairs, damaged: left, capacity, slots }
}
