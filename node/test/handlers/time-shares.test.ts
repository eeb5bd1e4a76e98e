// One event can end the waits of thousands of requests. What they do next must count towards their user's share of time.
import { expect, test } from 'vitest'
import { TimeShares } from '../../src/access/time-shares.ts'
import { FakeNode, TestRequest } from './fake-node.ts'

test.each(['list', 'diagnose'] as const)(
  'requests to %s whose waits end together are answered over several turns',
  (verb) => {
    const node = new FakeNode()
    node.create('orders')
    const requests = Array.from({ length: 100 }, () => new TestRequest(verb, undefined))
    const answered = () => requests.filter(({ replies }) => replies.length > 0).length
    // On this clock, each reply takes one millisecond.
    node.shares = new TimeShares({ monotonicMs: answered, nextTurn: (run) => node.after(1, run) })
    for (const request of requests) node.handle(request)

    for (const endRead of node.reads) endRead({ value: 1 })
    node.pass(0)
    // Only `diagnose` also waits for the other nodes.
    expect(node.questions).toHaveLength(verb === 'diagnose' ? 200 : 0)
    for (const { answer } of node.questions) answer({ error: { code: 'QUORATE_SHUTTING_DOWN' } })
    expect(answered()).toBe(10)
    node.pass(1)
    expect(answered()).toBe(20)
    node.pass(8)
    expect(requests.map(({ code }) => code)).toEqual(Array(100).fill(undefined))
  },
)
