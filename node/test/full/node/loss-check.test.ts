// What every client is told when it replaces or gives up a node whose disk may have the only copy of records.
import { expect, test } from 'vitest'
import { RestoredScene } from '../../../../backup/test/restored-scene.ts'
import { sizeLevel } from '../../../src/limits/level.ts'
import { TestCluster } from '../../node/cluster.ts'

const incarnation = 'a'.repeat(16)
const atRisk = { code: 'QUORATE_DATA_AT_RISK' }

/** Creates the topic with one partition on these nodes. */
function place(cluster: TestCluster, topic: string, replicas: readonly string[]): void {
  const client = cluster.client('n1')
  client.create(topic, { partitions: 1, replicas: replicas.length })
  client.call('move', topic, { partition: 0, replicas })
  cluster.until('the move has ended', () => client.call('status', undefined).movesCount === 0)
}

function lose(cluster: TestCluster, ...nodes: string[]): void {
  for (const node of nodes) cluster.crash(node)
  cluster.pass(3000)
}

test('replaceNode is refused with force: false, and warns without it', () =>
  RestoredScene.run(5, async ({ cluster, client: { admin }, warnings }: RestoredScene) => {
    place(cluster, 'orders', ['n1', 'n2', 'n3'])
    const request = { node: 'n3', incarnation }
    const checked = () => admin.replaceNode({ ...request, force: false })
    await expect(checked()).rejects.toMatchObject({ code: 'QUORATE_NODE_ALIVE' })
    lose(cluster, 'n2', 'n3')
    await expect(checked()).rejects.toMatchObject({
      ...atRisk,
      detail: expect.stringMatching(/^orders\/0 would have no quorum/),
    })
    const logged = () =>
      cluster.names.flatMap((name) => cluster.events(name, 'cluster.data-at-risk'))
    expect(logged()).toEqual([])

    const { warning, members } = await admin.replaceNode(request)
    expect(members[2]).toMatchObject({ id: 'n3', incarnation })
    expect(warning).toMatch(
      /^n3 was replaced, but orders\/0 would have no quorum .*: n2, n3\. Keep/,
    )
    expect(warnings.filter((text) => text.startsWith(atRisk.code))).toEqual([
      `${atRisk.code}: ${warning}`,
    ])
    expect(logged()).toMatchObject([{ fields: { operation: 'node-replace', reason: warning } }])
    // A repetition after a lost reply succeeds.
    expect(await checked()).not.toHaveProperty('warning')
  }))

test('force: false fails in a cluster whose nodes may ignore it', () =>
  RestoredScene.run(
    1,
    async ({ client: { admin } }: RestoredScene) => {
      const replacing = admin.replaceNode({ node: 'n1', incarnation, force: false })
      await expect(replacing).rejects.toMatchObject({ code: 'QUORATE_UNSUPPORTED' })
    },
    { level: sizeLevel - 1, levelMax: sizeLevel - 1 },
  ))

test.each([
  ['n4', [], /but n4 answers at 10.0.0.4:4222\. Keep/],
  ['n5', ['n5'], /but the disk of n5 has the only replica of alone\/0\. Keep/],
  ['n3', ['n3'], /^none$/],
])(
  'replacing %s while %j are down gives the warning %s',
  (node: string, down: string[], text: RegExp) => {
    const cluster = TestCluster.ready('only', 5)
    place(cluster, 'orders', ['n1', 'n2', 'n3'])
    place(cluster, 'alone', ['n5'])
    lose(cluster, ...down)
    const reply = cluster.client('n1').call('node-replace', undefined, { node, incarnation })
    expect(reply.node).toBe(node)
    expect(reply.warning ?? 'none').toMatch(text)
  },
)

/** Returns a cluster of five nodes whose leaders stop changing their Raft configurations when `hold` is called. */
function withHeldChanges() {
  let isHeld = false
  const probe = {
    reached: () => {},
    provoke: (name: string) => isHeld && name === 'membership.step-later',
  }
  const hold = () => {
    isHeld = true
  }
  return { cluster: TestCluster.ready('replaced', 5, { probe: () => probe }), hold }
}

/**
 * Returns a cluster in which the disk of n2 has just been replaced. The new node is up, but the old replica of `orders` is
 * still a voter, and its leader n1 has heard from it a moment ago.
 */
function justReplaced(): TestCluster {
  const { cluster, hold } = withHeldChanges()
  place(cluster, 'orders', ['n1', 'n2', 'n3'])
  const client = cluster.client('n1')
  const leader = () => client.call('partitions', undefined, {}).partitions[0]!.leader
  cluster.until('n1 leads', () => leader() === 'n1', 120_000)
  hold()
  cluster.crash('n2')
  cluster.pass(50)
  cluster.join('node-replace', 'n2', client)
  const isUp = () => client.call('status', undefined).nodes[1].up
  cluster.until('the new n2 is up', isUp)
  return cluster
}

test('can-stop does not count the replica of a replaced disk, although its node is up again', () => {
  const reply = justReplaced().client('n1').call('can-stop', undefined, { node: 'n3' })
  expect(reply).toMatchObject({
    canStop: false,
    groups: [{ topic: 'orders', partition: 0, reason: 'quorum' }],
  })
})

test('a second replacement is refused while the leader has not noticed that it lost its quorum', () => {
  const cluster = justReplaced()
  cluster.crash('n3')
  cluster.pass(50)
  const body = { node: 'n3', incarnation, force: false }
  expect(cluster.client('n1').call('node-replace', undefined, body).error).toMatchObject({
    ...atRisk,
    message: expect.stringContaining('orders/0 would have no quorum without n3'),
  })
})

test('a replacement is refused if it would leave a moving partition with only a new replica', () => {
  const { cluster, hold } = withHeldChanges()
  place(cluster, 'alone', ['n5'])
  hold()
  const client = cluster.client('n1')
  client.call('move', 'alone', { partition: 0, replicas: ['n4'] })
  lose(cluster, 'n5')
  const body = { node: 'n5', incarnation, force: false }
  expect(client.call('node-replace', undefined, body).error).toMatchObject(atRisk)
})

test('a replacement is accepted if a moving partition keeps its quorum', () => {
  const { cluster, hold } = withHeldChanges()
  place(cluster, 'orders', ['n1', 'n2', 'n3'])
  hold()
  const client = cluster.client('n1')
  client.call('move', 'orders', { partition: 0, replicas: ['n1', 'n2', 'n4'] })
  lose(cluster, 'n2')
  const reply = client.call('node-replace', undefined, { node: 'n2', incarnation, force: false })
  expect(reply).toEqual({ node: 'n2', members: expect.anything() })
})
