// Encodes and decodes node heartbeats and their replies, which stand in for the Raft heartbeats of all shards that two
// nodes share (replication/node-liveness.ts). They exist from feature level 8 on.
//
//   node-heartbeat, node-heartbeat-reply
//         = boot id uint32 | sequence uint64 | version uint64 | known boot id uint32 | known version uint64
//           | known sequence uint64 | backlog ms uint32 | flags uint8 (1 has an update) | [ update ]
//   update = after uint64 | { claim }*
//   claim = topic uint64 | partition uint32 | follower uint64 | term uint64 | boot id uint32
import type { ReplicaId } from '@quorate/raft'
import type { ShardId } from '../storage/log/log-entry.ts'
import { damaged, type FrameReader } from './frame-reader.ts'
import type { FrameWriter } from './frame-writer.ts'
import { ItemKind } from './item-kind.ts'

/** In a heartbeat, says that the sender leads `follower` in `term`. In a reply, says that `follower` follows it. */
export interface LeaderClaim {
  readonly shard: ShardId
  readonly follower: ReplicaId
  readonly term: number
  /** The boot id of the sender's replica, which also changes when only its actor restarts. */
  readonly session: number
}

export interface ClaimsUpdate {
  /** The version of the sender's list that the changes follow, or 0 if `claims` is the whole list. */
  readonly after: number
  /** The claims that are new or have changed. A claim with the term 0 has been removed. */
  readonly claims: readonly LeaderClaim[]
}

export interface NodeHeartbeat {
  readonly type: 'node-heartbeat' | 'node-heartbeat-reply'
  /** The boot id of the sender's process. */
  readonly bootId: number
  /** Rises with each message of that process, so that the receiver can ignore late and repeated ones. */
  readonly sequence: number
  /** Identifies the sender's current list of claims, among all lists of its process. */
  readonly version: number
  /** The boot id and the version of the receiver's list that the sender has. Both are 0 if it has none. */
  readonly knownBootId: number
  readonly knownVersion: number
  /** The `sequence` of the latest message that the sender has received from the process `knownBootId`, or 0. */
  readonly knownSequence: number
  /** How long messages have recently waited for the sender's actors. */
  readonly backlogMs: number
  /** Brings the receiver's copy of the list to `version`. It is left out once the receiver has reported to have that. */
  readonly update: ClaimsUpdate | undefined
}

const fixedBytes = 45
const updateBytes = 8
const claimBytes = 32

export function nodeHeartbeatBytes({ update }: NodeHeartbeat): number {
  return fixedBytes + (update === undefined ? 0 : updateBytes + claimBytes * update.claims.length)
}

export function writeNodeHeartbeat(writer: FrameWriter, message: NodeHeartbeat): void {
  const isReply = message.type === 'node-heartbeat-reply'
  const kind = isReply ? ItemKind.nodeHeartbeatReply : ItemKind.nodeHeartbeat
  writer.begin(kind, nodeHeartbeatBytes(message))
  const at = writer.head(fixedBytes)
  writer.view.setUint32(at, message.bootId)
  writer.uint64(at + 4, message.sequence)
  writer.uint64(at + 12, message.version)
  writer.view.setUint32(at + 20, message.knownBootId)
  writer.uint64(at + 24, message.knownVersion)
  writer.uint64(at + 32, message.knownSequence)
  writer.view.setUint32(at + 40, message.backlogMs)
  writer.view.setUint8(at + 44, message.update === undefined ? 0 : 1)
  if (message.update === undefined) return
  writer.uint64(writer.head(updateBytes), message.update.after)
  for (const { shard, follower, term, session } of message.update.claims) {
    const claimAt = writer.head(claimBytes)
    writer.uint64(claimAt, shard.topicId)
    writer.view.setUint32(claimAt + 8, shard.partition)
    writer.uint64(claimAt + 12, follower)
    writer.uint64(claimAt + 20, term)
    writer.view.setUint32(claimAt + 28, session)
  }
}

/** Decodes a node heartbeat or its reply. Returns undefined for any other kind of item, and throws if it is malformed. */
export function readNodeHeartbeat(reader: FrameReader, kind: number): NodeHeartbeat | undefined {
  if (kind !== ItemKind.nodeHeartbeat && kind !== ItemKind.nodeHeartbeatReply) return undefined
  const at = reader.head(fixedBytes)
  const flags = reader.view.getUint8(at + 44)
  if (flags > 1) throw damaged('unknown flags')
  return {
    type: kind === ItemKind.nodeHeartbeat ? 'node-heartbeat' : 'node-heartbeat-reply',
    bootId: reader.view.getUint32(at),
    sequence: reader.uint64(at + 4),
    version: reader.uint64(at + 12),
    knownBootId: reader.view.getUint32(at + 20),
    knownVersion: reader.uint64(at + 24),
    knownSequence: reader.uint64(at + 32),
    backlogMs: reader.view.getUint32(at + 40),
    update: flags === 1 ? readUpdate(reader) : undefined,
  }
}

function readUpdate(reader: FrameReader): ClaimsUpdate {
  const after = reader.uint64(reader.head(updateBytes))
  const claims: LeaderClaim[] = []
  while (reader.itemRemaining > 0) {
    const at = reader.head(claimBytes)
    claims.push({
      shard: { topicId: reader.uint64(at), partition: reader.view.getUint32(at + 8) },
      follower: reader.uint64(at + 12),
      term: reader.uint64(at + 20),
      session: reader.view.getUint32(at + 28),
    })
  }
  return { after, claims }
}
