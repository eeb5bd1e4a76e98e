import { apiSubject, chunksOf } from '@quorate/protocol'
import { afterEach, expect, test, vi } from 'vitest'
import { FloorService } from '../../src/partition/leader/floor-service.ts'
import { floor } from '../../src/partition/parts/floor.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { jsonBytes } from '../handlers/fake-node.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'

let rig: RightsRig
let topicId: number
afterEach(() => expect(rig.cluster.defects).toEqual([]))

/** Creates the topic `orders` with ten records, of which a segment holds four. */
function start(nodes: number): TopicsClient {
  rig = new RightsRig(nodes, { kafka: true })
  topicId = rig.create('orders', { segmentBytes: 16_384, retentionMs: -1 })
  produce(10)
  return new TopicsClient(rig.cluster, rig.leaderOf('orders'))
}

function produce(count: number): void {
  for (let left = count; left > 0; left--) rig.owner.client.produce('orders', 'x'.repeat(5000))
}

function replicas(): {
  startOffset: number
  logStart: number
  lastIndex: number
  sizeBytes: number
}[] {
  return rig.cluster.client('n1').call('describe', 'orders').partitionStates[0].replicas
}

test('no read by position returns a deleted record', () => {
  const client = start(1)
  for (const offset of [11, -2])
    expect(errorIn(client.deleteRecords('orders', offset))).toBe('OFFSET_OUT_OF_RANGE')
  expect(errorIn(client.deleteRecords('orders', 1, 1))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  expect([3, 1].map((offset) => client.deleteRecords('orders', offset).lowWatermark)).toEqual([
    3, 3,
  ])
  expect([2, 3].map((offset) => errorIn(client.fetchAt({ topic: 'orders' }, offset)))).toEqual([
    'OFFSET_OUT_OF_RANGE',
    'NONE',
  ])
  for (const timestamp of [-2, 0]) expect(client.offsetAt('orders', timestamp).offset).toBe(3)
  const { owner } = rig
  expect(owner.client.fetch(topicId, 0, 2)).toMatchObject({
    error: 'QUORATE_OFFSET_OUT_OF_RANGE',
    logStartOffset: 3,
  })
  expect(owner.call('offsets.orders', { partition: 0, at: { timeMs: 0 } }).offset).toBe(3)
  expect(owner.call('read.orders').records).toHaveLength(7)
  expect(owner.code('trace.orders', { partition: 0, offset: 2 })).toBe(
    'QUORATE_OFFSET_OUT_OF_RANGE',
  )
  const session = rig.session(rig.join('late', 'orders'))
  session.renew(owner)
  expect(session.take(owner)).toMatchObject([{ record: { offset: 3 } }])
})

test.each(['keep', 'expire'])(
  'with unsettled=%s, deleted records stay until a native group has settled them',
  (unsettled) => {
    const client = start(1)
    client.alter('orders', 'set', { unsettled })
    rig.join('billing', 'orders')
    const acknowledge = () =>
      rig.owner.send(rig.owner.ask('next.billing.orders').reply!, jsonBytes('+ACK')).error
    acknowledge()
    expect(client.deleteRecords('orders', -1).lowWatermark).toBe(10)
    rig.cluster.pass(30_000)
    expect(replicas()[0]!.sizeBytes).toBeGreaterThan(50_000)
    for (let left = 9; left > 0; left--) expect(acknowledge()).toBeUndefined()
    rig.cluster.pass(30_000)
    expect(replicas()[0]!.sizeBytes).toBeLessThan(5000)
  },
)

test('delayed records outlive the deletion of all records, and are not copied again and again', () => {
  const client = start(1)
  const native = rig.owner.client
  native.wait(
    native.ask(apiSubject('send', 'orders'), chunksOf(new Uint8Array(20_000)), {
      'q-delay': '90s',
    }),
  )
  client.deleteRecords('orders', -1)
  rig.cluster.pass(40_000)
  const [settled] = replicas()
  expect(settled!.logStart).toBeGreaterThan(10)
  rig.cluster.pass(40_000)
  expect(replicas()).toEqual([settled])
  rig.cluster.pass(20_000)
  expect(rig.endOf('orders')).toBe(11)
})

test('a deletion survives checkpoints, a snapshot and a power failure', () => {
  const client = start(3)
  const { cluster } = rig
  const away = rig.leaderOf('orders') === 'n3' ? 'n2' : 'n3'
  expect(errorIn(new TopicsClient(cluster, away).deleteRecords('orders', 1))).toBe(
    'NOT_LEADER_OR_FOLLOWER',
  )
  cluster.crash(away)
  produce(10)
  expect(client.deleteRecords('orders', 18).lowWatermark).toBe(18)
  produce(10)
  cluster.pass(15_000)
  // After a clean stop, the others start from checkpoints and have no old entries in memory.
  for (const name of cluster.names) if (name !== away) cluster.stop(name)
  for (const name of cluster.names) cluster.start(name)
  cluster.until(
    'a snapshot is installed',
    () => cluster.events(away, 'snapshot.installed').length > 0,
  )
  for (const name of cluster.names) cluster.crash(name, 'power')
  for (const name of cluster.names) cluster.start(name)
  cluster.pass(5000)
  expect(replicas().map(({ startOffset }) => startOffset)).toEqual([18, 18, 18])
})

test('a leader that is cut off neither confirms a deletion nor calls its offset out of range', () => {
  for (const offset of [5, 11]) {
    const client = start(3)
    const leader = rig.leaderOf('orders')
    for (const name of rig.cluster.names) if (name !== leader) rig.cluster.network.cut(leader, name)
    expect(errorIn(client.deleteRecords('orders', offset))).toBe('REQUEST_TIMED_OUT')
  }
})

test('a deletion that its leader has logged but not committed has an unknown outcome, and hides nothing', () => {
  const client = start(3)
  const { cluster } = rig
  const leader = rig.leaderOf('orders')
  const others = cluster.names.filter((name) => name !== leader)
  const reader = new TopicsClient(cluster, leader)
  const { propose } = FloorService.prototype
  const proposing = vi.spyOn(FloorService.prototype, 'propose').mockImplementationOnce(function (
    this: FloorService,
    ...draft
  ) {
    for (const name of others) cluster.network.cut(leader, name)
    propose.apply(this, draft)
  })
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 5 }] }]
  const pending = client.ask('DeleteRecords', { topics, timeoutMs: 0 })
  cluster.until('the floor is proposed', () => proposing.mock.calls.length > 0)
  expect(proposing.mock.calls[0]![1].part(floor).offset).toBe(5)
  expect(errorIn(reader.fetchAt({ topic: 'orders' }, 0))).toBe('NONE')
  expect(errorIn(client.wait(pending, 2000))).toBe('REQUEST_TIMED_OUT')
  cluster.pass(2000)
  const starts = others.map((name) => new TopicsClient(cluster, name).offsetAt('orders', -2).offset)
  expect(starts.sort()).toEqual([-1, 0])
})
