// Defines the peer methods with which a replica fetches what it has lost: log entries, or the state at the start of its
// log. Any replica can answer them, not only the leader. Each reply is limited in size, and replies that carry data
// count towards the node's rate limit for snapshots.

import { type Chunks, QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod, Peers } from '../api/peers.ts'
import type { Respond } from '../api/request.ts'
import { limits } from '../limits/limits.ts'
import { chunkBytes } from '../storage/checkpoints/checkpoint.ts'
import { encodeEntries } from '../storage/log/entry-format.ts'
import type { Storage } from '../storage/storage.ts'
import { type EntriesWanted, encodeRetired } from './repair-codec.ts'
import type { SnapshotPacer } from './snapshot-pacer.ts'
import { encodeStatePiece, type StateWanted } from './state-codec.ts'

/** Fetches from one peer. `done` is called asynchronously, with undefined if there is no usable reply. */
export type PeerFetch<Wanted, Answer> = (
  node: string,
  wanted: Wanted,
  done: (answer: Answer | undefined) => void,
) => void

export interface RepairSource {
  readonly storage: Pick<Storage, 'logOf' | 'readCheckpoint'>
  /** The node's rate limit. */
  readonly pacer: Pick<SnapshotPacer, 'admits' | 'correct'>
}

type RepairMethod<Wanted> = PeerMethod<Wanted, Chunks, { readonly repairSource: RepairSource }>

/** The peer RPC that fetches a range of log entries. A reply without entries means that the peer does not have them. */
export const entriesMethod: RepairMethod<EntriesWanted> = {
  name: 'entries',
  request: s.satisfying(
    s.inline({
      group: s.text,
      fromIndex: s.positive,
      lastIndex: s.count,
    }),
    ({ fromIndex, lastIndex }) => fromIndex <= lastIndex,
    'a range of entries',
  ),
  reply: 'bytes',
  timeoutMs: limits.repairTimeoutMs,
  serve: ({ repairSource }, wanted, done) => serveEntries(repairSource, wanted, done),
}

/**
 * The peer RPC that fetches one verified piece of the oldest checkpoint in a range of indexes. An empty reply means
 * that the peer has no such checkpoint.
 */
export const stateMethod: RepairMethod<StateWanted> = {
  name: 'state',
  request: s.inline({
    group: s.text,
    fromIndex: s.count,
    lastIndex: s.count,
    offset: s.count,
  }),
  reply: 'bytes',
  timeoutMs: limits.repairTimeoutMs,
  serve: ({ repairSource }, wanted, done) => serveState(repairSource, wanted, done),
}

export function fetchOver<Wanted, Answer>(
  peers: Pick<Peers, 'call'>,
  method: RepairMethod<Wanted>,
  decode: (bytes: Chunks) => Answer | undefined,
): PeerFetch<Wanted, Answer> {
  return (node, wanted, done) =>
    peers.call(node, method, wanted, (outcome) =>
      done('value' in outcome ? decode(outcome.value) : undefined),
    )
}

function serveEntries(
  { storage, pacer }: RepairSource,
  wanted: EntriesWanted,
  done: Respond<Chunks>,
): void {
  const log = storage.logOf(wanted.group)
  const { fromIndex, lastIndex } = wanted
  if (log === undefined || fromIndex > log.lastIndex) {
    done({ value: encodeEntries([]) })
    return
  }
  if (fromIndex < log.firstIndex) {
    done({ value: encodeRetired(log.start.index) })
    return
  }
  if (!pacer.admits(limits.repairBytesMax)) {
    done({ error: new QuorateError('QUORATE_OVERLOADED', 'the rate limit for repairs is reached') })
    return
  }
  const limit = { index: Math.min(lastIndex, log.lastIndex), bytes: limits.repairBytesMax }
  log.read({ index: fromIndex }, limit, (error, _previous, entries) => {
    const whole = error === undefined ? entries.filter(({ missing }) => missing !== true) : []
    const value = encodeEntries(whole[0]?.index === fromIndex ? whole : [])
    // The size is known only now. A reply has at least one entry, so it can be far above `repairBytesMax`.
    pacer.correct(limits.repairBytesMax, value.byteLength)
    done({ value })
  })
}

function serveState(
  { storage, pacer }: RepairSource,
  wanted: StateWanted,
  done: Respond<Chunks>,
): void {
  const { group: shard, fromIndex, lastIndex, offset } = wanted
  const checkpoints = storage.logOf(shard)?.checkpoints() ?? []
  const index = checkpoints.find((each) => each >= fromIndex && each <= lastIndex)
  if (index === undefined) {
    done({ value: encodeStatePiece(undefined) })
    return
  }
  if (!pacer.admits(chunkBytes)) {
    done({ error: new QuorateError('QUORATE_OVERLOADED', 'the rate limit for repairs is reached') })
    return
  }
  storage.readCheckpoint(shard, index, offset, (slice) => {
    const piece = slice && {
      point: slice.checkpoint,
      totalBytes: slice.checkpoint.stateBytes,
      data: slice.data,
    }
    done({ value: encodeStatePiece(piece) })
  })
}
