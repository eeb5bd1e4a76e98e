// Encodes the changes of a compound entry (storage/log/compound-entry.ts), and the fields that
// checkpoints share with them. A change with a batch takes the next batch of its section: `records`,
// `release` and `tick` take a readable one, and the others a held one. Numbers are big-endian, and ids and
// hashes have 16 bytes. The protocol's bundle-codec.ts and transact-codec.ts define the rest.
//
//   change = 1 batch | 2 number:uint64 due:uint64 batch | 3 number:uint64         ; records, delay, cancel
//          | 4 key-hash payload-hash receipt                                      ; key
//          | 5 producer:uint64 epoch:uint16 sequence:uint32 count:uint16 *receipt ; bundle
//          | 6 id part:uint8 parts:uint8 owner batch | 7 id checks                ; hold, check
//          | 8 id commits:uint8 | (9 | 10) name batch                             ; decide; release, carry
//          | 11 id count:uint16 *partition | (12 | 13) id                         ; commit; refuse, finish
//          | 14 length:uint32 cursor-entry | 15 | 16 window:uint32                ; cursor, close, window
//          | 17 now:uint64 | 18 id                                                ; time, expire
//          | 19 number:uint64 | 20 number:uint64 name-hash                        ; replace, timer
//          | 21 schedule | 22 step batch | 23 step                                ; schedule, tick, skip
//          | 24 id part:uint8 due:uint64 named:uint8 [name-hash]                  ; hold-delay
//          | 25 id part:uint8 number:uint64 due:uint64 place                      ; activate
//          | 26 id part:uint8 | 27 name-hash order:uint64                         ; discard, supersede
//          | 28 setter                                                            ; set-by
//          | 29 kafka-change                                                      ; kafka (kafka-change.ts)
//          | 30 transactional-id-change                                           ; kafka-transaction-change.ts
//          | 31 id partition offset:uint64 batch | 32 id partition                ; kafka-hold, kafka-empty
//          | 33 keep                                                              ; keep (keep-change.ts)
//          | 34 number:uint64 due:uint64 paused:uint8                             ; reschedule
//          | 35 keep                                                              ; timestamped-keep (keep-change.ts)
//          | (36 | 37) producer:uint64 epoch:uint16 accepted:uint32
//            count:uint16 *records:uint32                                         ; evict-producer, restore-producer
//          | 38 id until:uint64                                                   ; prolong
//   name   = 0:uint8 number:uint64 | 1:uint8 id part:uint8 | 2:uint8 id part:uint32
//   batch  = length:uint32 crc:uint32 records:uint32
//   place  = index:uint64 position:uint32 length:uint32 crc:uint32
//   owner  = 0:uint8 partition | 1:uint8 half-owner
//   checks = count:uint32 time:uint64 unanswered:uint8 last-error:string
//   step   = number:uint64 through:uint64 next:uint64
//   schedule = number:uint64 definition-hash last-tick:uint64 through:uint64 recurrence
//   setter = number:uint64 name:string user:string

import {
  ChunkCursor,
  type Chunks,
  FieldReader,
  type FieldWriter,
  type IdempotencyHashes,
  QuorateError,
  readBatchHeader,
  readHalfOwner,
  readPartitionName,
  readReceipt,
  writeHalfOwner,
  writePartitionName,
  writeReceipt,
} from '@quorate/protocol'
import { readRecurrence, writeRecurrence } from '@quorate/protocol/private'
import { sectionsOf } from '../../storage/log/compound-entry.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'
import type {
  BatchPlace,
  ChangeBatch,
  Checks,
  HeldChange,
  HeldName,
  Owner,
  ProducerPosition,
  Schedule,
  ScheduleSetter,
} from './held-change.ts'
import { readKafkaChange, writeKafkaChange } from './kafka-change.ts'
import {
  readTransactionalIdChange,
  writeTransactionalIdChange,
} from './kafka-transaction-change.ts'
import { readKeep, writeKeep } from './keep-change.ts'

const kinds = [
  undefined,
  'records',
  'delay',
  'cancel',
  'key',
  'bundle',
  'hold',
  'check',
  'decide',
  'release',
  'carry',
  'commit',
  'refuse',
  'finish',
  'cursor',
  'close',
  'window',
  'time',
  'expire',
  'replace',
  'timer',
  'schedule',
  'tick',
  'skip',
  'hold-delay',
  'activate',
  'discard',
  'supersede',
  'set-by',
  'kafka',
  'transactional-id',
  'kafka-hold',
  'kafka-empty',
  'keep',
  'reschedule',
  'timestamped-keep',
  'evict-producer',
  'restore-producer',
  'prolong',
] as const

export function changeBatch(bytes: Chunks): ChangeBatch {
  const { crc, recordCount } = readBatchHeader(bytes)
  return { bytes, crc, count: recordCount }
}

