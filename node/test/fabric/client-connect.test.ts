// `connect` with a NATS connection, against nodes that only answer `who` and shake hands.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { createSecureContext, rootCertificates, TLSSocket } from 'node:tls'
import type { NatsConnection } from '@nats-io/transport-node'
import { newAuthority, newNodeCertificate } from '@quorate/cli/common/authority'
import { connect, type FabricConnection, topic } from '@quorate/client'
import { FabricNetwork, NatsBus } from '@quorate/client/private'
import {
  encodeWho,
  FabricAcceptor,
  FabricEndpoint,
  FabricSubjects,
  fabricLimits,
  type WhoAnswer,
} from '@quorate/protocol/private'
import { expect, expectTypeOf, onTestFinished, test, vi } from 'vitest'
import { processWarnings } from '../consuming/support/scene.ts'
import { FakeConnection, FakeNats } from './fake-nats.ts'

const authority = await newAuthority('c1')
const ca = authority.certificates.join('')
const pair = await newNodeCertificate(authority, 'n1', ['n1'])
const secureContext = createSecureContext({ cert: pair, key: pair })
const login = { user: 'shop', password: 'hunter2' }
const host = {
  monotonicMs: () => performance.now(),
  setTimer: setTimeout,
  clearTimer: (handle: unknown) => clearTimeout(handle as NodeJS.Timeout),
  nextTurn: setImmediate,
}

interface NodeOptions extends Partial<WhoAnswer> {
  readonly name?: string
  readonly hasTls?: boolean
  /** The number of requests on `who` that the node ignores, as if NATS had lost them. */
  readonly lostRequests?: number
}

/** Puts a node on the fabric, and returns what it has received and how its streams have ended. */
function node(nats: FakeNats, { name, hasTls, lostRequests = 0, ...who }: NodeOptions = {}) {
  const answer = { clusterId: 'c1', addresses: ['n1:4222'], ...who }
  const seen = { text: '', requests: 0, endings: [] as string[] }
  const [bus, subjects, limits] = [new NatsBus(), new FabricSubjects(name), fabricLimits]
  bus.attach(new FakeConnection(nats))
  const ends = subjects.ends(answer.clusterId)
  const endpoint = new FabricEndpoint({ bus, host, subjects, limits, ends })
  onTestFinished(() => endpoint.close())
  bus.subscribe(subjects.who, ({ reply }) => {
    if (++seen.requests > lostRequests) bus.publish(reply!, undefined, encodeWho(answer))
  })
  new FabricAcceptor({
    ...{ bus, subjects, limits, endpoints: { control: endpoint, bulk: endpoint } },
    subject: subjects.open(answer.clusterId, answer.addresses[0]!),
    accept: (stream) => {
      stream.write(Buffer.from(`INFO {"tls_available":${hasTls === true}}\r\n`))
      const plain = new Duplex({
        read: () => {},
        write: (chunk, _encoding, done) => done(void stream.write(chunk)),
      })
      const socket = hasTls ? new TLSSocket(plain, { isServer: true, secureContext }) : plain
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
        seen.text += chunk
        if (chunk.includes('PING')) socket.write('PONG\r\nINFO {}\r\n')
      })
      return {
        data: (chunk) => void plain.push(chunk),
        closed: (error) => void seen.endings.push(error?.message ?? 'end'),
      }
    },
  })
  return seen
}

function fabric(): [FakeNats, FakeConnection] {
  const nats = new FakeNats()
  return [nats, new FakeConnection(nats)]
}

async function expectRefusal(
  connection: FakeConnection,
  options: Parameters<typeof connect>[1] & { readonly fabricName?: string },
  code: string,
  text: string | RegExp,
): Promise<void> {
  const error = await connect(connection, options).catch((thrown: unknown) => thrown)
  expect(error).toMatchObject({ code: `QUORATE_${code}` })
  expect((error as Error).message).toMatch(text)
  expect(connection.inUse).toEqual([])
}

