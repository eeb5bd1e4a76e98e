// Runs the HTTP door on node:http. api.io.ts serves the API and the console, and routes.ts serves health checks and
// metrics. This file limits the resources that a client can use. If the node has a certificate, the port serves both
// HTTPS and plain HTTP, which differ in their first byte.

import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http'
import { type BlockList, isIP, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import type { QuorateError } from '@quorate/protocol'
import { Handshakes } from '../../access/handshakes.ts'
import { acceptTls } from '../../mesh/accept-tls.io.ts'
import { type Certificate, listenError, tlsHandshakeByte } from '../../mesh/network.ts'
import { invariant, required } from '../../observe/invariants.ts'
import type { EventLog } from '../../observe/log.ts'
import { Allowance } from '../../scheduling/allowance.ts'
import { FairQueue, sourceOf } from '../../scheduling/fair-queue.ts'
import { ReadTurns } from '../../scheduling/read-turns.io.ts'
import { finished, type Steps } from '../../scheduling/steps.ts'
import { formatAddress, parseAddress } from '../../text/address.ts'
import { rationedLog } from '../common/rationed-log.ts'
import { handshakeProblem } from '../common/tls-upgrade.ts'
import type { ApiOptions, HttpApi } from './api.io.ts'
import { Exchange, type HttpLoad } from './exchange.io.ts'
import { type HttpLimits, httpLimits, limitsWithIssuer } from './limits.ts'
import { type HttpAccess, type HttpRequest, serveHttp } from './login.ts'
import { isFromOtherSite } from './origins.ts'
import { PacedSocket } from './paced-socket.io.ts'
import { type HttpAnswer, type HttpSources, textAnswer } from './routes.ts'

// An `import` would read every export of node:http, and its WebSocket classes load a whole HTTP client.
const { createServer, STATUS_CODES } = process.getBuiltinModule('node:http')

export interface HttpDoor {
  /** The `host:port` that the server is actually bound to. */
  readonly address: string
  /** Stops listening and closes all connections. */
  close(): void
}

export interface HttpDoorOptions extends ApiOptions {
  /** The `host:port` to listen on. Port 0 picks a free port. */
  readonly address: string
  readonly sources: HttpSources
  /** Returns the node's logins and rights, or undefined while it starts. */
  access?(): HttpAccess | undefined
  certificate?(): Certificate | undefined
  /** True if the node has `--oidc-issuer`, whose tokens need more room than other logins. */
  readonly hasIssuer?: boolean
  /** The reverse proxies whose `X-Forwarded` headers are believed, and from which credentials may come without TLS. */
  readonly proxies?: BlockList | undefined
  /** The time within which a request must arrive, counted from the start of its connection. The default is 10,000. */
  readonly requestTimeoutMs?: number
  readonly limits?: Partial<HttpLimits>
}

/** The time in which a connection must send its first byte, and finish its TLS handshake once that has begun. */
const handshakeMs = 5000
/** The connections that the operating system keeps until the door accepts them. Node.js keeps only 511 by default. */
const acceptBacklog = 4096
/** The interval between checks for requests that have timed out. */
const checkIntervalMs = 500
/** Matches the request targets of the API and the console, whose routes are loaded only when they are needed. */
const apiTarget = /^\/(?:api(?:$|[/?])|assets\/|$|\?)/

/**
 * Opens the door and calls `done` once, either with the door or with a QuorateError such as QUORATE_PORT_IN_USE.
 * Throws QUORATE_INVALID_ARGUMENT if the address is malformed.
 */
export function openHttpDoor(
  options: HttpDoorOptions,
  done: (error: QuorateError | undefined, door?: HttpDoor) => void,
): void {
  const { address, log, requestTimeoutMs = 10_000 } = options
  const limits = { ...httpLimits, ...(options.hasIssuer && limitsWithIssuer), ...options.limits }
  const server = createServer({
    maxHeaderSize: limits.headerBytesMax,
    requestTimeout: requestTimeoutMs,
    headersTimeout: requestTimeoutMs,
    keepAliveTimeout: requestTimeoutMs,
    connectionsCheckingInterval: checkIntervalMs,
  })
  const { sockets, markBusy } = takeConnections(server, options, limits)
  const serveApi = apiListener(options, {
    limits,
    markBusy,
    requests: new Allowance(limits.requestsMax),
    waiting: new Allowance(limits.waitingMax),
    bodyBytes: new Allowance(limits.bodiesBytesMax),
  })
  server.on('request', (request, response) => {
    const connection = paced(request.socket)
    const needsNoLogin = options.access?.()?.guard.isLocked === false
    if (needsNoLogin || isProxyIn(options.proxies, connection.socket.remoteAddress ?? ''))
      connection.keep(response, limits.keepAliveMs)
    if (apiTarget.test(request.url ?? '')) serveApi(request, response)
    else answer(request, response, options, limits)
  })
  server.on('clientError', (error, socket) => refuse(error, paced(socket)))
  const failed = (error: NodeJS.ErrnoException): void =>
    done(listenError(error, `cannot listen for HTTP on ${address}`))
  server.once('error', failed)
  const { host, port } = parseAddress(address)
  server.listen({ port, host, backlog: acceptBacklog }, () => {
    server.off('error', failed)
    server.on('error', (error) => log.error('http.failed', { error }))
    done(undefined, { address: addressOf(server), close: () => closeServer(server, sockets) })
  })
}

/** Returns the listener for requests to the API and the console, which loads their code when it is first called. */
function apiListener(options: HttpDoorOptions, load: HttpLoad): RequestListener {
  let api: Promise<HttpApi> | undefined
  return (request, response) => {
    const asked = requestOf(request, options.proxies)
    const exchange = new Exchange(request, response, asked, paced(request.socket), load)
    api ??= import('./api.io.ts').then(({ HttpApi }) => new HttpApi(options, load.limits))
    api
      .then((loaded) => loaded.serve(exchange))
      .catch((error: unknown) => {
        options.log.error('http.answer-failed', { error, url: asked.target.split('?', 1)[0] })
        request.socket.destroy()
      })
  }
}

/** Puts the limit on idle connections, TLS and the pacing of input in front of the HTTP server. */
function takeConnections(
  server: Server,
  options: HttpDoorOptions,
  limits: HttpLimits,
): Pick<HttpLoad, 'markBusy'> & { readonly sockets: ReadonlySet<Socket> } {
  // node:http serves any duplex stream, although its types ask for a socket.
  const listeners = server.listeners('connection') as ((connection: Duplex) => void)[]
  const serve = required(listeners[0], 'node:http listens for connections')
  const sockets = new Set<Socket>()
  const idle = new FairQueue<Socket>(limits.idleConnectionsMax)
  /** The connections that were turned away, and that may still finish their handshake and read the answer. */
  const leaving = new FairQueue<Socket>(limits.idleConnectionsMax)
  const connectionOf = new WeakMap<Socket, PacedSocket>()
  const markIdle = (socket: Socket): void => {
    const source = (each: Socket): string => sourceOf(each.remoteAddress ?? '')
    const oldest = socket.destroyed ? undefined : idle.add(source(socket), socket)
    if (oldest === undefined) return
    leaving.add(source(oldest), oldest)?.destroy()
    connectionOf.get(oldest)?.turnAway(crowdedAnswer)
  }
  /** For each connection, its TCP socket and the number of its API requests in progress. */
  const states = new WeakMap<PacedSocket, { readonly socket: Socket; busy: number }>()
  let connections = 0
  const turns = new ReadTurns()
  const log = rationedLog(options.log, () => performance.now())
  // The node's own limit, which all doors share, exists only once the node has started.
  const whileStarting = new Handshakes({ setTimer: (fire, delayMs) => setTimeout(fire, delayMs) })
  const handshakes = (): Handshakes => options.access?.()?.logins.handshakes ?? whileStarting
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.once('close', () => {
      sockets.delete(socket)
      idle.delete(socket)
      leaving.delete(socket)
    })
    markIdle(socket)
    const ready = (plainOrSecure: Socket): void => {
      connections += 1
      const connection = new PacedSocket(plainOrSecure, connections, turns)
      states.set(connection, { socket, busy: 0 })
      connectionOf.set(socket, connection)
      if (leaving.has(socket)) connection.turnAway(crowdedAnswer)
      else serve.call(server, connection)
    }
    if (options.certificate?.() === undefined) ready(socket)
    else detectTls(socket, options, handshakes(), log, ready)
  })
  const markBusy = (connection: PacedSocket): (() => void) => {
    const state = required(states.get(connection), 'the door has accepted the connection')
    state.busy += 1
    idle.delete(state.socket)
    return () => {
      invariant(state.busy > 0, 'only a request in progress ends')
      state.busy -= 1
      if (state.busy === 0) markIdle(state.socket)
    }
  }
  return { sockets, markBusy }
}

