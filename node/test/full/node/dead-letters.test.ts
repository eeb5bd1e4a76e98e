// Moves and replays of dead letters at the wire: killed leaders, odd records, older versions, retention.

import {
  apiSubject,
  chunksOf,
  decodeBatch,
  decodeLetterCopy,
  decodeTransactReply,
  encodeBatch,
  encodeTransactRequest,
  letterBatchFields,
  maxBatchBytes,
  splitBatches,
  transactionId,
} from '@quorate/protocol'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { DeadLetterIndex } from '../../../src/partition/dead-letters/dead-letter-index.ts'
import { DeadLetters } from '../../../src/partition/parts/dead-letters.ts'
import { GroupRig, noProducer, utf8 } from '../../node/raw-member.ts'

let rig: GroupRig
afterEach(() => expect(rig.cluster.defects).toEqual([]))

const terminal = { kind: 'terminal', error: 'no' } as const
const shelf = () => rig.any().call('route', '$dlq.g')
const listed = (): number[] =>
  rig.call('dlq-list').deadLetters.map(({ offset }: { offset: number }) => offset)

/** Returns when their deaths are committed. */
function bury(): void {
  const member = rig.member()
  member.credit.records = 5000
  member.settle(member.take(), terminal)
}

function replay(body: object = {}): number {
  let count = 0
  for (let page = rig.call('dlq-replay', body); page.next; count += page.count) {
    page = rig.call('dlq-replay', { ...body, after: page.next })
  }
  return count
}

function copies(from = 0) {
  const { topicId, partitions } = shelf()
  const { batches } = rig.cluster.client(partitions[0].leader).fetch(topicId, 0, from)
  return splitBatches(batches)
    .flatMap(({ bytes }) => decodeBatch(bytes))
    .map(decodeLetterCopy)
}

