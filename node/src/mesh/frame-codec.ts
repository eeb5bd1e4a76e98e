// Decodes a whole frame into its items. If any part of it is malformed, the result is one
// QuorateError and no items.
import { type Chunks, QuorateError } from '@quorate/protocol'
import { shortList } from '@quorate/protocol/private'
import { type CallItem, readCall, skipActorItem } from './call-codec.ts'
import { damaged, FrameReader } from './frame-reader.ts'
import { ItemKind } from './item-kind.ts'
import { type NodeHeartbeat, readNodeHeartbeat } from './node-heartbeat.ts'
import { type RaftItem, readRaft } from './raft-codec.ts'

export type MeshItem = RaftItem | CallItem | NodeHeartbeat

/** Decodes the items of a frame. Throws QUORATE_INVALID_REQUEST if the frame is malformed. */
export function decodeFrame(frame: Chunks): MeshItem[] {
  try {
    const reader = new FrameReader(frame)
    const items = shortList<MeshItem>()
    for (let kind = reader.next(); kind !== undefined; kind = reader.next()) {
      if (kind === ItemKind.actor) {
        skipActorItem(reader)
        continue
      }
      const item =
        readRaft(reader, kind) ?? readCall(reader, kind) ?? readNodeHeartbeat(reader, kind)
      if (item === undefined) throw damaged(`unknown item kind ${kind}`)
      items.push(item)
    }
    return items
  } catch (error) {
    if (error instanceof QuorateError) throw error
    // A uint64 field held a number above 2^53 - 1.
    if (error instanceof RangeError) throw damaged(error.message)
    throw error
  }
}
