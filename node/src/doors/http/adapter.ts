// Defines how a route of the HTTP API can differ from its operation. A route without an adapter takes the operation's
// request and returns its reply, both as JSON.

import type { JsonSchema } from '@quorate/protocol/private'
import type { Verbatim } from '../../api/json-steps.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { ReceivedRequest } from './json-body.ts'
import type { RequestFields } from './parameters.ts'
import type { ApiAnswer } from './statuses.ts'

export interface Adapter {
  /** Says what the route does, if the operation's own description does not fit. */
  readonly summary?: string
  /** The status of a successful response, if it is not 200. */
  readonly status?: number
  /** Replaces the schema of the operation's request, if the route has other limits. */
  readonly request?: JsonSchema
  /** The fields of the operation's request that the route does not offer. */
  readonly without?: readonly string[]
  /** The values of required fields that the client may leave out. */
  readonly defaults?: RequestFields
  /** Validates the request and returns that of the operation. `path` holds the path parameters. */
  decode?(path: RequestFields, received: ReceivedRequest): unknown
  /** Replaces `decode` for a route whose requests can take long to decode. */
  decodeInSteps?(received: ReceivedRequest): Steps<unknown>
  /** The members of the body that are decoded from their JSON text instead of their value. */
  readonly verbatim?: Verbatim
  /** Turns the operation's reply into the response. */
  encode?(reply: never): ApiAnswer
  /** For the OpenAPI document, the schemas of what `decode` takes and `encode` returns. */
  readonly body?: JsonSchema
  readonly reply?: JsonSchema | 'bytes'
  readonly error?: JsonSchema
  readonly takesIdempotencyKey?: true
}
