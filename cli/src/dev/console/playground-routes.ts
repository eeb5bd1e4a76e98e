// The routes below /api/playground, which set faults on the nodes and switch the demo load. On a locked cluster they
// need an operator's login, which only a node can check.

import { hasRole } from '@quorate/node/access/rights'
import { checkMediaType, parseBody } from '@quorate/node/doors/http/json-body'
import { Router } from '@quorate/node/doors/http/router'
import { HttpError } from '@quorate/node/doors/http/statuses'
import { finished } from '@quorate/node/scheduling/steps'
import { QuorateError } from '@quorate/protocol'
import type { DemoLoadState, PlaygroundAction, PlaygroundState } from '@quorate/protocol/private'
import { type Answer, type NodeProxy, type ProxyRequest, sessionIn } from './proxy.ts'
import type { ConsoleNode, Routing } from './routing.ts'

/** The local cluster, as the console address sees it. */
export interface Playground {
  nodes(): Promise<readonly ConsoleNode[]>
  /** Returns false only if the cluster is known to need no login. It asks no node. */
  mayBeLocked(): boolean
  /** Resolves once the action is in effect, or with the reason why the node's state does not allow it. */
  act(action: PlaygroundAction, id: string): Promise<string | undefined>
  loadState(): DemoLoadState
  setLoad(isRunning: boolean): Promise<void>
}

export interface ConsoleParts {
  readonly playground: Playground
  readonly routing: Routing
  readonly proxy: NodeProxy
}

const prefix = '/api/playground'
const invalidRequest = 'QUORATE_INVALID_REQUEST'
const router = new Router<PlaygroundAction | 'state' | 'load'>()
  .add('GET', prefix, 'state')
  .add('PUT', `${prefix}/load`, 'load')
for (const action of ['kill', 'freeze', 'isolate', 'heal', 'restart'] as const) {
  router.add('POST', `${prefix}/nodes/{node}/${action}`, action)
}

export function isPlaygroundPath(path: string): boolean {
  return path === prefix || path.startsWith(`${prefix}/`)
}

export async function answerPlayground(
  parts: ConsoleParts,
  path: string,
  request: ProxyRequest,
): Promise<Answer> {
  const { playground, routing } = parts
  const match = router.match(request.method, path)
  if (match === undefined) {
    const routes = `${prefix}, ${prefix}/load, and ${prefix}/nodes/{node}/ followed by kill, freeze, isolate, heal or restart`
    throw new HttpError(404, invalidRequest, `the playground has only the routes ${routes}`)
  }
  const { handler: action, parameters, allow } = match
  if (action === undefined) {
    throw new HttpError(405, invalidRequest, `this path takes only ${allow}`, { allow })
  }
  const { headers } = request
  if (action !== 'state') checkMediaType(headers['content-type'], headers['content-encoding'])
  const refusal = await loginRefusal(parts, request)
  if (refusal !== undefined) return refusal
  if (action === 'load') await playground.setLoad(runningOf(request))
  else if (action !== 'state') {
    const reason = await playground.act(action, parameters['node'] ?? '')
    if (reason !== undefined) throw new HttpError(409, invalidRequest, reason)
  }
  const nodes = await (action === 'state' ? routing.nodes() : routing.refresh())
  const state: PlaygroundState = {
    nodes: nodes.map(({ id: node, state }) => ({ node, state })),
    load: playground.loadState(),
  }
  return { status: 200, body: state }
}

/** Throws unless the sender may use the playground. If the node refuses to check the login, returns its answer. */
async function loginRefusal(
  { playground, proxy }: ConsoleParts,
  { headers: { cookie, authorization }, signal }: ProxyRequest,
): Promise<Answer | undefined> {
  if (!playground.mayBeLocked()) return undefined
  const headers = { ...(cookie && { cookie }), ...(authorization && { authorization }) }
  const answer = await proxy
    .forward({ method: 'GET', target: '/api/session', headers, signal })
    .catch(() => {
      const detail =
        'no node is running that could check your login; in a terminal, run quorate dev restart n1 if the nodes are stopped, or quorate dev heal if they are frozen'
      throw new QuorateError('QUORATE_CONNECTION_FAILED', detail, { outcome: 'not-applied' })
    })
  if (answer.status !== 200) return answer
  const session = sessionIn(answer)
  if (session.locked === false || hasRole(session, 'operator')) return undefined
  const need = 'the playground needs a login with the role operator or admin'
  const code = session.user === undefined ? 'QUORATE_AUTHENTICATION' : 'QUORATE_PERMISSION'
  throw new QuorateError(code, need)
}

function runningOf({ body = new Uint8Array() }: ProxyRequest): boolean {
  const { running } = finished(parseBody(body))
  if (typeof running === 'boolean') return running
  throw new QuorateError(invalidRequest, 'the body must be {"running": true} or {"running": false}')
}
