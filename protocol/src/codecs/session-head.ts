// The common head of `take` and `settle` requests, which names the session and sets the prefetch
// credit of its members. Integers are big-endian. Invalid input gives QUORATE_INVALID_REQUEST.
//
//   head   = version:uint8(1) session:string sequence:uint64 count:uint16 *credit
//   credit = member:uint32 records:uint32 bytes:uint32 run:uint32
import type { ChunkCursor } from '../bytes/chunk-cursor.ts'
import type { Chunks } from '../bytes/chunks.ts'
import type { FieldReader, FieldWriter } from '../bytes/fields.ts'
import { QuorateError } from '../errors/error.ts'

/**
 * A member's prefetch limit: how much it may have in flight from this node. Each credit replaces the previous one,
 * and a member receives no records until it has sent a credit.
 */
export interface Credit {
  readonly member: number
  readonly records: number
  /** The limit on bytes in flight. The node delivers while the member is below it, or has no records in flight. */
  readonly bytes: number
  /** The maximum number of records in flight with the same key. It is at least 1. */
  readonly run: number
}

export interface SessionHead {
  readonly session: string
  /** Increases with each request of the session, so that a node can recognize a stale request. */
  readonly sequence: number
  /** The new credits. Members that are not listed keep their current credit. */
  readonly credits: readonly Credit[]
}

const version = 1

export function writeVersion(fields: FieldWriter): void {
  fields.uint8(version)
}

export function readVersion(fields: FieldReader): void {
  const found = fields.uint8()
  if (found !== version) throw invalid(`version ${found}`)
}

export function writeHead(fields: FieldWriter, head: SessionHead): void {
  writeVersion(fields)
  fields.string(head.session)
  fields.uint64(head.sequence)
  fields.uint16(head.credits.length)
  for (const { member, records, bytes, run } of head.credits) {
    fields.uint32(member)
    fields.uint32(records)
    fields.uint32(bytes)
    fields.uint32(run)
  }
}

export function readHead(fields: FieldReader): SessionHead {
  readVersion(fields)
  const session = fields.string()
  const sequence = fields.uint64()
  const credits: Credit[] = []
  for (let left = fields.uint16(); left > 0; left -= 1) {
    const member = fields.uint32()
    credits.push({ member, records: fields.uint32(), bytes: fields.uint32(), run: fields.uint32() })
  }
  return { session, sequence, credits }
}

/**
 * Returns the next `byteLength` bytes, where the length comes from the message itself. Throws if fewer bytes
 * remain.
 */
export function takeStated(cursor: ChunkCursor, byteLength: number): Chunks {
  if (byteLength > cursor.remaining) throw invalid('message is cut off')
  return cursor.take(byteLength)
}

export function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', detail)
}