/** The types of node:http do not know that the server is given only paced sockets. */
function paced(socket: Duplex): PacedSocket {
  return socket as PacedSocket
}

/** Calls `ready` with the socket itself if the client speaks plain HTTP, or with a TLS socket after the handshake. */
function detectTls(
  socket: Socket,
  options: HttpDoorOptions,
  handshakes: Handshakes,
  log: Pick<EventLog, 'warn'>,
  ready: (socket: Socket) => void,
): void {
  let deadline = setTimeout(() => socket.destroy(), handshakeMs)
  const finish = (result: Socket): void => {
    clearTimeout(deadline)
    ready(result)
  }
  const address = socket.remoteAddress ?? ''
  const from = formatAddress(address, socket.remotePort ?? 0)
  const failed = (error: Error): void =>
    log.warn('door.protocol-error', { from, kind: 'tls', text: handshakeProblem(error) })
  const upgrade = (mayStart: boolean): void => {
    const certificate = options.certificate?.()
    if (!mayStart || certificate === undefined || socket.destroyed) socket.destroy()
    else {
      deadline = setTimeout(() => socket.destroy(), handshakeMs)
      const secure = acceptTls(socket, certificate)
      const untrack = handshakes.track(address, () => secure.destroy())
      secure.once('secure', untrack).once('close', untrack)
      // After the handshake, Node reports a forged record only with this event, and keeps the socket.
      secure.on('_tlsError', () => secure.destroy())
      secure.on('error', failed).once('secure', () => finish(secure.off('error', failed)))
    }
  }
  socket.on('error', () => {}).once('close', () => clearTimeout(deadline))
  socket.once('data', (first: Buffer) => {
    socket.pause().unshift(first)
    // The wait for the node's turn does not count, because a burst of connections needs several seconds.
    clearTimeout(deadline)
    if (first[0] !== tlsHandshakeByte) finish(socket)
    else socket.once('close', handshakes.request(address, upgrade))
  })
}

