// Orders what was found in the WAL files into one sequence of valid batches, batches known only
// from a copy of their directory, and places where batches were lost without a trace. The order
// comes from batch numbers and directory CRCs. wal-replay.ts decides what a loss means for each
// replica. Batch numbers are consecutive, and each batch repeats the directory of the previous one.
// A file that starts with batch n supersedes the batches from n on in older files. Unreadable
// entries become placeholders. Placeholders in the last batch are marked `begun`, because a crash
// may have interrupted its write. In earlier batches they are marked `synced`. An incomplete
// directory at the end is a torn write, and is dropped.

import { required } from '../../observe/invariants.ts'
import { replicaName } from '../folder/layout.ts'
import { sameChain } from '../log/chain.ts'
import {
  BatchKind,
  blockBytes,
  blocksFor,
  type DirectoryRecord,
  directoryBlocks,
  type PreviousBatch,
  RecordKind,
} from '../log-files/wal-format.ts'
import { isWhole, type KnownBatch, lostBatch, readBatchSync } from './wal-read.ts'
import type { LostFile, ScannedBatch, ScannedFile, WalRecord } from './wal-scan.ts'

export type WalStep =
  | { readonly kind: 'batch'; readonly read: readonly WalRecord[] }
  /** An earlier start-up has accounted for all losses before this point. */
  | { readonly kind: 'recovered' }
  /** Batches were lost here, together with all copies of their directories. */
  | { readonly kind: 'lost'; readonly place: LostPlace }

export interface LostPlace {
  readonly path: string
  readonly from: number
  readonly to: number
  readonly detail: string
}

/** The last valid batch, which is the last one with a readable directory. */
export interface LastBatch {
  readonly file: ScannedFile
  readonly batch: ScannedBatch
  readonly read: readonly WalRecord[]
}

export interface ScannedBatchPlace {
  readonly file: ScannedFile
  readonly batch: ScannedBatch
}

export type FoundFile = ScannedFile | LostFile

type Counting = ScannedBatchPlace

export function isScanned(file: FoundFile): file is ScannedFile {
  return 'batches' in file
}

/**
 * Passes the steps of the sequence to `take`, and returns the last valid batch. `files` are those that the manifest
 * lists, oldest first. Batches are read one at a time, because the WAL can be larger than the node's memory.
 */
export function readSequence(
  files: readonly FoundFile[],
  take: (step: WalStep) => void,
): LastBatch | undefined {
  const { counting, replaced } = countingBatches(files.filter(isScanned))
  const complete = (read: readonly WalRecord[], batchNumber: number): readonly WalRecord[] => {
    if (isWhole(read)) return read
    const older = replaced.filter(({ batch }) => batch.directory.batchNumber === batchNumber)
    return older.reduce(filledFrom, read)
  }
  let last: LastBatch | undefined
  for (const [number, each] of counting.entries()) {
    const { kind, batchNumber } = each.batch.directory
    const known = withForgotten(files, each, replaced)
    for (const step of stepsBetween(known, counting[number - 1], each)) {
      if (step.kind !== 'batch') take(step)
      else take({ ...step, read: complete(step.read, batchNumber - 1) })
    }
    const evidence = number === counting.length - 1 ? 'begun' : 'synced'
    const read = complete(readBatchSync(knownBatch(each), evidence), batchNumber)
    if (kind === BatchKind.recovered) take({ kind: 'recovered' })
    take({ kind: 'batch', read })
    last = { ...each, read }
  }
  for (const place of lostAtTheEnd(files, last)) take({ kind: 'lost', place })
  return last
}

/**
 * Returns the valid batches in order, and the superseded ones. A file that starts with batch n
 * supersedes the batches from n on in older files, which were either never acknowledged or written
 * again. Batch n is also superseded if batch n + 1 records a different CRC for it. That means that
 * batch n was written again, and the newer version has been lost.
 */
function countingBatches(files: readonly ScannedFile[]): {
  readonly counting: readonly Counting[]
  readonly replaced: readonly Counting[]
} {
  const counting: Counting[] = []
  const replaced: Counting[] = []
  for (const file of files) {
    const first = file.batches[0]?.directory.batchNumber
    if (first === undefined) continue
    while (lastNumber(counting) >= first) replaced.push(...counting.splice(-1))
    for (const batch of file.batches) {
      if (batch.directory.batchNumber > lastNumber(counting)) counting.push({ file, batch })
    }
  }
  const known = counting.filter((each, position) => isKnownTo(counting[position + 1], each))
  const unknown = counting.filter((each, position) => !isKnownTo(counting[position + 1], each))
  return { counting: known, replaced: [...replaced, ...unknown] }
}

/**
 * Adds the lost file of the batch before `next`, if the manifest no longer lists it but an older copy of that batch is
 * left. An earlier start-up has then taken the entries from that copy, and this one must do the same.
 */
function withForgotten(
  files: readonly FoundFile[],
  { batch }: Counting,
  replaced: readonly Counting[],
): readonly FoundFile[] {
  const { batchNumber, previous } = batch.directory
  const older = replaced.find((each) => each.batch.directory.batchNumber === batchNumber - 1)
  if (older === undefined || files.some(({ number }) => number === previous.fileNumber))
    return files
  return [
    ...files,
    { number: previous.fileNumber, path: older.file.path, reason: 'it was lost earlier' },
  ]
}

function isKnownTo(next: Counting | undefined, { batch }: Counting): boolean {
  const directory = next?.batch.directory
  if (directory === undefined || directory.batchNumber !== batch.directory.batchNumber + 1) {
    return true
  }
  return directory.previous.crc === batch.directory.crc
}

