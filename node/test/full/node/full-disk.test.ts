// Nodes whose disks are full in a cluster of three: who leads, which sends are accepted, and how an operator makes room.
import { afterEach, expect, test } from 'vitest'
import type { TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

const reserveBytes = 2 ** 26
const storage = { walFileBytes: 2 ** 20, walBatchBytesMax: 2 ** 18, diskReserveBytes: reserveBytes }
const partitions = [0, 1, 2]

let cluster: TestCluster
let client: TestClient
let topicId: number

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

function start(seed: string): void {
  cluster = new TestCluster(seed, 3)
  for (const name of cluster.names) cluster.start(name, { storage })
  cluster.untilReady()
  client = cluster.client('n1')
  topicId = client.create('orders', { partitions: 3 })
  cluster.pass(1000)
}

function leave(name: string, freeBytes: number): void {
  const { disk } = cluster.node(name)
  disk.capacityBytes = disk.usedBytes() + freeBytes
}

const leaderOf = (partition: number): string =>
  client.call('leader', undefined, { topicId, partition }).leader.node
const status = () => client.call('status', undefined)
const elections = (name: string) => cluster.events(name, 'raft.leader-elected').length

/** Writes to each partition at its leader, and returns the errors. */
function refusals(): unknown[] {
  return partitions.flatMap((partition) => {
    const [result] = cluster
      .client(leaderOf(partition))
      .write({ topicId, partition, values: ['a'] })
    return 'error' in result! ? [result.error] : []
  })
}

// Guarantee 20.
test('a node at its reserve hands over all that it leads, and takes nothing back until it has room', () => {
  start('at-reserve')
  const full: string = status().metadataLeader
  const before = partitions.map(leaderOf)
  expect(before).toContain(full)
  leave(full, reserveBytes / 2)
  cluster.pass(2000)
  expect([status().metadataLeader, ...partitions.map(leaderOf)]).not.toContain(full)
  expect(refusals()).toEqual([])
  expect(status().nodes).toContainEqual(
    expect.objectContaining({ node: full, refusing: 'QUORATE_DISK_FULL', leaders: 0 }),
  )
  const elected = elections(full)
  cluster.pass(35_000)
  expect(elections(full)).toBe(elected)
  leave(full, 2 * reserveBytes)
  cluster.pass(7000)
  expect(partitions.map(leaderOf)).toEqual(before)
})

test('a node without a single free byte hands over too', () => {
  start('no-byte')
  const full = leaderOf(0)
  leave(full, 0)
  cluster.node(full).disk.rewritten = /hard|wal/
  cluster.client(full).askWrite([{ topicId, partition: 0, values: ['stuck'] }])
  cluster.pass(2000)
  client = cluster.client(cluster.names.find((name) => name !== full)!)
  expect(partitions.map(leaderOf)).not.toContain(full)
  expect(refusals()).toEqual([])
})

test('once most disks are full, sends are refused, leaders stay, and a topic can still be deleted', () => {
  start('all-full')
  const refused = partitions.map(() => 'QUORATE_DISK_FULL')
  leave('n1', reserveBytes / 2)
  leave('n2', reserveBytes / 2)
  cluster.pass(2000)
  // The leader has room, but accepts records only for its own partition, so that it spares the others' reserves.
  expect([partitions.map(leaderOf), refusals()]).toEqual([['n3', 'n3', 'n3'], refused.slice(1)])
  leave('n3', reserveBytes / 2)
  const elected = cluster.names.map(elections)
  cluster.pass(12_000)
  expect([cluster.names.map(elections), refusals()]).toEqual([elected, refused])
  expect(cluster.names.filter((name) => cluster.isReady(name))).toEqual(cluster.names)
  client.call('delete', 'orders')
  cluster.pass(2000)
  expect(status().nodes).toMatchObject([{ replicas: 0 }, { replicas: 0 }, { replicas: 0 }])
})
