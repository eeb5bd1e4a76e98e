// Turns errors into the responses of the HTTP API. The body is the same as over NATS, and the status code says the same
// thing to programs that read only the status.

import { type ErrorBody, type ErrorCode, errorBody, QuorateError } from '@quorate/protocol'

/** The status of each error code. A code that only a starting node or the client library raises has 500. */
export const statusOfCode: Readonly<Record<ErrorCode, number>> = {
  QUORATE_UNKNOWN_TOPIC: 404,
  QUORATE_TOPIC_EXISTS: 409,
  QUORATE_TOPIC_IN_USE: 409,
  QUORATE_INVALID_TOPIC: 400,
  QUORATE_NOT_ENOUGH_NODES: 409,
  QUORATE_NOT_LEADER: 503,
  QUORATE_NO_LEADER: 503,
  QUORATE_NO_QUORUM: 503,
  QUORATE_UNKNOWN_OUTCOME: 503,
  QUORATE_TIMEOUT: 503,
  QUORATE_DELIVERY_TIMEOUT: 503,
  QUORATE_OVERLOADED: 503,
  QUORATE_SHUTTING_DOWN: 503,
  QUORATE_CONNECTION_FAILED: 503,
  QUORATE_CLOSED: 503,
  QUORATE_DEGRADED: 503,
  QUORATE_BACKLOG_FULL: 429,
  QUORATE_DISK_QUOTA_EXCEEDED: 429,
  QUORATE_RECORD_TOO_LARGE: 413,
  QUORATE_BATCH_TOO_LARGE: 413,
  QUORATE_CORRUPT_BATCH: 500,
  QUORATE_PRODUCER_FENCED: 409,
  QUORATE_OUT_OF_ORDER_SEQUENCE: 409,
  QUORATE_UNKNOWN_PRODUCER: 409,
  QUORATE_PRODUCER_TABLE_FULL: 429,
  QUORATE_OFFSET_OUT_OF_RANGE: 404,
  QUORATE_DECODE_FAILED: 400,
  QUORATE_SCHEMA_INVALID: 400,
  QUORATE_DISK_FULL: 503,
  QUORATE_STORAGE_FAILED: 500,
  QUORATE_STORAGE_DAMAGED: 500,
  QUORATE_DATA_IN_USE: 500,
  QUORATE_DATA_NOT_FORMATTED: 500,
  QUORATE_DATA_FOREIGN: 500,
  QUORATE_DATA_EXISTS: 500,
  QUORATE_FORMAT_VERSION: 500,
  QUORATE_WRONG_CLUSTER: 409,
  QUORATE_WRONG_NODE: 409,
  QUORATE_INVALID_ARGUMENT: 400,
  QUORATE_INVALID_REQUEST: 400,
  QUORATE_UNKNOWN_SUBJECT: 404,
  QUORATE_PERMISSION: 403,
  QUORATE_PAYLOAD_TOO_LARGE: 413,
  QUORATE_UNSUPPORTED: 501,
  QUORATE_INTERNAL: 500,
  QUORATE_AUTHENTICATION: 401,
  QUORATE_PORT_IN_USE: 500,
  QUORATE_INSECURE_BIND: 500,
  QUORATE_NODE_VERSION: 500,
  QUORATE_TOO_MANY_FILES: 503,
  QUORATE_UNKNOWN_NODE: 404,
  QUORATE_NODE_EXISTS: 409,
  QUORATE_NODE_LEAVING: 409,
  QUORATE_NODE_IN_USE: 409,
  QUORATE_MOVE_IN_FLIGHT: 409,
  QUORATE_NODE_ALIVE: 409,
  QUORATE_DATA_AT_RISK: 409,
  QUORATE_UNKNOWN_GROUP: 404,
  QUORATE_GROUP_CONFIG_MISMATCH: 409,
  QUORATE_GROUP_IN_USE: 409,
  QUORATE_GROUPS_FULL: 409,
  QUORATE_LEASE_LOST: 409,
  QUORATE_HANDLER_TIMEOUT: 500,
  QUORATE_EVENT_LOOP_BLOCKED: 500,
  QUORATE_CONSUMER_STALLED: 500,
  QUORATE_TOO_SCATTERED: 409,
  QUORATE_IDEMPOTENCY_MISMATCH: 422,
  QUORATE_IDEMPOTENCY_WINDOW_FULL: 429,
  QUORATE_DELAY_TOO_LONG: 400,
  QUORATE_HELD_FULL: 429,
  QUORATE_TRANSACTION_ABORTED: 409,
  QUORATE_UNDECIDED: 409,
  QUORATE_TRANSACTION_ENDED: 409,
  QUORATE_ROLLED_BACK: 409,
  QUORATE_IN_PROGRESS: 409,
  QUORATE_BACKUP_NOT_FOUND: 404,
  QUORATE_BACKUP_DAMAGED: 500,
  QUORATE_BACKUP_IN_USE: 409,
  QUORATE_BACKUP_FOREIGN: 409,
  QUORATE_BACKUP_DISK_FULL: 503,
  QUORATE_BUCKET_FAILED: 503,
  QUORATE_BACKUP_INCOMPLETE: 503,
  QUORATE_UNKNOWN_USER: 404,
  QUORATE_USER_EXISTS: 409,
}

