// `cancel` cancels a delayed record by its id or its name, at any node. It uses the same operation of `transact` as the
// library, which is safe to repeat. A name is resolved to a record only once, so a repeated attempt never removes a
// timer that was set in the meantime. The library sends `dryRun` to resolve the name only, and then cancels the id
// itself.

import { QuorateError, type TransactResult } from '@quorate/protocol'
import { delayedId, invalid, shown, timerName } from '@quorate/protocol/private'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { handlerModule } from '../common/context.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { type TransactContext, transactAt } from '../transactions/transact.ts'
import { resolveDelayedId } from './delayed-id.ts'
import { findTimerMethod, placeOfTimer, type TimerState } from './find-timer.ts'
import { Retries, unanswered, unreached } from './retries.ts'

type Context = TransactContext

interface Cancellation {
  readonly request: ApiRequest<'cancel'>
  readonly topic: TopicMetadata
  readonly retries: Retries
}

/**
 * How long a dry run keeps trying. It is shorter than the library's timeout for one attempt, so that the library
 * learns what the request is waiting for before it asks again.
 */
const dryRunMs = 1000

function handleCancel(context: Context, request: ApiRequest<'cancel'>): void {
  const { id, timer, dryRun } = request.body
  if (timer !== undefined && id === undefined) {
    timerName(timer)
    resolveTopic(context, request, request.topic, {}, (topic) => {
      const retries = new Retries(context, request, dryRun ? dryRunMs : undefined)
      cancelTimer(context, { request, topic, retries }, timer)
    })
    return
  }
  if (id === undefined || timer !== undefined)
    throw invalid('cancel takes exactly one of id and timer')
  if (dryRun) throw invalid('cancel takes dryRun only together with timer')
  resolveDelayedId(context, request, id, (topic, found) => {
    if (found === undefined) request.respond({ cancelled: false })
    else cancelRecord(context, { request, topic, retries: new Retries(context, request) }, found)
  })
}

function cancelTimer(context: Context, cancellation: Cancellation, timer: string): void {
  const { request, topic, retries } = cancellation
  const place = placeOfTimer(topic, timer)
  const { partition } = place
  const notApplied = { outcome: 'not-applied' } as const
  const found = (number: number): void => {
    const topicId = context.cluster.topicIds.toClient(topic.id)
    const id = delayedId({ topic: topic.name, topicId, partition, number })
    if (request.body.dryRun) request.respond({ cancelled: true, id })
    else cancelRecord(context, cancellation, { partition, number })
  }
  const failed = ({ code, detail }: QuorateError): void => {
    if (!unreached.has(code) && !unanswered.has(code))
      throw new QuorateError(code, detail, notApplied)
    if (retries.again(attempt)) return
    throw new QuorateError('QUORATE_NO_LEADER', `${topic.name}/${partition}`, notApplied)
  }
  const answered = request.guard((outcome: CallResult<TimerState>) => {
    if ('error' in outcome) failed(outcome.error)
    else if (outcome.value.state === 'pending') found(outcome.value.number)
    else if (outcome.value.state !== 'undecided')
      request.respond({ cancelled: outcome.value.state === 'cancelled' })
    else if (!retries.again(attempt)) {
      const detail = `a transaction that sets timer ${shown(timer)} of ${topic.name} is not decided yet; see: quorate txn ls`
      throw new QuorateError('QUORATE_TIMEOUT', detail, notApplied)
    }
  })
  const attempt = (): void => {
    const node = context.cluster.leaders.get(place)?.node ?? context.cluster.self
    context.peers.call(node, findTimerMethod, place, answered)
  }
  attempt()
}

function cancelRecord(
  context: Context,
  { request, topic, retries }: Cancellation,
  { partition, number }: { readonly partition: number; readonly number: number },
): void {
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
    transactAt(
      context,
      { topicId: topic.id, partition },
      [{ kind: 'cancel', number }],
      request.guard(([result]) => answered(result!)),
      request.caller,
    )
  attempt()
}

export const cancelModule = handlerModule({ cancel: handleCancel }, [findTimerMethod])
