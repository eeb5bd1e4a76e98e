// The client copies small values into shared buffers, and reuses a buffer once all its copies are released.
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { BatchOutbox } from '../src/core/producer/outbox.ts'
import { ProducerCore } from '../src/core/producer/producer-core.ts'
import type { ProducerOptions } from '../src/producer/producer.ts'
import { releaseBytes, takeBytes } from '../src/records/bytes.ts'
import { topic } from '../src/records/topic.ts'
import { refusal } from './support/refusal.ts'
import { bytesOf, textOf, World } from './support/world.ts'

const take = (byte: number): Uint8Array => takeBytes('value', new Uint8Array(1024).fill(byte))

test('values that are released need no further memory', () => {
  const buffers = new Set<ArrayBufferLike>()
  for (let round = 0; round < 50; round += 1) {
    const copies = Array.from({ length: 64 }, () => take(round))
    for (const copy of copies) buffers.add(copy.buffer)
    for (const copy of copies) releaseBytes(copy)
  }
  expect(buffers.size).toBeLessThan(10)
})

test('a value keeps its bytes while the values around it are released', () => {
  const kept: Uint8Array[] = []
  for (let count = 0; count < 1000; count += 1) {
    if (count % 50 === 0) kept.push(take(1))
    else releaseBytes(take(2))
  }
  expect(kept.filter((copy) => copy.includes(2))).toHaveLength(0)
})

test('a string becomes the bytes that TextEncoder gives, also in reused memory', () => {
  for (const text of ['', 'key', 'größe', '😀', 'a\ud800b', '\udc00', 'é'.repeat(5000)]) {
    expect([...takeBytes('key', text)]).toEqual([...new TextEncoder().encode(text)])
  }
})

describe('a producer', () => {
  const orders = topic('orders', { codec: 'bytes' })
  const names = Array.from({ length: 60 }, (_, index) => `record-${index}`)
  const partsOf = (name: string): [string, string, string] => [
    name.padEnd(300, 'k'),
    name.padEnd(900, 'v'),
    name.padEnd(300, 'h'),
  ]

  async function setUp(options: ProducerOptions = {}) {
    const world = new World()
    const model = world.cluster.createTopic('orders', 1)
    const producer = (await world.client()).producer(options)
    /** Resolves with `stored`, or with the code or name of the error. */
    const send = (name: string, signal = new AbortController().signal): Promise<string> => {
      const [key, value, header] = partsOf(name)
      return producer.send(orders, bytesOf(value), { key, headers: { header }, signal }).then(
        () => 'stored',
        (error: Error & { code: unknown }) =>
          typeof error.code === 'string' ? error.code : error.name,
      )
    }
    const stored = (from = model) =>
      from.partitions
        .flatMap(({ records }) => records)
        .map(({ record }) => [record.key, record.value, record.headers![0]!.value].map(textOf))
    const untilWritten = () => world.until(() => world.cluster.requestsOf('write').length > 0)
    return { world, cluster: world.cluster, producer, send, stored, untilWritten }
  }

  /**
   * Overwrites all memory that has been released, by taking more than the client keeps for reuse. The copies are
   * not released, because a full pool would discard the next buffer that is released too early.
   */
  function overwriteReleased(): void {
    const filler = new Uint8Array(4096).fill(33)
    for (let count = 0; count < 1100; count += 1) takeBytes('value', filler)
  }

  test.each([
    ['stored', 'stored'],
    ['refused', 'QUORATE_CORRUPT_BATCH'],
  ])('reuses the memory of sends that were %s', async (_, outcome) => {
    const { world, cluster, send } = await setUp()
    cluster.interfere = ({ verb, node, payload }) =>
      verb === 'write' && outcome !== 'stored'
        ? { reply: refusal(cluster, node.id, payload, 'QUORATE_CORRUPT_BATCH') }
        : undefined
    const spy = vi.spyOn(ProducerCore.prototype, 'send')
    onTestFinished(() => spy.mockRestore())
    for (let round = 0; round < 10; round += 1) {
      const outcomes = await world.settle(Promise.all(names.map((name) => send(name))))
      expect(new Set(outcomes)).toEqual(new Set([outcome]))
    }
    // Without reuse, these 600 records would fill more than 50 buffers.
    const buffers = new Set(spy.mock.calls.map(([record]) => record.value!.buffer))
    expect(buffers.size).toBeLessThan(12)
  })

  test('leaves no records or bytes in a batch that was acknowledged', async () => {
    const { world, send } = await setUp()
    const spy = vi.spyOn(BatchOutbox.prototype, 'add')
    onTestFinished(() => spy.mockRestore())
    expect(await world.settle(send('only'))).toBe('stored')
    const batches = spy.mock.calls.flatMap(([, added]) => added)
    expect(batches.map(({ entries, bytes }) => [entries.length, bytes.length])).toEqual([[0, 0]])
  })

  test.each(['none', 'gzip'] as const)(
    'keeps the bytes of aborted and waiting sends for a new epoch after a failed batch, with compression %s',
    async (compression) => {
      const { world, cluster, producer, send, stored, untilWritten } = await setUp({
        compression,
        maxBatchBytes: 32 * 1024,
      })
      cluster.interfere = ({ verb, node, payload }) => {
        overwriteReleased()
        if (verb !== 'write' || cluster.requestsOf('write').length > 1) return undefined
        return { reply: refusal(cluster, node.id, payload, 'QUORATE_CORRUPT_BATCH', 1) }
      }
      const abort = new AbortController()
      // A batch holds 21 of these records. The first batch fails, the second is aborted, and the third waits.
      const sends = names.map((name, index) =>
        send(name, index >= 21 && index < 42 ? abort.signal : undefined),
      )
      untilWritten()
      abort.abort()
      overwriteReleased()
      await world.settle(producer.flush())
      const outcomes = await Promise.all(sends)
      expect(new Set(outcomes)).toEqual(new Set(['QUORATE_CORRUPT_BATCH', 'stored', 'AbortError']))
      expect(stored()).toEqual(names.slice(21).map(partsOf))
    },
  )

  test('keeps the bytes of sends that move to a recreated topic', async () => {
    const { world, cluster, send, stored } = await setUp()
    await world.settle(send('first'))
    const recreated = cluster.createTopic('orders', 2)
    cluster.interfere = () => void overwriteReleased()
    await world.settle(Promise.all(names.map((name) => send(name))))
    expect(stored(recreated).sort()).toEqual(names.map(partsOf).sort())
  })

  test('leaves the request of a timed-out send intact, because it may still arrive', async () => {
    const { world, cluster, send, stored } = await setUp({ deliveryTimeout: 200 })
    await world.settle(send('first'))
    cluster.pause('n1')
    const outcomes = await world.settle(Promise.all(names.map((name) => send(name))))
    expect(new Set(outcomes)).toEqual(new Set(['QUORATE_DELIVERY_TIMEOUT']))
    overwriteReleased()
    cluster.resume('n1')
    expect(stored()).toEqual(['first', ...names].map(partsOf))
  })
})