function answer(
  request: IncomingMessage,
  response: ServerResponse,
  options: HttpDoorOptions,
  limits: HttpLimits,
): void {
  // None of these routes uses a body, so it is read and discarded. The request timeout limits how long that takes.
  request.resume()
  const asked = requestOf(request, options.proxies)
  const connection = paced(request.socket)
  const access = options.access?.()
  // Further requests are not read while this one waits, because each of them would have to be kept.
  const release = connection.hold()
  const cancel = serveHttp(asked, options.sources, access, (compute, login) => {
    if (login !== undefined) connection.keep(response, limits.keepAliveMs, login.user)
    const shares = access?.shares
    const payer = { login, door: 'http', peer: sourceOf(asked.peer) } as const
    const finish = (found: HttpAnswer): void => {
      if (connection.destroyed) return
      send(response, found, asked.method === 'HEAD')
      release()
    }
    const failed = (error: unknown): void => finish(failure(error, asked.target, options.log))
    function* answerInSteps(): Steps<HttpAnswer> {
      const { bodySteps, ...found } = compute()
      return bodySteps === undefined ? found : { ...found, body: yield* bodySteps }
    }
    const respond = (): void => {
      if (connection.destroyed) return
      if (shares !== undefined) shares.beginUnhurried(payer, answerInSteps(), failed, finish)
      else finish(safely(() => finished(answerInSteps()), asked.target, options.log))
    }
    if (shares === undefined) respond()
    else shares.run(payer, respond)
  })
  response.once('close', cancel)
}

