// The progress file of a prepared log, which says how much of its segments is durable. It also has the sparse index of
// the open segment. An index block in the segment for each pass would waste space, and a node would have to read all
// of those blocks when it starts. The layout is in docs/reference/storage-format.md.
import type { Disk, DiskFile } from '@quorate/node/storage/disk/disk'
import { readBytesSync } from '@quorate/node/storage/disk/read-bytes'
import {
  decodeCheckedText,
  encodeCheckedText,
  replaceFileSync,
} from '@quorate/node/storage/folder/checked-text'
import { readIndexBlockSync } from '@quorate/node/storage/log-files/segment'
import { encodeIndexBlock, type IndexRun } from '@quorate/node/storage/log-files/segment-format'
import { isJsonObject } from '@quorate/node/text/shown-json'
import { chunksOf, joinChunks, viewOf } from '@quorate/protocol'
import { lastOf, type WrittenLog } from './replica-files.ts'

export interface PreparedExtent extends WrittenLog {
  /** The index at which the log starts according to its own entries. It is not known after a rewind. */
  readonly announcedStartIndex: number | undefined
  /** The cluster that has committed the entries up to `index`. Any later ones come from a salvaged backup. */
  readonly committed: { readonly clusterId: string; readonly index: number }
}

const magic = 'quorate-prepared-log'
const lengthBytes = 4

/** Replaces the file atomically. */
export function writeProgress(
  disk: Disk,
  path: string,
  extent: PreparedExtent,
  openIndex: IndexRun | undefined,
): void {
  const { start, segments, announcedStartIndex, committed } = extent
  const text = encodeCheckedText({ magic, start, segments, announcedStartIndex, committed })
  const pieces = [new Uint8Array(lengthBytes), text] as [Uint8Array, ...Uint8Array[]]
  viewOf(pieces[0]).setUint32(0, text.byteLength)
  if (openIndex !== undefined) {
    const { rows, maxTimestampsMs } = openIndex
    const block = { previousPosition: 0, rows, maxTimestampsMs }
    pieces.push(encodeIndexBlock(lengthBytes + text.byteLength, lastOf(extent), block))
  }
  replaceFileSync(disk, path, joinChunks(chunksOf(...pieces)))
}

/** Returns undefined if the file is missing or damaged. */
export function readExtent(disk: Disk, path: string): PreparedExtent | undefined {
  return reading(disk, path, (file, textBytes) => {
    const text = new Uint8Array(textBytes)
    readBytesSync(file, text, lengthBytes)
    const fields = decodeCheckedText(text)
    // The cast is safe, because the CRC shows that `writeProgress` wrote these fields.
    const isValid = isJsonObject(fields) && fields['magic'] === magic
    return isValid ? (fields as unknown as PreparedExtent) : undefined
  })
}

/** Returns undefined if the file has no intact index. */
export function readOpenIndex(disk: Disk, path: string): IndexRun | undefined {
  return reading(disk, path, (file, textBytes) => readIndexBlockSync(file, lengthBytes + textBytes))
}

function reading<Result>(
  disk: Disk,
  path: string,
  read: (file: DiskFile, textBytes: number) => Result | undefined,
): Result | undefined {
  if (!disk.existsSync(path)) return undefined
  const file = disk.openSync(path, 'read')
  try {
    const length = new Uint8Array(lengthBytes)
    readBytesSync(file, length, 0)
    const textBytes = viewOf(length).getUint32(0)
    return lengthBytes + textBytes <= file.sizeSync() ? read(file, textBytes) : undefined
  } finally {
    file.close()
  }
}
