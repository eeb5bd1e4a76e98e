// Routes the requests to the HTTP API and the console. A request to the API is checked for its origin, logged in,
// checked for the rights that its path needs, held back by its user's quota, decoded as endpoints.ts describes, and passed
// to the dispatcher. The door loads this file with the first such request, so that it does not slow down a node's start.

import { performance } from 'node:perf_hooks'
import { QuorateError } from '@quorate/protocol'
import { httpApiPrefix, largeRecordAdvice } from '@quorate/protocol/private'
import type { SignIn } from '../../access/issuer/sign-in.ts'
import type { EventLog } from '../../observe/log.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { ConsoleFiles, pageText } from './console-files.io.ts'
import {
  decodedBody,
  type Endpoint,
  endpoints,
  pathFieldsOf,
  type RoutedRequest,
  targetOf,
} from './endpoints.ts'
import { openStream, retryAnswer } from './event-stream.io.ts'
import { type Exchange, waitMsOf } from './exchange.io.ts'
import { type ApiNode, type HttpIdentity, identify, lapseOf, requireLogin } from './identity.ts'
import { parseBody } from './json-body.ts'
import { acceptsRawValues } from './lease-adapters.ts'
import type { HttpLimits } from './limits.ts'
import { openApiDocument } from './openapi.ts'
import { hostProblem, type KnownSites, originProblem, urlOfHost } from './origins.ts'
import { invalid, shown } from './parameters.ts'
import { QuotaGate } from './quota-gate.io.ts'
import { RequestQuota } from './request-quota.io.ts'
import { type PathParameters, Router } from './router.ts'
import { SessionRoutes } from './session-routes.io.ts'
import { type ApiAnswer, apiHeaders, bytesOfBody, errorAnswer, HttpError } from './statuses.ts'

export interface ApiOptions {
  readonly log: EventLog
  /** Returns the node, or undefined while it starts. */
  node?(): ApiNode | undefined
  /** The values of `--http-url`. */
  readonly urls?: readonly string[] | undefined
  /** The issuer with which people sign in to the console, if the node has `--oidc-client-id`. */
  readonly signIn?: SignIn | undefined
  /** The folder with the console's files, if it is not the one in the package. */
  readonly consoleFolder?: string | undefined
}

/** The parts of a request's URL, still percent-encoded. */
interface RoutedUrl {
  readonly path: string
  readonly query: string
  readonly parameters: PathParameters
}

/** Serves one method of one path. It resolves with undefined if it has begun the response itself. */
type Serve = (exchange: Exchange, url: RoutedUrl) => Promise<ApiAnswer | undefined>

/** The interval at which an open request checks whether its token or cookie has expired, or the secret has been rotated. */
const reviewMs = 1000

