import {
  chunksOf,
  decodeBatch,
  decodeFetchReply,
  decodeWriteReply,
  encodeFetchRequest,
  encodeWriteRequest,
  QuorateError,
} from '@quorate/protocol'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { errorReply, jsonReply, type WireHandler } from '../../src/doors/nats/wire.ts'
import { TopicIds } from '../../src/handlers/common/topic-ids.ts'
import { limits } from '../../src/limits/limits.ts'
import type {
  FetchCommand,
  OffsetsCommand,
  PartitionMessage,
  WriteCommand,
} from '../../src/partition/interface/partition-message.ts'
import { finished } from '../../src/scheduling/steps.ts'
import { batchOf } from '../partition/log-builder.ts'
import { FakeNode, jsonBytes, TestRequest } from './fake-node.ts'

let context: FakeNode
let handle: WireHandler

beforeEach(() => {
  context = new FakeNode()
  handle = context.handle
})

afterEach(() => {
  expect(context.defects).toEqual([])
})

function ask(...args: ConstructorParameters<typeof TestRequest>): TestRequest {
  const request = new TestRequest(...args)
  handle(request)
  return request
}

function thrown(...args: ConstructorParameters<typeof TestRequest>): string | undefined {
  return ask(...args).code
}

describe('produce', () => {
  let topicId: number
  let inbox: PartitionMessage[]

  beforeEach(() => {
    topicId = context.create('orders', 3)
    inbox = []
    for (const partition of [0, 1, 2]) {
      context.leads({ topicId, partition }, 'n1')
      context.inboxes.set(`${topicId}-${partition}`, inbox)
    }
  })

  const text = (value: string) => chunksOf(new TextEncoder().encode(value))
  const produce = (headers: Record<string, string>, value = 'v') =>
    ask('produce', 'orders', {}, { headers, payload: text(value) })
  const written = () => inbox.at(-1) as WriteCommand

  test('makes one record of a request: value, key, and headers that are not ours', () => {
    const request = produce({ 'q-key': 'k', 'Q-Partition': '2', 'X-Trace': 'abc', accept: 'x' })
    const [record] = decodeBatch(written().batch)
    expect(new TextDecoder().decode(record!.value!)).toBe('v')
    expect(new TextDecoder().decode(record!.key!)).toBe('k')
    expect(record!.timestampMs).toBe(1_700_000_000_000)
    expect(record!.headers.map(({ key }) => key)).toEqual(['X-Trace', 'accept'])
    expect(written().header).toMatchObject({ producerId: -1, recordCount: 1 })
    written().respond({ topicId, partition: 2, offset: 41, duplicate: false })
    expect(request.json).toEqual({ topic: 'orders', partition: 2, offset: 41, duplicate: false })
  })

  test('the partition travels with a forwarded request, and nothing else changes', () => {
    context.inboxes.clear()
    for (const partition of [0, 1, 2]) context.leads({ topicId, partition }, 'n3', 2)
    const request = produce({ 'q-key': 'k', 'q-partition': '1', other: 'x' })
    const [{ node, request: sent }] = context.forwards as [(typeof context.forwards)[number]]
    expect([node, sent.subject, sent.payload]).toEqual(['n3', request.subject, request.payload])
    expect(sent.headers).toEqual([
      ['other', 'x'],
      ['q-key', 'k'],
      ['q-partition', '1'],
    ])

    context.forwards[0]!.done(undefined, jsonReply({ offset: 9 }))
    expect(request.json).toEqual({ offset: 9 })
  })

  test('errors of the partition reach the client with their outcome', () => {
    const unknown = produce({})
    written().respond({
      topicId,
      partition: 0,
      offset: -1,
      duplicate: false,
      error: 'QUORATE_UNKNOWN_OUTCOME',
    })
    expect(unknown.json.error).toMatchObject({ outcome: 'unknown', retriable: true })
    expect(unknown.replies[0]!.headers).toEqual({ 'q-error': 'QUORATE_UNKNOWN_OUTCOME' })
    context.full = true
    expect(produce({}).code).toBe('QUORATE_OVERLOADED')
  })

  test('a record that fits into no batch is refused before anything is sent', () => {
    const request = produce({}, 'x'.repeat(1024 * 1024))
    expect(request.code).toBe('QUORATE_RECORD_TOO_LARGE')
    expect(inbox).toEqual([])
  })
})

