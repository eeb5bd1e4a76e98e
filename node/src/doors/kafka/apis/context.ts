// The contract between a Kafka connection and the adapters of its APIs. An adapter turns a decoded request into
// operations of the dispatcher, which authorizes and audits them, and turns their results into a response.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { ReplyOf, RequestOf } from '@quorate/protocol/private'
import type { Caller } from '../../../api/caller.ts'
import { invalidKafkaName } from '../../../api/kafka-errors.ts'
import type { CallResult, Dispatch } from '../../../api/request.ts'
import { type Task, waitFor } from '../../../api/task.ts'
import type { ApiName, KafkaRequest, KafkaResponse } from '../wire/messages.ts'

/** What an adapter knows about a request besides its body. */
export interface KafkaExchange {
  /** All requests of a connection have the same object here. */
  readonly caller: Caller
  readonly dispatch: Dispatch
  readonly version: number
  readonly clientId: string
  /** Closes the connection after the response, which makes the client turn to another broker. */
  dismiss(reason: string): void
}

/** Serves one API. An adapter reports failures in its response. If it throws, the connection is closed. */
export type KafkaAdapter<Api extends ApiName> = (
  exchange: KafkaExchange,
  request: KafkaRequest<Api>,
) => Task<KafkaResponse<Api>>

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
      // No right is checked for an invalid name, so any user could otherwise fill the audit log with failed changes.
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
