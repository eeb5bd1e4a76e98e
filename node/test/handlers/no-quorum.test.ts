// What a stock client hears while too few nodes are reachable: it gives up after 0.5 s by default.

import { defaultLimits } from '@quorate/client/testing'
import { beforeEach, describe, expect, test } from 'vitest'
import type { WireHandler } from '../../src/doors/nats/wire.ts'
import { limits } from '../../src/limits/limits.ts'
import { FakeNode, TestRequest } from './fake-node.ts'

const shortestTimeoutMs = 500

describe('without a quorum', () => {
  let context: FakeNode
  let handle: WireHandler

  beforeEach(() => {
    context = new FakeNode()
    context.create('orders')
    handle = context.handle
    for (const node of ['n2', 'n3']) context.down.add(node)
  })

  const reason = 'there is no quorum: n2, n3 cannot be reached from n1, which may itself be cut off'

  function ask(
    verb: 'produce' | 'create' | 'list' | 'offsets',
    hasShortTimeout = true,
  ): TestRequest {
    const topic = verb === 'list' ? undefined : verb === 'create' ? 'new' : 'orders'
    const body = verb === 'offsets' ? { partition: 0, at: 'latest' } : {}
    const request = new TestRequest(verb, topic, body)
    handle(Object.assign(request, { hasShortTimeout }))
    return request
  }

  test('a stock client hears before it gives up that a record was not applied', () => {
    const request = ask('produce')
    context.pass(limits.noQuorumAnswerMs - 100)
    expect(request.json.error).toMatchObject({
      code: 'QUORATE_NO_LEADER',
      outcome: 'not-applied',
      message: expect.stringContaining(reason),
    })
  })

  test.each(['create', 'list'] as const)('%s names the nodes that are missing', (verb) => {
    const request = ask(verb)
    context.pass(limits.noQuorumAnswerMs - 100)
    expect(request.replies).toEqual([])
    context.pass(shortestTimeoutMs - limits.noQuorumAnswerMs)
    expect(request.json.error).toMatchObject({
      code: 'QUORATE_TIMEOUT',
      outcome: 'unknown',
      message: expect.stringContaining(reason),
    })
  })

  test('quorate’s own client hears the reason within each attempt that it repeats', () => {
    const [offsets, list, create] = [
      ask('offsets', false),
      ask('list', false),
      ask('create', false),
    ]
    const answerMs = limits.noQuorumOwnAnswerMs
    expect(answerMs).toBeLessThan(
      Math.min(defaultLimits.routeAttemptMs, defaultLimits.callAttemptMs),
    )
    context.pass(answerMs - 1)
    const message = expect.stringContaining(reason)
    expect(offsets.json.error).toMatchObject({ code: 'QUORATE_NO_LEADER', message })
    context.pass(1)
    expect(list.json.error).toMatchObject({ code: 'QUORATE_TIMEOUT', message })
    expect(create.replies).toEqual([])
  })

  test('quorate’s own client waits on, and so does everybody while there is a quorum', () => {
    const patient = ask('produce', false)
    context.down.delete('n3')
    const early = ask('produce')
    context.pass(shortestTimeoutMs)
    expect([patient.replies, early.replies]).toEqual([[], []])
    context.pass(limits.plainRequestTimeoutMs)
    expect([patient.replies.length, early.replies.length]).toEqual([1, 1])
  })

  test.each(['produce', 'list', 'create'] as const)(
    '%s is answered when the quorum goes while it waits',
    (verb) => {
      context.down.clear()
      const request = ask(verb)
      context.pass(limits.noQuorumAnswerMs)
      expect(request.replies).toEqual([])
      for (const node of ['n2', 'n3']) context.down.add(node)
      context.pass(limits.noQuorumAnswerMs)
      const message = expect.stringContaining(reason)
      expect(request.json.error).toMatchObject({
        code: 'QUORATE_TIMEOUT',
        outcome: 'unknown',
        message,
      })
      expect(request.replies).toHaveLength(1)
    },
  )

  test('a request that is refused at once is not looked at again', () => {
    context.down.clear()
    const request = new TestRequest('offsets', 'orders', { partition: 'none' })
    handle(Object.assign(request, { hasShortTimeout: true }))
    expect(request.code).toBe('QUORATE_INVALID_REQUEST')
    context.pass(limits.noQuorumAnswerMs)
    expect(context.later).toEqual([])
  })
})
