// Sends every operation of the table through the NATS adapter, to a locked node. ../access has the tests of
// each right.

import {
  ackSubject,
  type Chunks,
  chunksOf,
  emptyChunks,
  encodeFetchRequest,
  encodeSettleRequest,
  encodeTakeRequest,
  encodeTransactRequest,
  encodeWriteRequest,
  parseApiSubject,
  QuorateError,
  type Verb,
  verbTable,
} from '@quorate/protocol'
import { type JsonSchema, operationOf } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { ConnectedCaller, type DoorKind } from '../../src/api/caller.ts'
import { natsAdapter } from '../../src/doors/nats/operations.ts'
import { serveWire, type WireReply } from '../../src/doors/nats/wire.ts'
import type { NodeContext } from '../../src/handlers/common/context.ts'
import { createDispatch } from '../../src/handlers/dispatch.ts'
import { commandFor } from '../../src/metadata/metadata-request.ts'
import { FakeNode, jsonBytes, TestRequest } from './fake-node.ts'

const head = { session: 's', sequence: 1, credits: [] }
const partition = { topicId: 1, partition: 0 }
const binary: Partial<Record<Verb, Chunks>> = {
  write: encodeWriteRequest([{ ...partition, batch: chunksOf(new Uint8Array(61)) }]),
  fetch: encodeFetchRequest({ ...partition, offset: 0, maxBytes: 1, waitMs: 0 }),
  take: chunksOf(encodeTakeRequest({ ...head, received: 0, waitMs: 0 })),
  settle: chunksOf(encodeSettleRequest(head, [])),
  transact: encodeTransactRequest({ ...partition, operations: [{ kind: 'close' }] }),
}

/** Returns the smallest value that matches the schema. */
function sampleOf(schema: JsonSchema): unknown {
  const { type, properties = {}, required = [] } = schema
  if (type === 'object')
    return Object.fromEntries(required.map((name) => [name, sampleOf(properties[name]!)]))
  if (type === undefined) return schema.enum?.[0] ?? sampleOf(schema.anyOf![0]!)
  if (schema.pattern?.includes('{64}')) return 'a'.repeat(64)
  return { string: 'a'.repeat(32), integer: 1, number: 1, boolean: true, array: [] }[type]
}

/** Sends a valid request without a login to a locked node whose other services throw if anything uses them. */
function codesOf(verb: Verb, door: DoorKind = 'nats') {
  const { request, names = [] } = operationOf(verb)
  const payload = binary[verb] ?? (request.encoding ? emptyChunks : jsonBytes(sampleOf(request)))
  const subject =
    verb === 'ack'
      ? ackSubject('n1', '1-0')
      : ['$Q.1', verb, ...names.map((name) => `my-${name}`)].join('.')
  expect(parseApiSubject(subject)?.verb).toBe(verb)
  const { guard } = new FakeNode()
  guard.current.adopt({ index: 1, locked: true, users: new Map() })
  const untouchable = new Proxy({} as NodeContext, {
    get: (_target, service) => {
      if (service === 'guard') return guard
      throw new QuorateError('QUORATE_INTERNAL', `${String(service)} was used`)
    },
  })
  const replies: WireReply[] = []
  const adapter = natsAdapter(createDispatch(untouchable, { defect: () => {} }))
  const call = { subject, headers: undefined, payload, caller: new ConnectedCaller(door, 1) }
  serveWire(
    call,
    adapter,
    (reply) => replies.push(reply),
    () => {},
  )
  return replies.map(({ headers }) => headers?.['q-error'])
}

describe('authorization', () => {
  test('a locked node refuses every operation without a login before it does anything else', () => {
    for (const { verb } of verbTable) expect(codesOf(verb), verb).toEqual(['QUORATE_PERMISSION'])
  })

  test('a trusted peer is not asked for rights', () => {
    // INTERNAL shows that the request was authorized and reached a service.
    expect(codesOf('write', 'mesh')).toEqual(['QUORATE_INTERNAL'])
  })

  test('a forwarded record does not create its topic again on a locked node', () => {
    const proposalsOf = (locked: boolean) => {
      const node = new FakeNode()
      node.autoCreateTopics = true
      node.guard.current.adopt({ index: 1, locked, users: new Map() })
      node.handle(new TestRequest('produce', 'deleted', 'value', { door: 'mesh' }))
      node.reads[0]!({ value: 0 })
      return node.proposals
    }
    expect([proposalsOf(false).length, proposalsOf(true).length]).toEqual([1, 0])
  })

  test('a dead-letter queue is not read by metadata that lacks one of its sources', () => {
    const node = new FakeNode()
    const grants = [
      { right: 'group', on: '*' },
      { right: 'consume', on: 'orders' },
    ] as const
    const user = { name: 'ada', grants, credentials: [{ id: 1, verifier: tokenVerifier('ada') }] }
    node.guard.current.adopt({ index: 1, locked: true, users: new Map([['ada', user]]) })
    const send = (request: TestRequest) => {
      request.caller.login = { user: 'ada', credential: 1 }
      node.handle(request)
      return request
    }
    const next = send(new TestRequest('next', '$dlq.mail'))
    const shape = { name: 'queue', partitions: 1, replicas: 1, config: {} }
    const command = commandFor(
      { kind: 'create-topic', requestId: 'n1/queue', ...shape },
      node.metadata(),
    )
    const topicId = node.builder.apply({ ...command, name: '$dlq.mail' } as typeof command).reply!
      .topicId!
    const join = (pattern: string, sinceIndex: number) =>
      node
        .metadata()
        .state.groups.setGroup({ name: 'mail', paused: false, consumed: [{ pattern, sinceIndex }] })
    join('secrets', 1)
    node.reads[0]!({ value: 0 })
    expect(next.code).toBe('QUORATE_PERMISSION')

    join('orders', 1)
    const index = { deadLetters: { newestGroupId: () => topicId + 1 } }
    node.deadLetterIndexes.byTopicId.set(topicId, index as never)
    const payload = encodeFetchRequest({ ...partition, topicId, offset: 0, maxBytes: 1, waitMs: 0 })
    expect(send(new TestRequest('fetch', undefined, {}, { payload })).code).toBe(
      'QUORATE_OVERLOADED',
    )
  })

  test.each([
    { isForwarded: false, result: 'QUORATE_NOT_LEADER' },
    { isForwarded: true, result: 'QUORATE_PERMISSION' },
  ])(
    'a step that only nodes may take gives $result from a peer with isForwarded $isForwarded',
    ({ isForwarded, result }) => {
      const node = new FakeNode()
      const body = {
        topicId: node.create('orders'),
        partition: 0,
        operations: [{ kind: 'close' }],
      } as const
      const { caller } = new TestRequest('transact', undefined, {}, { door: 'mesh' })
      const seen: unknown[] = []
      createDispatch(node, { defect: () => {} })({
        verb: 'transact',
        topic: '',
        group: '',
        body,
        caller,
        isForwarded,
        deadlineMs: 1000,
        hasShortTimeout: false,
        respond: ({ results }) => seen.push(...results),
        fail: (error) => seen.push(error),
      })
      expect(seen).toMatchObject([{ error: result }])
    },
  )
})
