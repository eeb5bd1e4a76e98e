// Encodes and decodes the state of a partition machine in slices, for checkpoints and snapshots. It
// frames the sections of the parts, which encode their own rows. Only the structure is checked
// here, because the file has its own CRC and hash chain. The format is big-endian:
//
//   state    = magic:uint24("QPM") version:uint8 log (rows | sections)   ; version 1 | 2
//   log      = point last-append-time:uint64 last-records-time:uint64 next-offset:uint64
//              log-bytes:uint64 roll(log start) roll(last) open-since:uint64 count:uint32 *roll
//   sections = count:uint16 *(tag:uint16 rows)      ; tags rise; a part without rows has none
//   rows     = count:uint32 *row                    ; in version 1: of the producers
//   point    = index:uint64 term:uint64 chain
//   chain    = high:uint32 low:uint32
//   roll     = index:uint64 offset:uint64 chain records-time:uint64 log-bytes:uint64
import { chunksOf, FieldReader, FieldWriter, joinChunks, QuorateError } from '@quorate/protocol'
import type { Chain } from '@quorate/raft'
import type { ClusterLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { outOfBounds, required } from '../../observe/invariants.ts'
import type { LogProgressState, RollPoint } from '../../replication/log-progress.ts'
import type { StateReader } from '../../replication/state-intake.ts'
import type { FrozenState } from '../../storage/storage.ts'
import type { Part, PartKind, Section } from '../parts/part.ts'

export interface MachineState {
  readonly log: LogProgressState
  /** One `Part` for each `PartKind`, in the same order as the list of kinds. */
  readonly parts: readonly Part[]
}

/** The letters "QPM", which precede the version byte. */
const magic = 0x51504d
const [plainVersion, taggedVersion] = [1, 2]
/** From this feature level on, every node can read tagged sections. */
const readsSections = 2
const rollBytes = 40
/** The size of the fixed fields that precede the list of segment boundaries (`rolls`). */
const headBytes = 4 + 24 + 32 + 2 * rollBytes + 8

/** Takes a snapshot of the state. Its rows are encoded lazily, as the slices are requested. */
export function encodeMachine(
  { log, parts }: MachineState,
  kinds: readonly PartKind[],
  level: Pick<ClusterLevel, 'has'>,
): FrozenState {
  const sections = parts.map((part, at) => ({
    tag: (kinds[at] ?? outOfBounds()).tag,
    section: part.freeze(),
  }))
  // If any part other than the producer table has rows, the cluster must have reached the feature level
  // `readsSections`, even if this node has not learned of it yet.
  const isTagged = level.has(readsSections) || sections.slice(1).some(hasRows)
  const head = [encodeHead(log, isTagged ? taggedVersion : plainVersion), encodeRolls(log.rolls)]
  if (!isTagged) return inSequence([...head, encodeRows((sections[0] ?? outOfBounds()).section)])
  const filled = sections.filter(hasRows)
  const tagged = filled.flatMap(({ tag, section }) => [encodeUint16(tag), encodeRows(section)])
  return inSequence([...head, encodeUint16(filled.length), ...tagged])
}

function hasRows({ section }: { readonly section: Section }): boolean {
  return section.count > 0
}

function inSequence(runs: readonly FrozenState[]): FrozenState {
  function* pieces(): Generator<Uint8Array> {
    for (const run of runs) yield* run.pieces
  }
  const byteLength = runs.reduce((sum, run) => sum + run.byteLength, 0)
  return { byteLength, pieces: { [Symbol.iterator]: pieces } }
}

function encodeUint16(value: number): FrozenState {
  return chunksOf(Uint8Array.of(value >>> 8, value & 0xff))
}

function encodeHead(log: LogProgressState, version: number): FrozenState {
  const writer = new FieldWriter(headBytes)
  writer.uint32(magic * 0x100 + version)
  writer.uint64(log.applied.index)
  writer.uint64(log.applied.term)
  writeChain(writer, log.applied.chain)
  writer.uint64(log.lastAppendTimeMs)
  writer.uint64(log.lastRecordsTimeMs)
  writer.uint64(log.nextOffset)
  writer.uint64(log.logBytes)
  writeRoll(writer, log.logStart)
  writeRoll(writer, log.lastRoll)
  writer.uint64(log.openSinceMs)
  return chunksOf(writer.finish())
}

function encodeRolls(rows: readonly RollPoint[]): FrozenState {
  const size = { count: rows.length, byteLength: rows.length * rollBytes }
  return encodeRows({ ...size, rows, bytesOf: () => rollBytes, write: writeRoll })
}

function encodeRows<Row>(section: Section<Row>): FrozenState {
  const byteLength = 4 + section.byteLength
  const capacity = Math.min(byteLength, limits.stateSliceBytes)
  function* pieces(): Generator<Uint8Array> {
    let writer = new FieldWriter(capacity)
    writer.uint32(section.count)
    let filled = 4
    for (const row of section.rows) {
      const rowBytes = section.bytesOf(row)
      if (filled + rowBytes > capacity) {
        yield writer.finish()
        writer = new FieldWriter(capacity)
        filled = 0
      }
      section.write(writer, row)
      filled += rowBytes
    }
    yield writer.finish()
  }
  return { byteLength, pieces: { [Symbol.iterator]: pieces } }
}

/** A parser that yields whenever it needs more bytes. */
type Reading<Result> = Generator<undefined, Result>

export class MachineDecoder implements StateReader<MachineState> {
  readonly #kinds: readonly PartKind[]
  readonly #reading: Reading<MachineState> = this.#readState()
  #bytes: Uint8Array = new Uint8Array(0)
  #fields = new FieldReader(this.#bytes)
  #ended = false

  constructor(kinds: readonly PartKind[]) {
    this.#kinds = kinds
  }

  read(bytes: Uint8Array): void {
    const rest = this.#bytes.subarray(this.#bytes.byteLength - this.#fields.remaining)
    this.#bytes = joinChunks(chunksOf(rest, bytes))
    this.#fields = new FieldReader(this.#bytes)
    this.#goOn()
  }

  /** Returns the decoded state. Call it only once, and not after `read` has thrown. */
  finish(): MachineState {
    this.#ended = true
    return required(this.#goOn(), 'a decoder that has failed or finished is not used again')
  }

  #goOn(): MachineState | undefined {
    try {
      return this.#reading.next().value
    } catch (cause) {
      // FieldReader reports malformed input as an invalid request, but here the file is damaged.
      if (!(cause instanceof QuorateError) || cause.code !== 'QUORATE_INVALID_REQUEST') throw cause
      throw damaged(cause.message, cause)
    }
  }

  /** Returns whether to wait for more bytes. After the last slice, a short read fails instead. */
  #lacks(byteLength: number): boolean {
    return !this.#ended && this.#fields.remaining < byteLength
  }

  *#readState(): Reading<MachineState> {
    while (this.#lacks(headBytes)) yield
    const version = versionOf(this.#fields.uint32())
    const rolls: RollPoint[] = []
    const log = { ...readHead(this.#fields), rolls }
    yield* this.#readRows(rollBytes, { restore: (reader) => rolls.push(readRoll(reader)) })
    const parts = this.#kinds.map((kind) => kind.create())
    if (version === taggedVersion) yield* this.#readSections(parts)
    else yield* this.#readPart(parts, 0)
    while (this.#lacks(1)) yield
    if (this.#fields.remaining > 0) throw damaged('extra bytes follow the state')
    return { log, parts }
  }

  *#readSections(parts: readonly Part[]): Reading<void> {
    while (this.#lacks(2)) yield
    let before = 0
    for (let left = this.#fields.uint16(); left > 0; left -= 1) {
      while (this.#lacks(2)) yield
      const tag = this.#fields.uint16()
      if (tag <= before) throw damaged(`section ${tag} follows section ${before}`)
      const at = this.#kinds.findIndex((kind) => kind.tag === tag)
      // An unknown section is never skipped, because this replica would diverge without it.
      if (at === -1) throw ofOtherVersion(`has the unknown section ${tag}`)
      yield* this.#readPart(parts, at)
      before = tag
    }
  }

  #readPart(parts: readonly Part[], at: number): Reading<void> {
    const { rowBytesMax } = this.#kinds[at] ?? outOfBounds()
    return this.#readRows(rowBytesMax, parts[at] ?? outOfBounds())
  }

  *#readRows(rowBytesMax: number, into: Pick<Part, 'restore'>): Reading<void> {
    while (this.#lacks(4)) yield
    for (let left = this.#fields.uint32(); left > 0; left -= 1) {
      while (this.#lacks(rowBytesMax)) yield
      into.restore(this.#fields)
    }
  }
}

function versionOf(found: number): number {
  if (found >>> 8 !== magic) throw damaged('this is not a partition state')
  const version = found & 0xff
  if (version === plainVersion || version === taggedVersion) return version
  throw ofOtherVersion(`has the unknown version ${version}`)
}

function ofOtherVersion(detail: string): QuorateError {
  return new QuorateError('QUORATE_FORMAT_VERSION', `the partition state ${detail}`)
}

function damaged(detail: string, cause?: unknown): QuorateError {
  return new QuorateError('QUORATE_STORAGE_DAMAGED', `checkpoint: ${detail}`, { cause })
}

function writeChain(writer: FieldWriter, chain: Chain): void {
  writer.uint32(chain.high)
  writer.uint32(chain.low)
}

function writeRoll(writer: FieldWriter, roll: RollPoint): void {
  writer.uint64(roll.index)
  writer.uint64(roll.offset)
  writeChain(writer, roll.chain)
  writer.uint64(roll.recordsTimeMs)
  writer.uint64(roll.logBytes)
}

function readHead(reader: FieldReader): Omit<LogProgressState, 'rolls'> {
  // An object literal is evaluated in order, so keep these fields in their encoded order.
  return {
    applied: { index: reader.uint64(), term: reader.uint64(), chain: readChain(reader) },
    lastAppendTimeMs: reader.uint64(),
    lastRecordsTimeMs: reader.uint64(),
    nextOffset: reader.uint64(),
    logBytes: reader.uint64(),
    logStart: readRoll(reader),
    lastRoll: readRoll(reader),
    openSinceMs: reader.uint64(),
  }
}

function readChain(reader: FieldReader): Chain {
  return { high: reader.uint32(), low: reader.uint32() }
}

function readRoll(reader: FieldReader): RollPoint {
  return {
    index: reader.uint64(),
    offset: reader.uint64(),
    chain: readChain(reader),
    recordsTimeMs: reader.uint64(),
    logBytes: reader.uint64(),
  }
}
