// What a caller on the fabric can do with streams that do not follow the rules.
import {
  FabricEndpoint,
  FabricSubjects,
  fabricLimits,
  type StreamRole,
} from '@quorate/protocol/private'
import { afterEach, expect, test } from 'vitest'
import { TestCluster } from '../node/cluster.ts'

const subjects = new FabricSubjects()
let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

const fieldsOf = (event: string) => cluster.events('n1', event).map(({ fields }) => fields)
const openSubject = () => subjects.open(cluster.plan.clusterId, cluster.node('n1').address)

/** Opens a stream to n1, and sends CONNECT and PING like a client. */
function connect(role: StreamRole) {
  const { host, bus } = cluster.natsClient()
  const ends = `_INBOX.${host.name}`
  const endpoint = new FabricEndpoint({ bus, host, subjects, limits: fabricLimits, ends })
  const seen = { text: '', isClosed: false, nodeEnd: '' }
  const handlers = {
    data: (chunk: Uint8Array) => {
      seen.text += Buffer.from(chunk)
    },
    closed: () => {
      seen.isClosed = true
    },
  }
  endpoint.dial(openSubject(), role, handlers, (stream) => {
    seen.nodeEnd = stream.peerSubject
    stream.write(Buffer.from('CONNECT {}\r\nPING\r\n'))
  })
  cluster.pass(50)
  return seen
}

test('a client cannot reset another stream by changing the number of an end that it knows', () => {
  cluster = TestCluster.ready('guess', 1, { fabric: {} })
  const [own, other] = [connect('client'), connect('client')]
  const { bus } = cluster.natsClient()
  const reset = (subject: string): void => {
    bus.publish(subject, undefined, Uint8Array.of(1, 5, ...Array(16).fill(0)))
    cluster.pass(20)
  }
  reset(own.nodeEnd.replace(/\.1(?=[^.]*$)/, '.2'))
  expect([own.isClosed, other.isClosed]).toEqual([false, false])
  reset(other.nodeEnd)
  cluster.pass(600)
  expect([own.isClosed, other.isClosed]).toEqual([false, true])
  expect(own.nodeEnd.split('-')[1]).not.toBe(other.nodeEnd.split('-')[1])
})

test('a stream that was opened for a node does not serve a client', () => {
  cluster = TestCluster.ready('role', 1, { fabric: {} })
  const outcomes = (['client', 'peer', 'control'] as const).map(connect)
  expect(outcomes.map(({ text, isClosed }) => [text.includes('PONG'), isClosed])).toEqual([
    [true, false],
    [false, true],
    [false, true],
  ])
  expect(fieldsOf('door.protocol-error')).toMatchObject([{ kind: 'role' }, { kind: 'role' }])
})

test('opens that are refused or dropped are logged, at most 20 times a minute', () => {
  cluster = TestCluster.ready('logged', 1, { fabric: { limits: { clientStreamsMax: 1 } } })
  expect([connect('client').isClosed, connect('client').isClosed]).toEqual([false, true])
  expect(fieldsOf('door.connections-full')).toEqual([{ from: 'fabric', clients: 1 }])
  const { bus } = cluster.natsClient()
  const opening = (version: number, role: number) =>
    Uint8Array.of(version, 1, ...Array(16).fill(0), role)
  bus.publish(openSubject(), '$JS.API.INFO', opening(1, 0))
  bus.publish(openSubject(), 'inbox', opening(1, 9))
  for (let count = 0; count < 30; count += 1) bus.publish(openSubject(), 'inbox', opening(2, 0))
  cluster.pass(50)
  expect(fieldsOf('fabric.request-failed').map(({ reason }) => reason)).toEqual([
    expect.stringContaining('reply subject'),
    expect.stringContaining('unknown role'),
    ...Array(18).fill(expect.stringContaining('unknown version')),
  ])
})
