// The fault commands of `quorate dev` against real processes. The tests of the first group share one
// cluster and run in order; each leaves all three nodes running unless its title says otherwise.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { type Client, connect, type TopicDescription, topic } from '@quorate/client'
import type { DemoLoadState, PlaygroundState } from '@quorate/protocol/private'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { DevFile, DevFileNode } from '../../../src/dev/data.ts'
import type { DevNodeStatus } from '../../../src/dev/faults.ts'
import { processState } from '../../../src/dev/system-process.ts'
import { Bench, type Dev, type Ended, isAlive, isReady, until } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

const orders = topic('orders', { codec: 'text' })
let dev: Dev

const attempt = (line: string): Promise<Ended> =>
  bench.run(['dev', ...line.split(' '), '--data', dev.folder])

/** Demands exit code 0, and returns what the command printed on both streams. */
async function run(line: string): Promise<string> {
  const { exitCode, stdout, stderr } = await attempt(line)
  expect(exitCode, `${line}\n${stdout}${stderr}`).toBe(0)
  // The bench does not know restarted nodes, and a frozen one would not end with `dev`.
  for (const [, pid] of stdout.matchAll(/pid (\d+)\) was restarted/g)) bench.own(Number(pid))
  return stdout + stderr
}

async function refused(line: string, exitCode: number): Promise<string> {
  const ended = await attempt(line)
  expect(ended, line).toMatchObject({ exitCode, stdout: '' })
  return ended.stderr
}

async function status(): Promise<DevNodeStatus[]> {
  return JSON.parse(await run('status -o json')).nodes
}

const states = async (): Promise<string[]> => (await status()).map(({ state }) => state)

/** As dev.json lists the node now. */
function listed(id: string): DevFileNode {
  const { nodes } = JSON.parse(readFileSync(dev.path, 'utf8')) as DevFile
  return nodes.find((node) => node.id === id)!
}

const hint = (words: string): string => `npx quorate dev ${words} --data ${dev.folder}\n`
const readiness = async (id: string): Promise<string> =>
  (await fetch(`${listed(id).http}/readyz?verbose`)).text()

/** Sends a request to the console address. */
function atConsole(method: string, path: string, body: object = {}): Promise<Response> {
  const sent = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  return fetch(`${dev.file.console}${path}`, { method, ...(method !== 'GET' && sent) })
}

async function playground(method = 'GET', path = '', body?: object): Promise<PlaygroundState> {
  const answer = await atConsole(method, `/api/playground${path}`, body)
  expect(answer.status, await answer.clone().text()).toBe(200)
  return (await answer.json()) as PlaygroundState
}

async function untilLoad(
  what: string,
  holds: (load: DemoLoadState) => boolean,
): Promise<DemoLoadState> {
  let { load } = await playground()
  await until(what, async () => {
    load = (await playground()).load
    return holds(load)
  })
  return load
}

/** Returns the node that answers at the console address. */
async function consoleNode(): Promise<string> {
  const session = (await (await atConsole('GET', '/api/session')).json()) as { node: string }
  expect(session).toMatchObject({ locked: false, playground: true })
  return session.node
}

async function valuesIn(client: Client): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of client.stream(orders, { until: 'end' })) values.push(value)
  return values
}

