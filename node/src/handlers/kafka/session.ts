// Connects the Kafka door to the adapters of its APIs. Each connection has a session, which holds what the adapters
// remember from one request to the next.

import type { AdaptedApi, KafkaExchange, ServeKafkaApi } from '../../doors/kafka/exchange.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Dispatcher } from '../common/context.ts'

interface Session {
  readonly dispatch: Dispatcher
}

/** What an adapter knows about a request besides its body. */
export interface Exchange extends KafkaExchange {
  readonly session: Session
}

/**
 * The adapter of each API, which turns a request into its response. It reaches the services of the node only inside an
 * operation (operations.ts), so it cannot bypass the guard.
 */
export type KafkaAdapters = {
  readonly [Api in AdaptedApi]: (
    exchange: Exchange,
    request: KafkaRequest<Api>,
  ) => Task<KafkaResponse<Api>>
}

/** Returns the function that opens a session for each connection of one node. */
export function kafkaSessions(dispatch: Dispatcher, adapters: KafkaAdapters): () => ServeKafkaApi {
  return () => {
    const session: Session = { dispatch }
    return (api, exchange, request) => adapters[api]({ ...exchange, session }, request)
  }
}
