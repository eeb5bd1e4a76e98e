import type { FetchReply, WriteResult } from '@quorate/protocol'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ConnectedCaller } from '../../src/api/caller.ts'
import type { FetchCommand, WriteCommand } from '../../src/partition/interface/partition-message.ts'
import { FetchQueue } from '../../src/partition/leader/fetch-service.ts'
import { WriteQueue } from '../../src/partition/leader/write-service.ts'
import { batchOf, headerOf } from './log-builder.ts'

const shard = { topicId: 4, partition: 1 }
const leader = { node: 'n2', address: 'h:1', term: 9 }

function writeCommand(answers: WriteResult[]): WriteCommand {
  const respond = (result: WriteResult) => answers.push(result)
  return { type: 'write', header: headerOf(), batch: batchOf(), respond }
}

describe('write queue', () => {
  test('counts the bytes that wait for the next run, and nothing else', () => {
    const queue = new WriteQueue(shard)
    const { byteLength } = batchOf()
    queue.gather(writeCommand([]))
    queue.gather(writeCommand([]))
    expect(queue.gatheredBytes).toBe(2 * byteLength)
    expect(queue.takeGathered()).toHaveLength(2)
    expect(queue.gatheredBytes).toBe(0)
    expect(queue.takeGathered()).toEqual([])
  })

  test('holds writes back, in order, while too many wait for their commit', () => {
    const queue = new WriteQueue(shard)
    const writes = [0, 1, 2].map(() => writeCommand([]))
    for (const write of writes) queue.gather(write)
    for (const [at, write] of queue.takeGathered(2).entries()) queue.await(at + 1, write)
    expect([queue.takeGathered(2), queue.isHoldingBack]).toEqual([[], true])
    queue.committed(1, 0)
    expect(queue.takeGathered(2)[0]).toBe(writes[2])
    expect([queue.gatheredBytes, queue.isHoldingBack]).toEqual([0, false])
  })

  test('a write is answered when its entry commits, together with its resends', () => {
    const queue = new WriteQueue(shard)
    const answers: WriteResult[] = []
    queue.await(7, writeCommand(answers))
    queue.await(7, writeCommand(answers), 30)
    queue.await(8, writeCommand(answers), 31)
    queue.committed(6, 30)
    expect(answers).toEqual([])
    queue.committed(7, 30)
    expect(answers).toEqual([
      { ...shard, offset: 30, duplicate: false },
      { ...shard, offset: 30, duplicate: false },
    ])
    queue.committed(7, 30)
    expect(answers).toHaveLength(2)
    expect(queue.waiting).toBe(1)
  })

  test('at the end of leadership what is in the log is unknown, what is not is certain', () => {
    const queue = new WriteQueue(shard)
    const gathered: WriteResult[] = []
    const waiting: WriteResult[] = []
    queue.gather(writeCommand(gathered))
    queue.await(7, writeCommand(waiting), 30)
    queue.abandon(leader)
    expect(gathered).toEqual([
      { ...shard, error: 'QUORATE_NOT_LEADER', offset: -1, duplicate: false, leader },
    ])
    expect(waiting).toMatchObject([{ error: 'QUORATE_UNKNOWN_OUTCOME', leader }])
    queue.committed(7, 30)
    queue.abandon(undefined)
    expect([gathered.length, waiting.length]).toEqual([1, 1])
  })

  test('whatever is asked of it, every write is answered exactly once', () => {
    const action = fc.oneof(
      fc.record({ do: fc.constant('gather') }),
      fc.record({ do: fc.constant('propose') }),
      fc.record({ do: fc.constant('commit'), index: fc.integer({ min: 1, max: 12 }) }),
      fc.record({ do: fc.constant('abandon') }),
    )
    fc.assert(
      fc.property(fc.array(action, { maxLength: 40 }), (actions) => {
        const queue = new WriteQueue(shard)
        const answers: WriteResult[][] = []
        let index = 0
        for (const each of actions) {
          if (each.do === 'gather') {
            const own: WriteResult[] = []
            answers.push(own)
            queue.gather(writeCommand(own))
          } else if (each.do === 'propose') {
            for (const write of queue.takeGathered()) queue.await(++index, write, index)
          } else if (each.do === 'commit') queue.committed((each as { index: number }).index, 0)
          else queue.abandon(undefined)
        }
        queue.abandon(undefined)
        expect(answers.every((own) => own.length === 1)).toBe(true)
      }),
      { numRuns: 200 },
    )
  })
})

describe('fetch queue', () => {
  const fetchAt = (offset: number): FetchCommand => {
    const respond = (_reply: FetchReply) => {}
    return {
      type: 'fetch',
      request: { ...shard, offset, maxBytes: 1, waitMs: 1 },
      caller: new ConnectedCaller('nats', 1),
      respond,
    }
  }

  test('the deadline is the earliest of those that wait, also when a later one comes after', () => {
    const queue = new FetchQueue(() => {})
    expect(queue.deadlineMs).toBe(Number.POSITIVE_INFINITY)
    queue.wait(fetchAt(5), 300)
    queue.wait(fetchAt(5), 900)
    expect(queue.deadlineMs).toBe(300)
    expect(queue.takeExpired(299)).toEqual([])
    expect(queue.takeExpired(300)).toHaveLength(1)
    expect(queue.deadlineMs).toBe(900)
    expect(queue.takeAll()).toHaveLength(1)
    expect(queue.deadlineMs).toBe(Number.POSITIVE_INFINITY)
  })

  test('gives out what records can answer, in the order of arrival, and keeps the rest', () => {
    const queue = new FetchQueue(() => {})
    const fetches = [5, 9, 6, 7].map(fetchAt)
    for (const [at, fetch] of fetches.entries()) queue.wait(fetch, 1000 + at)
    expect(queue.takeServable(5)).toEqual([])
    expect(queue.takeServable(7)).toEqual([fetches[0], fetches[2]])
    expect(queue.size).toBe(2)
    expect(queue.deadlineMs).toBe(1001)
  })
})
