import { expect, test } from 'vitest'
import { TimeShares } from '../../src/access/time-shares.ts'
import { FanOutQueue } from '../../src/doors/nats/fan-out-queue.ts'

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
