// Programs that know nothing of quorate, the stock `nats` command and a stock @nats-io client, talk
// to nodes of one cluster: produce requests under `$Q.`, and core messaging on all other subjects.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { connect, headers, type NatsConnection } from '@nats-io/transport-node'
import { PlannedCluster, quorate, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { longElectionTimeouts } from '../../process/support.ts'
import { natsCommand, needs } from '../../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const page = readFileSync(resolve(repository, 'docs/guides/other-languages.md'), 'utf8')

let cluster: PlannedCluster

beforeAll(async () => {
  cluster = await PlannedCluster.start({
    arguments: ['--auto-create-topics', ...longElectionTimeouts],
  })
})
afterAll(() => cluster.stop())

/** Options that keep the command away from settings of whoever runs the test. */
async function nats(node: string, ...args: string[]) {
  const server = ['--server', `nats://${cluster.node(node).address}`, '--no-context']
  return runCommand(natsCommand, [...server, ...args], {
    timeoutMs: 15_000,
    environment: { HOME: cluster.folder, NO_COLOR: '1' },
  })
}

describe('the nats command', needs('nats-command'), () => {
  test('gets a JSON acknowledgement with partition and offset for a produce request, from any node', async () => {
    const offsets: number[] = []
    for (const node of ['n1', 'n2', 'n3']) {
      const args = ['req', '$Q.1.produce.orders', 'hello', '--raw', '-H', 'q-key:customer-7']
      const { exitCode, stdout, stderr } = await nats(node, ...args)
      expect(exitCode, stderr).toBe(0)
      const reply = JSON.parse(stdout) as Record<string, unknown>
      expect(reply).toEqual({
        topic: 'orders',
        partition: expect.any(Number),
        offset: expect.any(Number),
        duplicate: false,
      })
      offsets.push(Number(reply['offset']))
    }
    expect(offsets).toEqual([0, 1, 2])
  })

  test('takes a record of a group, shows where its ack goes, and hears when there is none', async () => {
    await nats('n1', 'req', '$Q.1.produce.jobs', 'paint', '-H', 'q-key:door')
    const next = async (node: string) => {
      const { stdout, stderr } = await nats(node, 'req', '$Q.1.next.workers.jobs', '')
      return stdout + stderr
    }
    const shown = await next('n2')
    for (const line of ['q-topic: jobs', 'q-offset: 0', 'q-attempt: 1', 'q-key: door', 'paint']) {
      expect(shown).toContain(line)
    }
    const ack = ['req', /q-ack: (\S+)/.exec(shown)![1]!, '+ACK', '--raw']
    expect(JSON.parse((await nats('n3', ...ack)).stdout)).toEqual({ ok: true })
    expect((await nats('n1', ...ack)).stdout).toContain('QUORATE_LEASE_LOST')
    expect(await next('n1')).toContain('Status: 404')
  })

  test('is told the code of an error', async () => {
    const { stdout } = await nats('n1', 'req', '$Q.1.describe.nothing', '', '--raw')
    expect(JSON.parse(stdout)).toMatchObject({ error: { code: 'QUORATE_UNKNOWN_TOPIC' } })
    const unknown = await nats('n1', 'req', '$Q.1.nonsense', '', '--raw')
    expect(JSON.parse(unknown.stdout)).toMatchObject({ error: { code: 'QUORATE_UNKNOWN_SUBJECT' } })
  })

  test('receives on one node what it published on another', async () => {
    const received = nats('n1', 'sub', 'weather.>', '--count', '1', '--raw', '--wait', '10s')
    let done = false
    void received.finally(() => {
      done = true
    })
    // The command does not say when its subscription stands.
    await cluster.waitUntil('the subscriber got one', async () => {
      await nats('n2', 'pub', 'weather.today', 'sunny')
      return done
    })
    expect((await received).stdout.trim()).toBe('sunny')
  })

  test('is answered by a responder on another node, and told when nobody listens', async () => {
    const responder = await connectTo('n3')
    responder.subscribe('time.now', { callback: (_error, message) => void message.respond('noon') })
    await responder.flush()
    await cluster.waitUntil('the responder is known on n1', async () => {
      const { stdout } = await nats('n1', 'req', 'time.now', '', '--raw')
      return stdout.trim() === 'noon'
    })
    const nobody = await nats('n1', 'req', 'time.never', '', '--raw')
    expect(nobody.stdout + nobody.stderr).toMatch(/no responders/i)
  })

  const lines = [...page.matchAll(/^nats ([^#\n]*)/gm)].map(([, line]) => line!)
  const wordsOf = (line: string) =>
    [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain!)

  test('does what the pages say, line by line', async () => {
    const requests = lines.filter((line) => line.includes('$Q.'))
    expect(requests.length).toBeGreaterThanOrEqual(7)
    for (const line of requests) {
      const { exitCode, stdout, stderr } = await nats('n2', ...wordsOf(line))
      expect({ exitCode, stderr }, line).toMatchObject({ exitCode: 0 })
      expect(stdout, line).toMatch(/^\{"(?!error)/m)
    }
  })

  test('takes a record of a group and acknowledges it as the page says', async () => {
    const [block] = /^reply=\$\(nats [^`]*/m.exec(page)!
    await nats('n1', 'req', '$Q.1.send.addresses', 'ada@example.org')
    const server = `--server nats://${cluster.node('n2').address} --no-context`
    const script = `nats() { '${natsCommand}' ${server} "$@"; }\n${block}`
    const { stdout } = await runCommand('bash', ['-e', '-c', script], {
      timeoutMs: 30_000,
      environment: { HOME: cluster.folder, NO_COLOR: '1' },
    })
    expect(stdout).toContain('ada@example.org')
    expect(stdout).toContain('{"ok":true}')
  })

  test('passes messages between terminals as the pages say', async () => {
    const others = lines.filter((line) => !/\$Q\.|\$reply/.test(line)).map(wordsOf)
    expect(others.map(([command]) => command)).toEqual(['sub', 'pub', 'reply', 'req'])
    const [subscribe, publish, reply, request] = others
    let hasEnded = false
    const heard = nats('n1', ...subscribe!, '--count', '1').finally(() => {
      hasEnded = true
    })
    // Neither listener says when its subscription stands.
    await cluster.waitUntil('the subscriber got one', async () => {
      await nats('n2', ...publish!)
      return hasEnded
    })
    expect((await heard).stdout).toContain(publish![2])
    const replied = nats('n3', ...reply!, '--count', '1')
    await cluster.waitUntil('the request is answered', async () => {
      const { stdout } = await nats('n2', ...request!)
      return stdout.trim() === reply![2]
    })
    await replied
  })
})

test('the curl commands of the manual send, receive and acknowledge', needs('curl'), async () => {
  const section = page.split(/^## /m).find((each) => each.startsWith('Use HTTP'))!
  const blocks = section.match(/(?<=^```sh\n)[\s\S]*?(?=^```$)/gm)!
  const script = blocks.join('').replace('127.0.0.1:8222', cluster.node('n2').http)
  const { exitCode, stdout } = await runCommand('sh', ['-e', '-c', script])
  expect(exitCode).toBe(0)
  expect(stdout).not.toContain('"error"')
  for (const part of [
    '"deliverAtMs"',
    '"attempt":1',
    '{"ok":true}',
    '"scanned":2',
    '"timer":"cart-17"',
    '{"cancelled":true}',
  ])
    expect(stdout).toContain(part)
})

describe('the Python worker of the manual', needs('nats-clients'), () => {
  const path = 'examples/python-worker/worker.py'

  test('is the program that its page starts', () => {
    expect(page).toContain(`python3 ${path}\n`)
  })

  test('retries, acknowledges, makes a dead letter and stops on Ctrl-C', async () => {
    const environment = {
      QUORATE_SERVER: `nats://${cluster.node('n2').address}`,
      PYTHONPATH: resolve(repository, '.cache/stock-clients/python'),
    }
    const [produce] = /^printf .* produce signups$/m.exec(page)!
    const options = { folder: repository, environment, timeoutMs: 60_000 }
    expect(await runCommand('sh', ['-c', produce], options)).toMatchObject({ exitCode: 0 })

    const env = { ...process.env, ...environment }
    const worker = spawn('python3', [path], { cwd: repository, env })
    onTestFinished(() => void worker.kill('SIGKILL'))
    const ended = once(worker, 'close')
    let output = ''
    for (const stream of [worker.stdout, worker.stderr]) {
      stream.setEncoding('utf8').on('data', (text) => {
        output += text
      })
    }
    await cluster.waitUntil('the worker has handled both records', () =>
      ['welcome, ada@example.org', 'not an address'].every((text) => output.includes(text)),
    )
    worker.kill('SIGINT')
    expect(await ended, output).toEqual([0, null])
    expect(output).toContain('the mail server is down')

    const connection = await connectTo('n1')
    await cluster.waitUntil('the group has one dead letter and no lag', async () => {
      const reply = await connection.request('$Q.1.group-describe.mail', '', { timeout: 10_000 })
      const group = reply.json<{ topics?: { lag?: number; deadLetters?: number }[] }>().topics?.[0]
      return group?.lag === 0 && group.deadLetters === 1
    })
  })
})

describe('a stock client library', () => {
  test('produces with key, partition and headers of its own, and reads the acknowledgement', async () => {
    const connection = await connectTo('n2')
    const head = headers()
    head.set('q-partition', '4')
    head.set('trace', 'abc')
    const reply = await connection.request('$Q.1.produce.prices', 'twelve', {
      timeout: 10_000,
      headers: head,
    })
    expect(reply.json()).toEqual({ topic: 'prices', partition: 4, offset: 0, duplicate: false })
    const { stdout } = await runQuorate('consume', 'prices', '-o', 'jsonl')
    expect(JSON.parse(stdout)).toMatchObject({
      topic: 'prices',
      partition: 4,
      offset: 0,
      headers: { trace: 'abc' },
      value: 'twelve',
    })
  })

  // Guarantee 34.
  test('delivers a message to every subscriber once, whichever nodes they and the publisher are on', async () => {
    const connections = await Promise.all(['n1', 'n2', 'n3'].map(connectTo))
    const received = connections.map(() => [] as string[])
    for (const [index, connection] of connections.entries()) {
      connection.subscribe('news.*', {
        callback: (_error, message) => void received[index]!.push(message.string()),
      })
    }
    await interestKnown(connections, 'news')
    const sent: string[] = []
    for (const [index, connection] of connections.entries()) {
      for (let number = 0; number < 20; number++) {
        sent.push(`${index}-${number}`)
        connection.publish('news.today', `${index}-${number}`)
      }
    }
    await cluster.waitUntil('everybody has everything', () =>
      received.every((values) => values.length >= sent.length),
    )
    for (const values of received) expect(values.toSorted()).toEqual(sent.toSorted())
  })

  test('delivers a message to one member of a queue group, also when all members are on other nodes', async () => {
    const [publisher, second, third] = await Promise.all(['n1', 'n2', 'n3'].map(connectTo))
    const received: string[] = []
    for (const connection of [second!, third!]) {
      connection.subscribe('jobs', {
        queue: 'workers',
        callback: (_error, message) => void received.push(message.string()),
      })
    }
    await interestKnown([publisher!, second!, third!], 'jobs-known')
    const sent = Array.from({ length: 200 }, (_unused, index) => String(index))
    for (const value of sent) publisher!.publish('jobs', value)
    // What comes after the last message proves that no second copy is on its way.
    await interestKnown([publisher!, second!, third!], 'jobs-sent')
    await cluster.waitUntil('all jobs arrived', () => received.length >= sent.length)
    expect(received.toSorted()).toEqual(sent.toSorted())
  })

  test('is told at once when nobody listens on any node', async () => {
    const connection = await connectTo('n1')
    const request = connection.request('nobody.listens', '', { timeout: 10_000 })
    await expect(request).rejects.toThrow(/no responders/i)
  })

  test('may not use subjects of the mesh', async () => {
    const connection = await connectTo('n1')
    const refused = Promise.withResolvers<string>()
    void (async () => {
      for await (const status of connection.status()) {
        if (status.type === 'error') refused.resolve(String(status.error.message))
      }
    })()
    connection.publish('$Q.mesh.n2', 'a forged frame')
    expect(await refused.promise).toMatch(/permissions violation/i)
  })
})

async function connectTo(node: string): Promise<NatsConnection> {
  const connection = await connect({ servers: cluster.node(node).address, reconnect: false })
  onTestFinished(() => connection.close())
  return connection
}

/** Resolves when what each connection subscribed to so far is known on the nodes of all others. */
async function interestKnown(connections: readonly NatsConnection[], name: string): Promise<void> {
  for (const [index, connection] of connections.entries()) {
    connection.subscribe(`${name}.known.${index}`, {
      callback: (_error, message) => void message.respond(),
    })
  }
  for (const from of connections) {
    for (const index of connections.keys()) {
      await cluster.waitUntil(`interest of ${index} is known`, async () => {
        await from.request(`${name}.known.${index}`, '', { timeout: 1000 })
        return true
      })
    }
  }
}

function runQuorate(...args: string[]) {
  return quorate([...args, '--server', cluster.servers[0]!])
}
