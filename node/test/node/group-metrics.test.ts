import { chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { registerGroupMetrics } from '../../src/metrics/group-metrics.ts'
import { Metrics } from '../../src/observe/metrics.ts'
import type { LedGroup } from '../../src/partition/delivery/local-groups.ts'
import { FakeNode } from '../handlers/fake-node.ts'
import { TestCluster } from './cluster.ts'

const nothing = chunksOf()

test('metrics and events follow a group from its start to its removal', () => {
  const cluster = TestCluster.ready('group-metrics', 1)
  const client = cluster.client('n1')
  const ask = (subject: string, text: string) =>
    client.wait(client.ask(subject, chunksOf(Buffer.from(text))))
  const samples = () => {
    const text = cluster.node('n1').broker!.metrics.render()
    const found = text.matchAll(
      /^quorate_group_(\w+)\{group="a",topic="jobs",partition="0"\} (.+)$/gm,
    )
    return Object.fromEntries([...found].map(([, name, value]) => [name, Number(value)]))
  }
  client.create('jobs')
  for (const attempts of [2, 2, 3])
    ask('$Q.1.join.a', JSON.stringify({ topic: 'jobs', retry: { attempts } }))
  expect(cluster.events('n1', 'group.settings-changed')).toMatchObject([
    { fields: { consumerGroup: 'a', topic: 'jobs', to: expect.stringContaining('"attempts":3') } },
  ])
  expect(samples()).toMatchObject({ lag_records: 0, lag_bytes: 0, lag_seconds: 0, window_full: 0 })
  for (const value of 'abcde') client.produce('jobs', value)
  for (const body of ['+ACK', '+TERM', '-NAK {"delay":60000000000}', '+WPI']) {
    ask(client.wait(client.ask('$Q.1.next.a.jobs', nothing)).reply!, body)
  }
  cluster.pass(11_000)
  expect(samples()).toMatchObject({
    ...{
      lag_records: 3,
      lag_seconds: expect.closeTo(11, 0),
      leased_records: 1,
      waiting_records: 1,
    },
    ...{ dead_letters: 1, failures_total: 2, lost_records_total: 0 },
  })
  expect(ask('$Q.1.group-delete.a', '').text).toMatch(/GROUP_IN_USE.*plain NATS clients/)
  cluster.pass(20_000)
  expect(ask('$Q.1.group-delete.a', '').error).toBeUndefined()
  cluster.until('its samples are gone', () => Object.keys(samples()).length === 0, 100)
  expect(cluster.defects).toEqual([])
})

test('of too many partitions those most behind have samples, and an unknown age has none', () => {
  const context = new FakeNode()
  const group = { name: 'a', topicId: context.create('jobs') }
  const led = Array.from({ length: limits.groupMetricRowsMax + 1 }, (_, partition) => {
    const lag = partition + 1
    return { group, partition, concern: lag, state: () => ({ partition, lag }) } as LedGroup
  })
  const metrics = new Metrics()
  const groups = {
    ...context.groups,
    allLed: () => led,
    describeMembers: () => [{ concurrency: 1 }] as never,
  }
  registerGroupMetrics(metrics, {
    degrading: context.degrading,
    deadLetterIndexes: context.deadLetterIndexes,
    groups,
    metadata: () => context.metadata(),
    wallMs: () => 0,
  })
  const text = metrics.render()
  expect(text).toContain('\nquorate_group_omitted_partitions 1\n')
  expect(text.match(/^quorate_group_lag_records/gm)).toHaveLength(limits.groupMetricRowsMax)
  expect(text).not.toMatch(/partition="0"|^quorate_group_(?:lag_seconds|desired_members)/m)
})
