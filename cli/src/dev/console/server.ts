// The console address of `quorate dev`: an HTTP server in the `dev` process, which outlives every node. It serves the
// console's files and the playground itself, and forwards the HTTP API to a node. It listens only on loopback.
import { once } from 'node:events'
import { createServer, IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { finished } from 'node:stream'
import { ConsoleFiles } from '@quorate/node/doors/http/console-files.io'
import { tooLarge } from '@quorate/node/doors/http/json-body'
import { httpLimits } from '@quorate/node/doors/http/limits'
import { hostProblem, originProblem } from '@quorate/node/doors/http/origins'
import { apiHeaders, bytesOfBody, errorAnswer, HttpError } from '@quorate/node/doors/http/statuses'
import { QuorateError } from '@quorate/protocol'
import { type HttpSession, httpApiPrefix } from '@quorate/protocol/private'
import {
  answerPlayground,
  type ConsoleParts,
  isPlaygroundPath,
  type Playground,
} from './playground-routes.ts'
import { type Answer, isRead, NodeProxy, type ProxyRequest, sessionIn } from './proxy.ts'
import { Routing } from './routing.ts'

export interface ConsoleServer {
  readonly url: string
  /** Makes the server notice at once that the state of a node has changed. */
  refresh(): void
  /** Stops listening and closes all connections. */
  close(): void
}

const host = '127.0.0.1'
const connectionsMax = 1000
const sessionPaths = ['/api/session', '/api/login', '/api/logout']
const jsonHeaders = { ...apiHeaders, 'content-type': 'application/json' }

/** Listens on `port`, or on a free port if that fails. `ca` is the authority of a cluster with TLS. */
export async function openConsoleServer(
  playground: Playground,
  port: number,
  ca?: string,
): Promise<ConsoleServer> {
  const routing = new Routing(() => playground.nodes())
  const parts = { playground, routing, proxy: new NodeProxy(routing, ca) }
  const files = new ConsoleFiles()
  const server = createServer((request, response) => {
    const gone = new AbortController()
    response.once('close', () => response.writableFinished || gone.abort())
    answer(parts, files, request, gone.signal)
      .catch((error: unknown) => refusalOf(error, request))
      .then((answered) => send(answered, response))
      .catch(() => response.destroy())
  })
  server.maxConnections = connectionsMax
  await listen(server, port).catch(() => listen(server, 0))
  // An error in accepting one connection must not end `dev`.
  server.on('error', () => {})
  return {
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    refresh: () => void routing.refresh(),
    close: () => {
      server.close().closeAllConnections()
      parts.proxy.close()
    },
  }
}

async function listen(server: Server, port: number): Promise<void> {
  await once(server.listen(port, host), 'listening')
}

async function answer(
  parts: ConsoleParts,
  files: ConsoleFiles,
  incoming: IncomingMessage,
  signal: AbortSignal,
): Promise<Answer> {
  const { method = '', url: target = '', headers } = incoming
  const [path = ''] = target.split('?', 1)
  const isFile = isRead(method) && (path === '/' || path.startsWith('/assets/'))
  const problem = isFile ? hostProblem(headers.host) : originProblem(headers, false)
  if (problem !== undefined) throw new QuorateError('QUORATE_PERMISSION', problem)
  if (isFile) return files.answer(path, headers['accept-encoding'])
  const request = { method, target, headers, body: await bodyOf(incoming), signal }
  if (isPlaygroundPath(path)) return answerPlayground(parts, path, request)
  if (sessionPaths.includes(path)) return answerSession(parts, request)
  if (path.startsWith(`${httpApiPrefix}/`)) return parts.proxy.forward(request)
  const detail = `the console address serves only the console and ${httpApiPrefix}; health checks and metrics are at each node's own HTTP address`
  throw new HttpError(404, 'QUORATE_INVALID_REQUEST', detail)
}

/** Reads the whole body, so that the request can go to another node. */
async function bodyOf(incoming: IncomingMessage): Promise<Uint8Array> {
  const { bodyBytesMax } = httpLimits
  const chunks: Buffer[] = []
  let sizeBytes = 0
  // The rest of an oversized body is discarded, so that the client can finish sending and then read the refusal.
  for await (const chunk of incoming) {
    sizeBytes += chunk.length
    if (sizeBytes <= bodyBytesMax) chunks.push(chunk)
  }
  if (sizeBytes <= bodyBytesMax) return Buffer.concat(chunks)
  throw tooLarge(bodyBytesMax)
}

/** Forwards a request about the login, and adds `playground` to the session in the answer. */
async function answerSession(
  { proxy, playground }: ConsoleParts,
  request: ProxyRequest,
): Promise<Answer> {
  try {
    const answered = await proxy.forward(request)
    if (answered.status !== 200 || request.method === 'HEAD') return answered
    return { ...answered, body: { ...sessionIn(answered), playground: true } }
  } catch (error) {
    // Without a node, the page still has to learn that it can offer to restart one.
    if (request.method !== 'GET' || playground.mayBeLocked()) throw error
    return { status: 200, body: { locked: false, playground: true } satisfies HttpSession }
  }
}

function refusalOf(thrown: unknown, { method = '' }: IncomingMessage): Answer {
  const error =
    thrown instanceof QuorateError ? thrown : new QuorateError('QUORATE_INTERNAL', String(thrown))
  return errorAnswer(error, !isRead(method))
}

function send({ status, headers, body }: Answer, response: ServerResponse): void {
  if (body instanceof IncomingMessage) {
    response.writeHead(status, headers).flushHeaders()
    // When the node fails, the stream ends normally, and the client discards an event that is incomplete.
    body.pipe(response, { end: false })
    finished(body, () => response.end())
    return
  }
  const bytes = bytesOfBody(body)
  const length = response.req.method === 'HEAD' ? {} : { 'content-length': bytes.byteLength }
  response.writeHead(status, { ...jsonHeaders, ...headers, ...length }).end(bytes)
}
