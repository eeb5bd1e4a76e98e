// `schedule-pause`, `schedule-resume` and `fire` change when a schedule or a delayed record is due. Any node accepts
// them, and asks the partition's leader. An attempt whose answer is missing is not repeated here, because firing a
// schedule twice writes two ticks.

import { carriedBy, QuorateError, type TransactResult } from '@quorate/protocol'
import { invalid, s, timerName, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { deadlineIn, type Task, waitFor } from '../../scheduling/task.ts'
import { handlerModule, type ReplyTask } from '../common/context.ts'
import { diskCapRefusal } from '../common/disk-cap.ts'
import { callPeer, servedBy } from '../common/peer-calls.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { shownError } from '../common/visibility.ts'
import { type TransactContext, transactHere } from '../transactions/transact.ts'
import { resolveDelayedId } from './delayed-id.ts'
import { placeOfTimer, undecidedTimer } from './find-timer.ts'
import { retryMs, unanswered, unreached } from './retries.ts'

type Context = TransactContext
type Request = ApiRequest<'fire' | 'schedule-pause' | 'schedule-resume'>

const changeSchema = s.inline({
  action: s.oneOf('pause', 'resume', 'fire'),
  topicId: s.integer,
  partition: s.integer,
  /** The number of a delayed record, or the hash of its name. */
  target: s.anyOf(s.integer, s.refined(s.text, { minLength: 32, maxLength: 32 })),
})
const answerSchema = s.inline({ state: s.oneOf('done', 'unknown', 'undecided') })
type Change = ValueOf<typeof changeSchema>
type Answer = ValueOf<typeof answerSchema>

const rescheduleMethod: PeerMethod<Change, Answer, Context> = {
  name: 'reschedule',
  request: changeSchema,
  reply: answerSchema,
  serve: servedBy(rescheduleHere),
}

function* rescheduleHere(context: Context, { action, target, ...shard }: Change): Task<Answer> {
  const results = yield* waitFor<readonly TransactResult[]>((resume) =>
    transactHere(context, shard, [{ kind: 'reschedule', action, target }], resume),
  )
  const result = required(results[0], 'each operation has a result')
  if (typeof result !== 'string') throw new QuorateError(result.error, result.detail)
  if (result === 'open') return { state: 'undecided' }
  return { state: result === 'unknown' ? 'unknown' : 'done' }
}

function* reschedule(
  context: Context,
  request: Request,
  action: Change['action'],
): ReplyTask<'fire'> {
  const place = yield* placeNamedBy(context, request)
  if (place === undefined) return { found: false }
  // Firing a schedule stores a record, even if the schedule is another user's.
  const refusal = action === 'fire' ? yield* diskCapRefusal(context, request.caller, 0) : undefined
  if (refusal !== undefined) {
    const { code, detail } = carriedBy('QUORATE_OVERLOADED', refusal)
    throw new QuorateError(code, detail)
  }
  const deadline = yield* deadlineIn(limits.plainRequestTimeoutMs)
  let failure: QuorateError
  do {
    const node = context.cluster.leaders.get(place)?.node ?? context.cluster.self
    const outcome = yield* callPeer(context, node, rescheduleMethod, { ...place, action })
    if ('value' in outcome) {
      if (outcome.value.state !== 'undecided') return { found: outcome.value.state === 'done' }
      failure = undecidedTimer(request.topic, request.body.timer)
    } else {
      const { code, detail } = carriedBy(outcome.error.code, outcome.error.detail)
      if (unanswered.has(code)) throw new QuorateError(code, detail, { outcome: 'unknown' })
      if (!unreached.has(code)) throw shownError(context, request, new QuorateError(code, detail))
      failure = new QuorateError('QUORATE_NO_LEADER', `${request.topic}/${place.partition}`)
    }
  } while (yield* deadline.backOff(retryMs))
  throw failure
}

/** Returns undefined if the topic cannot have the record that the request names. */
function* placeNamedBy(
  context: Context,
  request: Request,
): Task<Omit<Change, 'action'> | undefined> {
  const { id, timer } = request.body
  if (timer !== undefined && id === undefined) {
    timerName(timer)
    const topic = yield* resolveTopic(context, request, request.topic)
    const { hash, ...shard } = placeOfTimer(topic, timer)
    return { ...shard, target: hash }
  }
  if (id === undefined || timer !== undefined)
    throw invalid(`${request.verb} takes exactly one of id and timer`)
  const { topic, found } = yield* resolveDelayedId(context, request, id)
  return found && { topicId: topic.id, partition: found.partition, target: found.number }
}

export const rescheduleModule = handlerModule(
  {
    fire: (context: Context, request: Request) => reschedule(context, request, 'fire'),
    'schedule-pause': (context: Context, request: Request) => reschedule(context, request, 'pause'),
    'schedule-resume': (context: Context, request: Request) =>
      reschedule(context, request, 'resume'),
  },
  [rescheduleMethod],
)
