// A consumer with a store applies a record once, although a restore gives the record another offset.
import { DatabaseSync } from 'node:sqlite'
import {
  type ConsumeOptions,
  type Message,
  memoryStore,
  type Store,
  sqliteStore,
  TerminalError,
  type Topic,
  topic,
} from '@quorate/client'
import {
  apiSubject,
  decodeTransactReply,
  emptyChunks,
  encodeTransactRequest,
  type TransactOperation,
  transactionId,
} from '@quorate/protocol'
import { expect, test } from 'vitest'
import { hold } from '../../../node/test/partition/held-rig.ts'
import { jobs, RestoredScene } from '../restored-scene.ts'

const receipts = topic<string>('receipts')
const minuteMs = 60_000

interface Draining extends Partial<ConsumeOptions<string, unknown>> {
  readonly source?: Topic<never, string>
  readonly handle?: (message: Message<string>) => void
}

/** Consumes until the group has no lag, and returns the sorted values for which the handler has succeeded. */
type Drain = (options?: Draining) => Promise<string>

function scenario(
  title: string,
  body: (scene: RestoredScene, drain: Drain, store: Store<unknown>) => Promise<void>,
) {
  test(title, () =>
    RestoredScene.run(1, async (scene) => {
      const store = sqliteStore(new DatabaseSync(':memory:'))
      const drain: Drain = async ({ source = jobs, handle, ...options } = {}) => {
        const { client } = scene
        const handled: string[] = []
        const settings = { group: source.name, store, onError: () => {}, ...options }
        const consumer = await client.consume(source, settings, (message) => {
          handle?.(message)
          handled.push(message.value)
        })
        const isIdle = async () => (await client.admin.describeGroup(settings.group))[0]!.lag === 0
        await scene.until(isIdle)
        await consumer.close()
        return handled.sort().join('')
      }
      for (const each of [jobs, receipts])
        await scene.client.admin.createTopic(each, { partitions: 2 })
      await drain()
      await body(scene, drain, store)
    }),
  )
}

const untilRead = (scene: RestoredScene, count: number, source: Topic<never, string> = jobs) =>
  scene.until(async () => (await scene.read({}, source)).length === count)

// Guarantee 74.
scenario('a tick is recognised by its name and time', async (scene, drain) => {
  const ticks: string[] = []
  const handle = ({ key, timestamp }: Message<string>) =>
    void ticks.push(`${key} ${timestamp.getTime()}`)
  const producer = scene.client.producer()
  for (const timer of ['one', 'two', 'three'])
    await producer.schedule(jobs, 't', { timer, every: '10s' })
  const backup = scene.backUp()
  await producer.schedule(jobs, 'u', { timer: 'one', every: '10s' })
  await untilRead(scene, 6)
  expect(await drain({ handle })).toBe('ttttuu')

  await scene.restore(backup, 20_000)
  await drain({ handle })
  expect(ticks.length).toBeGreaterThanOrEqual(12)
  expect(new Set(ticks).size).toBe(ticks.length)
  expect(await scene.read()).toHaveLength(ticks.length)
})

scenario(
  'timers and delayed records are recognised after each restore, and equal ones are told apart',
  async (scene, drain) => {
    const producer = scene.client.producer()
    const delayed = { delay: '10s', timestamp: new Date(5) } as const
    await producer.send(jobs, 'a', { ...delayed, timer: 'name' })
    for (const partition of [0, 0, 1]) await producer.send(jobs, 'b', { ...delayed, partition })
    await producer.transaction((send) => {
      for (const partition of [0, 0, 1]) send(jobs, 'c', { ...delayed, partition })
    })
    await producer.send(jobs, 'd', { delay: '90s' })
    const backup = scene.backUp()
    await untilRead(scene, 7)
    expect(await drain()).toBe('abbbccc')
    for (const handled of ['d', '']) {
      await scene.restore(backup, 2 * minuteMs)
      await untilRead(scene, 8)
      expect(await drain()).toBe(handled)
    }
  },
)

scenario(
  'the records of transactions that were still held are recognised',
  async (scene, drain) => {
    const wire = scene.cluster.client('n1')
    const [home, held] = [receipts, jobs].map(({ name }) => ({
      topicId: wire.call('route', name).topicId as number,
      partition: 0,
    }))
    const transact = (place: typeof home, ...operations: TransactOperation[]) => {
      const request = encodeTransactRequest({ ...place!, operations })
      return decodeTransactReply(wire.wait(wire.ask(apiSubject('transact'), request)).payload)
        .results
    }
    const id = transactionId(scene.nowMs + 30_000, () => 1)
    const part = (letter: string, number: number) => ({
      ...hold(id, `"${letter}"`, number, 3),
      home: home!,
    })
    transact(held, part('a', 0), part('a', 1), {
      ...part('b', 2),
      delay: { dueMs: Math.ceil(scene.nowMs) + 1000 },
    })
    const older = scene.backUp()
    const commit = { kind: 'commit', id, others: [held!], batch: emptyChunks } as const
    while (transact(home, commit)[0] !== 'committed') await scene.sleep(100)
    // In this backup the coordinator has committed, and the participant has not heard of it.
    const heldId = older.manifest.shards
      .map(({ shard }) => shard.topicId)
      .filter(Boolean)
      .sort((one, other) => one - other)[0]
    const backup = scene.mix(scene.backUp(), older, (topicId) => topicId === heldId)
    await untilRead(scene, 3)
    expect(await drain()).toBe('aab')

    await scene.restore(backup, minuteMs)
    await untilRead(scene, 3)
    expect(await drain()).toBe('')
  },
)

