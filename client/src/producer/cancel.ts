// Implements one call of `producer.cancel`: tells its two forms apart, checks the arguments and settles the promise.
// core/producer/cancellations.ts talks to the cluster.
import { parseDelayedId, timerName } from '@quorate/protocol/private'
import { abortable } from '../common/abort.ts'
import { checkSignal, invalid, isGiven } from '../common/arguments.ts'
import { durationMs } from '../common/duration.ts'
import { type CallSettings, callSettings, checkOptions, refuseUnknown } from '../common/options.ts'
import type { Cancellations, TimerName } from '../core/producer/cancellations.ts'
import { topicName } from '../records/topic.ts'

/** Names the timer that `producer.cancel` cancels. `timeout` and `signal` belong in the next argument. */
export interface TimerSelector {
  readonly timer: string
  readonly timeout?: never
  readonly signal?: never
}

/**
 * A topic or its name. The unusual form keeps existing mocks of `cancel` compiling: where TypeScript cannot infer
 * `Target`, it treats this type as a string, like the `id` of the other overloads.
 */
export type TopicArgument<Target> = Target &
  // biome-ignore lint/suspicious/noExplicitAny: TypeScript ignores only an `any` branch in the constraint.
  (Target extends string | { readonly name: string } ? any : never)

export async function cancelDelayed(
  cancellations: Cancellations,
  target: unknown,
  second: CallSettings | TimerSelector = {},
  third: CallSettings = {},
): Promise<boolean> {
  // An id contains slashes, and the name of a topic does not.
  const isId = typeof target === 'string' && target.includes('/')
  const isByName = !isId && typeof second === 'object' && second !== null && 'timer' in second
  if (!isByName && typeof target === 'object' && target !== null && 'name' in target)
    throw invalid(
      "with a topic, cancel needs the name of a timer: cancel(topic, { timer: 'name' })",
    )
  const name = isByName ? timerOf(target, second) : parseDelayedId(target as string)
  const options = isByName ? third : (second as CallSettings)
  checkOptions('cancel', options, callSettings)
  const { timeout, signal } = options
  checkSignal('cancel', signal)
  const timeoutMs = isGiven(timeout) ? durationMs('timeout', timeout) : undefined
  return abortable<boolean>(signal ?? undefined, (resolve, reject) =>
    cancellations.add(name, timeoutMs, (result) => {
      if (typeof result === 'boolean') resolve(result)
      else reject(result)
    }),
  )
}

function timerOf(topic: unknown, selector: TimerSelector): TimerName {
  refuseUnknown('the second argument of cancel', selector, ['timer'])
  return { topic: topicName(topic as string), timer: timerName(selector.timer) }
}