export type ResponseHeaders = Readonly<Record<string, string>>

/** An error for which HTTP has a more exact status than its code has, such as 415 for a wrong media type. */
export class HttpError extends QuorateError {
  readonly status: number
  readonly headers: ResponseHeaders

  constructor(status: number, code: ErrorCode, detail: string, headers: ResponseHeaders = {}) {
    super(code, detail)
    this.status = status
    this.headers = headers
  }
}

/** Returns the error that ends the work for a request whose client has left. */
export function closedError(): QuorateError {
  return new QuorateError('QUORATE_CLOSED', 'the connection has closed')
}

/** A response of the API, before it is encoded. A body that is not bytes is sent as JSON. */
export interface ApiAnswer {
  readonly status: number
  readonly headers?: ResponseHeaders
  /** The values of the `Set-Cookie` headers. */
  readonly cookies?: readonly string[]
  readonly body: object | Uint8Array
}

/** No response of the API may be cached, or be shown or run by a browser as anything but data. */
export const apiHeaders = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  // Over plain HTTP, a browser does not say that another site has caused a request. This hides the response from it.
  'cross-origin-resource-policy': 'same-origin',
}

/** Returns the body of an answer as it is sent. */
export function bytesOfBody(body: ApiAnswer['body']): Uint8Array {
  return body instanceof Uint8Array ? body : Buffer.from(`${JSON.stringify(body)}\n`)
}

export function bodyOfError(error: QuorateError): ErrorBody {
  const body = errorBody(error)
  // The codes differ if a newer node has sent an error that this version does not know.
  return body.error.code === error.code
    ? { error: { ...body.error, message: error.message } }
    : body
}

/** `isChange` is true if the request may have changed something. An unknown outcome then has the status 504. */
export function errorAnswer(error: QuorateError, isChange: boolean): ApiAnswer {
  const own = error instanceof HttpError ? error : undefined
  const usual = own?.status ?? statusOfCode[error.code]
  const status = isChange && error.outcome === 'unknown' && usual !== 500 ? 504 : usual
  const headers = {
    ...(error.retriable && { 'retry-after': `${Math.ceil((error.retryAfterMs ?? 1000) / 1000)}` }),
    // With a `Basic` challenge, a browser would remember the password and attach it to requests of other sites.
    ...(status === 401 && { 'www-authenticate': 'Bearer realm="quorate"' }),
    ...own?.headers,
  }
  return { status, headers, body: bodyOfError(error) }
}
