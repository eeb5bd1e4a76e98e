// Encodes the payload of a log-start entry, which says where the retained log begins. The leader proposes it
// (see retention.ts), and every replica applies it once it is committed. The payload is JSON, because the
// entry is rare and `storage dump` displays it.
import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import { Mismatch, readJson, s } from '@quorate/protocol/private'
import type { Chain } from '@quorate/raft'
import { required } from '../observe/invariants.ts'
import { chainText, parseChainText } from '../storage/log/chain.ts'

export interface LogStart {
  /** The last index that is removed. The machine's state at this index is the shard's Raft snapshot. */
  readonly index: number
  /** The first offset that the log still has an entry for. Compaction may have kept copies of earlier records. */
  readonly offset: number
  /** The hash of the log up to and including `index`. */
  readonly chain: Chain
  /**
   * If true, the entry also ends the open segment, so that retention can delete the records of an idle partition. To
   * end the segment without deleting anything, the entry repeats the current log start.
   */
  readonly roll?: boolean
  /**
   * How far the wall clock has jumped ahead. The state machine moves its timestamps forward by the same amount, so
   * that nothing expires early. Needs feature level 2. The field's name is stored in the log and must not change.
   */
  readonly calendarJumpMs?: number
  /**
   * The offset below which DeleteRecords, or the retention of a compacted topic, has deleted the records
   * (partition/parts/floor.ts). Needs feature level 7.
   */
  readonly floor?: number
  /**
   * If set, the replicas forget the segment ends that are not needed to divide the log into this many parts
   * (thinned-rolls.ts). Needs feature level 8.
   */
  readonly thinTo?: number
}

const payloadSchema = s.inline({
  index: s.count,
  offset: s.count,
  chain: s.hex(16),
  roll: s.optional(s.oneOf(true)),
  calendarJumpMs: s.optional(s.count),
  floor: s.optional(s.count),
  thinTo: s.optional(s.positive),
})

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

export function encodeLogStart(logStart: LogStart): Chunks {
  const { index, offset, chain, roll, calendarJumpMs, floor, thinTo } = logStart
  const fields = {
    index,
    offset,
    chain: chainText(chain),
    ...(roll === true ? { roll } : {}),
    ...(calendarJumpMs === undefined ? {} : { calendarJumpMs }),
    ...(floor === undefined ? {} : { floor }),
    ...(thinTo === undefined ? {} : { thinTo }),
  }
  return chunksOf(encoder.encode(JSON.stringify(fields)))
}

/** Decodes a log-start entry. An invalid payload throws a plain Error: hashes rule out damage, so it means a bug. */
export function decodeLogStart(payload: Chunks): LogStart {
  const fields = readJson(payloadSchema, decoder.decode(joinChunks(payload)))
  if (fields instanceof Mismatch) throw new Error(`invalid log start: ${fields.describe()}`)
  return { ...fields, chain: required(parseChainText(fields.chain), 'the schema checks the chain') }
}
