// Verifies the files of a stopped node from end to end: each copy of the identity, manifest and
// hard state, and the WAL, segments and checkpoints. It reports the state of each byte range, and
// the state in which start-up would find each replica. It changes nothing, and the caller must hold
// the data lock. cli/src/server/storage.ts prints the result.

import { QuorateError } from '@quorate/protocol'
import { accessLevel } from '../../limits/level.ts'
import { checkCheckpointSync } from '../checkpoints/checkpoint-file.ts'
import { type Disk, DiskError, quorateErrorOf } from '../disk/disk.ts'
import { accessPath, readAccessSync } from '../folder/access-file.ts'
import { decodeCheckedText, readFileSync } from '../folder/checked-text.ts'
import { identityPaths, isFounder } from '../folder/identity.ts'
import { checkpointIndexOf, checkpointPath } from '../folder/layout.ts'
import { decodeManifest, manifestPaths } from '../folder/manifest.ts'
import { decodeSecrets, isInStep, secretPaths } from '../folder/secret.ts'
import type { LostReplica } from '../hard-state/amnesia.ts'
import {
  checkHardStateHeader,
  hardStatePaths,
  pairBytes,
  type Slot,
  slotAt,
  slotBytes,
  slotPosition,
} from '../hard-state/hard-state-format.ts'
import { type ShardKey, shardKey } from '../log/log-entry.ts'
import type { Segment, SegmentOwner } from '../log-files/segment.ts'
import type { WalIdentity } from '../log-files/wal-file.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import { type RecoveredStore, readStoreSync } from '../recovery/recovery.ts'
import type { RecoveredReplica } from '../recovery/replica-recovery.ts'
import { SegmentCheck } from '../segments/segment-check.ts'

export type RangeState =
  | 'good'
  /** A write that a crash may have interrupted. It does not count as damage. */
  | 'torn'
  | 'damaged'
  | 'missing'

export interface VerifiedRange {
  readonly kind:
    | 'identity'
    | 'secret'
    | 'access'
    | 'manifest'
    | 'hard-state'
    | 'wal'
    | 'segment'
    | 'checkpoint'
    | 'folder'
  readonly file: string
  readonly from: number
  readonly to: number
  readonly state: RangeState
  readonly shard?: ShardKey
  readonly replicaId?: number
  readonly firstIndex?: number
  readonly lastIndex?: number
  readonly detail?: string
}

/**
 * The state in which start-up would find a replica. `damaged` means that some of its files are
 * damaged, but no log entry is lost.
 */
export type VerifiedState = 'clean' | 'damaged' | 'holes' | 'unknown-tail' | 'amnesiac'

export interface VerifiedShard {
  readonly group: ShardKey
  readonly replicaId: number
  readonly state: VerifiedState
  readonly firstIndex: number
  readonly lastIndex: number
  readonly damagedEntries: number
}

export interface Verification {
  /** The node's id, or undefined if start-up would refuse the directory as damaged. */
  readonly nodeId: string | undefined
  readonly clean: boolean
  readonly ranges: readonly VerifiedRange[]
  readonly shards: readonly VerifiedShard[]
}

const readBytes = 256 * 1024

/**
 * Verifies all files in the data directory of a stopped node. Throws QUORATE_DATA_NOT_FORMATTED,
 * QUORATE_DATA_FOREIGN or QUORATE_FORMAT_VERSION if it cannot use the directory, and
 * QUORATE_STORAGE_FAILED if, for example, a file cannot be opened. Bytes that the device cannot
 * read are reported as damage.
 */
export function verifyStorage(disk: Disk, folder: string): Verification {
  try {
    return verify(disk, folder)
  } catch (error) {
    throw quorateErrorOf(error)
  }
}

function verify(disk: Disk, folder: string): Verification {
  const ranges: VerifiedRange[] = []
  const store = readStore(disk, folder, ranges)
  ranges.push(...copies(disk, folder))
  ranges.push(...verifyHardState(disk, folder, store?.identity))
  const shards: VerifiedShard[] = []
  if (store !== undefined) {
    ranges.push(...accessRanges(disk, folder, store), ...walRanges(store))
    for (const replica of store.replicas) {
      const found = replicaRanges(disk, store, replica)
      ranges.push(...found)
      shards.push(shardOf(replica, found))
    }
    shards.push(...store.lost.map(amnesiac))
  }
  const runs = shards.every(({ state }) => state !== 'unknown-tail' && state !== 'amnesiac')
  const clean = runs && ranges.every(({ state }) => state === 'good' || state === 'torn')
  return { nodeId: store?.identity.nodeId, clean, ranges, shards }
}

