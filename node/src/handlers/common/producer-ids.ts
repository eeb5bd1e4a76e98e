// Hands out producer ids that have never been used before. A node allocates one block of ids at a time from the
// metadata log. Ids that are left in the block when the node stops are never used.

import { QuorateError } from '@quorate/protocol'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { ProposalResult } from '../../metadata/metadata-message.ts'
import { invariant } from '../../observe/invariants.ts'
import type { Needs } from './context.ts'

type Context = Needs<'cluster' | 'host' | 'metadataLog'>
export type IdRequest = Pick<ApiRequest<'producer'>, 'respond' | 'fail'>

export class ProducerIds {
  #next = 0
  #end = 0
  #waiting: IdRequest[] = []

  handle(context: Context, request: IdRequest): void {
    if (this.#next < this.#end) {
      this.#give(request)
      return
    }
    this.#waiting.push(request)
    if (this.#waiting.length === 1) this.#fetchBlock(context)
  }

  #give(request: IdRequest): void {
    invariant(this.#next < this.#end, 'a producer id comes from an allocated block')
    request.respond({ producerId: this.#next, epoch: 0 })
    this.#next += 1
  }

  #fetchBlock(context: Context): void {
    const deadlineMs = context.host.monotonicMs() + limits.adminTimeoutMs
    const command = {
      kind: 'allocate-producer-ids' as const,
      requestId: context.metadataLog.requestId(),
      nodeId: context.cluster.self,
      count: limits.producerIdBlock,
    }
    context.metadataLog.propose(command, deadlineMs, (outcome) => {
      const waiting = this.#waiting
      this.#waiting = []
      const block = blockOf(outcome)
      if (block instanceof QuorateError) {
        for (const request of waiting) request.fail(block)
        return
      }
      this.#next = block.firstId
      this.#end = block.firstId + block.count
      for (const request of waiting) this.handle(context, request)
    })
  }
}

function blockOf(
  outcome: CallResult<ProposalResult>,
): QuorateError | { firstId: number; count: number } {
  if ('error' in outcome) return outcome.error
  const { error, firstId, count } = outcome.value.reply
  if (error !== undefined) return new QuorateError(error.code, error.detail)
  // Reject an empty block of producer ids, which would cause an endless loop of allocations.
  if (firstId === undefined || count === undefined || count < 1) {
    return new QuorateError('QUORATE_INTERNAL', 'the metadata log allocated no producer ids')
  }
  return { firstId, count }
}