export class HttpApi {
  readonly #options: ApiOptions
  readonly #limits: HttpLimits
  readonly #console: ConsoleFiles
  readonly #sessions: SessionRoutes
  readonly #router = new Router<Serve>()
    .add('GET', '/', (exchange, { path }) => this.#file(exchange, path))
    .add('GET', '/assets/*', (exchange, { path }) => this.#file(exchange, path))
    .add('GET', `${httpApiPrefix}/openapi.json`, (exchange) => this.#describe(exchange))
    .add('GET', '/api/session', (exchange) => this.#sessions.describe(exchange))
    .add('POST', '/api/login', (exchange) => this.#sessions.logIn(exchange))
    .add('POST', '/api/logout', (exchange) => this.#sessions.logOut(exchange))
    // A cookie belongs to the folder of the path that has set it, so these paths lie directly below /api too.
    .add('POST', '/api/sign-in', (exchange) => this.#sessions.beginSignIn(exchange))
    .add('POST', '/api/sign-in-finish', (exchange) => this.#sessions.finishSignIn(exchange))
    .add('POST', '/api/sign-in-renew', (exchange) => this.#sessions.renewSignIn(exchange))
  /** For each running long poll, a function that ends it if its login has ended. */
  readonly #reviews = new Set<() => void>()
  #isWatchingTable = false
  #gate: QuotaGate | undefined
  #document: Uint8Array | undefined

  constructor(options: ApiOptions, limits: HttpLimits) {
    this.#options = options
    this.#limits = limits
    this.#console = new ConsoleFiles(options.consoleFolder)
    this.#sessions = new SessionRoutes({
      node: () => this.#node(),
      knownSites: () => this.#knownSites(),
      signIn: options.signIn,
      bodyBytesMax: limits.loginBytesMax,
    })
    for (const endpoint of endpoints) {
      const serve: Serve = (exchange, url) => this.#operate(endpoint, exchange, url)
      this.#router.add(endpoint.method, httpApiPrefix + endpoint.path, serve)
    }
  }

  /** Answers a request. It rejects only if not even an error could be sent. */
  async serve(exchange: Exchange): Promise<void> {
    const { method } = exchange.request
    const isChange = method !== 'GET' && method !== 'HEAD'
    try {
      const answer = await this.#route(exchange)
      if (answer !== undefined) send(exchange, answer)
    } catch (thrown) {
      const error = this.#errorOf(thrown, exchange)
      const answer = errorAnswer(error, isChange)
      const isTemporary = !isChange && (error.retriable || answer.status === 503)
      send(exchange, (isTemporary && retryAnswer(exchange, error)) || answer)
    }
  }

  #route(exchange: Exchange): Promise<ApiAnswer | undefined> {
    const { method, target, isHttps } = exchange.request
    const { headers } = exchange.incoming
    const { pathname: path, search } = urlOf(headers.host, target)
    const match = this.#router.match(method, path)
    const isFile = match !== undefined && !path.startsWith('/api/')
    const problem = isFile ? undefined : originProblem(headers, isHttps, this.#knownSites())
    if (problem !== undefined) throw new QuorateError('QUORATE_PERMISSION', problem)
    if (match === undefined) {
      const detail = `there is no route ${shown(path)}; ${httpApiPrefix}/openapi.json lists the routes`
      throw new HttpError(404, 'QUORATE_INVALID_REQUEST', detail)
    }
    const { handler, parameters, allow } = match
    if (handler === undefined) {
      const detail = `this path does not take the method ${method}; use ${allow}, or look for another route in ${httpApiPrefix}/openapi.json`
      throw new HttpError(405, 'QUORATE_INVALID_REQUEST', detail, { allow })
    }
    return handler(exchange, { path, query: search.slice(1), parameters })
  }

  /** Throws a retriable error while the node starts, because it does not know its advertised host yet. */
  #knownSites(): KnownSites {
    return { host: this.#node().host, urls: this.#options.urls }
  }

  /** Serves a file of the console. Other sites may link to it, so only its host is checked. */
  async #file({ incoming: { headers } }: Exchange, path: string): Promise<ApiAnswer> {
    if (this.#options.node?.() === undefined) {
      return pageText(503, 'The node is starting. Reload this page in a moment.\n')
    }
    const problem = hostProblem(headers.host, this.#knownSites())
    if (problem !== undefined) return pageText(403, `${problem}\n`)
    return this.#console.answer(path, headers['accept-encoding'])
  }

  #errorOf(thrown: unknown, { request }: Exchange): QuorateError {
    if (thrown instanceof QuorateError) return thrown
    // The query is left out, because a client may have put a secret there.
    this.#options.log.error('http.answer-failed', {
      error: thrown,
      url: request.target.split('?', 1)[0],
    })
    return new QuorateError(
      'QUORATE_INTERNAL',
      'see the event http.answer-failed in the log of the node',
    )
  }

  #node(): ApiNode {
    const node = this.#options.node?.()
    if (node === undefined)
      throw new QuorateError('QUORATE_CONNECTION_FAILED', 'the node is starting')
    if (!this.#isWatchingTable) {
      this.#isWatchingTable = true
      node.guard.current.whenChanged(() => {
        for (const review of this.#reviews) review()
      })
    }
    return node
  }

  /** The document needs a login, because it tells the node's version. */
  async #describe({ request, whenClosed }: Exchange): Promise<ApiAnswer> {
    const node = this.#node()
    const identity = await identify(node, request, Date.now(), whenClosed)
    requireLogin(node, identity, request.peer, 'GET openapi')
    this.#document ??= Buffer.from(JSON.stringify(openApiDocument(node.version, node.clusterId)))
    return { status: 200, body: this.#document }
  }

  async #operate(
    endpoint: Endpoint,
    exchange: Exchange,
    url: RoutedUrl,
  ): Promise<ApiAnswer | undefined> {
    const { request } = exchange
    const { method, stream } = endpoint
    const node = this.#node()
    const identity = await identify(node, request, Date.now(), exchange.whenClosed)
    requireLogin(node, identity, request.peer, endpoint.verb)
    exchange.logIn(identity.authentication?.login)
    this.#gate ??= new QuotaGate(node.quotas, node.guard.current, this.#limits.quotaWaitersMax)
    const quota = new RequestQuota(this.#gate, exchange, endpoint, this.#limits.quotaWaitMs)
    const decoded = await this.#invocationOf(endpoint, exchange, url, identity, quota)
    // `receive` waits even if it is not asked to.
    const waits = stream === true || endpoint.verb === 'receive' || waitMsOf(decoded) > 0
    const invocation = await quota.beforeReading(decoded)
    exchange.admit(waits ? 'waiting' : 'requests')
    const call = (each: RoutedRequest): Promise<unknown> =>
      waits
        ? this.#whileLoggedIn(node, identity, () => exchange.call(node, each))
        : exchange.call(node, each)
    if (stream) {
      await openStream(exchange, invocation, {
        heartbeatMs: this.#limits.heartbeatMs,
        call: async (each) => {
          await this.#whileLoggedIn(node, identity, () => quota.beforeEvent())
          return call(each)
        },
        count: (bytes) => quota.countReply(bytes),
        errorOf: (thrown) => this.#errorOf(thrown, exchange),
      })
      return undefined
    }
    const before = performance.eventLoopUtilization()
    const reply = await call(invocation)
    // The console repeats a request less often the longer it keeps the node busy. Waiting for other nodes does not count.
    const busyMs = performance.eventLoopUtilization(before).active
    const headers = { 'server-timing': `busy;dur=${busyMs.toFixed(1)}` }
    const answer = endpoint.encode?.(reply as never) ?? {
      status: endpoint.status ?? 200,
      body: reply as object,
      ...(method === 'GET' && { headers }),
    }
    const body = bytesOfBody(answer.body)
    quota.countReply(body.byteLength)
    return { ...answer, body }
  }

  /** Reads and decodes a request, unless its path already shows that the caller lacks a right, or its quota refuses it. */
  async #invocationOf(
    endpoint: Endpoint,
    exchange: Exchange,
    url: RoutedUrl,
    identity: HttpIdentity,
    quota: RequestQuota,
  ): Promise<RoutedRequest> {
    const { precheck, shares } = this.#node()
    const path = pathFieldsOf(endpoint, url.parameters)
    const target = targetOf(endpoint, path)
    const { bodyBytesMax } = this.#limits
    const hasBody = endpoint.method !== 'GET'
    const advice = endpoint.id === 'sendRecord' ? largeRecordAdvice : undefined
    try {
      precheck({ ...target, caller: exchange.caller })
      await quota.beforeBody(identity, hasBody ? exchange.checkBody(bodyBytesMax, advice) : 0)
    } catch (refusal) {
      await exchange.discardBody(bodyBytesMax)
      throw refusal
    }
    const bytes = hasBody ? await exchange.readBody(bodyBytesMax, advice) : undefined
    quota.countBody(bytes?.byteLength ?? 0)
    const idempotencyKey = exchange.incoming.headers['idempotency-key']?.toString()
    function* decode(): Steps<unknown> {
      const body = bytes === undefined ? {} : yield* parseBody(bytes, endpoint.verbatim)
      return yield* decodedBody(endpoint, path, { query: url.query, body, idempotencyKey })
    }
    const body = await exchange.compute(shares, decode())
    const isRaw = endpoint.verb === 'receive' && acceptsRawValues(exchange.incoming.headers.accept)
    return isRaw ? { ...target, body, takesRawValues: true } : { ...target, body }
  }

  /** Runs a call that may wait for a long time. It rejects as soon as the login ends, so no later record is revealed. */
  async #whileLoggedIn(
    node: ApiNode,
    identity: HttpIdentity,
    call: () => Promise<unknown>,
  ): Promise<unknown> {
    const earlier = lapseOf(node, identity, Date.now())
    if (earlier !== undefined) throw earlier
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const review = (): void => {
      const lapse = lapseOf(node, identity, Date.now())
      if (lapse !== undefined) reject(lapse)
    }
    let timer: NodeJS.Timeout | undefined
    const reviewLater = (): void => {
      const remainingMs = node.logins.remainingMs(identity.authentication ?? {})
      const delayMs = remainingMs > 0 ? Math.min(remainingMs, reviewMs) : reviewMs
      if (identity.cookie === undefined && remainingMs === Number.POSITIVE_INFINITY) return
      timer = setTimeout(() => {
        review()
        reviewLater()
      }, delayMs)
    }
    reviewLater()
    this.#reviews.add(review)
    call().then(resolve, reject)
    try {
      return await promise
    } finally {
      clearTimeout(timer)
      this.#reviews.delete(review)
    }
  }
}

/** Parses a request target that begins with a slash, and resolves its segments `.` and `..`. */
function urlOf(host: string | undefined, target: string): URL {
  const origin = urlOfHost('http', host)?.origin
  if (origin === undefined) throw invalid('the request needs a valid Host header')
  const [path = ''] = target.split('?', 1)
  // `URL` would resolve these too, so a request could reach a route that a reverse proxy has not seen in its path.
  if (/\\|\/(?:%2e|%2e%2e|%2e\.|\.%2e)(?:[/#]|$)/i.test(path)) {
    throw invalid(
      `the path ${shown(path)} must not have a backslash, or an encoded segment . or ..`,
    )
  }
  return new URL(origin + target)
}

function send(exchange: Exchange, { status, headers, cookies, body }: ApiAnswer): void {
  if (exchange.caller.closed) return
  const bytes = bytesOfBody(body)
  exchange.expectReader()
  exchange.outgoing
    .writeHead(status, {
      ...apiHeaders,
      'content-type': 'application/json',
      ...headers,
      ...(cookies && { 'set-cookie': [...cookies] }),
      'content-length': bytes.byteLength,
    })
    .end(bytes)
}