test('a NATS connection that names tls:// without requiring TLS causes a warning', async () => {
  const warnings = processWarnings()
  const connectWith = async (options: object) => {
    const [nats, connection] = fabric()
    Object.assign(connection.options, options)
    node(nats)
    await (await connect(connection)).close()
  }
  await connectWith({ servers: ['nats://nats.example'] })
  await connectWith({ servers: ['tls://nats.example'], tls: {} })
  expect(warnings).toEqual([])
  await connectWith({ servers: ['tls://nats.example'] })
  expect(warnings).toEqual([expect.stringContaining('the option `tls: {}`')])
})

test('trusting a public authority without a server name causes a warning', async () => {
  const warnings = processWarnings()
  const connectWith = async (tls: { ca: string; servername?: string }) => {
    const [nats, connection] = fabric()
    node(nats, { hasTls: true })
    await (await connect(connection, { ...login, tls })).close()
  }
  const withPublic = `${ca}\n${rootCertificates[0]}\n`
  await connectWith({ ca })
  await connectWith({ ca: withPublic, servername: 'n1' })
  expect(warnings).toEqual([])
  await connectWith({ ca: withPublic })
  expect(warnings).toEqual([expect.stringContaining('Set tls.servername')])
})

test('a connection of the official client has the right type', () => {
  expectTypeOf<NatsConnection>().toExtend<FabricConnection>()
})

test.each([false, true])(
  'a client uses its inbox prefix, ends its streams, and leaves nothing on the connection (TLS: %s)',
  async (hasTls) => {
    const [nats, connection] = fabric()
    const seen = node(nats, { name: 'eu', hasTls })
    connection.options.inboxPrefix = 'shop.inbox'
    const client = await connect(connection, { fabricName: 'eu', tls: hasTls && { ca } })
    expect(connection.inUse).toEqual([
      expect.stringMatching(/^shop\.inbox\.[\w-]{22}\.\*$/),
      'status',
    ])
    await client.close()
    expect(connection.inUse).toEqual([])
    await expect.poll(() => seen.endings, { interval: 1 }).toEqual(['end'])
    expect(seen.text).toContain('SUB $Q.1.event.leaders')
  },
)

test('a client on a fabric traces its sends', async () => {
  const [nats, connection] = fabric()
  node(nats)
  const any = () => ({}) as never
  const span = { setAttributes: any, setStatus: any, end: any }
  const startSpan = vi.fn((_name: string) => span)
  const openTelemetry = {
    trace: { getTracer: () => ({ startSpan }), getSpanContext: any, setSpan: any, deleteSpan: any },
    context: { active: any, with: any },
    propagation: { inject: any, extract: any, fields: () => [] },
  }
  const client = await connect(connection, { openTelemetry })
  const sending = expect(client.producer().send(topic('orders'), 1)).rejects.toThrow('closed')
  await client.close({ signal: AbortSignal.abort() })
  await sending
  expect(startSpan.mock.calls.map(([name]) => name)).toEqual(['send orders'])
})

test('a login travels inside TLS, so that NATS cannot read it', async () => {
  const [nats, connection] = fabric()
  const seen = node(nats, { hasTls: true })
  await using _client = await connect(connection, { ...login, tls: { ca } })
  expect(seen.text).toContain('"pass":"hunter2"')
  expect(nats.traffic).toContain('tls_available')
  expect(nats.traffic).not.toContain('hunter2')
})

test.each([
  [
    'has a certificate for another name',
    { hasTls: true, addresses: ['n2:1'] },
    { ca },
    'not valid for n2',
  ],
  ['would be verified by public authorities', { hasTls: true }, true, 'over a fabric, give'],
  ['has no TLS and calls itself loopback', { addresses: ['127.0.0.1:1'] }, undefined, 'has no TLS'],
] as const)('a node that %s gets no password', async (_title, options, tls, text) => {
  const [nats, connection] = fabric()
  const seen = node(nats, options)
  await expectRefusal(connection, { ...login, tls }, 'CONNECTION_FAILED', text)
  expect(seen.text + nats.traffic).not.toContain('hunter2')
})

