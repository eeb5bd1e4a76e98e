// Forwards a request from the console address to a node. If that node fails, a GET is repeated at another one. Any
// other method is repeated only if no connection was made, because the node may have carried it out.
import http, {
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
} from 'node:http'
import https from 'node:https'
import { buffer } from 'node:stream/consumers'
import { QuorateError } from '@quorate/protocol'
import type { HttpSession } from '@quorate/protocol/private'
import type { ConsoleNode, Routing } from './routing.ts'

export interface ProxyRequest {
  readonly method: string
  /** The path and the query. */
  readonly target: string
  readonly headers: IncomingHttpHeaders
  readonly body?: Uint8Array
  /** Aborted when the client has gone away. */
  readonly signal: AbortSignal
}

/** A response of a node, or of the console address itself. */
export interface Answer {
  readonly status: number
  readonly headers?: OutgoingHttpHeaders
  /** The bytes of the body, a node's open event stream, or a value to send as JSON. */
  readonly body: Uint8Array | IncomingMessage | object
}

/** Headers that describe one connection, and are not passed on in either direction. */
const connectionHeaders =
  /^(?:connection|keep-alive|te|trailer|transfer-encoding|upgrade|proxy-.*)$/
/** The console address has checked `Host` and `Origin` itself, and the node could not match them with its own. */
const clientHeaders = /^(?:host|origin|expect|content-length|x-forwarded-.*)$/

/** A node has not answered. */
class NodeFailure extends Error {
  /** False if the request has certainly not reached the node. */
  readonly mayHaveArrived: boolean

  constructor(reason: string, mayHaveArrived: boolean) {
    super(reason)
    this.mayHaveArrived = mayHaveArrived
  }
}

export class NodeProxy {
  readonly #routing: Routing
  readonly #ca: string | undefined
  readonly #agent: http.Agent

  /** `ca` is the certificate of the cluster's authority. With it, the proxy connects to the nodes over TLS. */
  constructor(routing: Routing, ca: string | undefined) {
    this.#routing = routing
    this.#ca = ca
    // The timeout closes an idle connection before the node does.
    this.#agent = new (ca === undefined ? http : https).Agent({ keepAlive: true, timeout: 4000 })
  }

  close(): void {
    this.#agent.destroy()
  }

  /**
   * Returns a node's answer. Rejects with QUORATE_CONNECTION_FAILED. Its outcome is `unknown` if the request may have
   * changed something, and `not-applied` otherwise.
   */
  async forward(request: ProxyRequest): Promise<Answer> {
    const failed = new Set<string>()
    let reason =
      'every node is stopped or frozen; use the playground, or run quorate dev restart n1 or quorate dev heal'
    for (;;) {
      const node = await this.#routing.choose(failed)
      if (node === undefined) {
        throw new QuorateError('QUORATE_CONNECTION_FAILED', reason, { outcome: 'not-applied' })
      }
      try {
        return await this.#ask(node, request)
      } catch (error) {
        if (!(error instanceof NodeFailure) || request.signal.aborted) throw error
        reason = `node ${node.id} did not answer (${error.message})`
        if (error.mayHaveArrived && !isRead(request.method)) {
          const detail = `${reason}, so the request may or may not have taken effect`
          throw new QuorateError('QUORATE_CONNECTION_FAILED', detail, { outcome: 'unknown' })
        }
        failed.add(node.id)
      }
    }
  }

  #ask(node: ConsoleNode, request: ProxyRequest): Promise<Answer> {
    const { method, target, headers, body, signal } = request
    const ca = this.#ca
    const outgoing = (ca === undefined ? http : https).request(
      `${ca === undefined ? 'http' : 'https'}://${node.http}`,
      {
        method,
        path: target,
        headers: {
          ...without(without(headers, connectionHeaders), clientHeaders),
          ...(body !== undefined && body.length > 0 && { 'content-length': body.length }),
        },
        // A change gets a new connection. On an old one, a node that was already dead would leave its outcome unknown.
        agent: isRead(request.method) ? this.#agent : false,
        signal,
        ...(ca !== undefined && { ca }),
      },
    )
    const unwatch = this.#routing.watch(node, () =>
      outgoing.destroy(new Error('it was stopped, frozen or isolated')),
    )
    let isConnected = false
    outgoing.once('close', unwatch).once('socket', (socket) => {
      if (outgoing.reusedSocket) isConnected = true
      else {
        socket.once(ca === undefined ? 'connect' : 'secureConnect', () => {
          isConnected = true
        })
      }
    })
    return new Promise((resolve, reject) => {
      const fail = ({ message }: Error): void => reject(new NodeFailure(message, isConnected))
      outgoing.on('error', fail).once('response', (response) => {
        answerOf(response).then(resolve, fail)
      })
      outgoing.end(body)
    })
  }
}

/** Parses a node's successful answer to a request about the login. */
export function sessionIn({ body }: Answer): HttpSession {
  return JSON.parse(Buffer.from(body as Uint8Array).toString())
}

export function isRead(method: string): boolean {
  return method === 'GET' || method === 'HEAD'
}

/** Reads the whole body, except that of an event stream, so that a request which fails halfway can be repeated. */
async function answerOf(response: IncomingMessage): Promise<Answer> {
  const headers = without(response.headers, connectionHeaders)
  // The browser reaches the console address by plain HTTP on loopback, where some browsers drop a `Secure` cookie.
  const cookies = headers['set-cookie']?.map((cookie) => cookie.replace(/; *Secure(?=;|$)/i, ''))
  if (cookies !== undefined) headers['set-cookie'] = cookies
  const isStream = headers['content-type']?.startsWith('text/event-stream') === true
  return {
    status: response.statusCode!,
    headers,
    body: isStream ? response : await buffer(response),
  }
}

function without(headers: IncomingHttpHeaders, names: RegExp): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !names.test(name)))
}
