// When a producer holds back a batch that is not full. Each send goes to a partition of its own, so only the gate delays it.
import { describe, expect, test } from 'vitest'
import { newGathering } from '../src/core/producer/batch.ts'
import type { Lane } from '../src/core/producer/lane.ts'
import { fastestForMs, pauseMsMax, RequestGate } from '../src/core/producer/request-gate.ts'
import { Sender, World } from './support/world.ts'

const partitions = 200

/** Returns a producer that has already had replies from the only node, each after `usualMs`. */
function setUp(usualMs: number, settings = {}) {
  const world = new World({ nodes: 1 })
  const { cluster } = world
  cluster.createTopic('orders', partitions)
  const sender = new Sender(world, world.core(), settings)
  const node = { delayMs: usualMs, arrivalsMs: [] as number[] }
  cluster.interfere = ({ verb }) => {
    if (verb !== 'write') return undefined
    node.arrivalsMs.push(world.nowMs)
    return { delayMs: node.delayMs }
  }
  let partition = 0
  const send = (value = new Uint8Array(1)) =>
    sender.send('orders', 'text', { partition: partition++ % partitions, value })
  /** Sends `count` records at this interval, and returns the number of requests that they took. */
  const requestsFor = (count: number, everyMs: number): number => {
    node.arrivalsMs.length = 0
    for (let sent = 0; sent < count; sent += 1) {
      send()
      world.run(everyMs)
    }
    world.until(() => sender.settled)
    return node.arrivalsMs.length
  }
  requestsFor(5, 2 * usualMs + 10)
  return { world, sender, node, send, requestsFor }
}

describe('a batch that is not full', () => {
  test('does not wait if the latency is constant, however high it is', () => {
    expect(setUp(12).requestsFor(40, 2)).toBe(40)
  })

  test('collects more records only while replies are late', () => {
    const { node, requestsFor } = setUp(4)
    node.delayMs = 12
    expect(requestsFor(40, 2)).toBeLessThan(24)
    node.delayMs = 4
    requestsFor(1, 0)
    expect(requestsFor(40, 2)).toBe(40)
  })

  test('does not wait if replies are only a little late', () => {
    const { node, requestsFor } = setUp(6)
    node.delayMs = 12
    expect(requestsFor(40, 2)).toBe(40)
  })

  test('leaves together with the others, also after a full batch has passed them', () => {
    const { world, node, send, requestsFor } = setUp(4, { maxBatchBytes: 1024 })
    node.delayMs = 20
    requestsFor(1, 0)
    for (const size of [1, 1, 1, 1100]) {
      send(new Uint8Array(size))
      world.run(1)
    }
    expect(requestsFor(50, 1)).toBeLessThanOrEqual(2 + 50 / pauseMsMax)
  })

  test('still waits if the first reply after a long time was a stalled one', () => {
    const { world, node, requestsFor } = setUp(4)
    world.run(fastestForMs)
    node.delayMs = 500
    requestsFor(1, 0)
    node.delayMs = 12
    expect(requestsFor(40, 2)).toBeLessThan(24)
  })

  test('stops waiting when the cluster has stayed slower for some time', () => {
    const { node, requestsFor } = setUp(4)
    node.delayMs = 12
    requestsFor(21, fastestForMs / 10)
    expect(requestsFor(40, 2)).toBe(40)
  })

  /** Returns the time that a partial batch takes to the node while an earlier request is stuck. */
  function travelMs(during: (scene: ReturnType<typeof setUp>) => void): number {
    const scene = setUp(4, { maxBatchBytes: 1024 })
    const { world, node, send } = scene
    node.delayMs = 1000
    send()
    world.run(100)
    send()
    world.run(1)
    node.delayMs = 4
    const [startMs, held] = [world.nowMs, send()]
    during(scene)
    world.until(() => held.outcome !== undefined)
    return held.outcome!.atMs - startMs
  }

  test('waits only a few milliseconds for a request that is stuck, and not at all during a flush', () => {
    const flushedMs = travelMs(({ sender }) => sender.core.flush(() => {}))
    const pausedMs = travelMs(() => {}) - flushedMs
    expect(pausedMs).toBeGreaterThan(2)
    expect(pausedMs).toBeLessThanOrEqual(pauseMsMax)
  })

  test('is not starved by a stream of full batches', () => {
    const busyMs = travelMs(({ world, send }) => {
      for (let sent = 0; sent < 30; sent += 1) {
        send(new Uint8Array(1100))
        world.run(2)
      }
    })
    expect(busyMs).toBeLessThanOrEqual(travelMs(() => {}) + 2)
  })
})

test('a lane that finds the pause over takes the paused lanes along, even if their timer is late', () => {
  const gate = new RequestGate(new World().host, 8, () => {})
  const [paused, later] = [{ partition: 1 }, { partition: 2 }] as Lane[]
  const answered = { address: 'n1', sentMs: 0 }
  gate.begin(answered)
  gate.end(answered, true, 1)
  for (const sentMs of [10, 20]) gate.begin({ address: 'n1', sentMs })
  gate.beginTurn(new Set([paused!]), 21)
  expect(gate.admits('n1', paused!, newGathering(21))).toBe(false)
  expect([...gate.beginTurn(new Set([later!]), 20 + pauseMsMax)]).toEqual([paused, later])
})
