// Asking back at the door of a node, with members and senders that say exactly what the test wants.
import {
  apiSubject,
  type ChecksRequest,
  decodeChecksReply,
  decodeTransactReply,
  encodeTransactRequest,
  type TransactOperation,
  transactionId,
} from '@quorate/protocol'
import { expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { half, hold } from '../partition/held-rig.ts'
import type { Pending } from './client.ts'
import { checkedCluster } from './per-test.ts'

function withOrders() {
  const cluster = checkedCluster('checks', 1)
  const client = cluster.client('n1')
  const topicId = client.create('orders', { partitions: 2 })
  cluster.pass(4000)
  let count = 0
  const newId = () =>
    transactionId(Number(client.call('clock', undefined)['nowMs']) + 60_000, () => ++count)
  const transact = (partition: number, ...operations: TransactOperation[]) => {
    const request = encodeTransactRequest({ topicId, partition, operations })
    return decodeTransactReply(client.wait(client.ask(apiSubject('transact'), request)).payload)
      .results
  }
  const poll = (member: string, more: Partial<ChecksRequest> = {}) =>
    client.askJson('checks', undefined, {
      producerGroup: 'shop',
      member,
      sequence: ++count,
      left: [],
      answers: [],
      goodbye: false,
      ...more,
    })
  const asked = (pending: Pending) => decodeChecksReply(client.wait(pending).payload)!.checks
  const decide = (id: string, decision: string) =>
    client.wait(client.askJson('txn-decide', undefined, { id, decision })).text
  const listed = () => client.call('txn-list', undefined)['transactions']
  const metrics = () => cluster.node('n1').broker!.metrics.render()
  return { cluster, client, topicId, newId, transact, poll, asked, decide, listed, metrics }
}

test('a person decides all partitions of an id, as the first of them was decided', () => {
  const { topicId, newId, transact, decide, listed } = withOrders()
  const [whole, begun, lacking, records] = [newId(), newId(), newId(), newId()]
  for (const partition of [0, 1])
    transact(partition, half(whole, 'a'), half(begun, 'b'), {
      ...half(lacking, 'c'),
      parts: 1 + partition,
    })
  transact(
    1,
    { kind: 'release', id: begun },
    { ...hold(records, 'd'), home: { topicId, partition: 0 } },
  )
  expect(decide(whole, 'commit')).toBe('{"decision":"commit"}')
  expect(decide(begun, 'rollback')).toBe('{"decision":"commit"}')
  expect(decide(lacking, 'commit')).toContain('not all of its records')
  expect(decide(lacking, 'rollback')).toBe('{"decision":"rollback"}')
  expect(decide(records, 'rollback')).toContain('ends by itself')
  expect(listed()).toMatchObject([{ id: records, kind: 'records', partition: 1 }])
})

test('a check that has left is counted also after a loss of power', () => {
  const { cluster, newId, transact, poll, asked } = withOrders()
  transact(0, half(newId(), 'a'))
  poll('s', { goodbye: true })
  expect(asked(poll('other'))).toMatchObject([{ attempt: 1 }])
  cluster.crash('n1', 'power')
  cluster.start('n1')
  cluster.untilReady()
  cluster.pass(2000)
  expect(cluster.client('n1').call('txn-list', undefined)).toMatchObject({
    transactions: [{ checks: 1 }],
  })
})

test('a stored check does not leave after the decision, nor to others when the sender is back', () => {
  const { client, newId, transact, poll, asked, listed } = withOrders()
  const [decided, running] = [newId(), newId()]
  poll('s', { goodbye: true })
  asked(poll('other'))
  transact(0, half(decided, 'a'))
  client.call('txn-check', undefined, { id: decided })
  transact(0, { kind: 'drop', id: decided })
  expect(asked(poll('other'))).toEqual([])
  transact(0, half(running, 'b'))
  client.call('txn-check', undefined, { id: running })
  expect(asked(poll('s'))).toEqual([])
  expect(asked(poll('other'))).toEqual([])
  expect(listed()).toMatchObject([{ id: running, checks: 1 }])
})

test('events and metrics follow it; late polls and other producer groups change nothing', () => {
  const { cluster, client, newId, transact, poll, asked, metrics } = withOrders()
  const id = newId()
  transact(0, half(id, 'a'))
  cluster.pass(limits.checkAbsenceMs + 2000)
  expect(metrics()).toContain('\nquorate_half_messages_unanswered 1\n')
  expect(cluster.events('n1', 'transaction.unanswered')).toMatchObject([
    { fields: { id, topic: 'orders' } },
  ])
  poll('s', { goodbye: true })
  poll('s', { sequence: 0 })
  const { shard, attempt } = asked(poll('other'))[0]!
  poll('stranger', { producerGroup: 'mail', answers: [{ shard, id, attempt, decision: 'commit' }] })
  const nonsense = poll('other', { answers: [{ shard, id, attempt, decision: 'yes' as never }] })
  expect(client.wait(nonsense).text).toContain('answers.0.decision')
  expect(asked(poll('other', { answers: [{ shard, id, attempt, decision: 'rollback' }] }))).toEqual(
    [],
  )
  expect(metrics()).toContain('\nquorate_half_messages_unanswered 0\n')
  expect(metrics()).toContain('\nquorate_half_messages_answered_total{decision="rollback"} 1\n')
  expect(transact(0, { kind: 'release', id })).toEqual(['aborted'])
  expect(cluster.events('n1', 'transaction.commit-after-rollback')).toHaveLength(1)
})
