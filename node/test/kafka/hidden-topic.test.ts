// The topic `$kafka` does not exist for clients, but operators see and move its replicas.

import { expect, test } from 'vitest'
import { Login } from '../access/rights-rig.ts'
import { MixedRig } from './mixed-rig.ts'

test('no client can reach $kafka by its name, a pattern or its id', () => {
  const rig = new MixedRig()
  rig.coordinator()
  const client = rig.native()
  // A topic's id is the index of the entry that created it, so the id of `$kafka` lies between these two.
  const nextId = client.create('next')
  expect(nextId).toBeGreaterThan(rig.topicId + 1)
  for (let topicId = rig.topicId + 1; topicId < nextId; topicId += 1) {
    const error = 'QUORATE_UNKNOWN_TOPIC'
    expect(client.fetch(topicId, 0, 0)).toMatchObject({ error })
    expect(client.write({ topicId, partition: 0, values: ['x'] })).toMatchObject([{ error }])
    expect(new Login('', 'n1', client).transact(topicId, { kind: 'close' })).toEqual([error])
    expect(client.call('leader', undefined, { topicId, partition: 0 }).leader).toBeUndefined()
  }
  for (const verb of ['route', 'describe', 'produce', 'read', 'create', 'alter', 'delete'] as const)
    expect(client.call(verb, '$kafka').error.code, verb).toBe('QUORATE_INVALID_TOPIC')
  for (const verb of ['partitions', 'rates', 'schedule-list'] as const)
    expect(client.call(verb, undefined, { topic: '$kafka' }).error, verb).toBeDefined()
  expect(rig.call('join', 'g', { topic: '$kafka' }).error.code).toBe('QUORATE_INVALID_TOPIC')

  const lists = (['list', 'usage', 'partitions'] as const).map((verb) =>
    client.call(verb, undefined),
  )
  const joins = ['*', '>'].map((topic) => rig.call('join', 'g', { topic }))
  for (const reply of [...lists, ...joins, rig.kafka().request('Metadata', { topics: null })]) {
    expect(JSON.stringify(reply)).toContain('orders')
    expect(JSON.stringify(reply)).not.toContain('$kafka')
  }
  expect(client.call('status', undefined).topics).toBe(2)
})

test('$kafka grows and shrinks with the cluster, can be moved, and is reported when it is at risk', () => {
  const rig = new MixedRig()
  const { cluster } = rig
  const client = rig.native()
  const ofKafka = expect.objectContaining({ topic: '$kafka' })
  const settle = () =>
    cluster.until(
      'the moves have ended',
      () => {
        cluster.pass(6000)
        const { movesCount, leaving } = client.call('status', undefined)
        return movesCount + leaving.length === 0
      },
      60_000,
    )
  rig.commit('g', [4, 5])
  expect(client.call('can-stop', undefined, { node: 'n1' }).groups).toContainEqual(ofKafka)
  for (const node of ['n2', 'n3']) {
    cluster.join('node-add', node, client)
    settle()
  }
  expect(client.call('can-stop', undefined, { node: 'n1' }).groups).not.toContainEqual(ofKafka)
  expect(
    client.call('move', '$kafka', { partition: 0, replicas: ['n2', 'n3', 'n1'] }).from,
  ).toEqual(['n1', 'n2', 'n3'])

  cluster.crash('n3')
  cluster.pass(6000)
  expect(client.call('status', undefined).underReplicated).toContainEqual(ofKafka)
  cluster.crash('n2')
  cluster.pass(3000)
  expect(rig.diagnose('$kafka').verdict).toBe('replication-slow')
  expect(rig.diagnose('g').cause).toContain('$kafka')

  for (const node of ['n2', 'n3']) cluster.start(node)
  cluster.untilReady()
  for (const node of ['n3', 'n2']) {
    expect(client.call('node-remove', undefined, { node })).toEqual({ node })
    settle()
    cluster.crash(node)
  }
  expect(rig.committed('g')).toEqual([4, 5])
})
