import { emptyChunks, type ProduceReply, QuorateError } from '@quorate/protocol'
import { beforeEach, describe, expect, test } from 'vitest'
import type { DoorKind } from '../../src/api/caller.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import type { ApiRequest } from '../../src/api/request.ts'
import { errorReply, jsonReply } from '../../src/doors/nats/wire.ts'
import { atLeader, type LocalOutcome } from '../../src/handlers/common/leaders.ts'
import { limits } from '../../src/limits/limits.ts'
import { runTask } from '../../src/scheduling/task.ts'
import { FakeNode } from './fake-node.ts'

describe('at the leader', () => {
  let context: FakeNode
  let shard: { topicId: number; partition: number }
  let seen: string[]
  let local: ((outcome: LocalOutcome<ProduceReply>) => void)[]

  beforeEach(() => {
    context = new FakeNode()
    shard = { topicId: context.create('t'), partition: 0 }
    seen = []
    local = []
  })

  const produced = { topic: 't', partition: 0, offset: 7, duplicate: false }

  function go(door: DoorKind = 'nats', deadlineMs?: number): void {
    const request: ApiRequest<'produce'> = {
      verb: 'produce',
      topic: 't',
      group: '',
      body: { key: undefined, partition: 0, headers: [], value: emptyChunks },
      caller: new ConnectedCaller(door, 1),
      isForwarded: door === 'mesh',
      deadlineMs,
      hasShortTimeout: false,
      abort: (error) => request.fail(error as QuorateError),
      respond: ({ offset }) => seen.push(`answered ${offset}`),
      fail: ({ code, outcome }) => seen.push(`failed ${code} ${outcome}`),
    }
    const task = atLeader(context, request, shard, (_partition, done) => local.push(done))
    runTask({ host: context, deadlineMs, failed: request.abort }, task, request.respond)
  }

  test('a request is served here when this node leads', () => {
    context.hosts(shard)
    context.leads(shard, 'n1')
    go()
    local[0]!({ value: produced })
    expect(seen).toEqual(['answered 7'])
  })

  test('a refusal here is tried again until the leader is found', () => {
    context.hosts(shard)
    context.leads(shard, 'n1')
    go()
    local[0]!({ retry: 'QUORATE_NOT_LEADER' })
    context.leads(shard, 'n2', 2)
    context.pass(50)
    context.forwards[0]!.done(undefined, jsonReply(produced))
    expect(seen).toEqual(['answered 7'])
  })

  test('what failed here for another reason is not tried again', () => {
    context.hosts(shard)
    context.leads(shard, 'n1')
    go()
    local[0]!({ error: new QuorateError('QUORATE_STORAGE_FAILED') })
    context.pass(10_000)
    expect(seen).toEqual(['failed QUORATE_STORAGE_FAILED unknown'])
  })

  test('without a leader it waits, and fails for certain when its time is over', () => {
    go()
    context.pass(limits.plainRequestTimeoutMs)
    expect(seen).toEqual(['failed QUORATE_NO_LEADER not-applied'])
    expect(context.later).toEqual([])
  })

  test('what one node said of itself is not the answer to a client', () => {
    context.leads(shard, 'n2')
    go('nats', 40)
    context.forwards[0]!.done(new QuorateError('QUORATE_CONNECTION_FAILED'), undefined)
    context.hosts(shard)
    context.leads(shard, 'n1', 2)
    go('nats', 40)
    local[0]!({ retry: 'QUORATE_NOT_LEADER' })
    const noLeader = 'failed QUORATE_NO_LEADER not-applied'
    expect(seen).toEqual([noLeader, noLeader])
  })

  test('a deadline of the asker is kept', () => {
    go('nats', 200)
    context.pass(200)
    expect(seen).toEqual(['failed QUORATE_NO_LEADER not-applied'])
    context.leads(shard, 'n2')
    go('nats', context.nowMs + 321)
    expect(context.forwards[0]!.timeoutMs).toBe(321)
  })

  test('only refusals that are certain not to have applied are tried again elsewhere', () => {
    context.leads(shard, 'n2')
    const again: [QuorateError | undefined, ReturnType<typeof jsonReply> | undefined][] = [
      [new QuorateError('QUORATE_CONNECTION_FAILED'), undefined],
      [new QuorateError('QUORATE_OVERLOADED'), undefined],
      [undefined, errorReply(new QuorateError('QUORATE_NOT_LEADER'))],
      [undefined, errorReply(new QuorateError('QUORATE_NO_LEADER'))],
      [undefined, errorReply(new QuorateError('QUORATE_SHUTTING_DOWN'))],
    ]
    go()
    for (const [error, reply] of again) {
      context.forwards.at(-1)!.done(error, reply)
      context.pass(50)
    }
    expect(context.forwards).toHaveLength(6)
    expect(seen).toEqual([])
    context.forwards.at(-1)!.done(new QuorateError('QUORATE_UNKNOWN_OUTCOME'), undefined)
    context.pass(10_000)
    expect(seen).toEqual(['failed QUORATE_UNKNOWN_OUTCOME unknown'])
    expect(context.forwards).toHaveLength(6)
  })

  test('what can never succeed is not tried again', () => {
    context.leads(shard, 'n2')
    go()
    context.forwards[0]!.done(new QuorateError('QUORATE_PAYLOAD_TOO_LARGE'), undefined)
    expect(seen).toEqual(['failed QUORATE_PAYLOAD_TOO_LARGE not-applied'])
  })

  test('any other answer of the leader is passed on as it is', () => {
    context.leads(shard, 'n2')
    go()
    context.forwards[0]!.done(undefined, errorReply(new QuorateError('QUORATE_UNKNOWN_OUTCOME')))
    expect(seen).toEqual(['failed QUORATE_UNKNOWN_OUTCOME unknown'])
  })

  test('a request of a peer is never forwarded again, nor kept', () => {
    context.leads(shard, 'n2')
    go('mesh')
    expect(seen).toEqual(['failed QUORATE_NOT_LEADER not-applied'])
    expect(context.forwards).toEqual([])
    context.leads(shard, 'n1', 2)
    context.hosts(shard)
    go('mesh')
    local[0]!({ retry: 'QUORATE_NOT_LEADER' })
    expect(seen).toHaveLength(2)
  })

  test('a topic that is deleted while a request waits ends it', () => {
    go()
    context.builder.remove('t')
    context.pass(50)
    expect(seen).toEqual(['failed QUORATE_UNKNOWN_TOPIC not-applied'])
  })
})
