// Connects the Kafka door to the adapters of its APIs. Each connection has a session, which holds what the adapters
// remember from one request to the next.

import type { AdaptedApi, KafkaExchange, ServeKafkaApi } from '../../doors/kafka/exchange.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import type { Signal, Task } from '../../scheduling/task.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { DispatchWithHandler } from '../common/context.ts'
import { HeldContents } from './held-contents.ts'
import type { RefusedBatch } from './produce.ts'
import { SubscriptionLookup } from './subscriptions.ts'
import { UnknownProducers } from './unknown-producers.ts'
import type { WriteWindow } from './write-window.ts'

/** What all sessions of a node share. */
interface SharedState {
  readonly dispatch: DispatchWithHandler
  /** The write window of each replica, by the replica's actor. */
  readonly windows: WeakMap<object, WriteWindow>
  readonly heldContents: HeldContents
}

interface Session extends SharedState {
  /** Fires once the latest Produce request that had to wait has started all its writes. */
  lastStarted: Signal | undefined
  /** The latest retriable refusal by partition, producer and epoch, oldest first. */
  readonly refusedBatches: Map<string, RefusedBatch>
  readonly unknownProducers: UnknownProducers
  /**
   * The first partition whose records did not fit into the latest Fetch response. The next response is filled from there
   * on. Some clients always list their partitions in the same order, and rely on the broker to rotate them.
   */
  nextFetched: ShardId | undefined
  readonly subscriptions: SubscriptionLookup
}

/** The context of one Kafka request, together with the state that its connection keeps between requests. */
export interface SessionExchange extends KafkaExchange {
  readonly session: Session
}

/**
 * The adapter of each API, which turns a request into its response. It reaches the services of the node only inside an
 * operation (operations.ts), so it cannot bypass the guard.
 */
export type KafkaAdapters = {
  readonly [Api in AdaptedApi]: (
    exchange: SessionExchange,
    request: KafkaRequest<Api>,
  ) => Task<KafkaResponse<Api>>
}

/** Returns the function that opens a session for each connection of one node. */
export function kafkaSessions(
  dispatch: DispatchWithHandler,
  adapters: KafkaAdapters,
): () => ServeKafkaApi {
  const node: SharedState = { dispatch, windows: new WeakMap(), heldContents: new HeldContents() }
  return () => {
    const session: Session = {
      ...node,
      lastStarted: undefined,
      refusedBatches: new Map(),
      unknownProducers: new UnknownProducers(),
      nextFetched: undefined,
      subscriptions: new SubscriptionLookup(),
    }
    return (api, exchange, request) => adapters[api]({ ...exchange, session }, request)
  }
}
