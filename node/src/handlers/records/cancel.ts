// `cancel` cancels a delayed record by its id or its name, at any node. It uses the same operation of `transact` as the
// library, which is safe to repeat. A name is resolved to a record only once, so a repeated attempt never removes a
// timer that was set in the meantime. The library sends `dryRun` to resolve the name only, and then cancels the id
// itself.

import { QuorateError, type TransactResult } from '@quorate/protocol'
import { delayedId, invalid, timerName } from '@quorate/protocol/private'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import { type Deadline, deadlineIn, waitFor } from '../../scheduling/task.ts'
import { handlerModule, type ReplyTask } from '../common/context.ts'
import { callPeer } from '../common/peer-calls.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { type TransactContext, transactAt } from '../transactions/transact.ts'
import { resolveDelayedId } from './delayed-id.ts'
import { findTimerMethod, placeOfTimer, type TimerState, undecidedTimer } from './find-timer.ts'
import { retryMs, unanswered, unreached } from './retries.ts'

type Context = TransactContext

interface Cancellation {
  readonly request: ApiRequest<'cancel'>
  readonly topic: TopicMetadata
  readonly deadline: Deadline
}

/**
 * How long a dry run keeps trying. It is shorter than the library's timeout for one attempt, so that the library
 * learns what the request is waiting for before it asks again.
 */
const dryRunMs = 1000

function* handleCancel(context: Context, request: ApiRequest<'cancel'>): ReplyTask<'cancel'> {
  const { id, timer, dryRun } = request.body
  if (timer !== undefined && id === undefined) {
    timerName(timer)
    const topic = yield* resolveTopic(context, request, request.topic)
    const deadline = yield* deadlineIn(dryRun ? dryRunMs : limits.plainRequestTimeoutMs)
    return yield* cancelTimer(context, { request, topic, deadline }, timer)
  }
  if (id === undefined || timer !== undefined)
    throw invalid('cancel takes exactly one of id and timer')
  if (dryRun) throw invalid('cancel takes dryRun only together with timer')
  const { topic, found } = yield* resolveDelayedId(context, request, id)
  if (found === undefined) return { cancelled: false }
  const deadline = yield* deadlineIn(limits.plainRequestTimeoutMs)
  return yield* cancelRecord(context, { request, topic, deadline }, found)
}

function* cancelTimer(
  context: Context,
  cancellation: Cancellation,
  timer: string,
): ReplyTask<'cancel'> {
  const { request, topic, deadline } = cancellation
  const place = placeOfTimer(topic, timer)
  const { partition } = place
  const notApplied = { outcome: 'not-applied' } as const
  let outcome: CallResult<TimerState>
  do {
    const node = context.cluster.leaders.get(place)?.node ?? context.cluster.self
    outcome = yield* callPeer(context, node, findTimerMethod, place)
    if ('error' in outcome) {
      const { code, detail } = outcome.error
      if (!unreached.has(code) && !unanswered.has(code))
        throw new QuorateError(code, detail, notApplied)
    } else if (outcome.value.state !== 'undecided') break
  } while (yield* deadline.backOff(retryMs))
  if ('error' in outcome)
    throw new QuorateError('QUORATE_NO_LEADER', `${topic.name}/${partition}`, notApplied)
  if (outcome.value.state === 'undecided') throw undecidedTimer(topic.name, timer)
  if (outcome.value.state !== 'pending') return { cancelled: outcome.value.state === 'cancelled' }
  const { number } = outcome.value
  if (!request.body.dryRun) return yield* cancelRecord(context, cancellation, { partition, number })
  const topicId = context.cluster.topicIds.toClient(topic.id)
  return { cancelled: true, id: delayedId({ topic: topic.name, topicId, partition, number }) }
}

function* cancelRecord(
  context: Context,
  { request, topic, deadline }: Cancellation,
  { partition, number }: { readonly partition: number; readonly number: number },
): ReplyTask<'cancel'> {
  const shard = { topicId: topic.id, partition }
  let isUncertain = false
  for (;;) {
    const [result] = yield* waitFor<readonly TransactResult[]>((resume) =>
      transactAt(context, shard, [{ kind: 'cancel', number }], resume, {
        onBehalfOf: request.caller,
      }),
    )
    if (typeof result === 'string') return { cancelled: result === 'aborted' }
    const { error, detail } = required(result, 'each operation has a result')
    isUncertain ||= unanswered.has(error)
    const isPassing = unreached.has(error) || unanswered.has(error)
    if (isPassing && (yield* deadline.backOff(retryMs))) continue
    const options = { outcome: isUncertain ? 'unknown' : undefined } as const
    throw unreached.has(error)
      ? new QuorateError('QUORATE_NO_LEADER', `${topic.name}/${partition}`, options)
      : new QuorateError(error, detail, options)
  }
}

export const cancelModule = handlerModule({ cancel: handleCancel }, [findTimerMethod])
