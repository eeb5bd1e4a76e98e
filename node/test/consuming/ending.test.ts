// How consumers begin and end.
import { type Consumer, topic, topics } from '@quorate/client'
import { expect, test } from 'vitest'
import { jobs, never, range, sceneOf } from './support/scene.ts'

test('a deploy finishes short handlers, and passes long ones on without an attempt', async () => {
  const scene = await sceneOf()
  const deploy = async (name: string) => {
    const client = await scene.cluster.connect(name)
    await scene.member(
      name,
      { retry: { attempts: 2 } },
      ({ value }) => (value.number === 0 ? never() : scene.cluster.sleep('1s')),
      client,
    )
    return client
  }
  let worker = await deploy('w0')
  await scene.send(1)
  for (const round of [1, 2, 3]) {
    await scene.send(1)
    await scene.started(2 * round)
    const next = await deploy(`w${round}`)
    expect(await scene.timeOf(() => worker.close({ signal: scene.timeout(5_000) }))).toBeCloseTo(
      5_000,
      -1,
    )
    await scene.started(2 * round + 1, 300)
    worker = next
  }
  const long = scene
    .startsOf(0)
    .map(({ member, attempt, message }) => `${member} ${attempt} ${message.signal.aborted}`)
  expect(long).toEqual(['w0 1 true', 'w1 1 true', 'w2 1 true', 'w3 1 false'])
  expect([scene.starts.length, (await scene.group()).lag]).toEqual([7, 1])
})

test('a pattern finds later topics from their start, and outlives a deleted one', async () => {
  const { client, cluster } = await sceneOf()
  await expect(client.consume(topic('nothing'), { group: 'g' }, () => {})).rejects.toMatchObject({
    code: 'QUORATE_UNKNOWN_TOPIC',
  })
  const ids: string[] = []
  await client.consume(topics('logs.*'), { group: 'g', from: 'latest' }, ({ id }) => ids.push(id))
  for (const name of ['logs.new', 'logs.other', 'logs.other']) {
    await client.admin.createTopic(name, { partitions: 1 })
    const producer = client.producer()
    await Promise.all(range(10).map((each) => producer.send(topic(name), each)))
    await cluster.until(() => ids.length >= 10, { within: '4s' })
    expect(ids.splice(0)).toEqual(range(10).map((offset) => `${name}/0/${offset}`))
    await client.admin.deleteTopic(name)
  }
})

test('a close that waits for its own handler is warned of, and a signal ends it', async () => {
  const scene = await sceneOf()
  const consumer: Consumer = await scene.member('a', {}, async () => {
    await consumer.close()
    throw new Error('too late to count')
  })
  await scene.send(1)
  await scene.cluster.advance('11s')
  expect(scene.warnings).toEqual([
    expect.stringContaining('close() is waiting for the handler of jobs/0/0'),
  ])
  await scene.member('b')
  expect(await scene.timeOf(() => consumer.close({ signal: scene.timeout(2_000) }))).toBeCloseTo(
    2_000,
    -1,
  )
  await consumer.closed
  await scene.handled(1, 300)
  expect([scene.starts[1]!.attempt, scene.errors]).toEqual([1, []])
})

test('an idle consumer closes at once, and disturbs no other (10 times each)', async () => {
  const scene = await sceneOf(3)
  for (const round of range(20)) {
    if (round === 10) await scene.member('stays', {}, undefined, scene.client)
    const consumer = await scene.client.consume(jobs, { group: 'idle' }, () => {})
    await scene.send(1)
    await scene.cluster.advance(20)
    expect(await scene.timeOf(() => consumer.close())).toBeLessThan(20)
    expect(scene.starts).toHaveLength(round < 10 ? 0 : round + 1)
  }
  await scene.client.admin.deleteGroup('idle')
})

test('a consumer that is stopped while it joins leaves nothing behind (40 times)', async () => {
  const scene = await sceneOf(3)
  const outcomes = new Set<string>()
  for (const round of range(40)) {
    const signal = scene.timeout([0, 1, 2, 3, 5, 50][round % 6]!)
    await scene
      .member('gone', { signal }, undefined, scene.client)
      .then(({ closed }) => closed)
      .then(
        () => outcomes.add('closed'),
        (error) => outcomes.add(error.message),
      )
  }
  expect(outcomes).toEqual(new Set(['closed', 'time is over']))
  await scene.member('b')
  await scene.send(100)
  await scene.handled(100, 300)
  expect((await scene.group()).connected).toMatchObject([{ process: 'b' }])
  expect(scene.starts.filter(({ member }) => member === 'b')).toHaveLength(100)
})

test('a handler can still send while its client closes', async () => {
  const scene = await sceneOf()
  const client = await scene.cluster.connect()
  const producer = client.producer()
  await scene.member(
    'a',
    {},
    async () => {
      await scene.cluster.sleep('2s')
      await producer.send(jobs, { key: 'next', number: 1 })
      await client.producer().send(jobs, { key: 'next', number: 2 })
    },
    client,
  )
  await scene.send(1)
  await scene.cluster.advance('1s')
  const closing = client.close()
  await expect(scene.member('b', {}, undefined, client)).rejects.toMatchObject({
    code: 'QUORATE_CLOSED',
  })
  await closing
  expect(await scene.group()).toMatchObject({ members: 0, partitions: [{ offset: 1, lag: 2 }] })
})

test('a consumer that pauses in its handler starts nothing until it resumes', async () => {
  const scene = await sceneOf()
  await scene.send(50)
  const consumer: Consumer = await scene.member(
    'a',
    {},
    ({ offset }) => offset === 2 && consumer.pause(),
  )
  await scene.cluster.advance('1s')
  expect((await scene.group()).partitions).toMatchObject([{ lag: 47, leased: 0 }])
  consumer.resume()
  await scene.settled()
  expect(scene.starts).toHaveLength(50)
})

test('a member with another order is refused', async () => {
  const scene = await sceneOf()
  await scene.member('a')
  const refusal = {
    code: 'QUORATE_GROUP_CONFIG_MISMATCH',
    message: expect.stringContaining('group reset'),
  }
  await expect(scene.member('b', { orderBy: 'none' })).rejects.toMatchObject(refusal)
  const stream = scene.client.stream(jobs, { group: 'g', orderBy: 'none' })
  await expect(stream.ready()).rejects.toMatchObject(refusal)
  await expect(stream.next()).rejects.toMatchObject(refusal)
})

test('the signal of a second close ends a client that waits for a handler', async () => {
  const scene = await sceneOf()
  await scene.member('a', {}, never, scene.client)
  await scene.send(1)
  await scene.started(1)
  const first = scene.client.close()
  const both = () => Promise.all([first, scene.client.close({ signal: scene.timeout(500) })])
  expect(await scene.timeOf(both)).toBeCloseTo(500, -1)
})