function metric(): number {
  const texts = rig.cluster.names.map((name) => rig.cluster.node(name).broker!.metrics.render())
  const samples = texts
    .join('\n')
    .matchAll(/^quorate_group_dead_letters\{group="g",topic="jobs".* (\d+)$/gm)
  return [...samples].reduce((sum, [, value]) => sum + Number(value), 0)
}

test.each(['origin', '$dlq'])(
  'a leader of %s that is killed at any step of a move loses and doubles nothing',
  (side) => {
    rig = new GroupRig({}, { nodes: 3 })
    const { cluster } = rig
    const dead = [rig.send('a').offset]
    bury()
    cluster.pass(1500)
    // Later each time, until the move was over before the kill.
    for (let afterMs = 0, wasOver = false; !wasOver; afterMs += 0.75) {
      const victim = side === 'origin' ? rig.leader : shelf().partitions[0].leader
      dead.push(rig.send('a').offset)
      const { topicId, partitions } = shelf()
      const arrival = cluster
        .client(partitions[0].leader)
        .askFetch(topicId, 0, dead.length - 1, { waitMs: 5000 })
      bury()
      cluster.pass(afterMs)
      wasOver = arrival.answer !== undefined
      cluster.crash(victim, 'power')
      cluster.start(victim)
      cluster.untilReady()
      cluster.pass(3000)
      expect([rig.state.deadLetters, metric(), listed().reverse()]).toEqual([
        dead.length,
        dead.length,
        dead,
      ])
    }
    cluster.pass(12_000)
    expect(dead.length).toBeGreaterThan(5)
    expect(copies().map(({ record }) => record.offset)).toEqual(dead)
  },
)

test('each dead letter is listed and counted once at every moment of its move', () => {
  rig = new GroupRig({}, { nodes: 3 })
  for (let round = 0; round < 40; round += 1) {
    rig.send('a')
    bury()
    rig.cluster.pass(round / 4)
    expect(round % 2 === 0 ? rig.state.deadLetters : listed().length).toBe(round + 1)
    rig.cluster.pass(round === 0 ? 1500 : 50)
  }
})

test('what a cluster of level 3 kept as failed moves after the upgrade, and is listed as before', () => {
  rig = new GroupRig({}, { level: 3, levelMax: 3 })
  rig.send('abc', { value: utf8('v') })
  bury()
  rig.cluster.pass(2000)
  const before = rig.call('dlq-list')
  expect([shelf().error.code, rig.call('dlq-replay').error.code]).toEqual([
    'QUORATE_UNKNOWN_TOPIC',
    'QUORATE_UNSUPPORTED',
  ])
  rig.cluster.stop('n1')
  rig.cluster.start('n1', { levelMax: 4 })
  rig.cluster.pass(8000)
  expect(copies()).toMatchObject(
    [0, 1, 2].map((offset) => ({ record: { offset }, cause: 'terminal' })),
  )
  expect([rig.call('dlq-list'), replay()]).toEqual([before, 3])
  // As a client of that version, which sees no lag that it could wait for.
  expect([rig.member().take(), rig.state.lag]).toEqual([[], 0])
  expect(rig.member({ replays: true }).drain()).toHaveLength(3)
})

test('the largest record moves whole and is replayed, also to `next`; one that none can take stays', () => {
  rig = new GroupRig()
  const record = (bytes: number) => [
    { key: null, value: new Uint8Array(bytes).fill(7), timestampMs: 1 },
  ]
  const largest = encodeBatch(record(maxBatchBytes - 72), noProducer)
  const inflating = encodeBatch(record(2 * maxBatchBytes), { ...noProducer, compression: 'gzip' })
  expect(largest.byteLength).toBe(maxBatchBytes)
  for (const batch of [inflating, largest]) rig.write(batch)
  bury()
  rig.cluster.pass(1500)
  expect(decodeBatch(copies()[0]!.record.value!)[0]!.value).toHaveLength(2 * maxBatchBytes)
  expect(replay()).toBe(1)
  const member = rig.member({ replays: true })
  expect(member.settle(member.take(), terminal)).toEqual(['done'])
  expect(replay()).toBe(1)
  const client = rig.any()
  const { headers, payload, reply } = client.wait(client.ask('$Q.1.next.g.jobs', chunksOf()))
  expect(headers).toMatchObject({ 'q-topic': 'jobs', 'q-partition': '0', 'q-offset': '1' })
  expect([Object.keys(headers).length, payload.byteLength]).toEqual([6, maxBatchBytes - 72])
  expect(client.wait(client.ask(reply!, chunksOf())).error).toBeUndefined()
  expect(listed()).toEqual([0])
})

test('a page of a replay that comes again takes nothing that has died since', () => {
  rig = new GroupRig()
  rig.send('ab')
  bury()
  rig.cluster.pass(1500)
  const after = rig.call('dlq-replay').next
  expect(rig.call('dlq-replay', { after })).toEqual({ count: 2 })
  const member = rig.member({ replays: true })
  member.settle(member.take(), terminal)
  rig.failOver()
  expect([rig.call('dlq-replay', { after }), listed()]).toEqual([{ count: 0 }, [1, 0]])
  expect(rig.call('dlq-delete', { limit: 1 }).error.message).toContain('no field "limit"')
})

test('more dead letters than a cursor holds are replayed in pages, also from a checkpoint', () => {
  rig = new GroupRig()
  for (let round = 0; round < 3; round += 1) {
    rig.send(Array(4000).fill(null))
    bury()
    rig.cluster.pass(1500)
  }
  const restore = vi.spyOn(DeadLetters.prototype, 'restore')
  onTestFinished(() => restore.mockRestore())
  rig.any().call('alter', '$dlq.g', { segmentMs: 250 })
  rig.cluster.pass(12_000)
  rig.cluster.stop('n1')
  rig.cluster.start('n1')
  rig.cluster.pass(2000)
  expect(restore).toHaveBeenCalled()
  expect([rig.state.deadLetters, listed()[0], replay({ error: 'no' })]).toEqual([
    12_000, 11_999, 12_000,
  ])
})

test('dead ones hold no log, here or there; replayed ones do', () => {
  const brief = { retentionMs: 1000, segmentMs: 250 }
  const start = (topic: string) =>
    rig.any().call('offsets', topic, { partition: 0, at: 'earliest' }).offset
  rig = new GroupRig({}, { topic: brief })
  rig.send('ab')
  bury()
  rig.cluster.pass(16_000)
  expect([start('jobs'), replay({ key: 'b' })]).toEqual([2, 1])
  rig.any().call('alter', '$dlq.g', brief)
  rig.cluster.pass(16_000)
  expect(rig.member({ replays: true }).drain()).toHaveLength(1)
  rig.cluster.pass(16_000)
  rig.failOver()
  expect([start('$dlq.g'), listed(), rig.state.deadLetters, metric()]).toEqual([2, [], 0, 0])
})

test('those that find no room stay listed, hold their log, are told of, and move later', () => {
  // In place of a million dead letters.
  const isFull = vi.spyOn(DeadLetterIndex.prototype, 'isFull', 'get').mockReturnValue(true)
  onTestFinished(() => isFull.mockRestore())
  rig = new GroupRig({}, { topic: { retentionMs: 1000 } })
  rig.send('a')
  bury()
  rig.cluster.pass(16_000)
  expect([listed(), copies(), rig.state.heldBytes! > 0]).toEqual([[0], [], true])
  expect(rig.cluster.events('n1', 'group.dead-letters-wait')).toHaveLength(1)
  isFull.mockRestore()
  rig.cluster.pass(3000)
  expect([listed(), copies().length]).toEqual([[0], 1])
})

test('no client writes to `$dlq`, or a batch of dead letters anywhere', () => {
  rig = new GroupRig()
  rig.send('a')
  bury()
  rig.cluster.pass(1500)
  const client = rig.any()
  const home = { topicId: shelf().topicId, partition: 0 }
  const records = [{ key: null, value: null, timestampMs: 1 }]
  const id = transactionId(Math.floor(client.call('clock', undefined).nowMs) + 5000, () => 1)
  const batch = chunksOf(encodeBatch(records, noProducer))
  const operations = [
    { kind: 'hold', id, home, part: 0, parts: 1, batch },
    { kind: 'commit', id, others: [], batch },
  ] as const
  const asked = client.ask(apiSubject('transact'), encodeTransactRequest({ ...home, operations }))
  expect([
    ...decodeTransactReply(client.wait(asked).payload).results,
    ...client.write({ ...home, values: ['v'] }),
    client.wait(client.askProduce('$dlq.g', 'v')),
  ]).toMatchObject(Array(4).fill({ error: 'QUORATE_INVALID_TOPIC' }))
  expect(rig.write(encodeBatch(records, letterBatchFields)).error).toBe('QUORATE_CORRUPT_BATCH')
})

test('one moves that is more than a small `$dlq` may hold back', () => {
  rig = new GroupRig()
  rig.send('a')
  bury()
  rig.cluster.pass(1500)
  rig.any().call('alter', '$dlq.g', { retentionBytes: 65_536 })
  rig.send('b', { value: new Uint8Array(20_000) })
  bury()
  rig.cluster.pass(1500)
  expect(copies()).toHaveLength(2)
})

test('one moves that dies on a full disk, where it would hold the log for ever', () => {
  rig = new GroupRig()
  rig.send('a')
  rig.cluster.stop('n1')
  rig.cluster.node('n1').disk.capacityBytes = 2 ** 29
  rig.cluster.start('n1', {
    storage: { walFileBytes: 2 ** 20, walBatchBytesMax: 2 ** 18, diskReserveBytes: 2 ** 30 },
  })
  rig.cluster.pass(10_000)
  expect(rig.send('b').error).toBe('QUORATE_DISK_FULL')
  bury()
  rig.cluster.pass(1500)
  expect([copies().length, listed()]).toEqual([1, [0]])
})