export function isReadable({ kind }: HeldChange): boolean {
  return kind === 'records' || kind === 'release' || kind === 'tick'
}

export function writeChange(fields: FieldWriter, change: HeldChange): void {
  const hasTimestamp = change.kind === 'keep' && change.summary.maxTimestampMs !== undefined
  fields.uint8(kinds.indexOf(hasTimestamp ? 'timestamped-keep' : change.kind))
  if ('id' in change) writeNamed(fields, change)
  else if (change.kind === 'delay' || change.kind === 'cancel' || change.kind === 'replace') {
    fields.uint64(change.number)
    if (change.kind === 'delay') fields.uint64(change.dueMs)
  } else if (change.kind === 'reschedule') {
    fields.uint64(change.number)
    fields.uint64(change.dueMs)
    fields.uint8(change.isPaused ? 1 : 0)
  } else if (change.kind === 'timer') {
    fields.uint64(change.number)
    fields.hex128(change.hash)
  } else if (change.kind === 'supersede') {
    fields.hex128(change.hash)
    fields.uint64(change.order)
  } else if (change.kind === 'schedule') writeSchedule(fields, change.schedule)
  else if (change.kind === 'set-by') writeSetter(fields, change)
  else if (change.kind === 'keep') writeKeep(fields, change)
  else if (change.kind === 'kafka') writeKafkaChange(fields, change.change)
  else if (change.kind === 'transactional-id') writeTransactionalIdChange(fields, change.change)
  else if (change.kind === 'tick' || change.kind === 'skip') {
    for (const value of [change.number, change.throughMs, change.nextMs]) fields.uint64(value)
  } else if (change.kind === 'key') {
    fields.hex128(change.hashes.key)
    fields.hex128(change.hashes.payload)
    writeReceipt(fields, change.receipt)
  } else if (change.kind === 'bundle') {
    fields.uint64(change.producerId)
    fields.uint16(change.producerEpoch)
    fields.uint32(change.baseSequence)
    fields.list(change.receipts, writeReceipt)
  } else if (change.kind === 'evict-producer' || change.kind === 'restore-producer') {
    fields.uint64(change.producerId)
    fields.uint16(change.producerEpoch)
    fields.uint32(change.accepted)
    fields.list(change.counts, (into, count) => into.uint32(count))
  } else if (change.kind === 'cursor') {
    fields.uint32(change.payload.byteLength)
    fields.bytes(change.payload)
  } else if (change.kind === 'window') fields.uint32(change.windowMs)
  else if (change.kind === 'time') fields.uint64(change.nowMs)
  if (!('batch' in change)) return
  fields.uint32(change.batch.bytes.byteLength)
  fields.uint32(change.batch.crc)
  fields.uint32(change.batch.count)
}

function writeNamed(fields: FieldWriter, change: Extract<HeldChange, { id: string }>): void {
  if (change.kind === 'release' || change.kind === 'carry') {
    writeName(fields, change)
    return
  }
  fields.hex128(change.id)
  if ('part' in change) writeHeldDelay(fields, change)
  else if (change.kind === 'check') writeChecks(fields, change.checks)
  else if (change.kind === 'decide') fields.uint8(change.commits ? 1 : 0)
  else if (change.kind === 'commit') fields.list(change.others, writePartitionName)
  else if (change.kind === 'prolong') fields.uint64(change.untilMs)
  else if (change.kind === 'hold') {
    fields.uint8(change.number)
    fields.uint8(change.parts)
    writeOwner(fields, change.owner)
  } else if ('home' in change) {
    writePartitionName(fields, change.home)
    if (change.kind === 'kafka-hold') fields.uint64(change.offset)
  }
}

type HeldDelayChange = Extract<HeldChange, { part: number }>

function writeHeldDelay(fields: FieldWriter, change: HeldDelayChange): void {
  fields.uint8(change.part)
  if (change.kind === 'hold-delay') {
    fields.uint64(change.dueMs)
    fields.uint8(change.hash === undefined ? 0 : 1)
    if (change.hash !== undefined) fields.hex128(change.hash)
  } else if (change.kind === 'activate') {
    fields.uint64(change.number)
    fields.uint64(change.dueMs)
    writePlace(fields, change.place)
  }
}

/** Reads the changes that concern the delayed records of transactions. It throws for any other kind. */
function readHeldDelay(kind: HeldChange['kind'] | undefined, fields: FieldReader): HeldChange {
  if (kind === 'supersede') return { kind, hash: fields.hex128(), order: fields.uint64() }
  if (kind !== 'hold-delay' && kind !== 'activate' && kind !== 'discard')
    throw unreadable('unknown kind of change')
  const [id, part] = [fields.hex128(), fields.uint8()]
  if (kind === 'discard') return { kind, id, part }
  if (kind === 'activate')
    return {
      kind,
      id,
      part,
      number: fields.uint64(),
      dueMs: fields.uint64(),
      place: readPlace(fields),
    }
  const dueMs = fields.uint64()
  return { kind, id, part, dueMs, hash: fields.uint8() === 0 ? undefined : fields.hex128() }
}

