// Computes the next manifest after entries were moved into segments, a segment was rewritten, or
// the start of a log was advanced. The functions are pure, and segment-writer.ts passes them to the
// manifest actor.
import { isSameReplica, replicaName } from '../folder/layout.ts'
import type { Manifest, ManifestSegment, ManifestShard } from '../folder/manifest.ts'
import type { LogMark } from '../log/log-view.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import type { MovedSegment, MoveOutcome } from './segment-move.ts'

type LogEpoch = Pick<MoveOutcome, 'log' | 'epoch'>

/** The new states of one log's segments. */
export interface GrownSegments extends LogEpoch {
  readonly moved: readonly Pick<MovedSegment, 'state'>[]
}

export function withMoved(manifest: Manifest, outcomes: readonly GrownSegments[]): Manifest {
  const shards = new Map(manifest.shards.map((each) => [replicaName(each), each]))
  for (const outcome of outcomes) {
    const { log, moved } = outcome
    if (isStale(outcome)) continue
    const known = shards.get(replicaName(log)) ?? {
      shard: log.shard,
      replicaId: log.replicaId,
      start: log.start,
      segments: [],
    }
    shards.set(replicaName(log), { ...known, segments: mergeSegments(known.segments, moved) })
  }
  return { ...manifest, shards: [...shards.values()] }
}

/** Returns true if the replica was dropped, or its log was reset, during the move. */
export function isStale({ log, epoch }: LogEpoch): boolean {
  return log.dropped || log.epoch !== epoch
}

export function withRewritten(
  manifest: Manifest,
  log: ShardLogState,
  state: ManifestSegment,
): Manifest {
  const shards = manifest.shards.map((each): ManifestShard => {
    if (!isSameReplica(each, log)) return each
    const segments = each.segments.map((known) => {
      return known.firstIndex === state.firstIndex ? state : known
    })
    return { ...each, segments }
  })
  return { ...manifest, shards }
}

function mergeSegments(
  known: readonly ManifestSegment[],
  moved: GrownSegments['moved'],
): ManifestSegment[] {
  const byFirst = new Map(known.map((state) => [state.firstIndex, state]))
  for (const { state } of moved) byFirst.set(state.firstIndex, state)
  return [...byFirst.values()]
}

/**
 * Returns the manifest with the log's start advanced and its older segments removed. The start
 * never moves back, because an earlier deletion may already have advanced it further.
 */
export function withStart(manifest: Manifest, log: ShardLogState, start: LogMark): Manifest {
  const shards = manifest.shards.map((each): ManifestShard => {
    if (!isSameReplica(each, log) || each.start.index >= start.index) return each
    const segments = each.segments.filter((segment) => segment.last.index > start.index)
    return { ...each, start, segments }
  })
  return { ...manifest, shards }
}
