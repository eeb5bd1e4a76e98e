// Computes the responses of the HTTP door: health checks, metrics, and the pages that standard NATS tools request. It
// does no IO; the sockets are in http.io.ts.

import { QuorateError } from '@quorate/protocol'
import type { RoleName } from '@quorate/protocol/private'
import { printableJson } from '../../observe/printable.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { Router } from './router.ts'

export interface HealthCheck {
  readonly name: string
  readonly ok: boolean
  /** Explains why the check fails, or how far the node is from passing it. */
  readonly detail?: string
}

/**
 * Provides the data for the HTTP endpoints. The methods are called for each request, so they must be cheap. A
 * health endpoint returns 200 only if all its checks pass.
 */
export interface HttpSources {
  /** Returns the liveness checks. If one fails, the process should be restarted. */
  live(): readonly HealthCheck[]
  /** Checks that the node has finished starting. */
  started(): readonly HealthCheck[]
  /** Checks that the node can serve: it has recovered its replicas, reaches its peers and knows the metadata leader. */
  ready(): readonly HealthCheck[]
  metrics(): { readonly contentType: string } & Pick<HttpAnswer, 'body' | 'bodySteps'>
  /** Returns the NATS monitoring pages, or undefined while the node is starting. */
  nats(): NatsPages | undefined
}

export interface NatsPages {
  varz(): object
  /** Returns the page /connz, which lists the client connections. Throws a QuorateError if the query is invalid. */
  connz(query: URLSearchParams): object
}

export interface HttpAnswer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  /** Computes a body that takes too long for one turn of the event loop. Its result replaces `body`. */
  readonly bodySteps?: Steps<string> | undefined
}

/** The rights of the sender of a request. */
export interface Viewer {
  has(role: RoleName): boolean
  /** Returns the answer with which to refuse the page, or undefined if the sender may read it. */
  refusal(path: string, role: RoleName): HttpAnswer | undefined
}

const everybody: Viewer = { has: () => true, refusal: () => undefined }

const plainText = 'text/plain; charset=utf-8'
const paths =
  '/ (the console), /api/v1/openapi.json, /livez, /startupz, /readyz (each takes ?verbose), /metrics, /healthz, /varz and /connz'

/** Answers one request. `target` is the request target as it was sent, such as `/readyz?verbose`. */
export function answerHttp(
  method: string,
  target: string,
  sources: HttpSources,
  viewer = everybody,
): HttpAnswer {
  const [path = '', query = ''] = target.split('?', 2)
  const match = router.match(method, path)
  if (match === undefined) {
    return textAnswer(404, `${printable(path)} was not found; the available paths are ${paths}\n`)
  }
  const { handler: route, allow } = match
  if (route === undefined) {
    const answer = textAnswer(
      405,
      `the method ${printable(method)} is not allowed; use GET or HEAD\n`,
    )
    return { ...answer, headers: { ...answer.headers, allow } }
  }
  const refusal = route.role && viewer.refusal(path, route.role)
  return (
    refusal ??
    route.answer(
      viewer.has('metrics') ? sources : withoutDetails(sources),
      new URLSearchParams(query),
    )
  )
}

interface Route {
  /** The role that the page needs on a locked node, if any. */
  readonly role?: RoleName
  answer(sources: HttpSources, query: URLSearchParams): HttpAnswer
}

const router = new Router<Route>()
  .add('GET', '/livez', { answer: (sources, query) => health('livez', sources.live(), query) })
  .add('GET', '/startupz', {
    answer: (sources, query) => health('startupz', sources.started(), query),
  })
  .add('GET', '/readyz', { answer: (sources, query) => health('readyz', sources.ready(), query) })
  .add('GET', '/healthz', {
    answer: (sources) => natsHealth([...sources.live(), ...sources.started()]),
  })
  .add('GET', '/metrics', {
    role: 'metrics',
    answer: (sources) => {
      const { contentType, ...body } = sources.metrics()
      return { status: 200, headers: { 'content-type': contentType }, ...body }
    },
  })
  .add('GET', '/varz', {
    role: 'metrics',
    answer: (sources) => page(sources, (pages) => pages.varz()),
  })
  .add('GET', '/connz', {
    role: 'monitor',
    answer: (sources, query) => page(sources, (pages) => pages.connz(query)),
  })

/** Removes the details from all health checks, because they name nodes, topics and files. */
function withoutDetails(sources: HttpSources): HttpSources {
  const bare = (checks: readonly HealthCheck[]): HealthCheck[] =>
    checks.map(({ name, ok }) => ({ name, ok }))
  return {
    ...sources,
    live: () => bare(sources.live()),
    started: () => bare(sources.started()),
    ready: () => bare(sources.ready()),
  }
}

/**
 * Answers /healthz in the format of nats-server. The checks ignore other nodes, because an orchestrator may restart
 * this node if a check fails.
 */
function natsHealth(checks: readonly HealthCheck[]): HttpAnswer {
  const failed = checks.find((check) => !check.ok)
  if (failed === undefined) return jsonAnswer(200, { status: 'ok' })
  const error = failed.detail === undefined ? failed.name : `${failed.name}: ${failed.detail}`
  return jsonAnswer(503, { status: 'unavailable', status_code: 503, error })
}

function page(sources: HttpSources, make: (pages: NatsPages) => object): HttpAnswer {
  const pages = sources.nats()
  if (pages === undefined) return textAnswer(503, 'the node is starting\n')
  try {
    return jsonAnswer(200, make(pages))
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    return textAnswer(400, `${error.message}\n`)
  }
}

function jsonAnswer(status: number, body: object): HttpAnswer {
  const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' }
  return { status, headers, body: printableJson(JSON.stringify(body)) }
}

/** Formats a health page. A failure always lists the checks, so that the reason for the 503 is visible. */
function health(name: string, checks: readonly HealthCheck[], query: URLSearchParams): HttpAnswer {
  const ok = checks.every((check) => check.ok)
  if (ok && !query.has('verbose')) return textAnswer(200, 'ok\n')
  const lines = checks.map(
    (check) =>
      `[${check.ok ? '+' : '-'}] ${check.name}${check.detail ? `: ${check.detail}` : ''}\n`,
  )
  return textAnswer(ok ? 200 : 503, `${lines.join('')}${name} ${ok ? 'passed' : 'failed'}\n`)
}

export function textAnswer(status: number, body: string): HttpAnswer {
  return { status, headers: { 'content-type': plainText, 'cache-control': 'no-store' }, body }
}

/** Makes a client's text safe to echo, by limiting it to 100 printable ASCII characters. */
function printable(sent: string): string {
  return sent.slice(0, 100).replaceAll(/[^!-~]/g, '?')
}