/** Reads the directory as start-up does. Returns undefined if start-up would refuse it as damaged. */
function readStore(
  disk: Disk,
  folder: string,
  ranges: VerifiedRange[],
): RecoveredStore | undefined {
  try {
    const store = readStoreSync(disk, folder, 'read')
    for (const file of store.hard.files) file.close()
    for (const { file } of store.wal.files) file.close()
    return store
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'QUORATE_STORAGE_DAMAGED') throw error
    const detail = error.message
    ranges.push({ kind: 'folder', file: folder, from: 0, to: 0, state: 'damaged', detail })
    return undefined
  }
}

/**
 * Checks both copies of the identity, the secret and the manifest. Start-up needs only
 * one good copy of each, and repairs the other from it.
 */
function copies(disk: Disk, folder: string): VerifiedRange[] {
  const text = (
    kind: 'identity' | 'secret' | 'manifest',
    file: string,
    whole: (b: Uint8Array) => boolean,
  ) => {
    const bytes = readFileSync(disk, file)
    if (bytes === undefined) return { kind, file, from: 0, to: 0, state: 'missing' } as const
    const state = whole(bytes) ? 'good' : 'damaged'
    return { kind, file, from: 0, to: bytes.byteLength, state } as const
  }
  const checkedSecrets = decodeSecrets(readFileSync(disk, secretPaths(folder)[1]), 1)
  return [
    ...identityPaths(folder).map((path) =>
      text('identity', path, (bytes) => decodeCheckedText(bytes) !== undefined),
    ),
    ...secretPaths(folder).map((path, position) =>
      text('secret', path, (bytes) => {
        const secrets = decodeSecrets(bytes, position)
        return secrets !== undefined && isInStep(secrets, checkedSecrets ?? secrets)
      }),
    ),
    ...manifestPaths(folder).map((path) =>
      text('manifest', path, (bytes) => decodeManifest(bytes, path) !== undefined),
    ),
  ]
}

/** Checks the file `access`. An added or replaced node may lack it, because it has none until it has caught up. */
function accessRanges(disk: Disk, folder: string, { identity }: RecoveredStore): VerifiedRange[] {
  const place = { kind: 'access', file: accessPath(folder), from: 0 } as const
  const found = readAccessSync(disk, folder, identity.clusterId)
  if (found !== 'missing') {
    return [{ ...place, to: sizeOf(disk, place.file), state: found === 'damaged' ? found : 'good' }]
  }
  const isExpected = identity.formatVersion >= accessLevel && isFounder(identity)
  return isExpected ? [{ ...place, to: 0, state: found }] : []
}

function walRanges({ wal, replicas }: RecoveredStore): VerifiedRange[] {
  const kind = 'wal'
  const torn = wal.events
    .filter(({ event }) => event === 'wal.tail-dropped')
    .map(({ file, from, to, reason }): VerifiedRange => {
      const place = { file: String(file), from: Number(from), to: Number(to) }
      return { kind, ...place, state: 'torn', detail: String(reason) }
    })
  const damaged = wal.files.flatMap(({ path, cutAt, sizeBytes, isHeaderRead }) => {
    const ranges: VerifiedRange[] = []
    const place = { kind, file: path, state: 'damaged' } as const
    if (!isHeaderRead) ranges.push({ ...place, from: 0, to: blockBytes, detail: 'header' })
    if (cutAt !== undefined)
      ranges.push({ ...place, from: cutAt, to: sizeBytes, detail: 'cut off' })
    return ranges
  })
  for (const { path: file, reason: detail } of wal.lostFiles) {
    const state = detail === 'the file is missing' ? 'missing' : 'damaged'
    damaged.push({ kind, file, from: 0, to: 0, state, detail })
  }
  for (const { path: file, from, to, detail } of wal.lostPlaces) {
    damaged.push({ kind, file, from, to, state: 'damaged', detail })
  }
  for (const { log } of replicas) {
    for (const { where, file, from, to, firstIndex, lastIndex, evidence } of log.holes()) {
      if (where !== 'wal') continue
      const what = { shard: log.key, replicaId: log.replicaId, firstIndex, lastIndex }
      // A crash may have torn this write, so it is not reported as damage. The shard's replicas
      // decide together whether to keep the entries.
      if (evidence === 'begun') torn.push({ kind, file, from, to, state: 'torn', ...what })
      else damaged.push({ kind, file, from, to, state: 'damaged', ...what })
    }
  }
  const found = [...damaged, ...torn]
  const whole = wal.files
    .filter(({ path }) => found.every(({ file }) => file !== path))
    .map(({ path, sizeBytes }): VerifiedRange => {
      return { kind, file: path, from: 0, to: sizeBytes, state: 'good' }
    })
  return [...whole, ...found]
}

