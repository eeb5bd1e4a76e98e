// Has a topic marked in the metadata before one of its partitions first commits for others, so that it
// closes before it goes (metadata/closing-commands.ts). A mark is never taken back: metadata that lag
// can only delay a commit. Asked by other-partitions.ts.
import { heldLevel } from '../level.ts'
import { limits } from '../limits.ts'
import { isDeleted } from './is-deleted.ts'
import type { OwnNode } from './own-node.ts'

export class DecidingTopics {
  readonly #ownNode: OwnNode
  /** Topics whose mark is on its way into this node's metadata. */
  readonly #proposed = new Set<number>()

  constructor(ownNode: OwnNode) {
    this.#ownNode = ownNode
  }

  /** When false, ask again: that also repeats a proposal that has failed. */
  mayDecide(topicId: number): boolean {
    const ownNode = this.#ownNode
    if (ownNode.metadata().state.decidingTopics.has(topicId)) return true
    const isOfUse = ownNode.level.has(heldLevel) && !isDeleted(ownNode, topicId)
    if (isOfUse && !this.#proposed.has(topicId)) this.#propose(topicId)
    return false
  }

  #propose(topicId: number): void {
    const ownNode = this.#ownNode
    const deadlineMs = ownNode.monotonicMs() + limits.adminTimeoutMs
    const request = { kind: 'mark-deciding', requestId: ownNode.requestId(), topicId } as const
    const ended = (): void => void this.#proposed.delete(topicId)
    this.#proposed.add(topicId)
    ownNode.propose(request, deadlineMs, (outcome) => {
      if ('error' in outcome) ended()
      else ownNode.synchronize(deadlineMs, ended)
    })
  }
}
