// A replica that has a long backlog of committed entries to apply.
import { expect, test, vi } from 'vitest'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { sweptRowsMax } from '../../src/partition/parts/tabled-part.ts'
import { batchWith, HeldRig, keyed } from './held-rig.ts'
import { Rig } from './partition-rig.ts'

test('a replay adds or removes only some thousand keys before it lets other work run', () => {
  const keys = 20_000
  const leader = new HeldRig().lead()
  const batch = batchWith('a')
  leader.topic = { config: { ...topicConfig({}), idempotencyWindowMs: 1000 } }
  for (let first = 0; first < keys; first += 250)
    leader.bundle(
      Array.from({ length: 250 }, (_, at) => ({ batch, idempotency: keyed(first + at) })),
    )
  leader.run(6500)

  const follower = new Rig([1, 2, 3])
  const { entries } = leader.fake.log
  follower.fake.log.entries = [...entries]
  follower.fake.hardState = { term: 1, votedFor: 0 }
  const waiting: (() => void)[] = []
  vi.spyOn(follower.shared.pacer, 'run').mockImplementation((step, later) => {
    waiting.push(() => later(step))
  })
  const previous = entries.at(-1)!
  follower.begin()
  follower.receive(2, { type: 'append', term: 1, previous, entries: [], commit: previous.index })
  const counts = [0, follower.shared.keyCapacity.used]
  for (const release of waiting) {
    release()
    follower.turn()
    counts.push(follower.shared.keyCapacity.used)
  }
  const changes = counts.slice(1).map((count, at) => Math.abs(count - counts[at]!))
  expect(Math.max(...counts)).toBeGreaterThan(keys - 2 * sweptRowsMax)
  expect(Math.max(...changes)).toBeLessThanOrEqual(2 * sweptRowsMax)
  expect([counts.at(-1), ...follower.failures]).toEqual([0])
})
