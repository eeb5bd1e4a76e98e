// Implements the admin calls on topics that need several requests.
import { type CreateRequest, QuorateError, type TopicSummary } from '@quorate/protocol'
import { abortable } from '../common/abort.ts'
import { checkSignal, isGiven } from '../common/arguments.ts'
import type { CallSettings } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { listMatching } from '../core/cluster/topic-pages.ts'
import { adminCall, timeLeft } from './call.ts'

/**
 * Waits until the cluster reports its cluster time, which shows that it supports `idempotencyWindow`. An
 * older node would silently ignore that setting. Returns `options` with the remaining timeout.
 */
export async function awaitUpgrade(core: ClientCore, options: CallSettings): Promise<CallSettings> {
  const leftMs = timeLeft(core, options)
  const untilMs = core.environment.host.monotonicMs() + leftMs()
  checkSignal('clock', options.signal)
  await abortable<void>(options.signal ?? undefined, (resolve, reject) => {
    core.clock.whenKnown(untilMs, (error) => (error ? reject(error) : resolve()))
  })
  return { ...options, timeout: leftMs() }
}

/**
 * Creates the topic, or returns the result of `whenFound` if it exists. Rejects with QUORATE_TOPIC_EXISTS if the
 * existing topic is being deleted. Looking the topic up first avoids a write to the metadata log, and works even when
 * the cluster has reached its limit on topics.
 */
export async function findOrCreate(
  core: ClientCore,
  name: string,
  request: CreateRequest,
  options: CallSettings,
  whenFound: (found: TopicSummary, rest: CallSettings) => TopicSummary | Promise<TopicSummary>,
): Promise<TopicSummary> {
  const { signal } = options
  const leftMs = timeLeft(core, options)
  const rest = (): CallSettings => ({ timeout: leftMs(), ...(isGiven(signal) && { signal }) })
  const find = async (): Promise<TopicSummary | undefined> => {
    const [found] = await matchingTopics(core, name, rest())
    if (found?.closing) {
      const detail = `${name} is closing; you can reuse its name when the deletion is complete`
      throw new QuorateError('QUORATE_TOPIC_EXISTS', detail)
    }
    return found && whenFound(found, rest())
  }
  const known = await find()
  const creation = { verb: 'create', topic: name, body: request, repeatable: true } as const
  try {
    return known ?? (await adminCall(core, creation, rest()))
  } catch (error) {
    const exists = error instanceof QuorateError && error.code === 'QUORATE_TOPIC_EXISTS'
    const found = exists ? await find() : undefined
    if (found === undefined) throw error
    return found
  }
}

export function matchingTopics(
  core: ClientCore,
  pattern: string,
  options: CallSettings,
): Promise<readonly TopicSummary[]> {
  checkSignal('list', options.signal)
  const timeoutMs = timeLeft(core, options)()
  return abortable(options.signal ?? undefined, (resolve, reject) =>
    listMatching(core, pattern, timeoutMs, (error, topics) => {
      if (error === undefined) resolve(topics)
      else reject(error)
    }),
  )
}

export async function partitionsOf(
  core: ClientCore,
  topic: string,
  options: CallSettings,
): Promise<readonly number[]> {
  const route = await adminCall(core, { verb: 'route', topic }, options)
  return route.partitions.map(({ partition }) => partition)
}
