// Asks every node about the shards that it leads: which voters are missing, and which shards would lose their
// quorum if some nodes stopped. A shard that no node answers for has no reachable leader.

import { s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { all, type Task } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'
import {
  hasVoter,
  isProbing,
  losesQuorum,
  missingNodes,
  withoutNodesDown,
} from '../../replication/shard-health.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { callUnlessSilent } from '../common/peer-calls.ts'

type Context = Needs<'cluster' | 'peers' | 'replicas'>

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
function shardsHere(
  context: Context,
  stopped: readonly string[],
  done: (answer: ShardsAnswer) => void,
): void {
  context.replicas.led((found) => {
    const shards = found.map(({ shard, health }) => ({
      shard,
      health: withoutNodesDown(health, (node) => context.cluster.isUp(node)),
    }))
    const missing = shards.filter(({ health }) => missingNodes(health).length > 0)
    done({
      led: shards.map(({ shard }) => shardKey(shard)),
      missing: missing.slice(0, limits.listedGroupsMax).map(({ shard, health }) => ({
        key: shardKey(shard),
        voters: health.voters.length,
        nodes: missingNodes(health),
      })),
      missingCount: missing.length,
      critical: shards
        .filter(({ health }) => stopped.some((node) => hasVoter(health, node)))
        .filter(({ health }) => losesQuorum(health, ...stopped))
        .map(({ shard }) => shardKey(shard)),
      ...(shards.some(({ health }) => isProbing(health)) && { hasNewLeader: true }),
    })
  })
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
  serve: (context, { without, others = [] }, done) =>
    shardsHere(context, [without, ...others], (value) => done({ value })),
}

/** Asks every node about the shards that it leads, and combines the answers. Nodes that do not answer are ignored. */
export function* gatherShards(context: Context, stopped: readonly string[]): Task<ShardsAnswer> {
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
