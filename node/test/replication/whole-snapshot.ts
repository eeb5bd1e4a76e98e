// Snapshots and states in one piece, for tests of what makes and takes them in many.
import { chunksOf } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import {
  encodeSnapshotHeader,
  SnapshotDecoder,
  type SnapshotHead,
  snapshotCrcs,
} from '../../src/replication/shard-snapshot.ts'
import type { StateSink } from '../../src/replication/state-intake.ts'
import type { NodeOf } from '../../src/storage/log/configuration-entry.ts'
import type { CheckpointSlice } from '../../src/storage/storage.ts'

export type WholeCheckpoint = LogPoint & { readonly state: Uint8Array }

const joined = (pieces: Uint8Array[]) => new Uint8Array(Buffer.concat(pieces))

export function encodeSnapshot(snapshot: SnapshotHead & { state: Uint8Array }, nodeOf: NodeOf) {
  const crcs = snapshotCrcs()
  crcs.add(snapshot.state)
  return joined([encodeSnapshotHeader(snapshot, crcs, nodeOf), snapshot.state])
}

export function decodeSnapshot(bytes: Uint8Array) {
  const pieces: Uint8Array[] = []
  const decoder = new SnapshotDecoder((piece) => pieces.push(piece))
  for (let at = 0; at < bytes.byteLength; at = 2 * at + 1)
    decoder.take(bytes.subarray(at, 2 * at + 1))
  const head = decoder.finish()
  return head && { ...head, state: joined(pieces) }
}

export function sliceOf(
  { state, ...point }: WholeCheckpoint,
  offset = 0,
  sliceBytes = state.byteLength,
): CheckpointSlice {
  const data = state.subarray(offset, offset + sliceBytes)
  return { checkpoint: { ...point, stateBytes: state.byteLength }, offset, data }
}

export function sinkThat(accepts: (state: Uint8Array) => boolean): StateSink {
  const pieces: Uint8Array[] = []
  return {
    take: (bytes) => pieces.push(bytes),
    finish: () => (accepts(joined(pieces)) ? chunksOf(...pieces) : undefined),
  }
}
