// The leader of a partition as a client can use it: node, address and term. A hint, never a promise.
import type { ShardId } from '../storage/log/log-entry.ts'
import type { OwnNode } from './own-node.ts'

export interface LeaderLocation {
  readonly node: string
  readonly address: string
  readonly term: number
}

export function leaderHint(ownNode: OwnNode, shard: ShardId): LeaderLocation | undefined {
  const hint = ownNode.leaders.get(shard)
  if (hint?.node === undefined) return undefined
  const address = ownNode.addressOf(hint.node)
  return address === undefined ? undefined : { node: hint.node, address, term: hint.term }
}