/**
 * Replaces a batch's unreadable entries with those from an older copy of the batch. Such a copy
 * exists if start-up wrote the batch again after a crash.
 */
function filledFrom(read: readonly WalRecord[], older: Counting): readonly WalRecord[] {
  const copies = readBatchSync(knownBatch(older), 'synced')
  return read.map((each) => {
    if (isWhole([each])) return each
    return copies.find((copy) => isWhole([copy]) && isSameRun(copy.record, each.record)) ?? each
  })
}

function isSameRun(one: DirectoryRecord, other: DirectoryRecord): boolean {
  return (
    one.kind === RecordKind.append &&
    other.kind === RecordKind.append &&
    replicaName(one) === replicaName(other) &&
    one.index === other.index &&
    one.count === other.count &&
    sameChain(one.chain, other.chain)
  )
}

function lastNumber(counting: readonly Counting[]): number {
  return counting.at(-1)?.batch.directory.batchNumber ?? -1
}

/**
 * Returns the steps for the batches that are missing between two valid ones, or before the first.
 */
function stepsBetween(
  files: readonly FoundFile[],
  before: Counting | undefined,
  next: Counting,
): WalStep[] {
  const { batchNumber, previous } = next.batch.directory
  const copy = files.find(({ number }) => number === previous.fileNumber)
  if (before === undefined) {
    // The previous batch was in a WAL file that is no longer needed, so nothing is lost.
    if (copy === undefined) return []
    const isFirst = copy === files[0] && previous.position === blockBytes
    const place = { path: copy.path, from: blockBytes, to: previous.position }
    const steps = isFirst ? [] : [lostStep(place, `batches before ${batchNumber - 1}`)]
    return [...steps, batchFromCopy(copy, previous, next)]
  }
  const known = before.batch.directory.batchNumber
  if (known === batchNumber - 1) return []
  const steps: WalStep[] = []
  if (known < batchNumber - 2) {
    const from = before.batch.position + before.batch.directory.sizeBytes
    const to = before.file === next.file ? previous.position : before.file.sizeBytes
    const which = `batches ${known + 1} to ${batchNumber - 2}`
    steps.push(lostStep({ path: before.file.path, from, to }, which))
  }
  if (copy === undefined) {
    const place = { path: before.file.path, from: 0, to: 0 }
    return [...steps, lostStep(place, `batch ${batchNumber - 1}`)]
  }
  return [...steps, batchFromCopy(copy, previous, next)]
}

function lostStep(
  place: { readonly path: string; readonly from: number; readonly to: number },
  what: string,
): WalStep {
  return {
    kind: 'lost',
    place: { ...place, detail: `${what}: no copy of the batch directory is readable` },
  }
}

/** Reads a batch whose directory is lost, using the copy of it in the next batch. */
function batchFromCopy(file: FoundFile, previous: PreviousBatch, next: Counting): WalStep {
  const { records, position, payloadBytes } = previous
  const sizes = directorySizes(file, previous, next)
  const loss = {
    evidence: 'synced',
    fileNumber: file.number,
    from: position,
    to: position + required(sizes[0], 'at least one size is tried') + payloadBytes,
  } as const
  if (isScanned(file)) {
    for (const directoryBytes of sizes) {
      const payloadPosition = position + directoryBytes
      const read = readBatchSync({ file, records, payloadPosition, payloadBytes }, 'synced')
      if (sizes.length === 1 || isWhole(read)) {
        return { kind: 'batch', read }
      }
    }
  }
  return { kind: 'batch', read: lostBatch(records, loss) }
}

/**
 * The maximum number of sizes to try for a lost batch directory, when its size cannot be derived
 * from the position of the next batch.
 */
const sizesTried = 16

function directorySizes(file: FoundFile, previous: PreviousBatch, next: Counting): number[] {
  const payload = blocksFor(previous.payloadBytes) * blockBytes
  const least = directoryBlocks(previous.records.length, 0)
  // Derive the directory's size from the next batch's position, unless that batch is in another
  // file or was written to the wrong place.
  const between = next.batch.position - previous.position - payload
  if (next.file === file && between >= least * blockBytes) return [between]
  return Array.from({ length: sizesTried }, (_, more) => (least + more) * blockBytes)
}

function knownBatch({ file, batch }: Counting): KnownBatch {
  const { directory, position } = batch
  return {
    file,
    records: directory.records,
    payloadPosition: position + directory.directoryBytes,
    payloadBytes: directory.payloadBytes,
  }
}

/**
 * Returns the missing or truncated parts of the WAL files, starting at the file with the last
 * readable batch. Those parts may have held further batches.
 */
function lostAtTheEnd(files: readonly FoundFile[], last: LastBatch | undefined): LostPlace[] {
  const lastNumber = last?.file.number ?? 0
  const places: LostPlace[] = []
  for (const file of files) {
    if (file.number < lastNumber) continue
    const { path } = file
    if (!isScanned(file)) places.push({ path, from: 0, to: 0, detail: file.reason })
    else if (file.cutAt !== undefined) {
      const { cutAt: from, sizeBytes: to } = file
      const what = from < to ? `bytes ${from}..${to} are` : `any data after byte ${from} is`
      places.push({ path, from, to, detail: `${what} missing` })
    }
  }
  return places
}

/** Returns the last batch unless it is a seal, which proves that everything before it was synced. */
export function unlessSealed(last: LastBatch | undefined): LastBatch | undefined {
  return last?.batch.directory.kind === BatchKind.seal ? undefined : last
}
