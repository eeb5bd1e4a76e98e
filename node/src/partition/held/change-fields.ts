// Bytes of what both compound entries (change-codec.ts) and the checkpoints of their parts hold.
// Big-endian; partition and half-owner are those of the protocol's transact-codec.ts:
//
//   place  = index:uint64 position:uint32 length:uint32 crc:uint32
//   owner  = 0:uint8 partition | 1:uint8 half-owner
//   checks = count:uint32 time:uint64 unanswered:uint8 last-error:string
import {
  type FieldReader,
  type FieldWriter,
  readHalfOwner,
  readPartitionName,
  writeHalfOwner,
  writePartitionName,
} from '@quorate/protocol'
import type { BatchPlace, Checks, Owner } from './held-change.ts'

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
