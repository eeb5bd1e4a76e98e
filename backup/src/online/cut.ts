// Asks the cluster for a cut until it gets a valid one. handlers/backup/cut.ts takes the cut and decides whether it is
// valid.

import type { CallResult } from '@quorate/node/api/request'
import { limits } from '@quorate/node/limits/limits'
import type { Task } from '@quorate/node/scheduling/task'
import type { PublicPlan } from '@quorate/node/storage/folder/plan'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import type { BackupCutReply } from '@quorate/protocol/private'
import type { BackupRun } from './run.ts'

export interface CutLog {
  readonly shard: ShardId
  /** The applied index at the cut. */
  readonly index: number
  /** The index of the log start that was in force at `index`. The backup must not start later. */
  readonly logStartIndex: number
}

export interface BackupCut {
  readonly timeMs: number
  readonly level: number
  readonly plan: PublicPlan
  /** The metadata log, and every partition that had a leader. */
  readonly logs: readonly CutLog[]
  /** The partitions that had no leader. There are none unless a partial backup was allowed. */
  readonly leaderless: readonly ShardId[]
}

/** How long a partition must have had no leader before a partial backup gives up on it. An election is much shorter. */
const electionMs = 5000
/** Attempts are this many pauses apart, so that a run which keeps failing leaves the cluster most of its time. */
const retryPauses = 10
/** A growing pause is raised after this time, which is longer than a failover takes. */
const growEveryMs = 15_000

export interface CutOptions {
  /** If true, a partition that has no leader or cannot be read is no error, and makes the backup a salvaged one. */
  readonly partial?: boolean | undefined
  /**
   * The longest time for which a node may pause. The default is `limits.backupPauseMs`. With `growing`, it starts at that
   * default, and grows while the attempts fail.
   */
  readonly pauseMs?: number | 'growing' | undefined
  /** The time after a failed attempt with the default pause. It is otherwise ten times the longest pause. */
  readonly retryMs?: number | undefined
}

export function* takeCut(run: BackupRun, options: CutOptions): Task<BackupCut> {
  const { partial, retryMs = retryPauses * limits.backupPauseMs } = options
  let pauseMs: number | undefined
  function* attempt(waitedMs: number): Task<CallResult<BackupCutReply>> {
    pauseMs = options.pauseMs === 'growing' ? grownPauseMs(waitedMs) : options.pauseMs
    const body = {
      ...(partial && waitedMs >= electionMs && { partial }),
      ...(pauseMs !== undefined && { pauseMs }),
    }
    const outcome = yield* run.call({ address: undefined, verb: 'backup-cut', body })
    const isRefused = 'error' in outcome && outcome.error.code === 'QUORATE_INVALID_REQUEST'
    // Older versions refuse the field.
    if (isRefused && typeof options.pauseMs === 'number') {
      const detail = '--max-pause needs a newer version of quorate on every node'
      throw new QuorateError('QUORATE_UNSUPPORTED', detail)
    }
    return outcome
  }
  const delayMs = (): number => (pauseMs === undefined ? retryMs : retryPauses * pauseMs)
  return cutOf(yield* run.retry('no cut was possible', attempt, delayMs))
}

/**
 * Returns undefined for the default pause. Nodes that keep missing it are so busy or so far apart that their sends are
 * slow anyway, and a longer pause then does less harm than a backup that stands still.
 */
function grownPauseMs(waitedMs: number): number | undefined {
  if (waitedMs < growEveryMs) return undefined
  return waitedMs < 2 * growEveryMs ? 4 * limits.backupPauseMs : limits.backupPauseMsMax
}

function cutOf({ timeMs, level, plan, topics }: BackupCutReply): BackupCut {
  const logs: CutLog[] = []
  const leaderless: ShardId[] = []
  for (const [topicId, ...numbers] of topics) {
    for (let partition = 0; 2 * partition < numbers.length; partition += 1) {
      const shard = { topicId: topicId!, partition }
      const [index, logStartIndex] = [numbers[2 * partition]!, numbers[2 * partition + 1]!]
      if (index < 0) leaderless.push(shard)
      else logs.push({ shard, index, logStartIndex })
    }
  }
  // The writer validates the plan before it publishes the manifest.
  return { timeMs, level, plan: JSON.parse(plan), logs, leaderless }
}
