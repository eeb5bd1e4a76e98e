// Thousands of requests can wait for the same metadata read, or for replies from the other nodes. When they resume, their
// work must be spread over several turns of the event loop, so that it does not delay heartbeats.
import { expect, test } from 'vitest'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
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
