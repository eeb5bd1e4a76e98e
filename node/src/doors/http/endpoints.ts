// Describes each route of the HTTP API: which fields it takes from the path, the query and the body, and what it
// returns. Most of that follows from the route's operation. Both the server and the OpenAPI document use these
// descriptions, so they cannot disagree. This file does no IO.

import type { Verb } from '@quorate/protocol'
import {
  type HttpRoute,
  type HttpRouteId,
  httpRoutes,
  operationOf,
  validated,
} from '@quorate/protocol/private'
import type { ApiCall } from '../../api/request.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { Adapter } from './adapter.ts'
import type { ReceivedRequest } from './json-body.ts'
import {
  acknowledge,
  acknowledgeBatch,
  extend,
  fail,
  giveBack,
  leasedValue,
  receive,
} from './lease-adapters.ts'
import {
  checkName,
  coerced,
  type FieldSchemas,
  fitsQuery,
  invalid,
  queryFields,
  type RequestFields,
  unescaped,
} from './parameters.ts'
import type { PathParameters } from './router.ts'
import { sendBatch, sendRecord } from './send-adapters.ts'

export interface Endpoint extends HttpRoute, Adapter {
  readonly id: HttpRouteId
  readonly summary: string
  readonly pathFields: FieldSchemas
  readonly queryFields: FieldSchemas
  /** The fields of the operation's request that come from the body. */
  readonly bodyFields: FieldSchemas
  /** The names of the fields that the client must give, wherever they come from. */
  readonly required: readonly string[]
}

/** What the dispatcher needs to know about a request, besides its caller. */
export interface RoutedRequest {
  readonly verb: Verb
  readonly topic: string
  readonly group: string
  readonly body: unknown
  readonly pacing?: ApiCall<Verb>['pacing']
  readonly takesRawValues?: true
}

const adapters: { readonly [Id in HttpRouteId]?: Adapter } = {
  ...{ sendRecord, sendBatch, receive },
  ...{ acknowledge, acknowledgeBatch, giveBack, fail, extend, leasedValue },
  createTopic: { status: 201 },
  // Only the client library has a use for these fields.
  configureGroup: { without: ['marks', 'reversible'] },
  // Only `forwardRecords` has a destination. The others would ignore it, and so hide a call to the wrong route.
  parkRecords: { without: ['to'] },
  replayParked: { without: ['to'] },
  dropParked: { without: ['to'] },
  // A listing keeps no state between requests, so it needs no id of its own.
  listParked: { defaults: { call: 'list' }, without: ['to', 'dryRun'] },
  tailRecords: {
    summary: 'Streams the new records of a topic.',
    without: ['order', 'waitMs'],
  },
  streamRates: { summary: 'Streams the rates and the lag of the cluster, a topic or a group.' },
  streamChanges: {
    summary: 'Streams the elections and other changes that this node sees.',
    without: ['waitMs'],
  },
}

export const endpoints: readonly Endpoint[] = (Object.keys(httpRoutes) as HttpRouteId[]).map(
  endpointOf,
)

function endpointOf(id: HttpRouteId): Endpoint {
  const route: HttpRoute = httpRoutes[id]
  const adapter = adapters[id] ?? {}
  const { meaning, request } = operationOf(route.verb)
  const { properties = {}, required = [] } = adapter.request ?? request
  const inPath = route.path.match(/(?<=\{)\w+/g) ?? []
  const taken = [...inPath, ...(adapter.without ?? [])]
  const others = Object.entries(properties).filter(([name]) => !taken.includes(name))
  const hasBody = route.method !== 'GET' && route.method !== 'DELETE'
  return {
    id,
    summary: meaning,
    ...route,
    ...adapter,
    pathFields: Object.fromEntries(
      inPath.map((name) => [name, properties[name] ?? { type: 'string' }]),
    ),
    queryFields: Object.fromEntries(hasBody ? [] : others.filter(([, field]) => fitsQuery(field))),
    bodyFields: Object.fromEntries(hasBody ? others : []),
    required: required.filter((name) => adapter.defaults?.[name] === undefined),
  }
}

/** Returns the verb of the endpoint, and the topic and the group that a matching path names. */
export function targetOf(endpoint: Endpoint, path: RequestFields): Omit<RoutedRequest, 'body'> {
  const { verb } = endpoint
  const name = (kind: 'topic' | 'group'): string =>
    operationOf(verb).names?.includes(kind) ? String(path[kind]) : ''
  return { verb, topic: name('topic'), group: name('group') }
}

/** Decodes and validates a request whose path matches the endpoint. Throws a QuorateError if it is not valid. */
export function* decodedBody(
  endpoint: Endpoint,
  path: RequestFields,
  received: ReceivedRequest,
): Steps<unknown> {
  const query = queryFields(received.query, endpoint.queryFields)
  if (endpoint.decodeInSteps !== undefined) return yield* endpoint.decodeInSteps(received)
  return endpoint.decode?.(path, received) ?? requestOf(endpoint, path, query, received.body)
}

function requestOf(
  endpoint: Endpoint,
  path: RequestFields,
  query: RequestFields,
  body: RequestFields,
): unknown {
  for (const [name, value] of Object.entries(body)) {
    if (!Object.hasOwn(path, name)) checkName('body field', name, Object.keys(endpoint.bodyFields))
    else if (value !== path[name])
      throw invalid(`${name} in the body differs from ${name} in the path; leave it out`)
  }
  const { request } = operationOf(endpoint.verb)
  if (request.encoding === 'empty') return undefined
  const given = Object.entries({ ...endpoint.defaults, ...query, ...body, ...path })
  // The names of the topic and the group are usually not fields of the request.
  const fields = given.filter(([name]) => Object.hasOwn(request.properties ?? {}, name))
  return validated(endpoint.request ?? request, Object.fromEntries(fields), endpoint.id)
}

/** Decodes the parameters of a path that matches the endpoint. Throws a QuorateError if one is malformed. */
export function pathFieldsOf({ pathFields }: Endpoint, parameters: PathParameters): RequestFields {
  return Object.fromEntries(
    Object.entries(parameters).map(([name, sent]) => [
      name,
      coerced(pathFields[name] ?? {}, unescaped(sent)),
    ]),
  )
}