function writeName(fields: FieldWriter, { id, number }: HeldName): void {
  const isWide = number > 0xff
  fields.uint8(id === '' ? 0 : isWide ? 2 : 1)
  if (id === '') fields.uint64(number)
  else {
    fields.hex128(id)
    if (isWide) fields.uint32(number)
    else fields.uint8(number)
  }
}

function readName(fields: FieldReader): HeldName {
  const form = fields.uint8()
  if (form === 0) return { id: '', number: fields.uint64() }
  return { id: fields.hex128(), number: form === 1 ? fields.uint8() : fields.uint32() }
}

/** Decodes the changes of a compound entry. Throws a QuorateError if the entry is malformed. */
export function changesOf({ payload }: Pick<LogEntry, 'payload'>): HeldChange[] {
  const sections = sectionsOf(payload)
  if (sections === undefined) throw unreadable('the section lengths are invalid')
  const fields = FieldReader.of(sections.changes)
  const [readable, held] = [new ChunkCursor(sections.readable), new ChunkCursor(sections.held)]
  const changes: HeldChange[] = []
  while (fields.remaining > 0) changes.push(readChange(fields, readable, held))
  if (readable.remaining + held.remaining > 0) throw unreadable('a batch belongs to no change')
  return changes
}

function readHashes(fields: FieldReader): IdempotencyHashes {
  return { key: fields.hex128(), payload: fields.hex128() }
}

function readPosition(fields: FieldReader): ProducerPosition {
  return {
    producerId: fields.uint64(),
    producerEpoch: fields.uint16(),
    accepted: fields.uint32(),
    counts: fields.list((from) => from.uint32()),
  }
}

function readChange(fields: FieldReader, readable: ChunkCursor, held: ChunkCursor): HeldChange {
  const kind = kinds[fields.uint8()]
  switch (kind) {
    case 'records':
      return { kind, batch: readBatch(fields, readable) }
    case 'delay':
      return { kind, ...readDue(fields), batch: readBatch(fields, held) }
    case 'cancel':
    case 'replace':
      return { kind, number: fields.uint64() }
    case 'timer':
      return { kind, number: fields.uint64(), hash: fields.hex128() }
    case 'key':
      return { kind, hashes: readHashes(fields), receipt: readReceipt(fields) }
    case 'evict-producer':
    case 'restore-producer':
      return { kind, ...readPosition(fields) }
    case 'bundle':
      return {
        kind,
        producerId: fields.uint64(),
        producerEpoch: fields.uint16(),
        baseSequence: fields.uint32(),
        receipts: fields.list(readReceipt),
      }
    case 'hold':
      return {
        kind,
        id: fields.hex128(),
        number: fields.uint8(),
        parts: fields.uint8(),
        owner: readOwner(fields),
        batch: readBatch(fields, held),
      }
    case 'check':
      return { kind, id: fields.hex128(), checks: readChecks(fields) }
    case 'decide':
      return { kind, id: fields.hex128(), commits: fields.uint8() !== 0 }
    case 'release':
    case 'carry': {
      const { id, number } = readName(fields)
      return { kind, id, number, batch: readBatch(fields, kind === 'release' ? readable : held) }
    }
    case 'commit':
      return { kind, id: fields.hex128(), others: fields.list(readPartitionName) }
    case 'refuse':
    case 'finish':
    case 'expire':
      return { kind, id: fields.hex128() }
    case 'cursor':
      return { kind, payload: fields.bytes(fields.uint32()) }
    case 'window':
      return { kind, windowMs: fields.uint32() }
    case 'time':
      return { kind, nowMs: fields.uint64() }
    case 'keep':
    case 'timestamped-keep':
      return { ...readKeep(fields, kind !== 'keep'), batch: readBatch(fields, held) }
    case 'close':
      return { kind }
    case 'schedule':
    case 'reschedule':
    case 'set-by':
    case 'tick':
    case 'skip':
      return readOfSchedule(kind, fields, readable)
    default:
      return readOfKafka(kind, fields, held) ?? readHeldDelay(kind, fields)
  }
}

/** Reads the changes of Kafka groups and transactions. It returns undefined for any other kind. */
function readOfKafka(
  kind: HeldChange['kind'] | undefined,
  fields: FieldReader,
  held: ChunkCursor,
): HeldChange | undefined {
  if (kind === 'kafka') return { kind, change: readKafkaChange(fields) }
  if (kind === 'transactional-id') return { kind, change: readTransactionalIdChange(fields) }
  if (kind === 'prolong') return { kind, id: fields.hex128(), untilMs: fields.uint64() }
  if (kind !== 'kafka-hold' && kind !== 'kafka-empty') return undefined
  const [id, home] = [fields.hex128(), readPartitionName(fields)]
  if (kind === 'kafka-empty') return { kind, id, home }
  return { kind, id, home, offset: fields.uint64(), batch: readBatch(fields, held) }
}

