// Dead letters as programs meet them: their topic, replays and deletion.
import { type Message, TerminalError, topic, topics } from '@quorate/client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DeadLetterIndex } from '../../src/partition/dead-letters/dead-letter-index.ts'
import { OwnTransactionIds } from '../../src/partition/held/own-transaction-ids.ts'
import { BatchReader } from '../../src/partition/reading/log-reads.ts'
import {
  type Job,
  jobs,
  numbersOf,
  outOfOrder,
  range,
  type Scene,
  sceneOf,
} from './support/scene.ts'

const dlq = topic<Job>('$dlq.g')
const once = { retry: { attempts: 1 } }
const fail = ({ value }: Message<Job>): never => {
  throw new Error(value.number % 2 === 0 ? 'even' : 'odd')
}

/** So many more dead letters, all of which have moved, and no member. */
async function bury(scene: Scene, count: number, keyOf?: (number: number) => unknown) {
  await scene.send(count, keyOf)
  const member = await scene.member('broken', once, fail, scene.client)
  await scene.settled()
  await member.close()
  await scene.client.admin.replayDeadLetters('g', { dryRun: true })
  return scene.starts.splice(0)
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

const copiesOf = ({ client }: Scene) => all(client.stream(dlq, { from: 'earliest', until: 'end' }))

test('a move ends with its leadership, and the next leader copies the dead letter once', async () => {
  const scene = await sceneOf(3)
  const { cluster } = scene
  const { each } = BatchReader.prototype
  let resume: (() => void) | undefined
  const reading = vi.spyOn(BatchReader.prototype, 'each')
  const transactions = vi.spyOn(OwnTransactionIds.prototype, 'next')
  onTestFinished(() => void vi.restoreAllMocks())
  reading.mockImplementationOnce(function (this: BatchReader, items, visit, done) {
    each.call(this, items, visit, (error) => {
      resume = () => done(error)
    })
  })
  await scene.send(1)
  await scene.member('broken', once, fail)
  await cluster.until(() => resume !== undefined)
  await cluster.partition(await cluster.leader(jobs))
  await cluster.advance('10s')
  transactions.mockClear()
  resume!()
  await cluster.heal()
  await cluster.advance('5s')
  expect(transactions).not.toHaveBeenCalled()
  expect(await copiesOf(scene)).toHaveLength(1)
})

test('a copy tells cause, attempts, stack and origin; a replay shows the record as it was', async () => {
  const scene = await sceneOf(1, 3)
  const { admin } = scene.client
  const options = { headers: { 'q-dead-id': 'mine' }, partition: 2, ttl: '1s' } as const
  await scene.member('a', { retry: { attempts: 2, backoff: 10 } }, (message) => {
    if (scene.starts.length <= 3) fail(message)
    if (scene.starts.length === 4) throw new TerminalError('again')
  })
  await scene.client.producer().send(jobs, { key: 'k', number: 0 }, options)
  await scene.cluster.advance('3s')
  for (const _replay of range(2)) {
    expect(await admin.listDeadLetters('g')).toMatchObject([
      { id: 'jobs/2/0', headers: options.headers },
    ])
    expect((await scene.group()).partitions.map((each) => each.deadLetters)).toEqual([0, 0, 1])
    expect(await admin.replayDeadLetters('g')).toEqual({ count: 1 })
    await scene.settled()
  }
  expect(scene.starts.map(({ attempt }) => attempt)).toEqual([1, 2, 1, 2, 1])
  expect({ ...scene.starts[4]!.message }).toEqual({ ...scene.starts[0]!.message })
  const origin = { 'q-dead-id': 'jobs/2/0', 'q-dead-cause': 'exhausted', 'q-dead-attempts': '2' }
  expect((await copiesOf(scene)).map(({ headers }) => headers)).toMatchObject([
    { ...origin, 'q-dead-error': expect.stringMatching(/even\n.*dead-letters.test/) },
    { ...origin, 'q-dead-error': expect.stringContaining('again') },
  ])
  expect(await scene.group()).toMatchObject({ lag: 0, deadLetters: 0 })
})

// Guarantee 45.
test('replays at once, and one that is interrupted, hand out each dead letter once', async () => {
  const scene = await sceneOf(3, 2)
  await bury(scene, 500, (number) => number % 20)
  const [killed, other] = [await scene.cluster.connect('killed'), await scene.cluster.connect()]
  const replays = [killed, other, scene.client].map(({ admin }) => admin.replayDeadLetters('g'))
  const ended = Promise.allSettled(replays)
  await scene.cluster.advance(4)
  await killed.close()
  await ended
  expect(await other.admin.replayDeadLetters('g')).toEqual({ count: 0 })
  expect(await scene.group()).toMatchObject({ lag: 500, replayed: { lag: 500 }, deadLetters: 0 })
  for (const name of 'ab')
    await scene.member(name, once, (each) => each.value.number < 50 && fail(each))
  await scene.settled()
  expect([scene.starts.length, scene.done.size, outOfOrder(scene.starts)]).toEqual([500, 450, []])
  expect(await other.admin.listDeadLetters('g')).toHaveLength(50)
  expect(await copiesOf(scene)).toHaveLength(550)
})

test('filters choose what is replayed or deleted, and a dry run changes nothing', async () => {
  const scene = await sceneOf()
  const { admin } = scene.client
  await bury(scene, 8, (number) => number % 4)
  await scene.member('a', {}, () => scene.cluster.sleep(500))
  const counts = [
    await admin.deleteDeadLetters('g', { dryRun: true }),
    await admin.deleteDeadLetters('g', { ids: [] }),
    await admin.deleteDeadLetters('g', { ids: ['jobs/0/7', 'jobs/1/6', 'other/0/6'] }),
    await admin.replayDeadLetters('g', { error: 'Error: odd' }),
    await scene.started(1).then(() => admin.replayDeadLetters('g', { key: 'k0', topic: 'jobs' })),
  ]
  expect(counts.map(({ count }) => count)).toEqual([8, 0, 1, 3, 2])
  await scene.settled()
  expect(numbersOf(scene.starts).sort()).toEqual([0, 1, 3, 4, 5])
  expect((await admin.listDeadLetters('g')).map(({ offset }) => offset)).toEqual([6, 2])
  await expect(admin.deleteDeadLetters('g', undefined as never)).rejects.toThrow('{} for all')
  await expect(admin.replayDeadLetters('h')).rejects.toMatchObject({
    code: 'QUORATE_UNKNOWN_GROUP',
  })
})

test('a replay goes to members of its topic alone, also to a loop over a pattern that ends', async () => {
  const scene = await sceneOf()
  const { client } = scene
  const seen: string[] = []
  await bury(scene, 2)
  await client.admin.createTopic('other', { partitions: 1 })
  await client.consume(topic('other'), { group: 'g' }, ({ id }) => void seen.push(`wrong ${id}`))
  await client.admin.replayDeadLetters('g')
  await scene.cluster.advance('1s')
  for await (const { id, ack } of client.stream(topics('>'), { group: 'g', until: 'end' })) {
    seen.push(id)
    await ack()
  }
  expect(seen).toEqual(['jobs/0/0', 'jobs/0/1'])
  expect(await all(client.stream(topics('>'), { from: 'earliest', until: 'end' }))).toHaveLength(2)
})

test('replays come from a node without the topic, and what they send commits with their ack', async () => {
  const scene = await sceneOf(3)
  const { admin } = scene.client
  const out = topic<number>('out')
  await admin.deleteTopic(jobs)
  await admin.createTopic(jobs, { partitions: 1, replicas: 1 })
  await bury(scene, 3, () => 0)
  await admin.createTopic(out, { partitions: 1 })
  const leaders = [jobs, dlq].map(
    async (each) => (await admin.describeTopic(each)).partitionStates[0]!.leader,
  )
  expect(new Set(await Promise.all(leaders)).size).toBe(2)
  await admin.replayDeadLetters('g')
  const member = await scene.member('a', {}, ({ send, value }) => send(out, value.number))
  await scene.settled()
  await member.close()
  // It has decided for `out`, so it closes first, which it cannot without its node.
  const leader = (await leaders[1])!
  await scene.cluster.stop(leader)
  await admin.deleteGroup('g')
  await admin.deleteTopic(dlq, { force: true })
  const sent = await all(scene.client.stream(out, { from: 'earliest', until: 'end' }))
  expect([sent.map(({ value }) => value), scene.starts.length]).toEqual([[0, 1, 2], 3])
  await expect(admin.describeTopic(dlq)).rejects.toMatchObject({ code: 'QUORATE_UNKNOWN_TOPIC' })
})

test('replayed and live records share the rate, and live ones get all of it back', async () => {
  const scene = await sceneOf()
  await bury(scene, 20)
  await scene.send(20)
  await scene.client.admin.replayDeadLetters('g')
  await scene.member('a', { rate: '10/s' })
  expect(await scene.timeOf(() => scene.handled(40))).toBeGreaterThan(3600)
  await scene.cluster.advance('6s')
  await scene.send(20)
  expect(await scene.timeOf(() => scene.handled(60))).toBeLessThan(2100)
})

test('the largest record is listed whole from its copy', async () => {
  const scene = await sceneOf()
  const job = { key: 'x'.repeat(982_900), number: 0 }
  await scene.client.producer().send(jobs, job, { key: 'k', headers: { a: 'b' } })
  await bury(scene, 0)
  const [letter] = await scene.client.admin.listDeadLetters('g')
  expect([letter!.id, letter!.headers, letter!.value === JSON.stringify(job)]).toEqual([
    'jobs/0/0',
    { a: 'b' },
    true,
  ])
})

test('a group that is removed and made again loses none of its new dead letters', async () => {
  const scene = await sceneOf()
  await bury(scene, 1)
  await scene.client.admin.deleteGroup('g')
  await expect(copiesOf(scene)).rejects.toThrow('gets its first dead letter')
  await bury(scene, 1)
  expect((await copiesOf(scene)).map(({ value }) => value.number)).toEqual([0, 1])
})

test('a reset forgets the moved letters that it repeats, and a deleted topic all of its own', async () => {
  const scene = await sceneOf(1, 2)
  const { admin } = scene.client
  const others = (await bury(scene, 10)).filter(({ message }) => message.partition === 1).length
  const reset = await admin.resetGroup('g', jobs, { to: { offsets: { 0: 1 } } })
  expect(reset.partitions).toEqual([
    { partition: 0, from: 10 - others, to: 1, repeated: 9 - others, skipped: 0 },
  ])
  expect(await admin.listDeadLetters('g')).toHaveLength(others + 1)
  await admin.deleteTopic(jobs)
  await admin.createTopic(jobs, { partitions: 2 })
  await scene.member('a')
  await scene.cluster.advance('6s')
  expect(await admin.replayDeadLetters('g')).toEqual({ count: 0 })
})

test('another group consumes the copies; nobody makes, writes or deletes their topic', async () => {
  const scene = await sceneOf()
  const { client } = scene
  await bury(scene, 1)
  await client.consume(dlq, { group: 'audit', ...once, onError: () => {} }, fail)
  await scene.cluster.advance('2s')
  expect(await client.admin.deleteDeadLetters('audit', { ids: ['$dlq.g/0/0'] })).toEqual({
    count: 1,
  })
  expect(await client.admin.listDeadLetters('g')).toHaveLength(1)
  await expect(client.consume(dlq, { group: 'g' }, fail)).rejects.toThrow('dlq replay g')
  await expect(client.producer().send(dlq, { key: 'k', number: 1 })).rejects.toThrow(
    'only the broker',
  )
  expect(await client.admin.listTopics()).toMatchObject([{ topic: 'jobs' }])
  await expect(client.admin.createTopic('$dlq.h')).rejects.toThrow('only the nodes')
  await expect(client.admin.deleteTopic(dlq)).rejects.toThrow('deleted together with its group')
})

test('delayed records are handled once, over changes of leaders and members', async () => {
  const scene = await sceneOf(3)
  const { cluster } = scene
  const members = await Promise.all(range(8).map((each) => scene.member(`m${each}`)))
  const producer = scene.client.producer()
  const dueMs = cluster.now() + 12_000
  await Promise.all(
    range(100).map((number) => producer.send(jobs, { key: `${number}`, number }, { delay: '12s' })),
  )
  const acceptedMs = cluster.now() + 12_000 - dueMs
  for (const round of range(3)) {
    await cluster.restart(await cluster.leader(jobs))
    await members[round]!.close()
    await scene.member(`again${round}`)
    await cluster.advance('2s')
  }
  await scene.handled(100)
  await scene.settled()
  const lateMs = scene.starts.map(({ atMs }) => atMs - dueMs)
  expect(lateMs).toHaveLength(100)
  expect(lateMs.filter((each) => each < 0 || each > acceptedMs + 50)).toEqual([])
})

test('dead letters move from a log that was stamped a year ahead', async () => {
  const scene = await sceneOf()
  await scene.cluster.skewClock('n1', 365 * 86_400_000)
  await scene.send(1)
  await scene.cluster.skewClock('n1', -365 * 86_400_000)
  await bury(scene, 0)
  expect(await copiesOf(scene)).toHaveLength(1)
})

/** Returns a scene whose clock was an hour ahead for a moment, so that the next minutes' deadlines count as passed. */
async function afterWrongClock(): Promise<Scene> {
  const scene = await sceneOf(1, 1)
  const { cluster, client } = scene
  const use = () => client.producer().transaction((send) => send(topic('used'), 1))
  for (const name of ['used', 'unused']) await client.admin.createTopic(name, { partitions: 1 })
  await bury(scene, 1)
  // The partition of `used` then refuses later deadlines than the group's partition does.
  await cluster.advance('2s')
  await use()
  await cluster.crash('n1')
  await cluster.skewClock('n1', 3_600_000)
  await cluster.fastForward('40s')
  await cluster.restart('n1')
  await bury(scene, 1)
  await use()
  await cluster.skewClock('n1', -3_600_000)
  await cluster.advance('1s')
  return scene
}

test('dead letters move after a wrong clock was corrected', async () => {
  const scene = await afterWrongClock()
  await bury(scene, 1)
  await scene.cluster.until(async () => (await copiesOf(scene)).length === 3, { within: '3s' })
})

test.each(['unused', 'used'])(
  'records are forwarded to the topic %s after a wrong clock was corrected',
  async (to) => {
    const scene = await afterWrongClock()
    await scene.send(2)
    expect(await scene.client.admin.forwardGroup('g', { to })).toEqual({ count: 2 })
  },
)

test('a large one that waits for its move is listed with its own value when its ttl is over', async () => {
  const isFull = vi.spyOn(DeadLetterIndex.prototype, 'isFull', 'get').mockReturnValue(true)
  onTestFinished(() => isFull.mockRestore())
  const scene = await sceneOf()
  const job = { key: 'x'.repeat(200_000), number: 0 }
  await scene.client.producer().send(jobs, job, { key: 'k', ttl: '2s' })
  await bury(scene, 1)
  await scene.cluster.advance('2s')
  const letters = await scene.client.admin.listDeadLetters('g', { ids: ['jobs/0/0'] })
  expect(letters.map(({ value }) => value?.length)).toEqual([JSON.stringify(job).length])
})

test('since includes its time and until does not, in a listing, a deletion and a replay', async () => {
  const scene = await sceneOf(1, 1)
  const { admin } = scene.client
  for (const _ of range(3)) await bury(scene, 1)
  const [third, second, first] = await admin.listDeadLetters('g')
  const [since, until] = [new Date(second!.failedTimestampMs), new Date(third!.failedTimestampMs)]
  expect(await admin.listDeadLetters('g', { since, until })).toEqual([second])
  expect(await admin.deleteDeadLetters('g', { since, until })).toEqual({ count: 1 })
  expect(await admin.replayDeadLetters('g', { since })).toEqual({ count: 1 })
  expect(await admin.listDeadLetters('g')).toEqual([first])
})
