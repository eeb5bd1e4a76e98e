// `cancel` cancels a delayed record for a client without the quorate library, at any node. It uses the same operation
// of `transact` as the library, which is safe to repeat.

import { QuorateError, type TransactResult } from '@quorate/protocol'
import type { ApiRequest } from '../../api/request.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { resolveDelayedId } from './delayed-id.ts'
import { Retries, unanswered, unreached } from './retries.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'held'>

function handleCancel(context: Context, request: ApiRequest<'cancel'>): void {
  resolveDelayedId(context, request, request.body.id ?? '', (topic, found) => {
    if (found === undefined) {
      request.respond({ cancelled: false })
      return
    }
    const { partition, number } = found
    const retries = new Retries(context, request)
    let isUncertain = false
    const answered = (result: TransactResult): void => {
      if (typeof result === 'string') {
        request.respond({ cancelled: result === 'aborted' })
        return
      }
      const { error, detail } = result
      isUncertain ||= unanswered.has(error)
      if ((unreached.has(error) || unanswered.has(error)) && retries.again(attempt)) return
      const options = { outcome: isUncertain ? 'unknown' : undefined } as const
      throw unreached.has(error)
        ? new QuorateError('QUORATE_NO_LEADER', `${topic.name}/${partition}`, options)
        : new QuorateError(error, detail, options)
    }
    const attempt = (): void =>
      context.held.others.transact(
        { topicId: topic.id, partition },
        [{ kind: 'cancel', number }],
        request.guard(([result]) => answered(result!)),
      )
    attempt()
  })
}

export const cancelModule = handlerModule({ cancel: handleCancel })