test('the error names the subject and fabricName if no node answers', async () => {
  const [nats, connection] = fabric()
  node(nats, { name: 'eu' })
  const text = /no node answers on \$Q-us\.who\. .*fabricName/
  await expectRefusal(connection, { fabricName: 'us' }, 'CONNECTION_FAILED', text)
})

test('the client asks again if its first request for the cluster is lost', async () => {
  const [nats, connection] = fabric()
  const seen = node(nats, { lostRequests: 1 })
  await using _client = await connect(connection)
  expect(seen.requests).toBe(2)
})

test.each([
  ['a node has heard another cluster', [{ otherClusterId: 'c2' }]],
  ['two clusters answer', [{}, { clusterId: 'c2' }]],
])('the client refuses to choose if %s', async (_title, nodes) => {
  const [nats, connection] = fabric()
  for (const options of nodes) node(nats, options)
  await expectRefusal(connection, {}, 'WRONG_CLUSTER', 'c1 and c2 both answer on $Q.who')
})

test.each([
  ['its clusterId', { clusterId: 'c1' }, { tls: false }],
  ['its authority', { ca }, {}],
  ['its authority, which outranks an outdated clusterId', { ca, clusterId: 'stray' }, {}],
])('a credentials file chooses between two clusters by %s', async (_title, fields, options) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-fabric-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const credentials = join(folder, 'shop.json')
  writeFileSync(credentials, JSON.stringify({ ...login, ...fields }))
  const [nats, connection] = fabric()
  const stray = node(nats, { clusterId: 'stray', otherClusterId: 'c1' })
  const meant = node(nats, { otherClusterId: 'stray', hasTls: 'ca' in fields })
  await using _client = await connect(connection, { credentials, ...options })
  expect(meant.text).toContain('hunter2')
  expect(stray.text).toBe('')
})

test.each([
  ['uses a cluster that is alone, such as a restored one', {}, 'found c1'],
  [
    'refuses to choose between two others',
    { otherClusterId: 'c2' },
    'for cluster a, which does not',
  ],
])('a client whose cluster does not answer %s', async (_title, mark, expected) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const [nats, connection] = fabric()
  node(nats, mark)
  const bus = new NatsBus()
  bus.attach(connection)
  const fakeHost = { ...host, setTimer: setTimeout } as never
  const network = new FabricNetwork({ bus, host: fakeHost, inbox: '_INBOX.a' })
  const outcomes: string[] = []
  network.discover(
    {
      found: ({ clusterId }) => outcomes.push(`found ${clusterId}`),
      failed: ({ message }) => outcomes.push(message),
    },
    'a',
  )
  // Each step gives the messages one turn of the real event loop.
  for (let step = 0; step < 50; step++) await vi.advanceTimersByTimeAsync(100)
  expect(outcomes).toEqual([expect.stringContaining(expected)])
  network.close()
})

test.each([
  [/^_INBOX/, /subscribe to _INBOX\.[\w-]+\.\*/],
  [/who/, /publish to \$Q\.who/],
  [/open/, /publish to \$Q\.open\.c1\.n1_4222/],
  [/end/, /publish to \$Q\.end\.c1\.1/],
])('a missing NATS permission for %s is named with its subject', async (denied, text) => {
  const [nats, connection] = fabric()
  node(nats, { hasTls: true })
  connection.denied = denied
  await expectRefusal(connection, { ...login, tls: { ca } }, 'CONNECTION_FAILED', text)
})

test('a closed connection and a wrong fabricName are refused', async () => {
  const [, connection] = fabric()
  await expectRefusal(
    connection,
    { fabricName: 'a.b' },
    'INVALID_ARGUMENT',
    'fabricName "a.b" must',
  )
  connection.closed = true
  await expectRefusal(connection, {}, 'CONNECTION_FAILED', 'no connection to a NATS server')
})

test('an aborted attempt leaves nothing on the connection', async () => {
  const [nats, connection] = fabric()
  node(nats, { lostRequests: 2 })
  const stop = new AbortController()
  const connecting = connect(connection, { signal: stop.signal })
  stop.abort('enough')
  await expect(connecting).rejects.toBe('enough')
  expect(connection.inUse).toEqual([])
})
