// Whole nodes on the simulated NATS. Unless a test says otherwise, they have no port of their own.

import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { damageableFiles } from '@quorate/laboratory/simulator/devices/damageable-files'
import type { NodeFabricSettings } from '@quorate/laboratory/simulator/devices/simulated-fabric'
import { simulatedCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import { decodeBatch, splitBatches } from '@quorate/protocol'
import { decodeWho, type WhoAnswer } from '@quorate/protocol/private'
import { afterEach, describe, expect, test } from 'vitest'
import { ownerLogin } from '../../../src/access/owner.ts'
import { newPlan } from '../../../src/storage/folder/plan.ts'
import type { Pending, TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

const fieldsOf = (name: string, event: string) =>
  cluster.events(name, event).map(({ fields }) => fields)

const failingChecks = (name: string): string[] =>
  cluster
    .node(name)
    .broker!.ready()
    .flatMap((check) => (check.ok ? [] : [check.name]))

/** Returns the `detail` of the latest link from one node to another, for each of the three channels. */
function waysOf(name: string, peer: string): unknown[] {
  const links = fieldsOf(name, 'mesh.link-up').filter((fields) => fields['peer'] === peer)
  return [...new Map(links.map(({ channel, detail }) => [channel, detail])).values()]
}

const leaderOf = (client: TestClient): string => client.call('route', 'orders').partitions[0].leader

function valuesIn(topicId: number): string[] {
  const client = cluster.client(leaderOf(cluster.client('n1')))
  const values: string[] = []
  for (;;) {
    const { batches, error } = client.fetch(topicId, 0, values.length)
    expect(error).toBeUndefined()
    const records = splitBatches(batches).flatMap(({ bytes }) => decodeBatch(bytes))
    if (records.length === 0) return values
    for (const { value } of records) values.push(Buffer.from(value!).toString())
  }
}

function askWho(subject = '$Q.who', reply = '_INBOX.who'): (WhoAnswer | undefined)[] {
  const { bus } = cluster.natsClient()
  const answers: (WhoAnswer | undefined)[] = []
  bus.subscribe(reply, ({ payload, isNoResponders }) => {
    if (!isNoResponders) answers.push(decodeWho(payload))
  })
  bus.publish(subject, reply, new Uint8Array())
  cluster.pass(20)
  return answers
}

describe('three nodes on a fabric', () => {
  test('replicate a record above max_payload, and replace a killed leader within 300 ms', () => {
    cluster = TestCluster.ready('killed', 3, { fabric: {}, nats: { payloadBytesMax: 4096 } })
    const topicId = cluster.client('n1').create('orders')
    const leader = leaderOf(cluster.client('n1'))
    const other = cluster.names.find((name) => name !== leader)!
    const client = cluster.client(other)
    const large = 'x'.repeat(100_000)
    expect(client.produce('orders', large)).toMatchObject({ offset: 0 })
    expect(waysOf(other, leader)).toEqual(Array(3).fill('over the fabric'))
    cluster.pass(1_000)

    const killedMs = cluster.simulation.nowMs
    cluster.crash(leader)
    cluster.until('the loss is noticed', () => fieldsOf(other, 'mesh.connection-lost').length > 0)
    expect(client.produce('orders', 'after')).toMatchObject({ offset: 1 })
    expect(cluster.simulation.nowMs - killedMs).toBeLessThan(300)
    cluster.start(leader)
    cluster.untilReady()
    expect(valuesIn(topicId)).toEqual([large, 'after'])
  })

  test('need six NATS messages for a lone write, beside their heartbeats and probes', () => {
    cluster = TestCluster.ready('counted', 3, { fabric: {} })
    cluster.client('n1').create('orders')
    const client = cluster.client(leaderOf(cluster.client('n1')))
    // Nodes ping each other more often for 10 seconds after an append.
    cluster.pass(11_000)
    const publishedInOneSecond = (every5Ms: () => void): number => {
      const before = cluster.nats.counters.published
      for (let step = 0; step < 200; step += 1) {
        every5Ms()
        cluster.pass(5)
      }
      return cluster.nats.counters.published - before
    }
    const writes: Pending[] = []
    const idle = publishedInOneSecond(() => {})
    const busy = publishedInOneSecond(() => writes.push(client.askProduce('orders', 'v')))
    cluster.pass(100)
    expect(JSON.parse(writes.at(-1)!.answer!.text)).toMatchObject({ offset: 199 })
    expect(idle).toBeLessThanOrEqual(400)
    // The six are the request, an append to each of two followers, and the three answers.
    expect((busy - idle) / writes.length).toBeLessThanOrEqual(6.2)
  })

  test('say which channel they open, and give a peer that has proved the secret its full window', () => {
    cluster = new TestCluster('window', 3, { fabric: {} })
    const roles = new Set<string>()
    cluster.natsClient().bus.subscribe('$Q.open.>', ({ reply, payload }) => {
      roles.add(`${reply?.split('.')[2]} ${payload.at(-1)}`)
    })
    for (const name of cluster.names) cluster.start(name)
    cluster.untilReady()
    // Each node has one NATS connection for the role 2, which is `control`, and another for the role 1.
    expect(
      [...roles]
        .map((each) => each.at(-1))
        .sort()
        .join(''),
    ).toBe('111222')
    expect(new Set([...roles].map((each) => each.slice(0, -2))).size).toBe(6)
    cluster.client('n1').create('orders')
    const leader = leaderOf(cluster.client('n1'))
    const client = cluster.client(leader)
    for (const name of cluster.names)
      if (name !== leader) cluster.network.delay(leader, name, { extraMs: 20, jitterMs: 0 })
    const fromMs = cluster.simulation.nowMs
    expect(client.produce('orders', 'x'.repeat(200_000))).toMatchObject({ offset: 0 })
    // With the window of a stranger, this would take twelve round trips.
    expect(cluster.simulation.nowMs - fromMs).toBeLessThan(120)
  })

  test('use TLS and the secret if they are strict, and see all callers at one address', () => {
    cluster = new TestCluster('strict', 3, { fabric: {} })
    cluster.certificate = simulatedCertificate
    for (const name of cluster.names) cluster.start(name, { isStrict: true })
    cluster.untilReady()
    const loggedIn = (secret: string) =>
      cluster.client(
        'n1',
        (...session) => ownerLogin([secret], () => 'n', false)(...session)!.fields,
      )
    const owner = loggedIn(cluster.plan.secret)
    owner.create('orders')
    expect(owner.produce('orders', 'v')).toMatchObject({ offset: 0 })
    expect(waysOf('n1', 'n2')).toEqual(Array(3).fill('over TLS and the fabric'))
    expect(loggedIn('1f'.repeat(32)).closed).toBe(true)
    const callers = fieldsOf('n1', 'door.peer-accepted').map(({ from }) => String(from))
    expect(new Set(callers.map((from) => from.split(':')[0]))).toEqual(new Set(['fabric']))
  })

  test('never count as loopback, so a new secret does not travel in the clear', () => {
    cluster = new TestCluster('loopback', 3, { fabric: {} })
    const nodes = cluster.names.map((id, at) => ({ id, address: `127.0.0.1:${4222 + at}` }))
    cluster.plan = newPlan(nodes, (digits) => 'a'.repeat(digits))
    for (const name of cluster.names) cluster.form(name)
    cluster.untilReady()
    const { secret } = cluster.plan
    const owner = cluster.client(
      'n1',
      (...session) => ownerLogin([secret], () => 'n', false)(...session)!.fields,
    )
    const { error } = owner.call('secret', undefined, { round: 'accept', secret: '1f'.repeat(32) })
    expect(error.message).toContain('n1 is connected to n2, n3 without TLS')
  })

  test('repair a damaged log, and give an added node its replica', () => {
    cluster = TestCluster.ready('repair', 3, { fabric: {} })
    const client = cluster.client('n1')
    const topicId = client.create('orders')
    const values = Array.from({ length: 6 }, (_, at) => String(at).repeat(20_000))
    for (const value of values) client.produce('orders', value)
    cluster.pass(100)
    cluster.crash('n2', 'power')
    const { disk } = cluster.node('n2')
    const { path, sizeBytes } = damageableFiles(disk, dataFolder).find(
      ({ kind }) => kind === 'wal',
    )!
    const bytes = Buffer.alloc(sizeBytes)
    disk.syncedView().openSync(path, 'read').readSync(bytes, 0)
    const from = Math.ceil(bytes.indexOf(values[2]!) / 4096) * 4096
    disk.damage.apply({ kind: 'zero', path, from })
    cluster.start('n2')
    // NATS has not noticed the power failure, so only the new process tells the others that their links are dead.
    const isRepaired = () => fieldsOf('n2', 'storage.repaired').length > 0
    cluster.until('the log is repaired', isRepaired, 2_000)

    cluster.join('node-add', 'n4', client)
    cluster.untilReady()
    expect(
      client.call('move', 'orders', { partition: 0, replicas: ['n1', 'n2', 'n4'] }).error,
    ).toBeUndefined()
    cluster.until('the replica has moved', () => {
      const [{ replicas }] = client.call('route', 'orders').partitions
      return [...replicas].sort().join() === 'n1,n2,n4'
    })
    expect(valuesIn(topicId)).toEqual(values)
    expect(askWho().map((answer) => answer?.addresses.length)).toEqual([4, 4, 4, 4])
  })
})

describe('a node on a fabric', () => {
  test('logs an outage of NATS, is not ready meanwhile, and does not take its peers for dead', () => {
    cluster = new TestCluster('outage', 3, { fabric: {} })
    for (const [at, name] of cluster.names.entries()) {
      cluster.node(name).fabric = { servers: [at] }
      cluster.start(name)
    }
    cluster.untilReady()
    cluster.nats.stopServer(0)
    cluster.pass(500)
    const connections = ['control', 'bulk', 'plain'].map((connection) => ({ connection }))
    expect(fieldsOf('n1', 'fabric.disconnected')).toEqual(connections)
    expect(failingChecks('n1')).toContain('fabric-connected')
    expect(fieldsOf('n1', 'mesh.connection-lost')).toEqual([])
    cluster.nats.startServer(0)
    cluster.untilReady()
    expect(fieldsOf('n1', 'fabric.connected')).toEqual([...connections, ...connections])
  })

  test('names the subject of a denied subscription, and is not ready', () => {
    const denies = (action: string, subject: string) =>
      action === 'subscribe' && subject.startsWith('$Q.open.')
    cluster = new TestCluster('denied', 1, { fabric: { denies } })
    cluster.start('n1')
    cluster.pass(2_000)
    const subject = `$Q.open.${cluster.plan.clusterId}.10_0_0_1_4222`
    expect(fieldsOf('n1', 'fabric.permission-denied')).toEqual([
      { connection: 'control', action: 'subscribe', subject },
    ])
    expect(failingChecks('n1')).toEqual(['fabric-connected'])
  })

  test('logs a denied publication at most 20 times a minute', () => {
    const denies = (action: string) => action === 'publish'
    cluster = new TestCluster('flood', 3, { fabric: { denies } })
    cluster.start('n1')
    cluster.pass(10_000)
    const subjects = fieldsOf('n1', 'fabric.permission-denied').map(({ subject }) => subject)
    expect(subjects).toHaveLength(20)
    expect(subjects).toContain(`$Q.open.${cluster.plan.clusterId}.10_0_0_2_4222`)
  })

  test('answers discovery until it stops, but never to a subject that begins with $', () => {
    cluster = TestCluster.ready('who', 1, { fabric: {} })
    expect(askWho()).toEqual([{ clusterId: cluster.plan.clusterId, addresses: ['10.0.0.1:4222'] }])
    expect(askWho('$Q.who', '$JS.API.INFO')).toEqual([])
    const client = cluster.client('n1')
    let isStopped = false
    cluster.node('n1').broker!.stop(() => {
      isStopped = true
    })
    expect(askWho()).toEqual([])
    cluster.until('the node has stopped', () => isStopped && client.closed)
    const { published } = cluster.nats.counters
    cluster.pass(31_000)
    expect(cluster.nats.counters.published).toBe(published)
  })
})

test('two clusters mark their answers while they share subjects, and work side by side with a name', () => {
  cluster = TestCluster.ready('two', 1, { fabric: {} })
  const first = cluster.plan.clusterId
  cluster.plan = newPlan([{ id: 'm1', address: '10.0.0.1:4222' }], (digits) => 'b'.repeat(digits))
  const second = cluster.plan.clusterId
  const marks = (subject?: string) =>
    Object.fromEntries(askWho(subject).map((each) => [each?.clusterId, each?.otherClusterId]))
  cluster.form('m1')
  cluster.untilReady()
  expect(marks()[second]).toBe(first)
  cluster.pass(30_000)
  expect(marks()).toEqual({ [first]: second, [second]: first })
  expect(fieldsOf('n1', 'fabric.other-cluster')).toEqual([
    { subject: '$Q.who', otherClusterId: second },
  ])

  cluster.stop('m1')
  cluster.node('m1').fabric = { name: 'other' }
  cluster.start('m1')
  cluster.pass(32_000)
  expect(marks()).toStrictEqual({ [first]: undefined })
  expect(marks('$Q-other.who')).toStrictEqual({ [second]: undefined })
  expect(cluster.client('m1').call('status', undefined).clusterId).toBe(second)
})

describe('a node with a port and a fabric', () => {
  const both = { isDirectToo: true }

  test('dials the advertised name on the fabric if the address of --peer fails', () => {
    cluster = new TestCluster('pinned', 3, { fabric: both })
    cluster.start('n2')
    cluster.start('n3')
    cluster.pass(10)
    cluster.start('n1', { peers: new Map([['n2', '10.0.0.3:9']]) })
    cluster.untilReady()
    cluster.until('all links are up', () => waysOf('n1', 'n2').length === 3)
    expect(waysOf('n1', 'n2')).toEqual(Array(3).fill('over the fabric'))
    expect(waysOf('n1', 'n3')).toEqual(Array(3).fill(undefined))
  })

  test('lets a cluster move onto the fabric and off it by rolling restarts, without a refused send', () => {
    cluster = TestCluster.ready('moving', 3)
    const topicId = cluster.client('n1').create('orders')
    const sent: string[] = []
    const restartUnderLoad = (name: string, fabric: NodeFabricSettings | undefined): void => {
      const client = cluster.client(name === 'n1' ? 'n2' : 'n1')
      let pending: Pending | undefined
      const sendUntil = (isDone: () => boolean): void => {
        for (let step = 0; !isDone() || pending !== undefined; step += 1) {
          if (step > 1_000) throw new Error(`the restart of ${name} does not end`)
          pending ??= client.askProduce('orders', String(sent.length))
          cluster.pass(20)
          if (pending.answer === undefined) continue
          expect(JSON.parse(pending.answer.text)).toMatchObject({ offset: sent.length })
          sent.push(String(sent.length))
          pending = undefined
        }
      }
      const node = cluster.node(name)
      node.stop()
      sendUntil(() => !node.running)
      node.fabric = fabric
      cluster.start(name)
      const others = cluster.names.filter((other) => other !== name)
      const isLinked = (other: string) => waysOf(name, other).length === 3
      const canStop = (other: string) => client.call('can-stop', undefined, { node: other }).canStop
      sendUntil(() => cluster.isReady(name) && others.every(isLinked) && others.every(canStop))
      client.hangUp()
    }
    for (const [fabric, way] of [
      [both, undefined],
      [{}, 'over the fabric'],
      [both, undefined],
      [undefined, undefined],
    ] as const) {
      for (const name of cluster.names) restartUnderLoad(name, fabric)
      expect(waysOf('n1', 'n3')).toEqual(Array(3).fill(way))
    }
    expect(sent.length).toBeGreaterThan(36)
    expect(valuesIn(topicId)).toEqual(sent)
  })
})