scenario('a half message is recognised', async (scene, drain) => {
  const open = (decision: 'commit' | 'unknown') =>
    scene.client.halfMessages(jobs, { producerGroup: 'shop', check: () => decision })
  const unsure = await open('unknown')
  await expect(unsure.send('a', () => Promise.reject(new Error('unsure')))).rejects.toThrow()
  await unsure.close()
  const backup = scene.backUp()
  await open('commit')
  await untilRead(scene, 1)
  expect(await drain()).toBe('a')

  await scene.restore(backup, minuteMs)
  await open('commit')
  await untilRead(scene, 1)
  expect(await drain()).toBe('')
})

for (const [name, options] of [
  ['', {}],
  [' with an idempotency key', { idempotencyKey: String }],
] as const) {
  scenario(
    `what a handler${name} had sent is sent again, and the next store recognises it`,
    async (scene, drain) => {
      const handle = ({ value, send }: Message<string>) => {
        send(receipts, value)
        for (const partition of [0, 0, 1]) send(receipts, value, { partition })
        send(receipts, value, { delay: '1s' })
      }
      await drain({ source: receipts })
      await scene.send('a')
      await scene.client.producer().send(jobs, 'b', { delay: '10s' })
      const backup = scene.backUp()
      await untilRead(scene, 2)
      expect(await drain({ ...options, handle })).toBe('ab')
      await untilRead(scene, 10, receipts)
      expect(await drain({ source: receipts })).toBe('aaaaabbbbb')

      await scene.restore(backup, minuteMs)
      await untilRead(scene, 2)
      expect(await drain({ ...options, handle })).toBe('')
      await untilRead(scene, 10, receipts)
      expect(await drain({ source: receipts })).toBe('')

      // A reset still repeats the work, and the next consumer treats its records as new.
      await scene.client.admin.resetGroup('jobs', jobs, { to: 'earliest' })
      expect(await drain({ ...options, handle })).toBe('ab')
      await untilRead(scene, 20, receipts)
      expect(await drain({ source: receipts })).toBe('aaaaabbbbb')
    },
  )
}

scenario(
  'a record is recognised if it was handled, or comes again, as a replayed dead letter',
  async (scene, drain, store) => {
    const refuse = () => {
      throw new TerminalError('refused')
    }
    const replay = async () => {
      await scene.sleep(1000)
      const letters = await scene.client.admin.listDeadLetters('jobs')
      expect(letters.map(({ headers }) => headers)).toEqual([{ own: 'header' }])
      await scene.client.admin.replayDeadLetters('jobs')
    }
    await scene.client.producer().send(jobs, 'a', { delay: '10s', headers: { own: 'header' } })
    const backup = scene.backUp()
    await untilRead(scene, 1)
    // The lost cluster has never seen this store, except in the second replay.
    await drain({ store: memoryStore(), handle: refuse })
    await replay()
    await drain({ store: memoryStore(), handle: refuse })
    await replay()
    expect(await drain({ store })).toBe('a')

    await scene.restore(backup, minuteMs)
    await drain({ store: memoryStore(), handle: refuse })
    await replay()
    expect(await drain({ store })).toBe('')
  },
)

scenario(
  'a client that knows no aliases shares its marks with one that does',
  async (scene, drain, store) => {
    // Like a client of version 0.2.0, this one uses only the mark under the message's own position.
    const released: Store<unknown> = {
      once: async (entry, work) =>
        entry.key.includes('/alias/')
          ? {
              state: 'done',
              first: true,
              signature: entry.signature,
              result: await work(undefined),
            }
          : store.once(entry, work),
    }
    const deliverAgain = () =>
      scene.client.admin.resetGroup('jobs', jobs, { to: 'earliest', keepMarks: true })
    const producer = scene.client.producer()
    await producer.send(jobs, 'a', { delay: '1s' })
    await producer.send(jobs, 'b', { delay: '10s' })
    await producer.send(jobs, 'c', { delay: '20s' })
    await untilRead(scene, 1)
    expect(await drain({ store: released })).toBe('a')
    await deliverAgain()
    await untilRead(scene, 2)
    expect(await drain()).toBe('b')
    await deliverAgain()
    expect(await drain({ store: released })).toBe('')

    // The lost cluster has only an alias for `c`, and the older client handles it first after the restore.
    const backup = scene.backUp()
    await untilRead(scene, 3)
    await drain({
      handle: () => {
        throw new TerminalError('refused')
      },
    })
    await scene.restore(backup, minuteMs)
    expect(await drain({ store: released })).toBe('c')
    await deliverAgain()
    expect(await drain()).toBe('')
  },
)

scenario(
  'idempotencyKey gets the message, and one key for different ticks causes one warning',
  async (scene, drain) => {
    await scene.client.producer().schedule(jobs, 't', { timer: 'poll', every: '10s' })
    await untilRead(scene, 3)
    await scene.client.producer().cancel(jobs, { timer: 'poll' })
    const byTime = (_value: string, { timestamp }: Message<string>) => `${timestamp.getTime()}`
    expect([await drain({ group: 'by-time', idempotencyKey: byTime }), scene.warnings]).toEqual([
      'ttt',
      [],
    ])
    expect(await drain({ idempotencyKey: String })).toBe('t')
    expect(scene.warnings).toEqual([
      expect.stringMatching(
        /^QUORATE_IDEMPOTENCY_MISMATCH: jobs: the tick jobs\/\d\/1 of the schedule .poll. is skipped/,
      ),
    ])
  },
)
