import { chunksOf, QuorateError } from '@quorate/protocol'
import fc from 'fast-check'
import { beforeEach, describe, expect, test } from 'vitest'
import type { PeerMethod } from '../../src/api/peers.ts'
import type { CallResult } from '../../src/api/request.ts'
import { MeshPeers } from '../../src/doors/nats/peers.ts'
import { clusterMembersMethod } from '../../src/duties/node-members.ts'
import { peerMethods } from '../../src/handlers/modules.ts'
import { proposeMethod, readMethod } from '../../src/metadata/metadata-forwarder.ts'
import type { MetadataMessage } from '../../src/metadata/metadata-message.ts'
import { FakeNode, jsonBytes } from './fake-node.ts'

const methods = [...peerMethods, proposeMethod, readMethod, clusterMembersMethod]
const request = { kind: 'delete-topic', requestId: 'n2/1', name: 'a' }
let node: FakeNode
let inbox: MetadataMessage[]
let isFull: boolean

beforeEach(() => {
  node = new FakeNode()
  inbox = []
  isFull = false
})

/** `reply` is what every call to another node is answered with. */
function peersOf(reply = jsonBytes({})) {
  const take = (message: MetadataMessage) => !isFull && inbox.push(message) > 0
  const context = Object.assign(node, {
    metadataActor: { path: 'metadata', send: take, reply: take },
  })
  return new MeshPeers<typeof context>({
    self: 'n1',
    methods,
    mesh: () => ({ request: (...call) => call[5](undefined, { payload: reply }) }),
    context: () => context,
    nodesUp: () => ['n1'],
    api: node.handle,
    defect: (_subject, error) => node.defects.push(error),
  })
}

const serve = (method: string, body: object = {}) => node.servePeer(method, body, peersOf())

function read(method: PeerMethod<unknown, unknown, never>, payload: ReturnType<typeof jsonBytes>) {
  let result: CallResult<unknown> | undefined
  peersOf(payload).call('n2', method, {}, (outcome) => {
    result = outcome
  })
  expect(node.defects).toEqual([])
  return result!
}

describe('a call between nodes', () => {
  test('has a name that no other method has', () => {
    expect(new Set(methods.map(({ name }) => name)).size).toBe(methods.length)
  })

  test('carries a proposal and its answer unchanged', () => {
    const replies = serve('metadata.propose', { request })
    const message = inbox[0] as Extract<MetadataMessage, { type: 'peer-propose' }>
    expect(message.request).toEqual(request)
    const error = { code: 'QUORATE_UNKNOWN_TOPIC', detail: 'a' } as const
    const result = { index: 7, reply: { error, topicId: 3, firstId: 4, count: 5 } }
    message.respond({ value: result })
    expect(read(proposeMethod, jsonBytes(replies[0]))).toEqual({ value: result })
  })

  test('carries an error with its outcome', () => {
    const replies = serve('metadata.read')
    const message = inbox[0] as Extract<MetadataMessage, { type: 'peer-read' }>
    message.respond({ error: new QuorateError('QUORATE_TIMEOUT', 'x', { outcome: 'not-applied' }) })
    expect(read(readMethod, jsonBytes(replies[0]))).toMatchObject({
      error: { code: 'QUORATE_TIMEOUT', outcome: 'not-applied', detail: 'x' },
    })
  })

  test('names the members of the cluster with the metadata index that they stand for', () => {
    const outcome = read(clusterMembersMethod, jsonBytes(serve('members')[0]))
    expect(outcome).toMatchObject({ value: { index: 0, nodes: [{ nodeId: 'n1' }, {}, {}] } })
  })

  test('is answered as overload if the mailbox is full', () => {
    isFull = true
    const overloaded = [{ error: { code: 'QUORATE_OVERLOADED', outcome: 'not-applied' } }]
    expect(serve('metadata.read')).toMatchObject(overloaded)
    expect(serve('metadata.propose', { request })).toMatchObject(overloaded)
  })

  test('is refused if this version does not understand it', () => {
    const bad: [string, object][] = [
      ['what', {}],
      ['metadata.propose', {}],
      ['metadata.propose', { request: { ...request, kind: 'burn' } }],
      ['metadata.propose', { request: { ...request, more: 1 } }],
      ['describe', { topicId: 1 }],
      ['describe', { topicId: -1, partitions: 1 }],
    ]
    for (const [method, body] of bad) {
      expect(serve(method, body), method).toMatchObject([{ code: 'QUORATE_INVALID_REQUEST' }])
    }
    // However many partitions are asked for, the node looks at no more than can exist.
    expect(serve('describe', { topicId: 1, partitions: 2 ** 50 })).toEqual([{ answer: [] }])
  })
})

describe('the reply of a peer', () => {
  const named = (name: string) => methods.find((method) => method.name === name)!

  test('has an unknown outcome at worst, whatever bytes it has', () => {
    const bytes = fc.oneof(
      fc.uint8Array().map((each) => chunksOf(each)),
      fc.jsonValue().map((answer) => jsonBytes({ answer } as object)),
      fc.jsonValue().map((error) => jsonBytes({ error } as object)),
    )
    fc.assert(
      fc.property(bytes, fc.constantFrom(...methods), (payload, method) => {
        const outcome = read(method, payload)
        if ('error' in outcome) expect(outcome.error).toBeInstanceOf(QuorateError)
        else expect(outcome.value).toBeDefined()
      }),
      { numRuns: 400 },
    )
  })

  test.each([
    ['metadata.read', -1],
    ['metadata.read', '7'],
    ['metadata.propose', { index: 1 }],
    ['metadata.propose', { index: 1, reply: { error: 'x' } }],
    ['metadata.propose', { index: null, reply: {} }],
    ['status', {}],
    ['describe', {}],
  ])('to %s is not taken for an answer if it is %j', (name, answer) => {
    expect(read(named(name), jsonBytes({ answer }))).toMatchObject({
      error: { code: 'QUORATE_UNKNOWN_OUTCOME' },
    })
  })
})