function readDue(fields: FieldReader): { number: number; dueMs: number } {
  return { number: fields.uint64(), dueMs: fields.uint64() }
}

function readOfSchedule(
  kind: 'schedule' | 'reschedule' | 'set-by' | 'tick' | 'skip',
  fields: FieldReader,
  readable: ChunkCursor,
): HeldChange {
  if (kind === 'schedule') return { kind, schedule: readSchedule(fields) }
  if (kind === 'reschedule') return { kind, ...readDue(fields), isPaused: fields.uint8() !== 0 }
  if (kind === 'set-by') return { kind, ...readSetter(fields) }
  const step = { number: fields.uint64(), throughMs: fields.uint64(), nextMs: fields.uint64() }
  return kind === 'skip' ? { kind, ...step } : { kind, ...step, batch: readBatch(fields, readable) }
}

function readBatch(fields: FieldReader, batches: ChunkCursor): ChangeBatch {
  const byteLength = fields.uint32()
  if (byteLength > batches.remaining) throw unreadable('a change is missing its batch')
  return { bytes: batches.take(byteLength), crc: fields.uint32(), count: fields.uint32() }
}

function unreadable(detail: string): QuorateError {
  return new QuorateError('QUORATE_STORAGE_DAMAGED', `compound entry: ${detail}`)
}

export const placeBytes = 20
export const partitionNameBytes = 12
const encoder = new TextEncoder()

export function writePlace(fields: FieldWriter, place: BatchPlace): void {
  fields.uint64(place.index)
  fields.uint32(place.position)
  fields.uint32(place.byteLength)
  fields.uint32(place.crc)
}

export function readPlace(fields: FieldReader): BatchPlace {
  return {
    index: fields.uint64(),
    position: fields.uint32(),
    byteLength: fields.uint32(),
    crc: fields.uint32(),
  }
}

export function ownerBytes(owner: Owner): number {
  if ('topicId' in owner) return 1 + partitionNameBytes
  return 7 + owner.producerGroup.length + owner.sender.length + 4 * owner.keyHashes.length
}

export function writeOwner(fields: FieldWriter, owner: Owner): void {
  fields.uint8('topicId' in owner ? 0 : 1)
  if ('topicId' in owner) writePartitionName(fields, owner)
  else writeHalfOwner(fields, owner)
}

export function readOwner(fields: FieldReader): Owner {
  return fields.uint8() === 0 ? readPartitionName(fields) : readHalfOwner(fields)
}

export function checksBytes({ lastError }: Checks): number {
  return 15 + (lastError === '' ? 0 : encoder.encode(lastError).byteLength)
}

export function writeChecks(fields: FieldWriter, checks: Checks): void {
  fields.uint32(checks.count)
  fields.uint64(checks.timeMs)
  fields.uint8(checks.unanswered ? 1 : 0)
  fields.string(checks.lastError)
}

export function readChecks(fields: FieldReader): Checks {
  return {
    count: fields.uint32(),
    timeMs: fields.uint64(),
    unanswered: fields.uint8() !== 0,
    lastError: fields.string(),
  }
}

/** A valid expression and a valid zone name consist of ASCII characters. */
export function scheduleBytes({ recurrence }: Schedule): number {
  return (
    56 + ('everyMs' in recurrence ? 0 : 4 + recurrence.cron.length + recurrence.timeZone.length)
  )
}

export function writeSchedule(fields: FieldWriter, schedule: Schedule): void {
  fields.uint64(schedule.number)
  fields.hex128(schedule.definition)
  fields.uint64(schedule.lastTickMs)
  fields.uint64(schedule.throughMs)
  writeRecurrence(fields, schedule.recurrence)
}

export function readSchedule(fields: FieldReader): Schedule {
  return {
    number: fields.uint64(),
    definition: fields.hex128(),
    lastTickMs: fields.uint64(),
    throughMs: fields.uint64(),
    recurrence: readRecurrence(fields),
  }
}

/** A valid user name consists of ASCII characters. */
export function setterBytes({ timer, user }: ScheduleSetter): number {
  return 12 + encoder.encode(timer).byteLength + user.length
}

export function writeSetter(fields: FieldWriter, { number, timer, user }: ScheduleSetter): void {
  fields.uint64(number)
  fields.string(timer)
  fields.string(user)
}

export function readSetter(fields: FieldReader): ScheduleSetter {
  return { number: fields.uint64(), timer: fields.string(), user: fields.string() }
}
