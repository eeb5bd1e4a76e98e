// Sends the requests of an admin call as promises, within the caller's timeout and signal. The table of
// operations supplies the types of body and reply, and says whether a request may be repeated.
import { QuorateError, type Verb } from '@quorate/protocol'
import { needsProgress, type ReplyOf, type RequestOf } from '@quorate/protocol/private'
import { abortable } from '../common/abort.ts'
import { checkSignal, isGiven } from '../common/arguments.ts'
import { durationMs } from '../common/duration.ts'
import type { CallSettings } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { callApi, confirmedVerbs, type VerbCall } from '../core/cluster/calls.ts'

/**
 * Extracts `timeout`, `signal` and the `needsProgress` flag from a call's options, to pass them to one of the
 * requests that the call makes.
 */
export function callSettingsOf(options: CallSettings): CallSettings {
  const { timeout, signal } = options
  return {
    ...(isGiven(timeout) && { timeout }),
    ...(isGiven(signal) && { signal }),
    ...(needsProgress in options && { [needsProgress]: true }),
  }
}

/** The operations whose reply has a `warning` if the change can lose acknowledged records. */
const riskyVerbs: ReadonlySet<Verb> = new Set(['delete', 'node-replace', 'node-give-up'])

export function adminCall<Each extends Verb>(
  core: ClientCore,
  request: VerbCall<Each>,
  options: CallSettings,
): Promise<ReplyOf<Each>> {
  const { callDeadlineMs, confirmingAttemptMs } = core.environment.limits
  const signal = options.signal ?? undefined
  checkSignal(request.verb, signal)
  const defaultMs = callDeadlineMs + (confirmedVerbs.has(request.verb) ? confirmingAttemptMs : 0)
  const timeoutMs = durationMs('timeout', options.timeout ?? defaultMs)
  const deadlineMs = needsProgress in options ? Math.min(timeoutMs, callDeadlineMs) : timeoutMs
  return abortable(signal, (resolve, reject) =>
    callApi(core, request, deadlineMs, (error, reply) => {
      if (error) return reject(error)
      const { warning } = (riskyVerbs.has(request.verb) ? reply : {}) as { warning?: string }
      if (warning !== undefined) core.environment.warn?.('QUORATE_DATA_AT_RISK', warning)
      resolve(reply!)
    }),
  )
}

/**
 * Returns a function that reports how many milliseconds of the timeout are left. It lets several requests
 * share one timeout.
 */
export function timeLeft({ environment }: ClientCore, options: CallSettings): () => number {
  const { host, limits } = environment
  const untilMs =
    host.monotonicMs() + durationMs('timeout', options.timeout ?? limits.callDeadlineMs)
  return () => Math.max(1, Math.ceil(untilMs - host.monotonicMs()))
}

/** The operations that return their result in pages. A request's `after` is the `next` value of the previous reply. */
type PagedVerb = { [Each in Verb]: 'after' extends keyof RequestOf<Each> ? Each : never }[Verb]

/** Requests one page after another until a reply has no `next`. All requests share one timeout. */
export async function allPages<Each extends PagedVerb>(
  core: ClientCore,
  request: VerbCall<Each>,
  options: CallSettings,
): Promise<ReplyOf<Each>[]> {
  const leftMs = timeLeft(core, options)
  const pages: ReplyOf<Each>[] = []
  let after: string | undefined
  do {
    const next = { ...request, body: { ...request.body, after } }
    const page = await adminCall<Each>(core, next, { ...options, timeout: leftMs() })
    pages.push(page)
    after = (page as ReplyOf<PagedVerb>).next
  } while (after !== undefined)
  return pages
}

/** Adds to the error of an interrupted call how many records it had processed. */
export function halfDone(error: unknown, count: number, subject: string): unknown {
  if (!(error instanceof QuorateError)) return error
  const detail = `${error.detail ?? subject}; ${count} or more were processed, so repeat the call to process the rest`
  return new QuorateError(error.code, detail, { outcome: 'unknown', cause: error })
}