function replicaRanges(
  disk: Disk,
  { identity }: RecoveredStore,
  { log, record }: RecoveredReplica,
): VerifiedRange[] {
  const { shard, replicaId } = record
  const owner = { identity, shard, replicaId }
  const named = { shard: shardKey(shard), replicaId }
  const segments = log.segmentList.flatMap((segment) =>
    segmentRanges(disk, segment, owner).map((range) => ({ ...range, ...named })),
  )
  const indexes = disk.listSync(log.folder).map(checkpointIndexOf)
  const checkpoints = indexes.flatMap((index): VerifiedRange[] => {
    if (index === undefined) return []
    const file = checkpointPath(log.folder, index)
    const to = sizeOf(disk, file)
    const found = checkCheckpointSync(disk, file, owner)
    const state = found === undefined ? 'damaged' : 'good'
    return [{ kind: 'checkpoint', file, from: 0, to, state, ...named }]
  })
  return [...segments, ...checkpoints]
}

function segmentRanges(disk: Disk, segment: Segment, owner: SegmentOwner): VerifiedRange[] {
  const { path, firstIndex, last, sizeBytes } = segment
  const place = { kind: 'segment', file: path } as const
  if (!disk.existsSync(path)) {
    return [
      { ...place, from: 0, to: sizeBytes, state: 'missing', firstIndex, lastIndex: last.index },
    ]
  }
  const check = new SegmentCheck(segment, owner)
  const file = disk.openSync(path, 'read')
  try {
    for (let position = 0; position < sizeBytes;) {
      const block = new Uint8Array(Math.min(readBytes, sizeBytes - position))
      const read = readOrZeros(file, block, position)
      if (read === 0) break
      check.feed(block.subarray(0, read))
      position += read
    }
  } finally {
    file.close()
  }
  check.finish()
  if (check.damage.length > 0) {
    return check.damage.map((range) => ({ ...place, ...range, state: 'damaged' }))
  }
  const range = { from: 0, to: sizeBytes, firstIndex, lastIndex: last.index }
  return [{ ...place, ...range, state: 'good' }]
}

/** Reads from the file. After a read error it returns zeros, which fail verification like any other damage. */
function readOrZeros(
  file: { readSync(into: Uint8Array, position: number): number },
  into: Uint8Array,
  position: number,
): number {
  try {
    return file.readSync(into, position)
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    into.fill(0)
    return into.byteLength
  }
}

function sizeOf(disk: Disk, path: string): number {
  const file = disk.openSync(path, 'read')
  try {
    return file.sizeSync()
  } finally {
    file.close()
  }
}

function shardOf(
  { log, record }: RecoveredReplica,
  ranges: readonly VerifiedRange[],
): VerifiedShard {
  let damagedEntries = 0
  for (const { state, firstIndex, lastIndex } of ranges) {
    if (state === 'good' || firstIndex === undefined || lastIndex === undefined) continue
    damagedEntries += lastIndex - firstIndex + 1
  }
  return {
    group: shardKey(record.shard),
    replicaId: record.replicaId,
    state: stateOf(log, record, ranges),
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    damagedEntries,
  }
}

