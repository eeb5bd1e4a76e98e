// Reads the payload of one WAL batch at start-up, for wal-replay.ts. Each entry that the directory
// lists is returned either verified or as a missing entry. A damaged payload does not affect its
// neighbours, because an intact header that continues the chain still identifies its entry.

import { outOfBounds } from '../../observe/invariants.ts'
import { type Disk, DiskError, type DiskFile } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import { replicaFolder, segmentPath } from '../folder/layout.ts'
import { nextChain, sameChain } from '../log/chain.ts'
import type { HoleEvidence } from '../log/damage.ts'
import { entryOf, verifyEntry, verifyPayload } from '../log/entry-format.ts'
import { EntryScanner } from '../log/entry-scanner.ts'
import { type LogEntry, shardKey } from '../log/log-entry.ts'
import { isMissing, type Loss, missingEntry } from '../log/missing-entry.ts'
import { type DirectoryRecord, RecordKind } from '../log-files/wal-format.ts'
import { mayBeDamage } from '../shard-log/read-damage.ts'
import { inSegment } from '../shard-log/tail.ts'
import type { ScannedFile, WalRecord } from './wal-scan.ts'

/** A WAL batch whose directory could be read, either from the batch itself or from the copy in the next batch. */
export interface KnownBatch {
  readonly file: ScannedFile
  readonly records: readonly DirectoryRecord[]
  /** The position of the payload in the file. */
  readonly payloadPosition: number
  readonly payloadBytes: number
}

/**
 * Reads a batch's entries. If some are unreadable, it reads them once more, because a device can return wrong bytes from
 * an intact file. Acknowledged entries of the last batch could otherwise be dropped as a torn write.
 */
export function readBatchSync(batch: KnownBatch, evidence: HoleEvidence): WalRecord[] {
  const first = readOnce(batch, evidence)
  if (isWhole(first)) return first
  return readOnce(batch, evidence).map((second, at) =>
    isWhole([second]) ? second : (first[at] ?? outOfBounds()),
  )
}

/** Returns whether none of the entries is missing. */
export function isWhole(read: readonly WalRecord[]): boolean {
  return read.every(({ entries }) => entries.every(({ missing }) => missing !== true))
}

function readOnce(batch: KnownBatch, evidence: HoleEvidence): WalRecord[] {
  const { file, payloadPosition, payloadBytes } = batch
  const bytes = new Uint8Array(payloadBytes)
  const payload = bytes.subarray(0, readBytesSync(file.file, bytes, payloadPosition))
  return batch.records.map((record) => {
    if (record.kind === RecordKind.append) {
      const run = payload.subarray(record.position, record.position + record.byteLength)
      const place = { evidence, fileNumber: file.number, from: payloadPosition + record.position }
      // Copy a part of a batch, so that a few entries that are still needed do not keep the whole batch in memory.
      return new RunReader(record, place).read(
        run.byteLength < payload.byteLength ? run.slice() : run,
      )
    }
    if (record.kind === RecordKind.missing) {
      return missingAgain(record, file.number, payloadPosition)
    }
    return { record, fileNumber: file.number, entries: [], positions: [] }
  })
}

/**
 * Reads the entries of a reference from their segment file in the data directory `folder`. If all are at or below
 * `settledIndex`, replay needs only a placeholder for the last one, so nothing is read.
 */
export function followReferenceSync(
  disk: Disk,
  folder: string,
  { record, fileNumber }: WalRecord,
  settledIndex: number,
): WalRecord {
  const inWal: Loss = { evidence: 'synced', fileNumber, from: 0, to: 0 }
  const lastIndex = record.index + record.count - 1
  if (lastIndex <= settledIndex) return missingRun(record, inWal, lastIndex, record.chain)
  const files = replicaFolder(folder, shardKey(record.shard), record.replicaId)
  const file = segmentPath(files, record.segmentIndex)
  const attempt = (): WalRecord =>
    new RunReader(record, { ...inWal, from: record.position }).read(
      referencedBytes(disk, file, record),
    )
  const first = attempt()
  const read = isWhole([first]) ? first : attempt()
  // The entries of one hole must go on sharing their `Loss`.
  const losses = new Map<Loss, Loss>()
  const entries = read.entries.map((entry) => {
    if (!isMissing(entry)) return entry
    const { from, to } = entry.loss
    const loss = losses.get(entry.loss) ?? { ...inWal, referenced: { file, from, to } }
    losses.set(entry.loss, loss)
    return missingEntry(entry.index, entry.term, loss, entry.chain)
  })
  return { ...read, entries, positions: entries.map((entry) => (isMissing(entry) ? 0 : inSegment)) }
}

/** Returns the bytes of a reference. Those that are missing or unreadable are zeros. */
function referencedBytes(disk: Disk, path: string, record: DirectoryRecord): Uint8Array {
  const bytes = new Uint8Array(record.byteLength)
  let file: DiskFile | undefined
  try {
    file = disk.openSync(path, 'read')
    readBytesSync(file, bytes, record.position)
  } catch (error) {
    if (!(error instanceof DiskError && mayBeDamage(error))) throw error
  } finally {
    file?.close()
  }
  return bytes
}

