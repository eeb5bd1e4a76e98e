// Asks all nodes for their part of a live report. Such a report is needed most while a node is frozen or cut off, so it
// waits only briefly, and not at all for a node that is known to be down.

import type { PeerMethod } from '../../api/peers.ts'
import { stepAt } from '../../observe/time-series.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callEach } from '../common/peer-calls.ts'

/** The timeout of the peer methods that `askNodes` calls. */
export const liveTimeoutMs = 500
/** How long after its end a step is left out of reports, because some nodes have not sampled it yet. */
const samplingMs = 800

/**
 * Returns the answers by node. A node of an older version does not know the method, so it has no answer and
 * is listed in `older`.
 */
export function* askNodes<Body, Reply>(
  context: Needs<'cluster' | 'peers'>,
  method: PeerMethod<Body, Reply, never>,
  body: Body,
  among: readonly string[] = context.cluster.nodeIds(),
): Task<{ answers: ReadonlyMap<string, Reply>; older: ReadonlySet<string> }> {
  const nodes = among.filter((node) => context.cluster.isUp(node))
  const answers = new Map<string, Reply>()
  const older = new Set<string>()
  for (const [at, outcome] of (yield* callEach(context, nodes, method, body)).entries()) {
    if ('value' in outcome) answers.set(nodes[at]!, outcome.value)
    else if (outcome.error.code === 'QUORATE_INVALID_REQUEST') older.add(nodes[at]!)
  }
  return { answers, older }
}

/** Returns the latest step that all nodes have sampled. */
export function lastSampledStep({ held }: Needs<'held'>): number {
  return stepAt(held.clusterTimeMs() - samplingMs) - 1
}