function isProxyIn(proxies: BlockList | undefined, host: string): boolean {
  return proxies?.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4') === true
}

function requestOf(request: IncomingMessage, proxies: BlockList | undefined): HttpRequest {
  const { method = '', url = '', headers } = request
  const { socket, certificate: presented } = paced(request.socket)
  const isProxy = (host: string): boolean => isProxyIn(proxies, host)
  let host = socket.remoteAddress ?? 'unknown'
  const isProtected = socket instanceof TLSSocket || isProxy(host)
  const certificate = isProxy(host) || isFromOtherSite(headers) ? undefined : presented
  // The first item is from the proxy that the client has connected to.
  const scheme = isProxy(host) ? headers['x-forwarded-proto']?.toString() : undefined
  const isHttps = scheme === undefined ? socket instanceof TLSSocket : /^https\b/i.test(scheme)
  // Each proxy appends the address of its own client. Everything before that may be the client's invention.
  for (const hop of String(headers['x-forwarded-for'] ?? '')
    .split(',')
    .reverse()) {
    const reported = hop.trim().replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2')
    if (!isProxy(host) || isIP(reported) === 0) break
    host = reported
  }
  const peer = formatAddress(host, socket.remotePort ?? 0)
  const { authorization, cookie } = headers
  return { method, target: url, peer, isProtected, isHttps, authorization, cookie, certificate }
}

function safely(compute: () => HttpAnswer, target: string, log: EventLog): HttpAnswer {
  try {
    return compute()
  } catch (error) {
    return failure(error, target, log)
  }
}

function failure(error: unknown, target: string, log: EventLog): HttpAnswer {
  // The query is left out, because a client may have put a secret there.
  log.error('http.answer-failed', { error, url: target.split('?', 1)[0] })
  return textAnswer(
    500,
    'internal error; see the event http.answer-failed in the log of the node\n',
  )
}

function send(response: ServerResponse, answer: HttpAnswer, head: boolean): void {
  const length = String(new TextEncoder().encode(answer.body).byteLength)
  response.writeHead(answer.status, { ...answer.headers, 'content-length': length })
  response.end(head ? undefined : answer.body)
}

/** Answers and closes a connection whose request is malformed, has oversized headers or has timed out. */
function refuse(error: NodeJS.ErrnoException, socket: PacedSocket): void {
  // The client would take the refusal for the response to an earlier request, which may have been carried out.
  const isAmbiguous = [...socket.responses].some((each) => each.req.complete || each.headersSent)
  if (error.code === 'ECONNRESET' || !socket.writable || isAmbiguous) {
    socket.destroy()
    return
  }
  const status =
    error.code === 'HPE_HEADER_OVERFLOW'
      ? 431
      : error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
        ? 408
        : 400
  socket.write(
    closingAnswer(
      status,
      'this port speaks HTTP and serves the API, the console, health and metrics',
    ),
  )
  // Destroy the socket once the response is written, because the client may never close its end.
  socket.destroySoon()
}

const crowdedAnswer = closingAnswer(
  503,
  'this node has too many connections; try again in a second',
)

/** Returns a whole response for a request that node:http does not pass on. */
function closingAnswer(status: number, reason: string): string {
  const body = `${STATUS_CODES[status]}: ${reason}\n`
  return (
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nconnection: close\r\n` +
    (status === 503 ? 'retry-after: 1\r\n' : '') +
    `content-type: text/plain; charset=utf-8\r\ncontent-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`
  )
}

function addressOf(server: Server): string {
  const bound = server.address()
  invariant(bound !== null && typeof bound !== 'string', 'the server listens on a port')
  return formatAddress(bound.address, bound.port)
}

function closeServer(server: Server, sockets: ReadonlySet<Socket>): void {
  server.close()
  for (const socket of sockets) socket.destroy()
}
