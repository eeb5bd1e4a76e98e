// Adds partitions to a topic that the client library uses. The plans of the kind `sim-streams` do the same under faults.
import { partitionForKey, type TopicDescription } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import { jobs, RestoredScene } from '../../../../backup/test/restored-scene.ts'
import { NatsDoor } from '../../../src/doors/nats/listener.ts'
import { TestCluster } from '../../node/cluster.ts'

/** This key is in partition 0 of one, and in partition 2 of three. */
const moving = [...'abcdefghijkl'].find((key) => partitionForKey(key, 3) === 2)!

function withJobs(nodes: number, body: (scene: RestoredScene) => Promise<void>): Promise<void> {
  return RestoredScene.run(nodes, async (scene) => {
    await scene.client.admin.createTopic(jobs, { partitions: 1 })
    await body(scene)
  })
}

// Guarantee 87.
test('a group, a running stream and a later reader all get the records of added partitions', () =>
  withJobs(3, async (scene) => {
    const { client } = scene
    const [handled, streamed] = [[] as string[], [] as string[]]
    await client.consume(
      jobs,
      { group: 'g', from: 'latest' },
      ({ value }) => void handled.push(value),
    )
    const stream = client.stream(jobs, { from: 'latest' })
    await stream.ready()
    const reading = (async () => {
      for await (const { value } of stream) if (streamed.push(value) === 3) break
    })()
    const producer = client.producer()
    await producer.send(jobs, 'a', { key: moving })
    expect(await client.admin.alterTopic(jobs, { partitions: 3 })).toMatchObject({
      partitionCounts: [1, 3],
    })
    await producer.send(jobs, 'b', { partition: 1 })
    expect((await producer.send(jobs, 'c', { key: moving })).partition).toBe(2)
    await reading
    await scene.until(() => handled.length === 3)
    expect([handled.toSorted().join(''), streamed.toSorted().join('')]).toEqual(['abc', 'abc'])
    expect(await scene.read({ key: moving })).toBe('ac')
    const traced = await client.admin.trace(jobs, { key: moving })
    expect(traced.map(({ partition }) => partition)).toEqual([2, 0])
    await expect(producer.send(jobs, 'd', { partition: 3 })).rejects.toThrow('has no partition 3')
  }))

// Guarantee 87.
test('a client that is not told of added partitions still reads them', () =>
  withJobs(1, async (scene) => {
    const { client, cluster } = scene
    await scene.send('a')
    const stream = client.stream(jobs)
    expect((await stream.next()).value!.value).toBe('a')
    // The client reads the route of a new topic repeatedly, until it has a leader. Those reads must be over.
    await scene.sleep(2000)
    const events = vi.spyOn(NatsDoor.prototype, 'pushEvent').mockImplementation(() => {})
    onTestFinished(() => events.mockRestore())
    const addUntold = (partition: number, value: string): void => {
      const admin = cluster.client('n1')
      admin.call('alter', jobs.name, { partitions: partition + 1 })
      admin.produce(jobs.name, JSON.stringify(value), { 'q-partition': `${partition}` })
    }
    addUntold(1, 'b')
    const beforeMs = scene.nowMs
    expect((await stream.next()).value!.value).toBe('b')
    expect(scene.nowMs - beforeMs).toBeGreaterThan(20_000)
    expect(scene.nowMs - beforeMs).toBeLessThan(45_000)
    addUntold(2, 'c')
    expect([...(await scene.read())].sort().join('')).toBe('abc')
  }))

// Guarantee 88.
test('timers and schedules are replaced and cancelled in the partition that they had before', () =>
  withJobs(1, async (scene) => {
    const { client, cluster } = scene
    const producer = client.producer()
    await producer.schedule(jobs, 'a', { timer: moving, every: '1h' })
    await client.admin.alterTopic(jobs, { partitions: 3 })
    const pending = async () =>
      (await client.admin.listDelayed(jobs)).map(({ partition, value }) => `${partition} ${value}`)
    await producer.schedule(jobs, 'b', { timer: moving, every: '1h' })
    expect(await pending()).toEqual(['0 "b"'])
    await producer.transaction((send) => send(jobs, 'c', { timer: moving, delay: '1h' }))
    expect(await pending()).toEqual(['0 "c"'])
    const plain = cluster.client('n1')
    const payload = { pieces: [Buffer.from('"d"')], byteLength: 3 }
    plain.wait(plain.ask('$Q.1.send.jobs', payload, { 'q-timer': moving, 'q-delay': '1h' }))
    expect(await pending()).toEqual(['0 "d"'])
    expect(await producer.cancel(jobs, { timer: moving })).toBe(true)
    expect(await pending()).toEqual([])
  }))

test('a topic that remembers an idempotency key grows only with force, until its window has passed', () =>
  withJobs(1, async (scene) => {
    const { admin } = scene.client
    await admin.alterTopic(jobs, { idempotencyWindow: '10s' })
    await scene.client.producer().send(jobs, 'a', { idempotencyKey: 'once' })
    await expect(admin.alterTopic(jobs, { partitions: 2 })).rejects.toMatchObject({
      code: 'QUORATE_TOPIC_IN_USE',
      message: expect.stringContaining('remembers idempotency keys, each for 10s'),
    })
    await admin.alterTopic(jobs, { partitions: 1 })
    await admin.alterTopic(jobs, { partitions: 2, force: true })
    await scene.sleep(11_000)
    expect((await admin.alterTopic(jobs, { partitions: 3 })).partitionCounts).toEqual([1, 2, 3])
    await expect(admin.alterTopic(jobs, { partitions: 2 })).rejects.toThrow('cannot be removed')
  }))