function stateOf(
  log: RecoveredReplica['log'],
  { tailUnknown }: RecoveredReplica['record'],
  ranges: readonly VerifiedRange[],
): VerifiedState {
  if (tailUnknown) return 'unknown-tail'
  const bad = ranges.filter(({ state }) => state !== 'good')
  if (log.holes().length > 0 || bad.some(({ firstIndex }) => firstIndex !== undefined)) {
    return 'holes'
  }
  return bad.length > 0 ? 'damaged' : 'clean'
}

/** Describes a replica that has lost its term and vote, and so never runs again. */
function amnesiac({ shard, replicaId }: LostReplica): VerifiedShard {
  const state = 'amnesiac'
  return {
    group: shardKey(shard),
    replicaId,
    state,
    firstIndex: 0,
    lastIndex: 0,
    damagedEntries: 0,
  }
}

const kind = 'hard-state'

/**
 * Checks the two hard-state files slot by slot. An unreadable slot is reported as `torn` if a crash
 * could have interrupted a write to it (see `mayBeTorn`), and otherwise as `damaged`.
 */
function verifyHardState(
  disk: Disk,
  folder: string,
  identity: WalIdentity | undefined,
): VerifiedRange[] {
  const paths = hardStatePaths(folder)
  const contents = paths.map((path) => readFileSync(disk, path))
  return paths.flatMap((file, copy): VerifiedRange[] => {
    const bytes = contents[copy]
    if (bytes === undefined) return [{ kind, file, from: 0, to: 0, state: 'missing' }]
    const damage = [
      ...headerDamage(file, bytes, copy === 0 ? 'A' : 'B', identity),
      ...slotDamage(file, bytes, contents[1 - copy], copy === 0 ? 'A' : 'B'),
    ]
    if (damage.length > 0) return damage
    return [{ kind, file, from: 0, to: bytes.byteLength, state: 'good' }]
  })
}

function headerDamage(
  file: string,
  bytes: Uint8Array,
  letter: 'A' | 'B',
  identity: WalIdentity | undefined,
): VerifiedRange[] {
  if (identity === undefined) return []
  const fault =
    bytes.byteLength < blockBytes
      ? 'cut off'
      : checkHardStateHeader(bytes.subarray(0, blockBytes), letter, identity)
  if (fault === undefined) return []
  return [{ kind, file, from: 0, to: blockBytes, state: 'damaged', detail: `header: ${fault}` }]
}

function slotDamage(
  file: string,
  bytes: Uint8Array,
  other: Uint8Array | undefined,
  letter: 'A' | 'B',
): VerifiedRange[] {
  const damage: VerifiedRange[] = []
  const pairs = Math.floor((bytes.byteLength - blockBytes) / pairBytes)
  for (let pair = 0; pair < pairs; pair += 1) {
    for (const parity of [0, 1]) {
      if (slotAt(bytes, pair, parity) !== 'bad') continue
      const from = slotPosition(pair, parity)
      const state = mayBeTorn(bytes, other, pair, parity, letter) ? 'torn' : 'damaged'
      const detail = `slot ${parity} of pair ${pair}`
      damage.push({ kind, file, from, to: from + slotBytes, state, detail })
    }
  }
  return damage
}

/** Returns true if this slot could have been torn by a crash during the latest write to its pair of slots. */
function mayBeTorn(
  bytes: Uint8Array,
  other: Uint8Array | undefined,
  pair: number,
  parity: number,
  letter: 'A' | 'B',
): boolean {
  if (other === undefined) return false
  const here = sequenceOf(slotAt(bytes, pair, 1 - parity))
  const same = sequenceOf(slotAt(other, pair, parity))
  const across = sequenceOf(slotAt(other, pair, 1 - parity))
  if (here !== across || same === undefined) return false
  // A is written before B. So if the write to A was torn, B's copy of the slot is older than the
  // pair's other slot. If the write to B was torn, A's copy is newer.
  if (letter === 'A' && same === 0) return true
  return here !== undefined && (letter === 'A' ? same < here : same > here)
}

/** Returns a slot's sequence number, 0 if it was never written, or undefined if it is bad. */
function sequenceOf(slot: Slot | 'empty' | 'bad'): number | undefined {
  if (slot === 'bad') return undefined
  return slot === 'empty' ? 0 : slot.sequence
}
