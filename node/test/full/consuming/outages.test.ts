// Consumers while nodes and connections fail. An unhandled rejection fails the run.

import { runChaos } from '@quorate/laboratory/testing/index'
import { expect, test } from 'vitest'
import { jobs, printed, range, type Scene, sceneOf } from '../../consuming/support/scene.ts'

async function allNodes({ cluster }: Scene, verb: 'crash' | 'restart'): Promise<void> {
  for (const node of cluster.nodes) await cluster[verb](node)
}

test('a consumer goes on by itself after all nodes were away, and after fail-overs (3 partitions)', async () => {
  const scene = await sceneOf(3, 3)
  const { cluster } = scene
  await scene.member('a')
  await allNodes(scene, 'crash')
  await cluster.advance('9s')
  expect(scene.warnings).toEqual([])
  await cluster.advance('21s')
  expect(scene.warnings[0]).toMatch(
    /QUORATE_CONNECTION_FAILED: consumers of jobs are waiting for the node/,
  )
  await allNodes(scene, 'restart')
  await scene.send(100)
  await scene.handled(100, 5_000)
  for (const round of range(6)) {
    const leader = await cluster.leader(jobs, round % 3)
    await cluster.crash(leader)
    await scene.send(100)
    await scene.handled(200 + 100 * round, 5_000)
    await cluster.restart(leader)
  }
})

test('a node that is down is no reason for a warning while others lead', async () => {
  const scene = await sceneOf(3)
  await scene.member('a')
  await scene.cluster.crash(await scene.cluster.leader(jobs))
  await scene.cluster.advance('13s')
  expect(scene.warnings).toEqual([])
})

// Guarantee 43.
test('a rolling restart repeats no handler', async () => {
  const scene = await sceneOf(3, 3)
  await scene.send(400, (number) => number % 40)
  for (const name of ['a', 'b']) await scene.member(name, {}, () => scene.cluster.sleep(900))
  for (const node of scene.cluster.nodes) {
    await scene.cluster.stop(node)
    await scene.cluster.restart(node)
    await scene.cluster.advance('2s')
  }
  expect(scene.done.size).toBeLessThan(400)
  await scene.settled()
  expect(scene.starts).toHaveLength(400)
})

test('restarts leave no rejection unhandled (4 of one node)', async () => {
  const scene = await sceneOf()
  const { cluster } = scene
  const lines = printed()
  await scene.send(200)
  const client = await cluster.connect()
  const onError = () => Promise.reject(new Error('the logger is broken'))
  await client.consume(
    jobs,
    { group: 'h', onError },
    ({ offset }) => offset > 0 || Promise.reject(7),
  )
  const loop = async () => {
    for await (const { ack } of client.stream(jobs, { group: 'g' })) {
      await cluster.sleep(100)
      void ack()
    }
  }
  const looping = loop()
  for (const _ of range(4)) {
    await cluster.advance('2s')
    await cluster.restart('n1')
  }
  await cluster.advance('2s')
  await cluster.crash('n1')
  expect(await scene.timeOf(() => client.close())).toBeLessThan(2_100)
  await looping
  expect(lines[0]).toMatch(/h: onError threw for jobs\/0\/0\n {2}Error: the logger is broken/)
})

test('closed rejects when the topic is deleted', async () => {
  const scene = await sceneOf()
  const consumer = await scene.member('a')
  await scene.client.admin.deleteTopic(jobs)
  await expect(consumer.closed).rejects.toMatchObject({
    code: 'QUORATE_UNKNOWN_TOPIC',
    message: expect.stringContaining('g at jobs'),
  })
  await consumer.close()
})