test('paging through records, with or without a key, continues after partitions are added', () => {
  const client = TestCluster.ready('growth-pages', 1).client('n1')
  client.call('create', 't', { partitions: 1 })
  client.produce('t', 'old', { 'q-key': moving })
  const firstPages = [{}, { key: moving }].map((by) => ({
    ...by,
    after: client.call('read', 't', by).next,
  }))
  client.call('alter', 't', { partitions: 3 })
  expect(client.produce('t', 'new', { 'q-key': moving }).partition).toBe(2)
  for (const page of firstPages)
    expect(client.call('read', 't', page).records).toMatchObject([{ value: 'new' }])
  expect(client.call('read', 't', { key: moving }).records).toMatchObject([
    { value: 'old' },
    { value: 'new' },
  ])
})

test('partitions that are added one at a time get their leaders on different nodes', () => {
  const cluster = TestCluster.ready('growth-leaders', 3)
  const client = cluster.client('n1')
  client.call('create', 'other', { partitions: 2 })
  client.call('create', 't', { partitions: 1 })
  for (const partitions of [2, 3]) {
    client.call('alter', 't', { partitions })
    client.call('create', `other-${partitions}`, { partitions: 2 })
  }
  const { partitionStates } = client.call('describe', 't') as TopicDescription
  expect(new Set(partitionStates.map(({ replicas }) => replicas[0]!.node)).size).toBe(3)
})

test('a node that joined after the topic was created hosts added partitions, and keeps them across a restart', () => {
  const cluster = TestCluster.ready('growth-younger-node', 3)
  const client = cluster.client('n1')
  client.call('create', 't', { partitions: 1, replicas: 1 })
  cluster.join('node-add', 'n4', client)
  cluster.untilReady()
  client.call('alter', 't', { partitions: 5 })
  const { partition } = client
    .call('describe', 't')
    .partitionStates.find(({ leader }: { leader: string }) => leader === 'n4')
  expect(client.produce('t', 'a', { 'q-partition': `${partition}` }).offset).toBe(0)
  cluster.crash('n4')
  cluster.start('n4')
  cluster.untilReady()
  expect(client.produce('t', 'b', { 'q-partition': `${partition}` }).offset).toBe(1)
  expect(cluster.defects).toEqual([])
})

test('a group that is ordered by partition spreads added partitions over its members', () =>
  withJobs(1, async (scene) => {
    const { client } = scene
    const memberOf = new Map<number, number>()
    for (const member of [0, 1, 2, 3]) {
      const options = { group: 'g', orderBy: 'partition' } as const
      await client.consume(jobs, options, ({ partition }) => void memberOf.set(partition, member))
    }
    await scene.send('a')
    await scene.until(() => memberOf.size === 1)
    memberOf.clear()
    await client.admin.alterTopic(jobs, { partitions: 4 })
    for (const partition of [0, 1, 2, 3]) await client.producer().send(jobs, 'b', { partition })
    await scene.until(() => memberOf.size === 4)
    expect(new Set(memberOf.values()).size).toBe(4)
  }))

test('a stream by key returns its backlog first, although the key moves while it reads', () =>
  withJobs(1, async (scene) => {
    const { client } = scene
    const producer = client.producer()
    for (let at = 0; at < 12; at += 1)
      await producer.send(jobs, 'o'.repeat(30_000), { key: moving })
    const stream = client.stream(jobs, { key: moving, maxBufferedBytes: 65_536 })
    let letters = (await stream.next()).value!.value[0]!
    await client.admin.alterTopic(jobs, { partitions: 3 })
    await producer.send(jobs, 'n', { key: moving, partition: 2 })
    while (letters.length < 13) letters += (await stream.next()).value!.value[0]
    expect(letters).toBe(`${'o'.repeat(12)}n`)
  }))

test('a stream that begins with an outdated route applies its start position to added partitions', () =>
  withJobs(1, async (scene) => {
    const { client, cluster } = scene
    await scene.send('a')
    await scene.sleep(2000)
    const events = vi.spyOn(NatsDoor.prototype, 'pushEvent').mockImplementation(() => {})
    onTestFinished(() => events.mockRestore())
    const admin = cluster.client('n1')
    const send = (partition: number, value: string): void =>
      admin.produce(jobs.name, JSON.stringify(value), { 'q-partition': `${partition}` })
    admin.call('alter', jobs.name, { partitions: 2 })
    for (const value of 'bc') send(1, value)
    const given = client.stream(jobs, { from: { offsets: { 0: 1, 1: 1 } } })
    expect((await given.next()).value!.value).toBe('c')
    await given.return()

    await scene.sleep(15_000)
    admin.call('alter', jobs.name, { partitions: 3 })
    send(2, 'd')
    await scene.sleep(31_000)
    const latest = client.stream(jobs, { from: 'latest' })
    await latest.ready()
    send(2, 'e')
    expect((await latest.next()).value!.value).toBe('e')
  }))

test('a send to a partition that does not exist is refused while the metadata has no quorum', () =>
  withJobs(3, async (scene) => {
    const producer = scene.client.producer()
    await producer.send(jobs, 'a')
    for (const node of ['n2', 'n3']) scene.cluster.crash(node)
    await expect(producer.send(jobs, 'b', { partition: 99 })).rejects.toThrow('has no partition 99')
  }))
