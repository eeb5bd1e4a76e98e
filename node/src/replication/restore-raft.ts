// From what storage recovered to a Raft core that goes on from there. Decides nothing: what a replica
// in this condition may do is the core's. Previous stop: raft-host.ts at its start.
import { QuorateError } from '@quorate/protocol'
import { createRaft, defaultRaftOptions, type Raft } from '@quorate/raft'
import { type LogEntry, shardKey } from '../storage/log/log-entry.ts'
import type { RecoveredShard, ShardLog } from '../storage/storage.ts'
import type { RaftHostOptions } from './raft-owner.ts'

/**
 * Index the machine is at. Without a checkpoint it is as empty as the log was at its start, however
 * much of it is on disk only: what is known to be committed is applied again from there. Throws
 * QUORATE_STORAGE_DAMAGED when the state before the retained log is gone.
 */
export function appliedAtStart({ shard, checkpoint, log }: RecoveredShard): number {
  if (checkpoint === undefined && log.start.index > 0) {
    const detail = `${shardKey(shard)}: no readable checkpoint at or above its log start`
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', detail)
  }
  return checkpoint?.index ?? log.start.index
}

/** What the core has to know of the damage in a log. */
export function holesOf(log: ShardLog): {
  readonly cleanThrough: number
  readonly undecided: readonly number[]
} {
  const undecided = log.holes().filter(({ evidence }) => evidence === 'begun')
  return {
    cleanThrough: log.cleanThrough,
    undecided: undecided.map(({ firstIndex }) => firstIndex),
  }
}

/** Snapshots go straight into a machine (snapshot-intake.ts), so none is too large. */
const tuning = { ...defaultRaftOptions, streamSnapshots: true, snapshotBytesMax: Infinity }

/** `commit`: index known to be committed. */
export function restoreRaft(options: RaftHostOptions, commit: number): Raft<LogEntry> {
  const { recovered, timing, bootId, clock, draw, probe, patienceMs = 0 } = options
  const { replicaId, configuration, hardState, condition, log } = recovered
  const { base } = log
  return createRaft<LogEntry>(
    { ...tuning, ...timing, id: replicaId, configuration, session: bootId, patienceMs },
    {
      hardState,
      base,
      entries: log.entriesFrom(base.index + 1),
      commit,
      condition,
      ...holesOf(log),
    },
    clock.monotonicMs(),
    draw,
    probe,
  )
}
