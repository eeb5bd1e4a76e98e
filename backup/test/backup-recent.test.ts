// What a node answers to `backup-recent`, and how a burst divides many logs into such requests.
import { decodeRecentPieces } from '@quorate/node/replication/backup-piece'
import { decodeEntries } from '@quorate/node/replication/repair-codec'
import { logBeginMark } from '@quorate/node/storage/log/log-view'
import { chunksOf, emptyChunks } from '@quorate/protocol'
import type { BackupRecentRequest } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { TestCluster, type TestClusterOptions } from '../../node/test/node/cluster.ts'
import { BurstReader, BurstSize } from '../src/continuous/burst.ts'
import type { LogSink } from '../src/online/log-copy.ts'
import type { Sources } from '../src/online/sources.ts'
import { fill, kib } from './online-rig.ts'

/** Starts one node with a log whose entries 2 to 11 are records of 100 KiB. */
function setUp(options: TestClusterOptions = {}) {
  const cluster = TestCluster.ready('backup-recent', 1, options)
  const client = cluster.client('n1')
  client.create('orders')
  fill(client, 'orders', 10, 100 * kib)
  const { topicId } = client.call('backup-logs', undefined).topics.at(-1)
  const ask = (body: object) => client.wait(client.askJson('backup-recent', undefined, body))
  const piecesOf = (logs: unknown[][], sizeBytes = 4096 * kib) =>
    decodeRecentPieces(chunksOf(ask({ logs, sizeBytes }).payload))!
  const indexesOf = (...query: Parameters<typeof piecesOf>) =>
    piecesOf(...query).map((piece) => piece && decodeEntries(piece.data)!.map(({ index }) => index))
  const from = (index: number, lastIndex: number | null = null) => [topicId, 0, index, lastIndex]
  return { ask, piecesOf, indexesOf, from }
}

test('each log gets the committed entries that its row asks for', () => {
  const { piecesOf, indexesOf, from } = setUp()
  const rows = [from(3, 4), from(10), from(10, 99), [99, 0, 1, null]]
  expect(indexesOf(rows)).toEqual([[3, 4], [10, 11], [10, 11], undefined])
  expect(indexesOf([from(2)])).toEqual([[2, 3, 4, 5, 6, 7, 8, 9, 10, 11]])
  expect(indexesOf([from(0), from(12), from(5, 4)])).toEqual([[], [], []])
  expect(piecesOf([from(12)])).toMatchObject([{ commitIndex: 11 }])
})

test('the logs share the size of the reply, and an entry that does not fit is left out', () => {
  const { indexesOf, from } = setUp()
  expect(indexesOf([from(2, 3), from(4), from(8)], 350 * kib)).toEqual([[2, 3], [4], []])
})

test('a tiny entry counts as 1 KiB against the size of the reply', () => {
  const { indexesOf, from } = setUp()
  const pieces = indexesOf(Array(5).fill(from(1, 1)), 3 * kib)
  expect(pieces).toEqual([[1], [1], [1], [], []])
})

test('entries that are only on disk are left out', () => {
  const { indexesOf, from } = setUp({ cacheBytesMax: 0 })
  expect(indexesOf([from(2)])).toEqual([[]])
})

test('a request beyond the limits is refused with the name of its field', () => {
  const { ask, from } = setUp()
  const tooMany = ask({ logs: Array(1001).fill(from(2)), sizeBytes: 0 })
  expect(tooMany.error).toBe('QUORATE_INVALID_REQUEST')
  expect(tooMany.text).toContain('logs')
  expect(ask({ logs: [], sizeBytes: 17 * 1024 * kib }).text).toContain('sizeBytes')
})

test('a client that cannot receive a large reply gets an error instead', () => {
  const { ask, from } = setUp()
  const answer = ask({ logs: [from(2), from(2), from(9, 9)], sizeBytes: 4096 * kib })
  expect(answer.error).toBe('QUORATE_UNSUPPORTED')
})

test('a cluster at feature level 7 refuses the request', () => {
  const { ask, from } = setUp({ level: 7, levelMax: 7 })
  expect(ask({ logs: [from(2)], sizeBytes: kib }).error).toBe('QUORATE_UNSUPPORTED')
})

test('a burst asks a node for at most 1,000 logs and 16 MiB at a time', () => {
  const requests: BackupRecentRequest[] = []
  const sources = {
    choose: () => ({ node: 'n1', address: 'n1:4222' }),
    *readRecent(_: unknown, body: BackupRecentRequest) {
      requests.push(body)
      yield* []
      return { value: body.logs.map(([, commitIndex]) => ({ commitIndex, data: emptyChunks })) }
    },
  } as unknown as Sources
  const sinkOf = () => ({ last: logBeginMark }) as LogSink
  const burst = new BurstReader({ sources, sinkOf, mustPause: () => false, damaged: expect.fail })
  const targets = Array.from({ length: 2500 }, (_, partition) => ({
    shard: { topicId: 1, partition },
    index: 0,
  }))
  for (const task of burst.tasks(
    targets,
    new BurstSize(512 * 1024 * kib, Number.POSITIVE_INFINITY),
  ))
    task.next()
  expect(requests.map(({ logs }) => logs.length)).toEqual([1000, 1000, 500])
  expect(requests[0]!.sizeBytes).toBe(16 * 1024 * kib)
  expect(targets.map((target) => burst.commitIndexOf(target))).toEqual([...targets.keys()])
})

test('each reply of a burst has at most one second of the rate limit, and all together a sixteenth of an object', () => {
  const size = new BurstSize(512 * kib, 4 * kib)
  expect([1, 8, 16].map((nodes) => size.bytesPerNode(nodes) / kib)).toEqual([4, 4, 2])
})
