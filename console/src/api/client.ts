// Calls the HTTP API. The paths and the types of all requests and replies come from the table of routes.
import { type HttpRouteId, httpApiPrefix, httpRoutes } from '@quorate/protocol/browser'
import type { ReplyOf, RequestOf } from '@quorate/protocol/private'
import { StateStore } from '../store.ts'
import { addCost } from './cost.ts'

type Route<Id extends HttpRouteId> = (typeof httpRoutes)[Id]
type PathNames<Path> = Path extends `${string}{${infer Name}}${infer Rest}`
  ? Name | PathNames<Rest>
  : never
type Fields<Body> = {
  readonly [Name in keyof Body]: undefined extends Body[Name] ? Body[Name] | undefined : Body[Name]
}
type BodyOf<Id extends HttpRouteId> = Id extends 'sendRecord'
  ? SendBody
  : RequestOf<Route<Id>['verb']> extends undefined
    ? object
    : RequestOf<Route<Id>['verb']>

interface SendBody {
  readonly key?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly value?: string
  readonly tombstone?: boolean
  readonly delay?: string
  readonly ttl?: string
  readonly timer?: string
  readonly cron?: string
  readonly every?: string
  readonly timeZone?: string
}

/** The parameters of a route's path together with the other fields of its request. */
export type Arguments<Id extends HttpRouteId> = Fields<
  Omit<BodyOf<Id>, PathNames<Route<Id>['path']>>
> & { readonly [Name in PathNames<Route<Id>['path']>]: string | number }

export type Reply<Id extends HttpRouteId> = Id extends 'sendRecord'
  ? Exclude<ReplyOf<'send'>['results'][number], { error: unknown }>
  : ReplyOf<Route<Id>['verb']>

export class ApiError extends Error {
  /** The HTTP status, or 0 if no answer arrived. */
  readonly status: number
  readonly code: string | undefined
  /** True if the request may have taken effect although it failed. */
  readonly mayHaveApplied: boolean

  constructor(message: string, status: number, code: string | undefined, mayHaveApplied: boolean) {
    super(message)
    this.status = status
    this.code = code
    this.mayHaveApplied = mayHaveApplied
  }
}

/** False from a request that got no answer until the next one that gets any. */
export const isConnected: StateStore<boolean> = new StateStore(true)
/** Counts the requests that were refused for lack of a login. */
export const loginRefusals: StateStore<number> = new StateStore(0)

/** Every request to the API waits for `ready`, which renews the login if that is due. It never rejects. */
export const login = { ready: (): Promise<void> => Promise.resolve() }

/** How long a request may take. A node answers sooner unless it is frozen or unreachable. */
const timeoutMs = { read: 12_000, change: 40_000 }

export function call<Id extends HttpRouteId>(
  id: Id,
  given: Arguments<Id>,
  signal?: AbortSignal,
): Promise<Reply<Id>> {
  const { url, body } = requestOf(id, given)
  return fetchJson(httpRoutes[id].method, url, body, signal)
}

/** Fills in a route's path, and puts the remaining fields into the query or the body. */
export function requestOf<Id extends HttpRouteId>(
  id: Id,
  given: Arguments<Id>,
): { readonly url: string; readonly body: object | undefined } {
  const { method, path } = httpRoutes[id]
  const fields = new Map(Object.entries(given).filter(([, value]) => value !== undefined))
  const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = encodeURIComponent(String(fields.get(name)))
    fields.delete(name)
    return value
  })
  const url = `${httpApiPrefix.slice(1)}${filled}`
  if (method !== 'GET' && method !== 'DELETE') return { url, body: Object.fromEntries(fields) }
  const pairs = [...fields].flatMap(([name, value]) =>
    [value].flat().map((each) => [name, `${each}`]),
  )
  return { url: pairs.length === 0 ? url : `${url}?${new URLSearchParams(pairs)}`, body: undefined }
}

/** Sends a request to a URL that is relative to the page. Rejects with an ApiError unless `signal` has aborted it. */
export async function fetchJson<Value>(
  method: string,
  url: string,
  body?: object,
  signal?: AbortSignal,
): Promise<Value> {
  if (url.startsWith('api/v1/')) await login.ready()
  const isRead = method === 'GET'
  const timeout = AbortSignal.timeout(isRead ? timeoutMs.read : timeoutMs.change)
  let response: Response
  let text: string
  try {
    response = await fetch(url, {
      method,
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
      ...(!isRead && { headers: { 'content-type': 'application/json' } }),
      ...(body && { body: JSON.stringify(body) }),
    })
    text = await response.text()
  } catch {
    signal?.throwIfAborted()
    isConnected.set(false)
    throw new ApiError('The node does not answer.', 0, undefined, !isRead)
  }
  isConnected.set(true)
  if (signal) addCost(signal, response)
  if (response.ok) return text === '' ? (undefined as Value) : JSON.parse(text)
  if (response.status === 401 && url.startsWith('api/v1/'))
    loginRefusals.set(loginRefusals.value + 1)
  throw errorOf(response.status, text, isRead)
}

function errorOf(status: number, text: string, isRead: boolean): ApiError {
  try {
    const { message, code, outcome } = JSON.parse(text).error
    return new ApiError(message, status, code, !isRead && outcome === 'unknown')
  } catch {
    // The answer came from a reverse proxy, which may have passed the request on.
    const message = `The request failed with the HTTP status ${status}.`
    return new ApiError(message, status, undefined, !isRead && status >= 500)
  }
}

type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never

/** Requests every page of a listing, and returns the items that the pages have in `field`. */
export async function allPages<Id extends HttpRouteId, Field extends keyof Reply<Id>>(
  id: Id,
  field: Field,
  given: Arguments<Id>,
  signal?: AbortSignal,
): Promise<ItemOf<Reply<Id>[Field]>[]> {
  const items: ItemOf<Reply<Id>[Field]>[] = []
  let after: string | undefined
  do {
    const page = await call(id, { ...given, after }, signal)
    items.push(...(page[field] as typeof items))
    after = (page as { readonly next?: string }).next
  } while (after !== undefined)
  return items
}
