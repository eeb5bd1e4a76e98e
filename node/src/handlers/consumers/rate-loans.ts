// Defines the peer request with which a node borrows unused capacity of a group's rate limit from other nodes (see
// partition/rate/rate-pool.ts). Nodes send it only from feature level 6 on. A lost request or reply only reduces
// throughput, so the request is not retried.

import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { LoanAnswer, LoanRequest, RatePeers } from '../../partition/rate/rate-pool.ts'
import type { Needs } from '../common/context.ts'

type Context = Needs<'cluster' | 'peers' | 'groups'>

const loan = s.inline({ from: s.integer, to: s.integer, partitions: s.list(s.integer) })

export const loanMethod: PeerMethod<LoanRequest, LoanAnswer, Context> = {
  name: 'rate-loan',
  request: s.inline({
    key: s.text,
    node: s.text,
    count: s.refined(s.integer, { minimum: 1 }),
    idleMs: s.number,
  }),
  reply: s.inline({ loans: s.list(loan), nowMs: s.number }),
  serve: ({ groups }, request, done) => done({ value: groups.rates.lend(request) }),
}

/**
 * Lets the rate limiter find other nodes and borrow capacity from them. `context` is a function because the node
 * context does not exist yet. `context` is not called until the node has started.
 */
export function ratePeers(node: string, context: () => Context): RatePeers {
  return {
    node,
    lenders: ({ topicId, partitions }) => {
      const nodes = new Set<string>()
      for (let partition = 0; partition < partitions; partition += 1) {
        const leader = context().cluster.leaders.get({ topicId, partition })?.node
        if (leader !== undefined) nodes.add(leader)
      }
      return [...nodes].filter((each) => context().cluster.isUp(each))
    },
    ask: (lender, request, done) =>
      context().peers.call(lender, loanMethod, request, (outcome) =>
        done('value' in outcome ? outcome.value : undefined),
      ),
  }
}