describe('faults in a dev cluster of three nodes', () => {
  const acknowledged: string[] = []
  let client: Client

  beforeAll(async () => {
    dev = await bench.dev([])
    client = await connect(dev.file.nodes.map(({ nats }) => nats))
    await client.admin.createTopic(orders, { partitions: 1 })
    await send('before any fault')
  })
  afterAll(() => client.close())

  async function send(value: string): Promise<void> {
    await client.producer().send(orders, value)
    acknowledged.push(value)
  }

  async function replicas(asked: Client = client) {
    const { partitionStates } = await asked.admin.describeTopic('orders')
    return partitionStates[0]!.replicas.flatMap((each) => (each.role === 'unreachable' ? [] : each))
  }

  /** Waits until all three replicas have committed the same log, and returns their leader. */
  async function converged(): Promise<string> {
    let leader: string | undefined
    await until('all replicas are equal', async () => {
      const all = await replicas()
      leader = all.find(({ role }) => role === 'leader')?.node
      const equal = all.filter(
        ({ endOffset, chainAtCommit }) =>
          endOffset === acknowledged.length && chainAtCommit === all[0]!.chainAtCommit,
      )
      return leader !== undefined && equal.length === 3
    })
    return leader!
  }

  test('status shows the state, pid and addresses of each node', async () => {
    const { nodes } = dev.file
    expect(await status()).toEqual(
      nodes.map(({ id, pid, nats, http }) => ({ id, state: 'running', pid, nats, http })),
    )
    const { pid, nats, http } = nodes[0]!
    const [heading, first] = (await run('status')).split('\n').map((line) => line.split(/ +/))
    expect(heading).toEqual(['NODE', 'STATE', 'PID', 'NATS', 'HTTP'])
    expect(first).toEqual(['n1', 'running', String(pid), nats, http])
  })

  test('the console address is in the welcome text, in dev.json and in status', async () => {
    const url = dev.file.console
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+$/)
    await dev.started.printed(`open the console:  ${url}\n`)
    expect(JSON.parse(await run('status -o json')).console).toBe(url)
  })

  test('the demo load leaves a topic of the user alone, and runs once that is deleted', async () => {
    await client.admin.createTopic('demo-orders', { partitions: 1 })
    await playground('PUT', '/load', { running: true })
    const stopped = await untilLoad('the load has stopped', ({ running }) => !running)
    expect(stopped).toMatchObject({ sent: 0, problems: [expect.stringContaining('partitions 1')] })
    expect(stopped).not.toHaveProperty('lost')
    await client.admin.deleteTopic('demo-orders')
    // The load runs through all the faults of the following tests.
    await playground('PUT', '/load', { running: true })
    await untilLoad('records are checked', ({ checked }) => checked > 0)
  })

  // playground.test.ts, which runs alone, checks that this takes less than 2 seconds.
  test('the console address shows the successor of its own killed node', async () => {
    const leaders = async (): Promise<(string | undefined)[]> => {
      const answer = await atConsole('GET', '/api/v1/topics/demo-orders')
      const { partitionStates } = (await answer.json()) as TopicDescription
      return partitionStates.map(
        ({ replicas }) => replicas.find(({ role }) => role === 'leader')?.node,
      )
    }
    const old = await consoleNode()
    await until(`${old} leads a partition`, async () => (await leaders()).includes(old))
    const killed = await playground('POST', `/nodes/${old}/kill`)
    expect(killed.nodes).toContainEqual({ node: old, state: 'stopped' })
    await until('all partitions have another leader', async () =>
      (await leaders()).every((node) => node !== undefined && node !== old),
    )

    expect((await atConsole('POST', `/api/playground/nodes/${old}/freeze`)).status).toBe(409)
    expect((await atConsole('POST', '/api/playground/nodes/n4/kill')).status).toBe(404)
    const restarted = await playground('POST', `/nodes/${old}/restart`)
    expect(restarted.nodes).toContainEqual({ node: old, state: 'starting' })
    await until(`${old} is running`, async () =>
      (await playground()).nodes.every(({ state }) => state === 'running'),
    )
    bench.own(listed(old).pid)
  })

  test('the console address leaves a node that a plain signal has frozen', async () => {
    const old = await consoleNode()
    process.kill(listed(old).pid, 'SIGSTOP')
    await until(`${old} is frozen`, () => processState(listed(old).pid) === 'frozen')
    expect(await consoleNode()).not.toBe(old)
    await playground('POST', `/nodes/${old}/heal`)
  })

  test('an unknown node, or the directory of one node, is refused with the cause', async () => {
    expect(await refused('kill n4', 2)).toMatch(/^QUORATE_UNKNOWN_NODE: .*n4; .* n1, n2, n3\n/)
    const { stderr } = await bench.run(['dev', '--data', listed('n1').data, 'kill', 'n1'])
    expect(stderr).toContain('the directory of the cluster and not of one node')
  })

  test('an isolated leader steps down, still answers clients, and catches up after heal', async () => {
    const old = await converged()
    expect(await run(`isolate ${old}`)).toContain(`undo it: ${hint(`heal ${old}`)}`)
    await send('while the leader is isolated')
    expect(await run(`isolate ${old}`)).toContain('already isolated')
    expect((await status()).find(({ id }) => id === old)?.state).toBe('isolated')
    await until('it has no peers', async () => (await readiness(old)).includes('0 of 2 peers'))

    await using direct = await connect(listed(old).nats)
    const { nodes } = await direct.admin.clusterStatus()
    expect(nodes.filter(({ up }) => up)).toMatchObject([{ node: old, leaders: 0 }])
    for (const { id } of dev.file.nodes.filter((node) => node.id !== old)) {
      await until(`${id} has one peer`, async () => (await readiness(id)).includes('1 of 2 peers'))
    }

    expect(await run(`heal ${old}`)).toContain('is no longer isolated')
    await converged()
    await dev.started.printed(new RegExp(`${old} .* is isolated[^]*${old} .* no longer isolated`))
  })

  test('a frozen leader is replaced, cannot be isolated, and catches up after heal', async () => {
    const old = await converged()
    const { pid } = listed(old)
    await run(`freeze ${old}`)
    expect(processState(pid)).toBe('frozen')
    await send('while the leader is frozen')
    expect(await run(`freeze ${old}`)).toContain('already frozen')
    expect(await refused(`isolate ${old}`, 2)).toContain(`next: ${hint(`heal ${old}`)}`)
    const healed = await run('heal')
    expect(processState(pid)).toBe('running')
    expect(healed).toContain(`node ${old} (pid ${pid}) is no longer frozen`)
    expect(healed.match(/no fault to heal/g)).toHaveLength(2)
    await converged()
  })

  test('a frozen node is killed by the line that dev prints, and only restart brings it back', async () => {
    const { pid, http } = listed('n3')
    await run('freeze n3')
    const line = /npx quorate (dev kill .*?) +#/.exec(dev.started.stdout)![1]!
    expect((await bench.run(line.split(' '))).exitCode).toBe(0)
    expect(isAlive(pid)).toBe(false)
    await dev.started.printed(`(pid ${pid}) was killed\n  start it again: ${hint('restart n3')}`)
    await send('while n3 is down')
    expect((await status())[2]).toMatchObject({ state: 'down', pid: null })
    expect(await run('kill n3')).toContain('already down')
    expect(await refused('heal n3', 2)).toContain(`next: ${hint('restart n3')}`)
    expect(await run('heal')).toContain(`start it again: ${hint('restart n3')}`)

    expect(await run('restart n3')).toContain('was restarted and is ready')
    expect(await isReady(http)).toBe(true)
    expect(readFileSync(join(dev.folder, 'n3/pid'), 'utf8')).toBe(`${listed('n3').pid}\n`)
    await converged()
  })

  test('restart replaces an isolated node with one that has no fault', async () => {
    const { pid, http } = listed('n2')
    await run('isolate n2')
    await run('restart n2')
    expect(isAlive(pid)).toBe(false)
    expect(await isReady(http)).toBe(true)
    expect(await states()).toEqual(['running', 'running', 'running'])
    expect(dev.started.stderr).not.toContain(`(pid ${pid}) ended`)
  })

  test('restart returns without a quorum and says so, and reports a node that cannot start', async () => {
    const page = await (await fetch(listed('n1').http)).text()
    await Promise.all(['n1', 'n2', 'n3'].map((id) => run(`kill ${id}`)))
    expect((await atConsole('GET', '/api/v1/topics')).status).toBe(503)
    expect(await (await atConsole('GET', '/')).text()).toBe(page)
    const squatter = createServer().listen(Number(new URL(listed('n1').nats).port), '127.0.0.1')
    expect(await refused('restart n1', 1)).toMatch(/^QUORATE_PORT_IN_USE: .*n1\.log/)
    await squatter[Symbol.asyncDispose]()

    expect(await run('restart n1')).toContain('cannot serve yet: a quorum needs 2 of the 3 nodes')
    expect((await fetch(`${listed('n1').http}/startupz`)).status).toBe(200)
    expect(await run('restart n2')).toContain('is ready')
    await send('after all nodes were killed')
    await run('restart n3')
  })

  test('a stale pid file never gets another process signalled', async () => {
    const bystander = bench.startCommand(['sleep', '600'])
    const { data, command, http } = listed('n1')
    const misname = (): void => writeFileSync(join(data, 'pid'), `${bystander.pid}\n`)
    misname()
    await run('kill n1')
    expect(await run('kill n1')).toContain('already down')

    const byHand = bench.startCommand(command)
    await until('n1 is ready', () => isReady(http))
    misname()
    expect(await refused('freeze n1', 1)).toContain(`${bystander.pid}, which is not node n1`)
    expect(processState(bystander.pid)).toBe('running')
    writeFileSync(join(data, 'pid'), `${byHand.pid}\n`)
  })

  test('a node started by hand takes every fault but isolation, and can be restarted', async () => {
    const pid = Number(readFileSync(join(dev.folder, 'n1/pid'), 'utf8'))
    expect(await refused('isolate n1', 2)).toMatch(/started by hand.*\nnext: .* dev restart n1 /)
    await run('freeze n1')
    expect((await status())[0]).toMatchObject({ state: 'frozen', pid })
    await run('restart n1')
    expect(processState(pid)).toBe('gone')
    await converged()
    expect(await valuesIn(client)).toEqual(acknowledged)
  })

  test('the demo load has run through all these faults, and nothing is lost or duplicated', async () => {
    const before = (await playground()).load
    expect(before.running).toBe(true)
    await untilLoad('it sends again', ({ acknowledged }) => acknowledged > before.acknowledged)
    await playground('PUT', '/load', { running: false })
    const load = await untilLoad(
      'every record is checked and handled',
      ({ acknowledged, checked, handled, deadLettered }) =>
        checked === acknowledged && handled + deadLettered >= acknowledged,
    )
    expect(load).toMatchObject({ running: false, lost: 0, duplicated: 0, problems: [] })
    expect(await client.admin.listDeadLetters('demo-billing')).not.toEqual([])
  })

  test('Ctrl-C stops the demo load, and frozen, isolated and restarted nodes in order', async () => {
    await client.close()
    await playground('PUT', '/load', { running: true })
    await run('isolate n2')
    await run('isolate n3')
    await run('freeze n3')
    const nodes = ['n1', 'n2', 'n3'].map(listed)
    dev.started.signal('SIGINT')
    expect((await dev.started.ended).exitCode).toBe(0)
    for (const { pid, data } of nodes) {
      expect(isAlive(pid)).toBe(false)
      const lines = readFileSync(`${data}.log`, 'utf8').trimEnd().split('\n')
      expect(lines.at(-1)).toContain('"event":"node.stopped"')
    }
    expect(existsSync(join(dev.folder, 'dev.sock'))).toBe(false)
  })

  test('the next dev on the same data has no faults and every acknowledged record', async () => {
    dev = await bench.dev(['--data', dev.folder])
    expect(await states()).toEqual(['running', 'running', 'running'])
    await using reader = await connect(dev.server)
    expect(acknowledged).toHaveLength(5)
    expect(await valuesIn(reader)).toEqual(acknowledged)
    dev.started.signal('SIGKILL')
  })
})

