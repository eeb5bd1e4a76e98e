// Lets a report about the cluster wait for an election that is in progress. A leader that hands over leaves its shard
// without a leader for a moment, and its successor needs a round trip to learn where the followers stand. A report from
// that moment would make a healthy cluster fail `cluster status --check` or `can-stop`.

import type { AnyRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { Needs } from '../common/context.ts'
import { isMajorityUp } from '../common/metadata.ts'

/** The longest wait. It covers a handover that fails and the election that follows, but no client's timeout. */
const electionWaitMs = 1500
/** The pause before the second report. Each further pause is twice as long. */
const firstPauseMs = 20

/**
 * Calls `collect` until its report does not show an election, and passes the last report to `done`. It does not wait if
 * too few nodes are up for an election, so an outage is reported at once.
 */
export function afterElections<Report>(
  context: Needs<'host' | 'cluster'>,
  request: AnyRequest,
  collect: (collected: (report: Report, showsElection: boolean) => void) => void,
  done: (report: Report) => void,
): void {
  const { host, cluster } = context
  // Standard NATS clients give up much sooner than quorate's own.
  const waitMs = request.hasShortTimeout ? limits.noQuorumAnswerMs : electionWaitMs
  const untilMs = Math.min(host.monotonicMs() + waitMs, request.deadlineMs ?? Infinity)
  let pauseMs = firstPauseMs
  const collected = request.guard((report: Report, showsElection: boolean) => {
    const hasTime = host.monotonicMs() + pauseMs < untilMs
    if (showsElection && hasTime && isMajorityUp(context, cluster.nodeIds())) {
      host.after(pauseMs, again)
      pauseMs *= 2
    } else done(report)
  })
  const again = request.guard(() => collect(collected))
  again()
}
