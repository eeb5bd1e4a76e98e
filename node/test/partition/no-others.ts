// The held batches of a node that reaches no other partition, for tests of single parts.
import type { NodeHolds } from '../../src/partition/held/node-holds.ts'
import { allRefused } from '../../src/partition/held/transact-queue.ts'

export function noOthers(clusterTimeMs = () => 0): NodeHolds {
  return {
    led: new Map(),
    backlogged: new Set(),
    clusterTimeMs,
    earliestTimeMs: clusterTimeMs,
    others: {
      transact: (_shard, operations, done) => done(allRefused(operations, 'QUORATE_NO_LEADER')),
      mayDecide: () => true,
    },
  }
}
