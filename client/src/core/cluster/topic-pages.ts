// Lists the topics that match a pattern, page by page. The oldest nodes support neither patterns
// nor pages and return all topics, so the result is also filtered here.
import {
  type ListRequest,
  QuorateError,
  subjectMatches,
  type TopicSummary,
} from '@quorate/protocol'
import { type Calls, callApi } from './calls.ts'

/** Lists the matching topics, and returns a function that cancels the listing without calling `done`. */
export function listMatching(
  calls: Pick<Calls, 'call' | 'environment'>,
  pattern: string,
  timeoutMs: number,
  done: (error: QuorateError | undefined, topics: readonly TopicSummary[]) => void,
): () => void {
  const { host } = calls.environment
  const untilMs = host.monotonicMs() + timeoutMs
  const found = new Map<string, TopicSummary>()
  const ask = (body: ListRequest, deadlineMs: number): (() => void) =>
    callApi(calls, { verb: 'list', body }, deadlineMs, (error, reply) => {
      const { topics, next } = reply ?? {}
      if (!Array.isArray(topics)) {
        done(error ?? new QuorateError('QUORATE_INTERNAL', 'list: reply without topics'), [])
        return
      }
      for (const each of topics)
        if (subjectMatches(pattern, each.topic)) found.set(each.topic, each)
      if (next === undefined) done(undefined, [...found.values()])
      else
        giveUp = ask({ pattern, after: next }, Math.max(1, Math.ceil(untilMs - host.monotonicMs())))
    })
  let giveUp = ask({ pattern }, timeoutMs)
  return () => giveUp()
}