describe('faults in dev clusters of other sizes', () => {
  test('one node restarts to ready, and is named by the next dev if it is left frozen', async () => {
    dev = await bench.dev(['--nodes', '1'])
    await run('isolate n1')
    expect(await run('restart n1')).toContain('is ready')
    await run('freeze n1')
    const { pid } = listed('n1')
    dev.started.signal('SIGKILL')
    await dev.started.ended

    expect(existsSync(dev.path)).toBe(true)
    expect(await refused('kill n1', 1)).toContain(`quorate dev is not running in ${dev.folder}`)
    // The frozen node still holds this port.
    const again = await refused(`--port ${new URL(dev.server).port} --http-port 0`, 1)
    expect(again).toContain(`a frozen node of an earlier run\nnext: kill -9 ${pid},`)
  })

  test('five nodes need three for a restarted one to be ready', async () => {
    dev = await bench.dev(['--nodes', '5'])
    await Promise.all(['kill n1', 'isolate n2', 'freeze n3', 'kill n5'].map(run))
    expect(await states()).toEqual(['down', 'isolated', 'frozen', 'running', 'down'])
    expect(await run('kill n1')).toContain(`--server ${listed('n4').nats}\n`)
    expect(await run('kill n5')).not.toContain('--server')
    expect(await run('restart n5')).toContain(
      'a quorum needs 3 of the 5 nodes running and connected (n1 is down, n2 is isolated, n3 is frozen)',
    )
    expect(await run('restart n1')).toContain('is ready')
  })
})
