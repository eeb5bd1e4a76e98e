// Encodes and decodes `transact`, a list of operations on the held batches of one partition. A held batch is stored
// but not yet visible to readers. The batches come last in a request, and the codec does not copy them. A malformed
// request gets a JSON `ErrorBody` instead of the reply below. Integers are big-endian.
//
//   transact-request = version:uint8(1) length:uint32 partition *operation *batch   ; length up to *batch
//   operation        = 1:uint8 part partition(home) | 2:uint8 part owner            ; hold, half
//                    | 3:uint8 id count:uint16 *partition has:uint8 [ack] length:uint32   ; commit
//                    | (4 | 5 | 6):uint8 id | 7:uint8 number:uint64 | 8:uint8  ; ask, release, drop; cancel; close
//                    | 9:uint8 due:uint64                                         ; check-delay
//                    | 10:uint8 due:uint64 timer:string operation                 ; a delayed hold or half; '' is no name
//                    | 11:uint8 id partition(home)                                ; kafka-release, between nodes
//   part             = id part:uint8 parts:uint8 length:uint32                      ; id: 16 bytes
//   partition        = topic-id:uint64 partition:uint32
//   owner            = producer-group:string sender:string count:uint16 *key-hash:uint32
//   ack              = session:string member:uint32 term:uint32 token:uint64 offset:uint64
//   transact-reply   = version:uint8(1) has:uint8 [term:uint64 node:string address:string] *result
//   result           = 0:uint8 error:uint16 detail:string
//                    | uint8(1 open, 2 committed, 3 releasing, 4 aborted, 5 lease-lost, 6 unknown)
import { viewOf } from '../bytes/bytes.ts'
import { ChunkCursor } from '../bytes/chunk-cursor.ts'
import { type Chunks, chunksOf } from '../bytes/chunks.ts'
import { FieldReader, FieldWriter } from '../bytes/fields.ts'
import { heldLimits } from '../common/held-limits.ts'
import { errorByCode, errorByNumber } from '../errors/error.ts'
import { invalid, readVersion, takeStated, writeVersion } from './session-head.ts'
import type {
  CommitOperation,
  HalfOwner,
  HeldPart,
  PartitionName,
  TransactionAck,
  TransactOperation,
  TransactReply,
  TransactRequest,
  TransactResult,
} from './transact-types.ts'

const kinds = [
  undefined,
  'hold',
  'half',
  'commit',
  'ask',
  'release',
  'drop',
  'cancel',
  'close',
  'check-delay',
  'delayed',
  'kafka-release',
] as const
const verdicts = [
  undefined,
  'open',
  'committed',
  'releasing',
  'aborted',
  'lease-lost',
  'unknown',
] as const
const headBytes = 5
/** The maximum length of an error detail, chosen so that a reply with an error for every operation fits one payload. */
const detailLengthMax = 330

export function encodeTransactRequest(request: TransactRequest): Chunks {
  const fields = new FieldWriter(32 + 64 * request.operations.length)
  writeVersion(fields)
  fields.uint32(0)
  writePartitionName(fields, request)
  for (const operation of request.operations) writeOperation(fields, operation)
  const head = fields.finish()
  viewOf(head).setUint32(1, head.byteLength - headBytes)
  const pieces = [head]
  let { byteLength } = head
  for (const operation of request.operations) {
    if (!('batch' in operation)) continue
    for (const piece of operation.batch.pieces) pieces.push(piece)
    byteLength += operation.batch.byteLength
  }
  return { pieces, byteLength }
}

function writeOperation(fields: FieldWriter, operation: TransactOperation): void {
  if ('part' in operation && operation.delay !== undefined) {
    fields.uint8(kinds.indexOf('delayed'))
    fields.uint64(operation.delay.dueMs)
    fields.string(operation.delay.timer ?? '')
  }
  fields.uint8(kinds.indexOf(operation.kind))
  if ('id' in operation) fields.hex128(operation.id)
  if (operation.kind === 'cancel') fields.uint64(operation.number)
  else if (operation.kind === 'check-delay') fields.uint64(operation.dueMs)
  else if (operation.kind === 'kafka-release') writePartitionName(fields, operation.home)
  else if (operation.kind === 'commit') writeCommit(fields, operation)
  else if ('part' in operation) {
    fields.uint8(operation.part)
    fields.uint8(operation.parts)
    fields.uint32(operation.batch.byteLength)
    if (operation.kind === 'hold') writePartitionName(fields, operation.home)
    else writeHalfOwner(fields, operation)
  }
}

function writeCommit(fields: FieldWriter, { others, ack, batch }: CommitOperation): void {
  fields.list(others, writePartitionName)
  fields.uint8(ack === undefined ? 0 : 1)
  if (ack !== undefined) {
    fields.string(ack.session)
    fields.uint32(ack.member)
    fields.uint32(ack.term)
    fields.uint64(ack.token)
    fields.uint64(ack.offset)
  }
  fields.uint32(batch.byteLength)
}