describe('an unknown topic', () => {
  test('is looked up after a read of everything committed, then it is unknown', () => {
    const request = ask('route', 'late')
    expect(request.replies).toEqual([])
    context.create('late')
    context.reads[0]!({ value: 1 })
    expect(request.json.topic).toBe('late')
    const other = ask('route', 'never')
    context.reads[1]!({ value: 1 })
    expect(other.json.error.message).toContain('quorate topic create never')
    const unsure = ask('route', 'never')
    context.reads[2]!({ error: new QuorateError('QUORATE_TIMEOUT') })
    expect(unsure.code).toBe('QUORATE_TIMEOUT')
  })

  test('is made on produce where the node may, and only there', () => {
    context.autoCreateTopics = true
    ask('route', 'a')
    ask('offsets', 'a', { partition: 0, at: 'latest' })
    ask('describe', 'a')
    const request = ask('route', 'a', { create: true })
    for (const read of context.reads.splice(0)) read({ value: 1 })
    expect(context.proposals).toHaveLength(1)
    expect(context.proposals[0]!.request).toMatchObject({
      kind: 'create-topic',
      name: 'a',
      partitions: limits.autoCreatePartitions,
      replicas: 3,
    })
    // Somebody else was faster: what counts is that it exists.
    context.create('a')
    context.proposals[0]!.done({ error: new QuorateError('QUORATE_TIMEOUT') })
    context.reads.at(-1)!({ value: 1 })
    expect(request.json.topic).toBe('a')
  })

  test('that could not be made is answered with the reason', () => {
    context.autoCreateTopics = true
    const request = ask('produce', 'a')
    context.reads.shift()!({ value: 1 })
    context.proposals[0]!.done({ error: new QuorateError('QUORATE_NO_LEADER', 'metadata') })
    context.reads.shift()!({ value: 1 })
    expect(request.code).toBe('QUORATE_NO_LEADER')
  })
})

describe('write and fetch', () => {
  test('results are in the order of the request, whatever order they come in', () => {
    const topicId = context.create('t', 2)
    const inbox = context.hosts({ topicId, partition: 0 })
    const item = (partition: number, id = topicId) => ({ topicId: id, partition, batch: batchOf() })
    const torn = { topicId, partition: 0, batch: chunksOf(new Uint8Array(80)) }
    context.leads({ topicId, partition: 1 }, 'n2', 4)
    const items = [item(0), item(1), torn, item(0), item(0, 99), item(0, topicId - 1)]
    context.builder.create('gone')
    const request = ask('write', undefined, {}, { payload: encodeWriteRequest(items) })
    expect(request.replies).toEqual([])
    const [first, second] = inbox as [WriteCommand, WriteCommand]
    const place = { topicId, partition: 0, duplicate: false }
    second.respond({ ...place, offset: 8 })
    second.respond({ ...place, offset: 8 })
    expect(request.replies).toEqual([])
    first.respond({ ...place, offset: 7 })
    first.respond({ ...place, offset: 7 })
    expect(request.replies).toHaveLength(1)
    const results = decodeWriteReply(request.replies[0]!.payload)
    expect(results.map(({ error, offset }) => error ?? offset)).toEqual([
      7,
      'QUORATE_NOT_LEADER',
      'QUORATE_CORRUPT_BATCH',
      8,
      'QUORATE_NOT_LEADER',
      'QUORATE_UNKNOWN_TOPIC',
    ])
    expect(results[1]!.leader).toMatchObject({ node: 'n2', term: 4 })
  })

  test('a full mailbox is told as overload, nothing applied', () => {
    const topicId = context.create('t')
    context.hosts({ topicId, partition: 0 })
    context.full = true
    const payload = encodeWriteRequest([{ topicId, partition: 0, batch: batchOf() }])
    const [result] = decodeWriteReply(ask('write', undefined, {}, { payload }).replies[0]!.payload)
    expect(result!.error).toBe('QUORATE_OVERLOADED')
    const fetch = { topicId, partition: 0, offset: 0, maxBytes: 1, waitMs: 0 }
    const reply = ask('fetch', undefined, {}, { payload: encodeFetchRequest(fetch) })
    expect(decodeFetchReply(reply.replies[0]!.payload).error).toBe('QUORATE_OVERLOADED')
  })

  test('a fetch goes to the replica here, else it is told who leads', () => {
    const topicId = context.create('t')
    const shard = { topicId, partition: 0 }
    const fetch = (id: number) => {
      const query = { topicId: id, partition: 0, offset: 3, maxBytes: 9, waitMs: 5 }
      return ask('fetch', undefined, {}, { payload: encodeFetchRequest(query) })
    }
    context.leads(shard, 'n2')
    const elsewhere = decodeFetchReply(fetch(topicId).replies[0]!.payload)
    expect(elsewhere).toMatchObject({ error: 'QUORATE_NOT_LEADER', leader: { node: 'n2' } })
    const newer = decodeFetchReply(fetch(topicId + 1).replies[0]!.payload)
    expect(newer.error).toBe('QUORATE_NOT_LEADER')
    const inbox = context.hosts(shard)
    const here = fetch(topicId)
    const { request, respond } = inbox[0] as FetchCommand
    expect(request).toMatchObject({ offset: 3, maxBytes: 9, waitMs: 5 })
    respond({ highWatermark: 4, logStartOffset: 1, batches: batchOf() })
    const reply = decodeFetchReply(here.replies[0]!.payload)
    expect(reply.batches.byteLength).toBe(batchOf().byteLength)
  })
})

