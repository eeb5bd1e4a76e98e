// Lets the command line send any JSON operation through the client library, with the types of the table of
// operations. An operation that only the command line uses then needs no public method of `Admin`.
import type { Chunks } from '../bytes/chunks.ts'
import type { QuorateError } from '../errors/error.ts'
import type { ReplyOf, RequestOf, Verb } from './operations.ts'

/** Allows an explicit `undefined` in the optional fields of a request, because JSON omits such fields. */
type Fields<Request> = {
  [Name in keyof Request]: undefined extends Request[Name]
    ? Request[Name] | undefined
    : Request[Name]
}

/** The `body` field of a request. If the operation takes no arguments, it may be omitted or an empty object. */
export type RequestBody<Request> = undefined extends Request
  ? { readonly body?: Record<string, never> }
  : object extends Request
    ? { readonly body?: Fields<Request> | undefined }
    : { readonly body: Fields<Request> }

/** Names the private method of `Admin` that `callOperation` calls. */
export const operationSender: unique symbol = Symbol.for('quorate.operationSender')

/** Sends one request through `admin`, which must be a client's `Admin`. The options are those of its methods. */
export function callOperation<Each extends Verb>(
  admin: object,
  request: { readonly verb: Each; readonly topic?: string; readonly group?: string } & RequestBody<
    RequestOf<Each>
  >,
  options: { readonly timeout?: string | number; readonly signal?: AbortSignal } = {},
  // biome-ignore lint/style/noRestrictedGlobals: the promise is the client's, and only its type is named here.
): Promise<ReplyOf<Each>> {
  return Reflect.get(admin, operationSender)(request, options)
}

/** One attempt of an operation that has a JSON request and names no topic or group. */
export interface OperationAttempt {
  /** The address of the node. If it is undefined, the request goes to any node that the client is connected to. */
  readonly address: string | undefined
  readonly verb: Verb
  readonly body: object
  readonly timeoutMs: number
}

/** Sends a request once. `done` gets either an error or the bytes of the reply, and is never called synchronously. */
export type RequestNode = (
  request: OperationAttempt,
  done: (error: QuorateError | undefined, reply: Chunks | undefined) => void,
) => void

/** Names the private method of `Admin` that `requesterOf` returns. */
export const nodeRequester: unique symbol = Symbol.for('quorate.nodeRequester')

/** Returns the function that sends requests to chosen nodes through `admin`, which must be a client's `Admin`. */
export function requesterOf(admin: object): RequestNode {
  return Reflect.get(admin, nodeRequester)
}
