// Names the topics that have fewer replicas than before a restore, for `quorate cluster status` and `quorate doctor`. The
// line starts with `!` if a rebalance would add replicas. While the cluster has too few nodes it starts with `~`, so
// that `--check` passes for a cluster that is meant to stay smaller.
import type { ClusterStatus } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import { printable } from './text.ts'

const namesMax = 10

export function reducedLines(status: ClusterStatus): string[] {
  const { nodes, leaving, rebalancing, reducedTopics = [], reducedTopicsCount = 0 } = status
  if (reducedTopics.length === 0) return []
  const names = reducedTopics
    .slice(0, namesMax)
    .map((each) => `${printable(each.topic)} (${each.replicas} of ${each.replicasBeforeRestore})`)
  const unnamed = reducedTopicsCount - names.length
  const list = `${names.join(', ')}${unnamed > 0 ? ` and ${unnamed} more` : ''}`
  const subject = `${counted(reducedTopicsCount, 'topic')} ${reducedTopicsCount === 1 ? 'has' : 'have'}`
  const text = `${subject} fewer replicas than before the restore: ${list}`
  const canGrow = reducedTopics.some(({ replicas }) => replicas < nodes.length - leaving.length)
  if (!canGrow) return [`~ ${text}; add nodes, and then run quorate cluster rebalance`]
  return [
    rebalancing ? `~ ${text}` : `! ${text}; run quorate cluster rebalance while all nodes are up`,
  ]
}
