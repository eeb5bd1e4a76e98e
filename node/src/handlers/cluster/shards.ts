// Asks every node about the shards that it leads: which voters are missing, and which shards would lose their
// quorum if some nodes stopped. A shard that no node answers for has no reachable leader.

import { s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import {
  hasVoter,
  isProbing,
  losesQuorum,
  missingNodes,
  withoutStopped,
} from '../../replication/shard-health.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { LedShard, Needs } from '../common/context.ts'
import { callUnlessSilent, servedBy } from '../common/peer-calls.ts'

type Context = Needs<'host' | 'cluster' | 'peers' | 'replicas' | 'reports'>

const keys = s.list(s.text)
const answerSchema = s.inline({
  /** The keys of all shards that the node leads. */
  led: keys,
  /** The shards with voters that are down or lagging. The list has at most `limits.listedGroupsMax` entries. */
  missing: s.list(s.inline({ key: s.text, voters: s.number, nodes: s.list(s.text) })),
  missingCount: s.integer,
  /** The shards that would lose their quorum if the nodes named in the request were stopped. */
  critical: keys,
  /** True if `missing` and `critical` may say too much, because a leader is new. Older versions leave it out. */
  hasNewLeader: s.optionalOrUndefined(s.flag),
})
export type ShardsAnswer = ValueOf<typeof answerSchema>

/**
 * Reports the health of the shards that this node leads. `stopped` has the ids of the nodes that an operator wants
 * to stop.
 */
function* shardsHere(
  { cluster }: Context,
  found: readonly LedShard[],
  stopped: readonly string[],
): Steps<ShardsAnswer> {
  const [led, critical]: [string[], string[]] = [[], []]
  const missing: ShardsAnswer['missing'][number][] = []
  let hasNewLeader = false
  for (const { shard, health: reported } of found) {
    const key = shardKey(shard)
    const health = withoutStopped(reported, (_replica, node) => !cluster.isUp(node))
    const nodes = missingNodes(health)
    led.push(key)
    if (nodes.length > 0) missing.push({ key, voters: health.voters.length, nodes })
    if (stopped.some((node) => hasVoter(health, node)) && losesQuorum(health, ...stopped))
      critical.push(key)
    hasNewLeader ||= isProbing(health)
    yield
  }
  return {
    led,
    missing: missing.slice(0, limits.listedGroupsMax),
    missingCount: missing.length,
    critical,
    ...(hasNewLeader && { hasNewLeader }),
  }
}

const requestSchema = s.inline({
  /** A node to be stopped, or empty if there is none. */
  without: s.text,
  /** Further nodes to be stopped. Older versions ignore the field, so it needs the feature level of zones. */
  others: s.optionalOrUndefined(s.list(s.text, limits.nodesMax)),
})

export const shardsMethod: PeerMethod<ValueOf<typeof requestSchema>, ShardsAnswer, Context> = {
  name: 'groups',
  request: requestSchema,
  reply: answerSchema,
  serve: servedBy(function* (context, { without, others = [] }) {
    const arrivedMs = context.host.monotonicMs()
    const led = yield* context.replicas.led()
    return yield* context.reports.continued(
      shardsHere(context, led, [without, ...others]),
      arrivedMs,
    )
  }),
}

/** Asks every node about the shards that it leads, and combines the answers. Nodes that do not answer are ignored. */
export function* gatherShards(
  context: Needs<'cluster' | 'peers'>,
  stopped: readonly string[],
): Task<ShardsAnswer> {
  const [without = '', ...others] = stopped
  const request = others.length === 0 ? { without } : { without, others }
  const replies = yield* all(
    context.cluster.nodeIds().map((node) => callUnlessSilent(context, node, shardsMethod, request)),
  )
  const answers = replies.filter((reply) => reply !== undefined)
  return {
    led: answers.flatMap(({ led }) => led),
    missing: answers.flatMap(({ missing }) => missing).slice(0, limits.listedGroupsMax),
    missingCount: answers.reduce((sum, { missingCount }) => sum + missingCount, 0),
    critical: answers.flatMap(({ critical }) => critical),
    hasNewLeader: answers.some(({ hasNewLeader }) => hasNewLeader),
  }
}
