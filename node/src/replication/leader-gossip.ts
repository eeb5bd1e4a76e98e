// Encodes the gossip between nodes: which shards the sender leads, its wall clock, its resource pressure and
// the index of its access table. It travels as JSON in mesh messages of kind `leaders`. A new leader announces
// itself to every peer, and a peer whose link comes up receives all leaderships of this node. Gossip is only a hint,
// so a lost message is harmless: the next one replaces it, or the client asks for the leader itself.
import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import type { KnownLeader } from './leader-table.ts'

/** Reports that a node is short of a resource, which can make the cluster shed load. */
export interface ResourcePressure {
  readonly severe: boolean
  /** A human-readable description of the cause. */
  readonly cause: string
}

export interface Gossip {
  readonly hints: readonly KnownLeader[]
  /** The sender's wall clock. */
  readonly wallMs: number
  /** The time that the sender knows the cluster to have reached. It is present only while clocks disagree. */
  readonly reachedMs?: number | undefined
  /** True while the sender's disk is full, so that it should not lead. */
  readonly diskFull?: true | undefined
  /** Present if the sender is short of a resource. The name `strain` is part of the wire format and must not change. */
  readonly strain?: ResourcePressure | undefined
  /** The index of the sender's access table, if the table has ever changed. */
  readonly accessIndex?: number | undefined
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export function encodeGossip(gossip: Gossip): Chunks {
  return chunksOf(encoder.encode(JSON.stringify(gossip)))
}

/**
 * Decodes a gossip message, or returns undefined if it is invalid. Hints that are malformed or name a leader other
 * than the sender are dropped, so that a peer's mistake does not reach clients.
 */
export function decodeGossip(bytes: Chunks, fromNode: string): Gossip | undefined {
  let body: unknown
  try {
    body = JSON.parse(decoder.decode(joinChunks(bytes)))
  } catch {
    return undefined
  }
  if (typeof body !== 'object' || body === null) return undefined
  const fields = body as Record<string, unknown>
  const { hints, wallMs, reachedMs, diskFull, strain, accessIndex } = fields
  if (!Array.isArray(hints) || !Number.isSafeInteger(wallMs)) return undefined
  return {
    hints: hints.filter((hint) => isHintOf(hint, fromNode)),
    wallMs: wallMs as number,
    ...(isPosition(reachedMs) && { reachedMs: reachedMs as number }),
    ...(diskFull === true && { diskFull }),
    ...(isPressure(strain) && { strain }),
    ...(isPosition(accessIndex) && { accessIndex: accessIndex as number }),
  }
}

function isPressure(value: unknown): value is ResourcePressure {
  const { severe, cause } = Object(value) as Record<string, unknown>
  return typeof severe === 'boolean' && typeof cause === 'string'
}

function isHintOf(value: unknown, node: string): value is KnownLeader {
  if (typeof value !== 'object' || value === null) return false
  const hint = value as Record<string, unknown>
  return (
    isPosition(hint['topicId']) &&
    isPosition(hint['partition']) &&
    isPosition(hint['term']) &&
    hint['node'] === node
  )
}

function isPosition(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