test('what was in hand at an election is aborted and comes again (handlers of 4 s, 4 kills)', async () => {
  const scene = await sceneOf(3, 3)
  const { cluster } = scene
  for (const name of ['a', 'b', 'c']) await scene.member(name, {}, () => cluster.sleep('4s'))
  await scene.send(24)
  await scene.started(24, 1_000)
  for (const round of range(4)) {
    await cluster.restart(await cluster.leader(jobs, round % 3))
    await cluster.advance('2s')
  }
  await scene.settled()
  const repeated = range(24).flatMap((number) => scene.startsOf(number).slice(0, -1))
  expect(new Set(repeated.map(({ message }) => message.signal.reason?.code))).toEqual(
    new Set(['QUORATE_LEASE_LOST']),
  )
  expect((await scene.group()).partitions.map(({ leased }) => leased)).toEqual([0, 0, 0])
  expect(scene.errors).toEqual([])
})

test('consume waits for a cluster that is away and says so, unless its signal ends that', async () => {
  const scene = await sceneOf()
  const client = await scene.cluster.connect('a')
  await allNodes(scene, 'crash')
  const joining = scene.member('a', {}, undefined, client)
  await expect(
    scene.member('b', { signal: scene.timeout(4_000) }, undefined, client),
  ).rejects.toThrow('time is over')
  await scene.cluster.advance('16s')
  expect(scene.warnings).toEqual([expect.stringContaining('g is waiting to join jobs')])
  await allNodes(scene, 'restart')
  await joining
  await scene.send(10)
  await scene.handled(10, 1_000)
})

test.each([
  ['10s', [1]],
  ['40s', [1, 2]],
] as const)(
  'a process that stands still for %s is warned, and has the attempts %j',
  async (time, expected) => {
    const scene = await sceneOf()
    const attempts: number[] = []
    scene.cluster.process('worker', async ({ connect, sleep }) => {
      const consumer = await (await connect()).consume(jobs, { group: 'g' }, ({ attempt }) => {
        attempts.push(attempt)
        return sleep(500)
      })
      await consumer.closed
    })
    await scene.send(1)
    await scene.cluster.until(() => attempts.length > 0)
    await scene.cluster.pause('worker', { for: time })
    await scene.cluster.advance(time)
    await scene.settled()
    expect(attempts).toEqual(expected)
    expect(scene.warnings).toEqual([
      expect.stringMatching(/QUORATE_EVENT_LOOP_BLOCKED.* \d{5} ms.*jobs\/0\/0/),
    ])
  },
)

test('a handler of a process that uses a real clock is found out', async () => {
  const scene = await sceneOf()
  await scene.send(1)
  scene.cluster.process('worker', async ({ connect }) => {
    await (await (await connect()).consume(jobs, { group: 'g' }, () => Date.now())).closed
  })
  await expect(scene.cluster.advance('2s')).rejects.toThrow(/worker used Date.now/)
})

test('under chaos the workers of a group handle every record', async () => {
  await runChaos(
    'workers',
    async (cluster, faults) => {
      const client = await cluster.connect()
      await client.admin.createTopic(jobs, { partitions: 2 })
      const producer = client.producer()
      await Promise.all(
        range(60).map((number) => producer.send(jobs, { key: `k${number % 6}`, number })),
      )
      const workers = ['a', 'b'].map((name) =>
        cluster.process(
          name,
          async ({ connect, sleep, store, signal }) => {
            const options = { group: 'g', signal, retry: { attempts: 'unlimited' } } as const
            const consumer = await (await connect()).consume(
              jobs,
              options,
              async ({ id, value }) => {
                await sleep(300)
                await store.set(id, value.number)
              },
            )
            await consumer.closed
          },
          { restartAfter: 500 },
        ),
      )
      await cluster.underFaults(faults, () => {})
      const stored = () =>
        new Set(workers.flatMap((worker) => worker.stored().map(([, number]) => number)))
      await cluster.until(() => stored().size >= 60, { within: '60s' })
      expect(stored()).toEqual(new Set(range(60)))
    },
    { seed: 1, runs: 3, shrinkFor: 0 },
  )
})
