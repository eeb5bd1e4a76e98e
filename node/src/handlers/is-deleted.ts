// Tells a topic that is no more from one this node has not heard of yet. A topic's id is the index of
// the metadata entry that created it, so a node that has applied this index knows.
import type { OwnNode } from './own-node.ts'

export function isDeleted(ownNode: OwnNode, topicId: number): boolean {
  const machine = ownNode.metadata()
  return topicId <= machine.applied.index && machine.topicById(topicId) === undefined
}