/** Decodes a `transact` request, or throws QUORATE_INVALID_REQUEST. The batches are unvalidated views of `bytes`. */
export function decodeTransactRequest(bytes: Chunks): TransactRequest {
  const cursor = new ChunkCursor(bytes)
  const head = FieldReader.of(takeStated(cursor, headBytes))
  readVersion(head)
  const fields = FieldReader.of(takeStated(cursor, head.uint32()))
  const { topicId, partition } = readPartitionName(fields)
  const operations: TransactOperation[] = []
  while (fields.remaining > 0) {
    if (operations.push(readOperation(fields, cursor)) > heldLimits.operations) {
      throw invalid(`more than ${heldLimits.operations} operations`)
    }
  }
  if (cursor.remaining > 0) throw invalid('bytes after the last batch')
  return { topicId, partition, operations }
}

function readOperation(fields: FieldReader, batches: ChunkCursor): TransactOperation {
  const kind = kinds[fields.uint8()]
  if (kind === undefined) throw invalid('unknown kind of operation')
  if (kind === 'close') return { kind }
  if (kind === 'check-delay') return { kind, dueMs: fields.uint64() }
  if (kind === 'delayed') {
    const delay = { dueMs: fields.uint64(), timer: fields.string() || undefined }
    const held = kinds[fields.uint8()]
    if (held !== 'hold' && held !== 'half') throw invalid('only a hold or a half can have a delay')
    return { ...readPart(held, fields.hex128(), fields, batches), delay }
  }
  if (kind === 'cancel') return { kind, number: fields.uint64() }
  const id = fields.hex128()
  if (kind === 'kafka-release') return { kind, id, home: readPartitionName(fields) }
  if (kind === 'commit') {
    const others = fields.list(readPartitionName, heldLimits.partitions)
    const ack = fields.uint8() === 0 ? undefined : readAck(fields)
    return { kind, id, others, ack, batch: takeStated(batches, fields.uint32()) }
  }
  return kind === 'hold' || kind === 'half' ? readPart(kind, id, fields, batches) : { kind, id }
}

function readPart(
  kind: 'hold' | 'half',
  id: string,
  fields: FieldReader,
  batches: ChunkCursor,
): Extract<TransactOperation, HeldPart> {
  const part = fields.uint8()
  const parts = fields.uint8()
  if (part >= parts) throw invalid(`part ${part} of ${parts}`)
  const batch = takeStated(batches, fields.uint32())
  if (kind === 'hold') return { kind, id, part, parts, batch, home: readPartitionName(fields) }
  const { producerGroup, sender, keyHashes } = readHalfOwner(fields)
  return { kind, id, part, parts, batch, producerGroup, sender, keyHashes }
}

function readAck(fields: FieldReader): TransactionAck {
  return {
    session: fields.string(),
    member: fields.uint32(),
    term: fields.uint32(),
    token: fields.uint64(),
    offset: fields.uint64(),
  }
}

export function writePartitionName(fields: FieldWriter, name: PartitionName): void {
  fields.uint64(name.topicId)
  fields.uint32(name.partition)
}

export function readPartitionName(fields: FieldReader): PartitionName {
  return { topicId: fields.uint64(), partition: fields.uint32() }
}

export function writeHalfOwner(fields: FieldWriter, owner: HalfOwner): void {
  fields.string(owner.producerGroup)
  fields.string(owner.sender)
  fields.list(owner.keyHashes, (into, hash) => into.uint32(hash >>> 0))
}

export function readHalfOwner(fields: FieldReader): HalfOwner {
  const producerGroup = readName(fields)
  const sender = readName(fields)
  return {
    producerGroup,
    sender,
    keyHashes: fields.list((from) => from.uint32(), heldLimits.orderedKeys),
  }
}

function readName(fields: FieldReader): string {
  const name = fields.string()
  if (/^[!-~]{1,128}$/.test(name)) return name
  throw invalid('a producer group or sender is 1 to 128 visible ASCII characters')
}

export function encodeTransactReply({ results, leader }: TransactReply): Chunks {
  const fields = new FieldWriter(2 + results.length)
  writeVersion(fields)
  fields.uint8(leader === undefined ? 0 : 1)
  if (leader !== undefined) {
    fields.uint64(leader.term)
    fields.string(leader.node)
    fields.string(leader.address)
  }
  for (const result of results) {
    fields.uint8(typeof result === 'string' ? verdicts.indexOf(result) : 0)
    if (typeof result === 'string') continue
    fields.uint16(errorByCode(result.error).number)
    fields.string(result.detail?.slice(0, detailLengthMax) ?? '')
  }
  return chunksOf(fields.finish())
}

/** Decodes the reply to `transact`. Throws QUORATE_INVALID_REQUEST if it is malformed. */
export function decodeTransactReply(bytes: Uint8Array): TransactReply {
  const fields = new FieldReader(bytes)
  readVersion(fields)
  const leader =
    fields.uint8() === 0
      ? undefined
      : { term: fields.uint64(), node: fields.string(), address: fields.string() }
  const results: TransactResult[] = []
  while (fields.remaining > 0) results.push(readResult(fields))
  return { results, leader }
}

function readResult(fields: FieldReader): TransactResult {
  const number = fields.uint8()
  if (number >= verdicts.length) throw invalid('unknown verdict')
  if (number > 0) return verdicts[number]!
  const error = errorByNumber(fields.uint16()) ?? 'QUORATE_INTERNAL'
  const detail = fields.string()
  return detail === '' ? { error } : { error, detail }
}
