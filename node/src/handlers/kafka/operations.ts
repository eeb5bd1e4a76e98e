// Runs the work of a Kafka request as operations of the dispatcher, which authorizes, audits and times each of them by
// its row in the table of operations. An adapter passes the handler together with the verb, so the handler can read
// Kafka's request and return Kafka's response.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { RequestOf } from '@quorate/protocol/private'
import { invalidKafkaName } from '../../api/kafka-errors.ts'
import type { AnyRequest, CallResult } from '../../api/request.ts'
import { all, sleep, type Task, waitFor } from '../../scheduling/task.ts'
import type { NodeContext } from '../common/context.ts'
import type { SessionExchange } from './session.ts'

/** An operation that the dispatcher has admitted. */
export interface KafkaCall<Body = unknown> extends AnyRequest {
  readonly exchange: SessionExchange
  readonly body: Body
}

/** Runs an operation for the client, within the deadline of the task, and returns the handler's reply or its error. */
export function attempt<Each extends Verb, Body extends RequestOf<Each>, Reply>(
  exchange: SessionExchange,
  verb: Each,
  {
    topic,
    group = '',
    body,
  }: { readonly topic?: string; readonly group?: string; readonly body: Body },
  handler: (context: NodeContext, call: KafkaCall<Body>) => Task<Reply>,
): Task<CallResult<Reply>> {
  return waitFor((resume, { deadlineMs }) => {
    const respond = (value: unknown): void => resume({ value: value as Reply })
    const fail = (error: QuorateError): void => resume({ error })
    try {
      // Refuse an invalid name here. The dispatcher would audit it as a failed change without checking a right, so any
      // user could fill the audit log.
      const refusal = topic === undefined ? undefined : invalidKafkaName(topic)
      if (refusal !== undefined) throw refusal
      exchange.session.dispatch<Verb>(
        {
          verb,
          topic: topic ?? '',
          group,
          body,
          caller: exchange.caller,
          isForwarded: false,
          deadlineMs,
          hasShortTimeout: false,
          respond,
          fail,
        },
        (context, request) => handler(context, { ...request, body, exchange }),
      )
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      fail(error)
    }
  })
}

/**
 * Returns the adapter of an API whose whole request is one operation. If the request has a `groupId`, that is the
 * operation's group. `failed` returns the response for a refusal by the dispatcher, or for an error that `serve` throws.
 */
export function oneOperation<
  Each extends Verb,
  Request extends RequestOf<Each> & object,
  Response,
>(row: {
  readonly verb: Each
  readonly serve: (context: NodeContext, call: KafkaCall<Request>) => Task<NoInfer<Response>>
  readonly failed: (error: QuorateError, request: Request) => NoInfer<Response>
}): (exchange: SessionExchange, request: Request) => Task<Response> {
  return function* (exchange, body) {
    const group = 'groupId' in body ? String(body.groupId) : ''
    const outcome = yield* attempt(exchange, row.verb, { group, body }, row.serve)
    return 'value' in outcome ? outcome.value : row.failed(outcome.error, body)
  }
}

/** Returns a task that ends at once with this value, for a handler that has nothing to wait for. */
export function ready<Reply>(reply: Reply): Task<Reply> {
  return waitFor((resume) => resume(reply))
}

const itemsAtOnce = 16

/**
 * Serves the topics or groups of a request a few at a time, so that a large request does not block other clients. It
 * stops early if the client disconnects, because the request then no longer counts against the memory budget.
 */
export function* serveEach<Item, Result>(
  { caller }: SessionExchange,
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
