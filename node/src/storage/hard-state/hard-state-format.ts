// The format of the hard-state files. hard.A and hard.B hold the same pairs of 512-byte slots: one
// pair for each replica on the node, and pair 0 for the node itself. A change overwrites the older
// slot of its pair, first in A and, once A is synced, in B. The layout is in
// docs/reference/storage-format.md. hard-state.ts writes the files, and hard-state-recovery.ts
// reads them.
import { crc32c, readUint64, viewOf, writeUint64 } from '@quorate/protocol'
import type { Configuration, HardState } from '@quorate/raft'
import type { Disk } from '../disk/disk.ts'
import { writeNewFileSync } from '../folder/checked-text.ts'
import { formatVersion } from '../folder/layout.ts'
import type { ShardId } from '../log/log-entry.ts'
import type { WalIdentity } from '../log-files/wal-file.ts'
import { blockBytes, readHex, writeHex } from '../log-files/wal-format.ts'

export const slotBytes = 512
const emptySlot = new Uint8Array(slotBytes)
export const pairBytes = 2 * slotBytes
/**
 * The hard-state files grow by this many pairs of slots at a time. The new space is filled with
 * zeros before it is used.
 */
export const pairsPerExtent = 64
export const extentBytes = pairsPerExtent * pairBytes
export const nodePair = 0

const headerMagic = 0x5148_5244
const slotMagic = 0x5148_534c
const membersFrom = 88
const membersMax = (slotBytes - membersFrom) / 8
const tailUnknownFlag = 1

export interface HardStateRecord {
  readonly shard: ShardId
  readonly replicaId: number
  readonly hardState: HardState
  readonly configuration: Configuration
  /** The index of the entry that set the configuration, or 0 for the initial configuration. */
  readonly configurationIndex: number
  readonly configurationTerm: number
  /** True if acknowledged entries may be missing from the end of the log. */
  readonly tailUnknown: boolean
}

export type SlotContent =
  | { readonly kind: 'replica'; readonly record: HardStateRecord }
  /** The replica was dropped, so its pair of slots can be reused for another replica. */
  | { readonly kind: 'free' }
  /** The replica has lost its term and vote. It never runs again, but keeps its pair of slots until it is dropped. */
  | { readonly kind: 'amnesiac'; readonly shard: ShardId; readonly replicaId: number }
  | { readonly kind: 'node'; readonly executedIndex: number }

export interface Slot {
  /**
   * Increases by one with each write to the pair of slots. Even numbers go into the first slot, and
   * odd numbers into the second.
   */
  readonly sequence: number
  /** The CRC of the slot with the previous sequence number, which links the two states. */
  readonly previousCrc: number
  readonly content: SlotContent
  readonly crc: number
}

const kinds = { replica: 1, free: 2, node: 3, amnesiac: 4 } as const

export function hardStatePaths(folder: string): readonly [string, string] {
  return [`${folder}/hard.A`, `${folder}/hard.B`]
}

/** The term and the vote are stored in two files, A and B. Returns which of them has this index in `hardStatePaths`. */
export function letterOf(position: number): 'A' | 'B' {
  return position === 0 ? 'A' : 'B'
}

export function slotPosition(pair: number, sequence: number): number {
  return blockBytes + pair * pairBytes + (sequence % 2) * slotBytes
}

export function encodeSlot(
  sequence: number,
  previousCrc: number,
  content: SlotContent,
): { bytes: Uint8Array; crc: number } {
  const bytes = new Uint8Array(slotBytes)
  const view = viewOf(bytes)
  view.setUint32(0, slotMagic)
  view.setUint8(8, kinds[content.kind])
  view.setUint32(12, previousCrc)
  writeUint64(view, 16, sequence)
  if (content.kind === 'node') writeUint64(view, 64, content.executedIndex)
  if (content.kind === 'replica') writeReplica(view, content.record)
  if (content.kind === 'amnesiac') writeName(view, content)
  const crc = crc32c(bytes.subarray(8))
  view.setUint32(4, crc)
  return { bytes, crc }
}

interface ReplicaName {
  readonly shard: ShardId
  readonly replicaId: number
}

function writeName(view: DataView, { shard, replicaId }: ReplicaName): void {
  writeUint64(view, 24, shard.topicId)
  view.setUint32(32, shard.partition)
  writeUint64(view, 40, replicaId)
}

function readName(view: DataView): ReplicaName {
  const shard = { topicId: readUint64(view, 24), partition: view.getUint32(32) }
  return { shard, replicaId: readUint64(view, 40) }
}

function writeReplica(view: DataView, record: HardStateRecord): void {
  const { voters, outgoing = [], learners = [] } = record.configuration
  const members = [...voters, ...outgoing, ...learners]
  if (members.length > membersMax) throw new Error(`${members.length} members do not fit`)
  writeName(view, record)
  view.setUint8(9, outgoing.length)
  view.setUint8(10, learners.length)
  view.setUint8(11, record.tailUnknown ? tailUnknownFlag : 0)
  view.setUint32(36, voters.length)
  writeUint64(view, 48, record.hardState.term)
  writeUint64(view, 56, record.hardState.votedFor)
  writeUint64(view, 72, record.configurationIndex)
  writeUint64(view, 80, record.configurationTerm)
  members.forEach((member, position) => {
    writeUint64(view, membersFrom + position * 8, member)
  })
}

