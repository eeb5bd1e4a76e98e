// The contract between a Kafka connection and the code that serves its APIs, which is in handlers/kafka/.

import type { Caller } from '../../api/caller.ts'
import type { Task } from '../../scheduling/task.ts'
import type { FetchBuffers } from '../common/fetch-buffers.ts'
import type { ApiName, KafkaRequest, KafkaResponse } from './wire/messages.ts'
import type { refusedMessages } from './wire/refused-messages.ts'

/** What the door knows about a request besides its body. */
export interface KafkaExchange {
  /** The client's connection. It is the same object for all requests of that connection. */
  readonly caller: Caller
  readonly fetchBuffers: FetchBuffers
  /** The most that a Fetch response should hold. It is small while many responses wait, or if the user has a low rate. */
  readonly fetchBytesMax?: number | undefined
  readonly version: number
  readonly clientId: string
  /** Closes the connection after the response, which makes the client turn to another broker. */
  dismiss(reason: string): void
}

/** The APIs that the connection answers itself. They need no login. */
type LoginApi = 'ApiVersions' | 'SaslHandshake' | 'SaslAuthenticate'
/** The APIs that the connection refuses itself. */
export type RefusedApi = keyof typeof refusedMessages
export type AdaptedApi = Exclude<ApiName, LoginApi | RefusedApi>

/** Serves a request of one connection, and reports failures in the response. If it throws, the connection is closed. */
export type ServeKafkaApi = <Api extends AdaptedApi>(
  api: Api,
  exchange: KafkaExchange,
  request: KafkaRequest<Api>,
) => Task<KafkaResponse<Api>>
