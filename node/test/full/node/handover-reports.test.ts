// What `cluster status --check` and `can-stop` answer in the moments in which a leader hands over.

import { needsAttention, statusLines } from '@quorate/cli/cluster/cluster'
import { afterEach, expect, test } from 'vitest'
import type { Pending } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

let cluster: TestCluster
afterEach(() => expect(cluster.defects).toEqual([]))

/** Asks a node both questions every millisecond until after the next election, and expects only good answers. */
function expectHealthyDuringHandover(asked: string, stopped: string): void {
  const elections = (): number =>
    cluster.names.flatMap((name) => cluster.events(name, 'raft.leader-elected')).length
  const before = elections()
  const client = cluster.client(asked)
  const statuses: Pending[] = []
  const verdicts: Pending[] = []
  const ask = (): void => {
    statuses.push(client.askJson('status', undefined))
    verdicts.push(client.askJson('can-stop', undefined, { node: stopped }))
    cluster.pass(1)
  }
  while (elections() === before) {
    expect(statuses.length, 'the number of rounds before the handover').toBeLessThan(1000)
    ask()
  }
  for (let round = 0; round < 10; round += 1) ask()
  for (const pending of statuses) {
    const status = JSON.parse(client.wait(pending).text)
    expect(needsAttention(status), statusLines(status).join('\n')).toBe(false)
  }
  for (const pending of verdicts)
    expect(JSON.parse(client.wait(pending).text)).toMatchObject({ canStop: true, groups: [] })
}

const leaderOf = (topic: string): string =>
  cluster.client('n1').call('route', topic).partitions[0].leader

test('a handover of the metadata log is not reported as a problem', () => {
  cluster = TestCluster.ready('metadata-handover', 4)
  const { metadataLeader: leaving, metadataTerm } = cluster.client('n1').call('status', undefined)
  const [asked = '', stopped = ''] = cluster.names.filter((name) => name !== leaving)
  const watcher = cluster.client(asked)
  // A leaving node keeps its metadata replica, and answers, until its partition has moved.
  watcher.create('orders', { partitions: 2, replicas: 3 })
  cluster.pass(3000)
  watcher.askJson('node-remove', undefined, { node: leaving })
  expectHealthyDuringHandover(asked, stopped)
  expect(watcher.call('status', undefined).metadataTerm).toBeGreaterThan(metadataTerm)
})

test('a handover of a long partition is not reported as a problem', () => {
  cluster = TestCluster.ready('partition-handover', 4)
  const client = cluster.client('n1')
  client.create('orders', { partitions: 1, replicas: 3 })
  // In a long log, a follower looks as if it were far behind until it has answered the new leader.
  for (let count = 0; count < 300; count += 1) client.produce('orders', 'x')
  cluster.pass(3000)
  const old = leaderOf('orders')
  const replicas = cluster.names.filter((name) => name !== old)
  client.call('move', 'orders', { partition: 0, replicas })
  expectHealthyDuringHandover('n1', replicas[1]!)
  expect(leaderOf('orders')).not.toBe(old)
})
