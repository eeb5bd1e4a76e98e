// Lets a report about the cluster wait for an election that is in progress. A leader that hands over leaves its shard
// without a leader for a moment, and its successor needs a round trip to learn where the followers stand. A report from
// that moment would make a healthy cluster fail `cluster status --check` or `can-stop`.

import type { AnyRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { deadlineIn, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { mayHaveQuorum } from '../common/metadata.ts'

/** The longest wait. It covers a handover that fails and the election that follows, but no client's timeout. */
const electionWaitMs = 1500
/** The pause before the second report. Each further pause is twice as long. */
const firstPauseMs = 20

/**
 * Calls `collect` until its report does not show an election, and returns the last report. It does not wait if
 * too few nodes are up for an election, so an outage is reported at once.
 */
export function* afterElections<Report>(
  context: Needs<'cluster' | 'metadata'>,
  request: AnyRequest,
  collect: () => Task<{ report: Report; showsElection: boolean }>,
): Task<Report> {
  // Standard NATS clients give up much sooner than quorate's own.
  const deadline = yield* deadlineIn(
    request.hasShortTimeout ? limits.noQuorumAnswerMs : electionWaitMs,
  )
  for (let pauseMs = firstPauseMs; ; pauseMs *= 2) {
    const { report, showsElection } = yield* collect()
    const mayEnd = showsElection && mayHaveQuorum(context)
    if (!mayEnd || !(yield* deadline.backOff(pauseMs))) return report
  }
}