/** Returns `empty` for a slot that is all zeros, and `bad` for one that is torn or damaged. */
export function decodeSlot(bytes: Uint8Array): Slot | 'empty' | 'bad' {
  if (bytes[0] === 0 && Buffer.compare(bytes, emptySlot) === 0) return 'empty'
  const view = viewOf(bytes)
  const crc = crc32c(bytes.subarray(8, slotBytes))
  if (view.getUint32(0) !== slotMagic || view.getUint32(4) !== crc) return 'bad'
  const content = decodeContent(view)
  if (content === undefined) return 'bad'
  return { sequence: readUint64(view, 16), previousCrc: view.getUint32(12), content, crc }
}

function decodeContent(view: DataView): SlotContent | undefined {
  switch (view.getUint8(8)) {
    case kinds.free:
      return { kind: 'free' }
    case kinds.node:
      return { kind: 'node', executedIndex: readUint64(view, 64) }
    case kinds.replica:
      return { kind: 'replica', record: readReplica(view) }
    case kinds.amnesiac:
      return { kind: 'amnesiac', ...readName(view) }
    default:
      return undefined
  }
}

function readReplica(view: DataView): HardStateRecord {
  const counts = [view.getUint32(36), view.getUint8(9), view.getUint8(10)] as const
  let position = membersFrom
  const [voters, outgoing, learners] = counts.map((count) => {
    const members: number[] = []
    for (let each = 0; each < count && position < slotBytes; each += 1, position += 8) {
      members.push(readUint64(view, position))
    }
    return members
  }) as [number[], number[], number[]]
  return {
    ...readName(view),
    hardState: { term: readUint64(view, 48), votedFor: readUint64(view, 56) },
    configuration: {
      voters,
      ...(outgoing.length === 0 ? {} : { outgoing }),
      ...(learners.length === 0 ? {} : { learners }),
    },
    configurationIndex: readUint64(view, 72),
    configurationTerm: readUint64(view, 80),
    tailUnknown: (view.getUint8(11) & tailUnknownFlag) !== 0,
  }
}

export function encodeHeader(letter: 'A' | 'B', identity: WalIdentity): Uint8Array {
  const block = new Uint8Array(blockBytes)
  const view = viewOf(block)
  view.setUint32(0, headerMagic)
  view.setUint32(8, formatVersion)
  view.setUint8(12, letter.charCodeAt(0))
  writeHex(view, 16, identity.clusterId)
  writeHex(view, 24, identity.incarnation)
  view.setUint32(4, crc32c(block.subarray(8)))
  return block
}

/**
 * What can be wrong with the header of a hard-state file. `foreign` means that it belongs to
 * another node, and `letter` that hard.A has the header of hard.B or the reverse.
 */
export type HeaderFault = 'unreadable' | 'version' | 'foreign' | 'letter'

export function checkHardStateHeader(
  block: Uint8Array,
  letter: 'A' | 'B',
  identity: WalIdentity,
): HeaderFault | undefined {
  const view = viewOf(block)
  if (view.getUint32(0) !== headerMagic || view.getUint32(4) !== crc32c(block.subarray(8))) {
    return 'unreadable'
  }
  if (view.getUint32(8) !== formatVersion) return 'version'
  const same =
    readHex(view, 16) === identity.clusterId && readHex(view, 24) === identity.incarnation
  if (!same) return 'foreign'
  return view.getUint8(12) === letter.charCodeAt(0) ? undefined : 'letter'
}

/**
 * Creates hard.A and hard.B, with one pair of slots for the node, followed by one for each initial replica.
 * `executedIndex` is the metadata index up to which `records` has all the replicas that are assigned to the node.
 */
export function formatHardStateSync(
  disk: Disk,
  folder: string,
  identity: WalIdentity,
  records: readonly HardStateRecord[],
  executedIndex = 0,
): void {
  const contents: SlotContent[] = [
    { kind: 'node', executedIndex },
    ...records.map((record) => ({ kind: 'replica' as const, record })),
  ]
  const extents = Math.ceil(contents.length / pairsPerExtent)
  hardStatePaths(folder).forEach((path, position) => {
    const bytes = new Uint8Array(blockBytes + extents * extentBytes)
    bytes.set(encodeHeader(letterOf(position), identity))
    contents.forEach((content, pair) => {
      bytes.set(encodeSlot(1, 0, content).bytes, slotPosition(pair, 1))
    })
    writeNewFileSync(disk, path, bytes)
  })
}

/** Decodes one slot of a file. A slot beyond the end of the file is empty. */
export function slotAt(bytes: Uint8Array, pair: number, parity: number): Slot | 'empty' | 'bad' {
  const position = slotPosition(pair, parity)
  if (position + slotBytes > bytes.byteLength) return 'empty'
  return decodeSlot(bytes.subarray(position, position + slotBytes))
}