/** Returns the records of a batch whose payload is lost, with all of their entries missing. */
export function lostBatch(records: readonly DirectoryRecord[], loss: Loss): WalRecord[] {
  return records.map((record) => {
    const { fileNumber } = loss
    if (record.kind === RecordKind.missing) return missingAgain(record, fileNumber, loss.from)
    if (record.kind !== RecordKind.append) {
      return { record, fileNumber, entries: [], positions: [] }
    }
    return missingRun(record, loss, record.index, record.chain)
  })
}

function missingAgain(record: DirectoryRecord, fileNumber: number, position: number): WalRecord {
  const loss: Loss = {
    evidence: record.begun ? 'begun' : 'synced',
    fileNumber: record.lostFile,
    from: record.position,
    to: record.position + record.byteLength,
  }
  const read = missingRun(record, loss, record.index, record.chain)
  return { ...read, fileNumber, positions: read.entries.map(() => position) }
}

function missingRun(
  record: DirectoryRecord,
  loss: Loss,
  from: number,
  chain: DirectoryRecord['chain'],
): WalRecord {
  const entries: LogEntry[] = []
  const last = record.index + record.count - 1
  for (let index = from; index <= last; index += 1) {
    entries.push(missingEntry(index, record.term, loss, index === last ? chain : undefined))
  }
  const positions = entries.map(() => loss.from)
  return { record, fileNumber: loss.fileNumber, entries, positions }
}

/** Reads and verifies the consecutive log entries that one `DirectoryRecord` of a WAL batch describes. */
class RunReader {
  readonly #record: DirectoryRecord
  readonly #from: number
  readonly #evidence: HoleEvidence
  readonly #fileNumber: number
  readonly #entries: LogEntry[] = []
  readonly #positions: number[] = []
  #loss: Loss | undefined

  /** `from` is the position of the first entry in its file. */
  constructor(record: DirectoryRecord, { evidence, fileNumber, from }: Omit<Loss, 'to'>) {
    this.#record = record
    this.#from = from
    this.#evidence = evidence
    this.#fileNumber = fileNumber
  }

  read(run: Uint8Array): WalRecord {
    const record = this.#record
    const scanner = new EntryScanner(this.#from)
    scanner.feed(run)
    while (this.#entries.length < record.count) {
      const scanned = scanner.next()
      if (scanned === undefined || scanned === 'damaged') break
      if (!this.#take(entryOf(scanned.header, scanned.payload), scanned.position)) break
    }
    const last = this.#entries.at(-1)
    if (this.#entries.length < record.count) this.#restIsLost(scanner.position)
    else if (last !== undefined && !sameChain(last.chain, record.chain)) return this.#allIsLost()
    const fileNumber = this.#fileNumber
    return { record, fileNumber, entries: this.#entries, positions: this.#positions }
  }

  /**
   * Adds an entry, or a placeholder if its payload is damaged. Returns false if the header is not
   * that of the next expected entry.
   */
  #take(entry: LogEntry, position: number): boolean {
    const { index, term } = this.#record
    if (entry.index !== index + this.#entries.length || entry.term !== term) return false
    const before = this.#entries.at(-1)
    const fault = before === undefined ? verifyPayload(entry) : verifyEntry(before, entry)
    if (fault === undefined) {
      this.#loss = undefined
      this.#push(entry, position)
      return true
    }
    if (before !== undefined && !continues(before, entry)) return false
    // Only the payload is damaged, so add a placeholder. If this is the first entry, its header
    // cannot be checked against a predecessor, and `read` relies on the last entry's chain hash
    // instead.
    const to = position + entry.sizeBytes
    this.#loss = this.#lossOf(this.#loss?.from ?? position, to)
    this.#push(missingEntry(entry.index, entry.term, this.#loss, entry.chain), position)
    return true
  }

  /**
   * Creates the `Loss` for a byte range, and assigns it to the placeholders that directly precede
   * it, so that they all form one hole.
   */
  #lossOf(from: number, to: number): Loss {
    const loss = { evidence: this.#evidence, fileNumber: this.#fileNumber, from, to }
    for (let each = this.#entries.length - 1; each >= 0; each -= 1) {
      const { index, term, chain, missing } = this.#entries[each] ?? outOfBounds()
      if (missing !== true) break
      this.#entries[each] = missingEntry(index, term, loss, chain)
    }
    return loss
  }

  #restIsLost(position: number): void {
    const { index, term, count, chain, byteLength } = this.#record
    const from = this.#loss?.from ?? position
    const loss = this.#lossOf(from, this.#from + byteLength)
    for (let each = this.#entries.length; each < count; each += 1) {
      const isLast = each === count - 1
      this.#push(missingEntry(index + each, term, loss, isLast ? chain : undefined), from)
    }
  }

  /**
   * Marks all entries of the directory record as missing, because the bytes on disk belong to
   * another log or to an older write.
   */
  #allIsLost(): WalRecord {
    const record = this.#record
    const from = this.#from
    this.#entries.length = 0
    const loss = this.#lossOf(from, from + record.byteLength)
    return missingRun(record, loss, record.index, record.chain)
  }

  #push(entry: LogEntry, position: number): void {
    this.#entries.push(entry)
    this.#positions.push(position)
  }
}

/** Returns true if the entry's header continues the chain, even if its payload is damaged. */
function continues(before: LogEntry, entry: LogEntry): boolean {
  const { index, term, type, appendTimeMs, payloadCrc } = entry
  const payloadBytes = entry.payload.byteLength
  const fields = { index, term, type, appendTimeMs, payloadBytes, payloadCrc }
  return sameChain(nextChain(before.chain, fields), entry.chain)
}
