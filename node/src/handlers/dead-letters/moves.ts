// Provides the node services that partition leaders need to move and replay dead letters (see
// partition/dead-letters/mover.ts). While a proposal for a group is in progress, further calls of the same function for
// that group make no new proposal.

import { QuorateError } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { MetadataRequest } from '../../metadata/metadata-request.ts'
import type { MoveDependencies } from '../../partition/dead-letters/mover.ts'
import type { Needs } from '../common/context.ts'

type Context = Needs<'host' | 'cluster' | 'metadataLog' | 'held'>

type Done = (error?: QuorateError) => void

/**
 * Builds the dependencies of the dead-letter mover. `context` is a function, because the node context exists only
 * once the node accepts connections.
 */
export function moveDependencies(context: () => Context): MoveDependencies {
  /**
   * The callbacks that wait for each metadata proposal in progress. The key is the group's name for `createTopic`,
   * and the group's id for `shareRate`.
   */
  const underWay = new Map<string | number, Done[]>()
  const propose = (key: string | number, request: MetadataRequest, done?: Done): void => {
    const known = underWay.get(key)
    const waiting = known ?? []
    if (done !== undefined) waiting.push(done)
    if (known !== undefined) return
    underWay.set(key, waiting)
    const deadlineMs = context().host.monotonicMs() + limits.adminTimeoutMs
    context().metadataLog.propose(request, deadlineMs, (outcome) => {
      const error = 'error' in outcome ? outcome.error : outcome.value.reply.error
      underWay.delete(key)
      for (const each of waiting) each(error && new QuorateError(error.code, error.detail))
    })
  }
  return {
    held: () => context().held,
    clientIdOf: (topicId) => context().cluster.topicIds.toClient(topicId),
    draw: () => context().host.draw('move', 2 ** 32),
    createTopic: ({ id: groupId, name }, done) =>
      propose(
        name,
        { kind: 'create-letter-topic', requestId: context().metadataLog.requestId(), groupId },
        done,
      ),
    shareRate: ({ id, name, topicId }, shares) =>
      propose(id, {
        kind: 'share-rate',
        requestId: context().metadataLog.requestId(),
        name,
        topicId,
        shares,
      }),
  }
}