describe('topics', () => {
  test('create carries what was said and answers when this node has it', () => {
    const request = ask('create', 'a', { partitions: 2, replicas: 1, retentionMs: -1 })
    const [{ request: asked, done }] = context.proposals as [(typeof context.proposals)[number]]
    expect(asked).toMatchObject({
      name: 'a',
      partitions: 2,
      replicas: 1,
      config: { retentionMs: -1 },
    })
    const { topicId } = context.builder.create('a', 2, 1).reply!
    done({ value: { index: topicId!, reply: { topicId: topicId! } } })
    expect(request.replies).toEqual([])
    context.reads[0]!({ value: 1 })
    expect(request.json).toMatchObject({ topic: 'a', topicId, partitions: 2, replicas: 1 })
  })

  test('refusals of the shard and of the way there are answered', () => {
    const exists = ask('create', 'a')
    const error = { code: 'QUORATE_TOPIC_EXISTS', detail: 'a' } as const
    context.proposals[0]!.done({ value: { index: 1, reply: { error } } })
    expect(exists.code).toBe('QUORATE_TOPIC_EXISTS')
    const lost = ask('delete', 'a')
    context.proposals[1]!.done({ error: new QuorateError('QUORATE_TIMEOUT') })
    expect(lost.json.error).toMatchObject({ code: 'QUORATE_TIMEOUT', outcome: 'unknown' })
    expect(thrown('create', 'a', { partitions: 1.5 })).toBe('QUORATE_INVALID_REQUEST')
    expect(thrown('create', 'a', { retentionMs: -2 })).toBe('QUORATE_INVALID_REQUEST')
    expect(thrown('create', '.a')).toBe('QUORATE_INVALID_TOPIC')
  })
})

describe('producer ids', () => {
  test('come out of one block, fetched once however many ask', () => {
    const asked = Array.from({ length: 3 }, () => ask('producer', undefined))
    expect(context.proposals).toHaveLength(1)
    context.proposals[0]!.done({ value: { index: 1, reply: { firstId: 11, count: 2 } } })
    expect(context.proposals).toHaveLength(2)
    context.proposals[1]!.done({ value: { index: 2, reply: { firstId: 50, count: 5 } } })
    expect(asked.map(({ json }) => json.producerId)).toEqual([11, 12, 50])
    expect(ask('producer', undefined).json).toEqual({ producerId: 51, epoch: 0 })
  })

  test('a refusal reaches everybody who waits, and the next one tries again', () => {
    const error = { code: 'QUORATE_WRONG_NODE', detail: 'n1' } as const
    const bad = [{ error }, {}, { firstId: 4, count: 0 }]
    for (const reply of bad) {
      const asked = [ask('producer', undefined), ask('producer', undefined)]
      context.proposals.pop()!.done({ value: { index: 1, reply } })
      for (const { code } of asked) expect(code).toMatch(/WRONG_NODE|INTERNAL/)
    }
    const asked = ask('producer', undefined)
    context.proposals.pop()!.done({ error: new QuorateError('QUORATE_NO_LEADER') })
    expect(asked.code).toBe('QUORATE_NO_LEADER')
    expect(context.proposals).toEqual([])
  })
})

