import { expect, test } from 'vitest'
import { FanOutQueue } from '../../src/doors/nats/fan-out-queue.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'

test('writes that do not fit into a turn wait, count as backlog, and keep their order', () => {
  let nowMs = 0
  const turns: (() => void)[] = []
  const shares = new TimeShares({ monotonicMs: () => nowMs, nextTurn: (run) => turns.push(run) })
  const queue = new FanOutQueue(shares, { login: undefined, door: 'nats', peer: 'a' })
  const written: number[] = []
  const all = Array.from({ length: 100 }, (_, at) => at)
  for (const at of all) {
    queue.add(() => {
      nowMs += 1
      written.push(at)
    }, 5)
  }
  expect([written.length, queue.bytes]).toEqual([10, 450])
  while (turns.length > 0) {
    const beganMs = nowMs
    turns.shift()!()
    expect(nowMs - beganMs).toBeLessThanOrEqual(10)
  }
  expect([written, queue.bytes, queue.isEmpty]).toEqual([all, 0, true])
})

test('the deliveries of several messages keep their order, also when more arrive while the queue drains', () => {
  let nowMs = 0
  const turns: (() => void)[] = []
  const shares = new TimeShares({ monotonicMs: () => nowMs, nextTurn: (run) => turns.push(run) })
  const queue = new FanOutQueue(shares, { login: undefined, door: 'nats', peer: 'a' })
  const written: string[] = []
  const expected: string[] = []
  const write = (id: string, { name }: { name: string }) => {
    nowMs += 1
    written.push(`${name} ${id}`)
  }
  const [first, second] = [{ name: 'first' }, { name: 'second' }]
  for (const message of [first, first, second, first]) {
    for (let id = 0; id < 35; id += 1) {
      queue.addDelivery(write, `${id}`, message, 5)
      expected.push(`${message.name} ${id}`)
    }
    expect(queue.bytes).toBe(5 * (expected.length - written.length))
    const before = written.length
    turns.shift()!()
    expect(written.length - before).toBeLessThanOrEqual(10)
  }
  while (turns.length > 0) turns.shift()!()
  expect([written, queue.bytes, queue.isEmpty]).toEqual([expected, 0, true])
})
