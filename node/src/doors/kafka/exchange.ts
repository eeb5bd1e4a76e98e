// The contract between a Kafka connection and the adapters of its APIs. An adapter turns a decoded request into
// operations of the dispatcher, which authorizes and audits them, and turns their results into a response.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { ReplyOf, RequestOf } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { invalidKafkaName } from '../../api/kafka-errors.ts'
import type { CallResult, Dispatch } from '../../api/request.ts'
import { all, sleep, type Task, waitFor } from '../../scheduling/task.ts'
import type { FetchBuffers } from './fetch-buffers.ts'
import type { ApiName, KafkaRequest, KafkaResponse } from './wire/messages.ts'

/** What an adapter knows about a request besides its body. */
export interface KafkaExchange {
  /** The client's connection. It is the same object for all requests of that connection. */
  readonly caller: Caller
  readonly dispatch: Dispatch
  readonly fetchBuffers: FetchBuffers
  /** The most that a Fetch response should hold. It is small while many responses wait to be sent. */
  readonly fetchBytesMax?: number | undefined
  readonly version: number
  readonly clientId: string
  /** Closes the connection after the response, which makes the client turn to another broker. */
  dismiss(reason: string): void
}

export type AdaptedApi = Exclude<ApiName, 'ApiVersions' | 'SaslHandshake' | 'SaslAuthenticate'>

/** The adapter of each API. An adapter reports failures in its response. If it throws, the connection is closed. */
export type KafkaAdapters = {
  readonly [Api in AdaptedApi]: (
    exchange: KafkaExchange,
    request: KafkaRequest<Api>,
  ) => Task<KafkaResponse<Api>>
}

const itemsAtOnce = 16

/**
 * Serves the topics or groups of a request a few at a time, so that a large request does not block other clients. It
 * stops early if the client disconnects, because the request then no longer counts against the memory budget.
 */
export function* serveEach<Item, Result>(
  { caller }: KafkaExchange,
  [...items]: Iterable<Item>,
  serve: (item: Item) => Task<Result>,
): Task<Result[]> {
  const results: Result[] = []
  for (let at = 0; at < items.length && !caller.closed; at += itemsAtOnce) {
    if (at > 0) yield* sleep(0)
    results.push(...(yield* all(items.slice(at, at + itemsAtOnce).map(serve))))
  }
  return results
}

/** Runs an operation for the client, within the deadline of the task, and returns its reply or its error. */
export function attempt<Each extends Verb>(
  { caller, dispatch }: KafkaExchange,
  verb: Each,
  {
    topic,
    group = '',
    body,
  }: { readonly topic?: string; readonly group?: string; readonly body: RequestOf<Each> },
): Task<CallResult<ReplyOf<Each>>> {
  return waitFor((resume, { deadlineMs }) => {
    const respond = (value: ReplyOf<Each>): void => resume({ value })
    const fail = (error: QuorateError): void => resume({ error })
    try {
      // Refuse an invalid name here. The dispatcher would audit it as a failed change without checking a right, so any
      // user could fill the audit log.
      const refusal = topic === undefined ? undefined : invalidKafkaName(topic)
      if (refusal !== undefined) throw refusal
      dispatch({
        verb,
        topic: topic ?? '',
        group,
        body,
        caller,
        isForwarded: false,
        deadlineMs,
        hasShortTimeout: false,
        respond,
        fail,
      })
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      fail(error)
    }
  })
}