describe('describe and status', () => {
  test('ask every node, and list those that do not answer or talk nonsense', () => {
    const topicId = context.create('t')
    const inbox = context.hosts({ topicId, partition: 0 })
    const request = ask('describe', 't')
    context.reads.shift()!({ value: 0 })
    const description = { topicId, partition: 0, node: 'n2', role: 'follower', commitIndex: 4 }
    const [two, three] = context.questions
    two!.answer({ answer: [description, { ...description, node: 'n3' }, null, 7] })
    three!.answer({ answer: 'nonsense' })
    const own = inbox[0] as Extract<PartitionMessage, { type: 'describe' }>
    own.respond({ ...description, node: 'n1', role: 'leader' } as never)
    const roles = request.json.partitionStates[0].replicas.map(
      ({ node, role }: { node: string; role: string }) => `${node} ${role}`,
    )
    expect(roles.sort()).toEqual(['n1 leader', 'n2 follower', 'n3 unreachable'])
  })

  test('a mailbox that takes nothing does not hold the answer up', () => {
    const topicId = context.create('t')
    context.hosts({ topicId, partition: 0 })
    context.full = true
    const request = ask('describe', 't')
    context.reads.shift()!({ value: 0 })
    for (const { answer } of context.questions) answer({ error: { code: 'QUORATE_TIMEOUT' } })
    expect(request.json.partitionStates[0].replicas).toHaveLength(3)
  })

  test('status shows each node as it sees itself, and who is down', () => {
    const request = ask('status', undefined)
    const [two, three, ...shards] = context.questions
    two!.answer({ answer: { ...finished(context.status()), node: 'n2', replicas: 7 } })
    three!.answer({ answer: { ...finished(context.status()), node: 'n1' } })
    expect(shards.map(({ node, question }) => `${node} ${question}`)).toEqual([
      'n2 groups',
      'n3 groups',
    ])
    for (const { answer } of shards) answer({ answer: 'nonsense' })
    expect(request.json).toMatchObject({
      answeredBy: 'n1',
      metadataLeader: 'n2',
      metadataTerm: 3,
      nodes: [
        { node: 'n1', up: true },
        { node: 'n2', up: true, replicas: 7 },
        { node: 'n3', up: false },
      ],
    })
  })
})

describe('offsets', () => {
  test('of a topic that was made again are given by a node that still knows the old one', () => {
    context.topicIds = new TopicIds('00112233445566aa', true)
    const oldId = context.topicIds.toClient(context.create('t'))
    const topicId = context.builder.machine.applied.index + 2
    const askFor = (id: number) => ask('offsets', 't', { partition: 0, at: 'latest', topicId: id })
    const request = askFor(context.topicIds.toClient(topicId))
    expect(request.replies).toEqual([])
    expect(context.reads).toHaveLength(1)
    // What it knows needs no word of the others.
    askFor(oldId)
    expect(context.reads).toHaveLength(1)
    context.builder.remove('t')
    expect(context.create('t')).toBe(topicId)
    const inbox = context.hosts({ topicId, partition: 0 })
    context.leads({ topicId, partition: 0 }, 'n1')
    context.reads.shift()!({ value: topicId })
    ;(inbox[0] as OffsetsCommand).respond({ offset: 5 })
    expect(request.json).toEqual({ partition: 0, offset: 5 })
  })

  test('asks the leader again when it was none, and tells a failed disk at once', () => {
    const topicId = context.create('t')
    const shard = { topicId, partition: 0 }
    const inbox = context.hosts(shard)
    context.leads(shard, 'n1')
    const request = ask('offsets', 't', { partition: 0, at: { timeMs: 5 } })
    ;(inbox[0] as OffsetsCommand).respond({ error: 'QUORATE_NOT_LEADER' })
    context.pass(50)
    expect((inbox[1] as OffsetsCommand).at).toEqual({ timeMs: 5 })
    ;(inbox[1] as OffsetsCommand).respond({ offset: 3, timestampMs: 9 })
    expect(request.json).toEqual({ partition: 0, offset: 3, timestampMs: 9 })
    const failed = ask('offsets', 't', { partition: 0, at: 'latest' })
    ;(inbox[2] as OffsetsCommand).respond({ error: 'QUORATE_STORAGE_FAILED' })
    expect(failed.code).toBe('QUORATE_STORAGE_FAILED')
  })
})

describe('a throw in a later turn', () => {
  test('is answered and told, and goes no further', () => {
    const request = ask('list', undefined)
    context.metadata = () => {
      throw new Error('a defect')
    }
    context.reads[0]!({ value: 0 })
    expect(request.code).toBe('QUORATE_INTERNAL')
    expect(request.json.error.outcome).toBe('unknown')
    expect(context.defects.splice(0)).toHaveLength(1)
  })

  test('an error of ours is just the answer', () => {
    const request = ask('list', undefined)
    context.reads[0]!({ error: new QuorateError('QUORATE_NO_LEADER') })
    expect(request.replies).toEqual([errorReply(new QuorateError('QUORATE_NO_LEADER'))])
  })
})

test('a body is an object of the fields that are asked for, or nothing at all', () => {
  expect(ask('leader', undefined, { topicId: 1, partition: 0 }).json).toEqual({ term: 0 })
  for (const body of ['[1]', '"x"', 'null', '{', '\u0000']) {
    expect(thrown('leader', undefined, {}, { payload: jsonBytes(body) })).toBe(
      'QUORATE_INVALID_REQUEST',
    )
  }
  for (const topicId of ['1', 1.5, -1, null, 2 ** 60, undefined]) {
    expect(thrown('leader', undefined, { topicId, partition: 0 })).toBe('QUORATE_INVALID_REQUEST')
  }
})
