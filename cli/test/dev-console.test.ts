// The console address of `quorate dev`, in front of small HTTP servers that stand in for the nodes.
import { once } from 'node:events'
import { createServer, type RequestListener, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import type { Playground } from '../src/dev/console/playground-routes.ts'
import type { PlaygroundNodeState } from '../src/dev/console/routing.ts'
import { openConsoleServer } from '../src/dev/console/server.ts'
import { unusedLoad } from '../src/dev/demo/names.ts'

class FakeNode {
  readonly id: string
  state: PlaygroundNodeState = 'running'
  http = ''
  readonly requests: string[] = []
  answer: RequestListener = (_, response) => response.end(this.id)
  readonly server: Server = createServer((incoming, response) => {
    this.requests.push(`${incoming.method} ${incoming.url}`)
    this.answer(incoming, response)
  })

  constructor(id: string) {
    this.id = id
  }

  /** Stops answering, and is reported as frozen once the next request has arrived. */
  freezeAtRequest(): void {
    this.answer = () => {
      this.state = 'frozen'
    }
  }
}

const json = { 'content-type': 'application/json' }

async function start({ isLocked = false, port = 0 } = {}) {
  const nodes = [new FakeNode('n1'), new FakeNode('n2')] as const
  for (const node of nodes) {
    await once(node.server.listen(0, '127.0.0.1'), 'listening')
    node.http = `127.0.0.1:${(node.server.address() as AddressInfo).port}`
  }
  const actions: string[] = []
  const playground: Playground = {
    nodes: async () => nodes.map(({ id, state, http }) => ({ id, state, http })),
    mayBeLocked: () => isLocked,
    act: async (action, id) => void actions.push(`${action} ${id}`),
    loadState: () => unusedLoad,
    setLoad: async (isRunning) => void actions.push(`load ${isRunning}`),
  }
  const server = await openConsoleServer(playground, port)
  onTestFinished(() => {
    server.close()
    for (const node of nodes) node.server.close().closeAllConnections()
  })
  const get = (path: string): Promise<Response> => fetch(server.url + path)
  const post = (path: string, headers = {}): Promise<Response> =>
    fetch(server.url + path, { method: 'POST', headers: { ...json, ...headers }, body: '{}' })
  const set = (...states: PlaygroundNodeState[]): void => {
    for (const [at, state] of states.entries()) nodes[at]!.state = state
    server.refresh()
  }
  return { nodes, actions, url: server.url, get, post, set }
}

async function errorOf(answer: Promise<Response>): Promise<object> {
  const response = await answer
  return { status: response.status, ...((await response.json()) as { error: object }).error }
}

test('the console address keeps its node while no other is better, and uses an isolated one last', async () => {
  const { get, set } = await start()
  const nodeWhen = async (...states: PlaygroundNodeState[]): Promise<string> => {
    set(...states)
    return (await get('/api/v1/topics')).text()
  }
  expect(await nodeWhen('running', 'running')).toBe('n1')
  expect(await nodeWhen('isolated', 'running')).toBe('n2')
  expect(await nodeWhen('running', 'running')).toBe('n2')
  expect(await nodeWhen('isolated', 'frozen')).toBe('n1')
  expect(await nodeWhen('isolated', 'running')).toBe('n2')
})

test('a GET that waits at a frozen node is repeated at another one', async () => {
  const { nodes, get } = await start()
  nodes[0].freezeAtRequest()
  expect(await (await get('/api/v1/topics?after=a')).text()).toBe('n2')
  expect(nodes[1].requests).toEqual(['GET /api/v1/topics?after=a'])
})

test.each(['freezes', 'dies'])(
  'a POST whose node %s has an unknown outcome, and is not repeated',
  async (how) => {
    const { nodes, post } = await start()
    if (how === 'freezes') nodes[0].freezeAtRequest()
    else nodes[0].answer = ({ socket }) => socket.destroy()
    const error = await errorOf(post('/api/v1/topics/orders/records'))
    expect(error).toMatchObject({ status: 504, outcome: 'unknown' })
    expect(nodes[1].requests).toEqual([])
  },
)

test('a POST that could not connect goes to another node, with its body', async () => {
  const { nodes, post } = await start()
  nodes[0].server.close()
  nodes[1].answer = (incoming, response) => incoming.pipe(response)
  expect(await (await post('/api/v1/topics/orders/records')).text()).toBe('{}')
})

test('an event stream ends when its node is isolated', async () => {
  const { nodes, get } = await start()
  nodes[0].answer = (_, response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: 1\n\n')
  const stream = await get('/api/v1/rates/stream')
  nodes[0].state = 'isolated'
  expect(await stream.text()).toBe('data: 1\n\n')
})

test('without a node the API answers 503, and an open cluster can still be restarted', async () => {
  const { get, post, set, actions } = await start()
  set('stopped', 'frozen')
  const refusal = { status: 503, code: 'QUORATE_CONNECTION_FAILED', outcome: 'not-applied' }
  expect(await errorOf(get('/api/v1/topics'))).toMatchObject(refusal)
  expect(await errorOf(post('/api/v1/cluster/rebalance'))).toMatchObject(refusal)
  expect(await (await get('/api/session')).json()).toEqual({ locked: false, playground: true })
  expect((await post('/api/playground/nodes/n1/restart')).status).toBe(200)
  expect(actions).toEqual(['restart n1'])
})

test('the playground refuses other origins, other hosts, forms and malformed requests', async () => {
  const { url, get, post, actions, nodes } = await start()
  const kill = '/api/playground/nodes/n1/kill'
  const origin = { origin: 'http://shop.example' }
  expect((await post(kill, origin)).status).toBe(403)
  expect((await post('/api/v1/cluster/rebalance', origin)).status).toBe(403)
  expect((await post(kill, { 'content-type': 'text/plain' })).status).toBe(415)
  const rebound = request(url + kill, {
    method: 'POST',
    headers: { ...json, host: 'shop.example' },
  })
  expect((await once(rebound.end('{}'), 'response'))[0].statusCode).toBe(403)
  expect((await get(kill)).status).toBe(405)
  expect((await post('/api/playground/nodes/n1/melt')).status).toBe(404)
  for (const body of ['', 'null', '{"running": "yes"}']) {
    const answer = await fetch(`${url}/api/playground/load`, { method: 'PUT', headers: json, body })
    expect(answer.status).toBe(400)
  }
  expect([...actions, ...nodes[0].requests]).toEqual([])
  expect((await post(kill, { origin: url })).status).toBe(200)
})

test('the playground of a locked cluster needs an operator, and a node that confirms the login', async () => {
  const { nodes, get, post, set, actions } = await start({ isLocked: true })
  nodes[0].answer = ({ headers: { cookie: role } }, response) =>
    response.end(JSON.stringify({ locked: true, ...(role && { user: 'ada', role }) }))
  const kill = '/api/playground/nodes/n2/kill'
  expect((await get('/api/playground')).status).toBe(401)
  expect((await post(kill)).status).toBe(401)
  expect((await post(kill, { cookie: 'monitor' })).status).toBe(403)
  expect((await post(kill, { cookie: 'operator' })).status).toBe(200)
  set('stopped', 'stopped')
  expect(await errorOf(post(kill, { cookie: 'admin' }))).toMatchObject({
    status: 503,
    message: expect.stringContaining('quorate dev restart'),
  })
  expect(actions).toEqual(['kill n2'])
})

test('the console address takes a free port if its own is taken', async () => {
  const first = await start()
  const second = await start({ port: Number(new URL(first.url).port) })
  expect(second.url).not.toBe(first.url)
  expect((await second.get('/api/playground')).status).toBe(200)
})
