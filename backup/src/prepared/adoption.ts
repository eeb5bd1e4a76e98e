// Checks prepared segments and checkpoints, and writes the ids of their new owner into their headers. It reads no
// entries, because a takeover must not take longer with more data. The scrubber of the node checks those later.
import {
  decodeHeader,
  frontBytesOf,
  headerForOwner,
} from '@quorate/node/storage/checkpoints/checkpoint'
import { checkCheckpointSync } from '@quorate/node/storage/checkpoints/checkpoint-file'
import type { Disk, DiskFile } from '@quorate/node/storage/disk/disk'
import { readBytesSync } from '@quorate/node/storage/disk/read-bytes'
import { checkpointPath, segmentPath } from '@quorate/node/storage/folder/layout'
import type { ManifestSegment } from '@quorate/node/storage/folder/manifest'
import { sameChain } from '@quorate/node/storage/log/chain'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { readIndexBlockSync, type SegmentOwner } from '@quorate/node/storage/log-files/segment'
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  segmentHeaderBytes,
} from '@quorate/node/storage/log-files/segment-format'
import { isSameMark } from '../files/manifest.ts'

/** The directory of one replica, and the owner that its files must name. */
export interface OwnedFolder {
  readonly disk: Disk
  readonly folder: string
  readonly owner: SegmentOwner
}

/** Returns false if the segment is missing, too short, or damaged in its header or its index. */
export function adoptSegment(
  place: OwnedFolder,
  previous: LogMark,
  segment: ManifestSegment,
): boolean {
  return rewriteHeader(place.disk, segmentPath(place.folder, segment.firstIndex), (file) => {
    const isIndexed = !segment.ended || readIndexBlockSync(file, segment.indexPosition)
    if (!isIndexed || !holdsSegment(file, place.owner, previous, segment)) return undefined
    return encodeSegmentHeader({ ...place.owner, previous }).subarray(0, segmentHeaderBytes)
  })
}

/** Returns true if the file begins like this segment of the owner's shard, and is long enough. */
export function holdsSegment(
  file: DiskFile,
  { shard }: SegmentOwner,
  previous: LogMark,
  { sizeBytes }: ManifestSegment,
): boolean {
  const header = decodeSegmentHeader(frontOf(file, segmentHeaderBytes))
  if (typeof header !== 'object' || file.sizeSync() < sizeBytes) return false
  return shardKey(header.shard) === shardKey(shard) && isSameMark(header.previous, previous)
}

/** Returns false if the checkpoint at `mark` is missing, has the wrong size, or has a damaged header. */
export function adoptCheckpoint({ disk, folder, owner }: OwnedFolder, mark: LogMark): boolean {
  if (mark.index === 0) return true
  return rewriteHeader(disk, checkpointPath(folder, mark.index), (file) => {
    const fileBytes = file.sizeSync()
    const bytes = headerForOwner(owner, frontOf(file, frontBytesOf(fileBytes)))
    const header = bytes && decodeHeader(owner, bytes, fileBytes)
    if (typeof header !== 'object') return undefined
    const { index, chain } = header.checkpoint
    return index === mark.index && sameChain(chain, mark.chain) ? bytes : undefined
  })
}

/** Reads the whole of an adopted checkpoint, and returns its size without the header, or undefined if it is damaged. */
export function checkedStateBytes(
  { disk, folder, owner }: OwnedFolder,
  mark: LogMark,
): number | undefined {
  if (mark.index === 0) return 0
  const found = checkCheckpointSync(disk, checkpointPath(folder, mark.index), owner)
  if (typeof found !== 'object') return undefined
  return found.index === mark.index && sameChain(found.chain, mark.chain)
    ? found.stateBytes
    : undefined
}

function rewriteHeader(
  disk: Disk,
  path: string,
  headerOf: (file: DiskFile) => Uint8Array | undefined,
): boolean {
  if (!disk.existsSync(path)) return false
  const file = disk.openSync(path, 'write')
  try {
    const header = headerOf(file)
    if (header === undefined) return false
    const found = frontOf(file, header.byteLength)
    // The ids lie in the first sector, so a power cut leaves either the old header or the new one.
    if (header.some((byte, at) => byte !== found[at])) file.writeSync(header, 0)
    // A process that was killed may have written the same header without syncing it.
    file.syncSync()
    return true
  } finally {
    file.close()
  }
}

function frontOf(file: DiskFile, byteLength: number): Uint8Array {
  const bytes = new Uint8Array(byteLength)
  return bytes.subarray(0, readBytesSync(file, bytes, 0))
}
